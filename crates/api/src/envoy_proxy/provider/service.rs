//! The proxies' Service and ServiceAccount.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::json;

use super::Patch;
use crate::{
    cel::envoy_proxies as rules,
    schema::{object, open_enum},
};

object! {
    /// The Service of proxies.
    pub struct ServiceSettings {
        /// Annotations.
        pub annotations: BTreeMap<Arc<str>, Arc<str>>,
        /// Labels.
        pub labels: BTreeMap<Arc<str>, Arc<str>>,
        /// The type of the Service.
        pub service_type as "type": Option<ServiceType> = json!("LoadBalancer"),
        /// The load balancer class.
        pub load_balancer_class as "loadBalancerClass": Option<Arc<str>>,
        /// Whether node ports are allocated for a load balancer.
        pub allocate_load_balancer_node_ports as "allocateLoadBalancerNodePorts": Option<bool>,
        /// The client CIDRs that a load balancer allows.
        pub load_balancer_source_ranges as "loadBalancerSourceRanges": Vec<Arc<str>> [.max_items(64).cidr()],
        /// The load balancer's IPv4 address.
        pub load_balancer_ip as "loadBalancerIP": Option<Arc<str>> [.rules(&[&rules::IPV4_ADDRESS])],
        /// Whether nodes forward external traffic to pods on other nodes.
        pub external_traffic_policy as "externalTrafficPolicy":
            Option<ExternalTrafficPolicy> = json!("Local"),
        /// A patch to the generated object.
        pub patch: Option<Patch>,
        /// The name of the Service.
        pub name: Option<Arc<str>>,
    }
    rules rules::SERVICE
}

open_enum! {
    /// Types of Services.
    pub enum ServiceType {
        /// A cluster IP.
        ClusterIp = "ClusterIP",
        /// An external load balancer.
        LoadBalancer = "LoadBalancer",
        /// A port on every node.
        NodePort = "NodePort",
    }
}

open_enum! {
    /// Where traffic that reaches a node goes.
    pub enum ExternalTrafficPolicy {
        /// Only to pods on that node, which preserves the client's address.
        Local = "Local",
        /// To pods on any node.
        Cluster = "Cluster",
    }
}

object! {
    /// The ServiceAccount of proxies.
    #[derive(Eq)]
    pub struct ServiceAccountSettings {
        /// The name of the ServiceAccount.
        pub name: Option<Arc<str>>,
    }
}
