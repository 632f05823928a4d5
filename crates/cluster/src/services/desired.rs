//! A Gateway's desired Service and EndpointSlices, as bodies for server-side apply.
//!
//! They let in-cluster clients reach a Gateway by name in embedded mode, where the proxy runs inside the controller. There are no proxy
//! pods to select, so the Service has no selector. We write its EndpointSlices ourselves, with the Gateway's addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use portcullis_api::gateway::{Gateway, GatewayAddress};
use portcullis_api::{Kind, ObjectKey};
use portcullis_fleet::cluster::{CLASS_NAME, GATEWAY_NAME, MANAGED_BY, Port};
use portcullis_store::SERVICE_NAME;
use serde_json::{Value, json};

use super::names;

/// The desired objects in a Gateway's namespace.
#[derive(Debug)]
pub(super) struct DesiredObjects<'a> {
    pub(super) gateway: &'a Gateway,
    pub(super) ports: BTreeSet<Port>,
    pub(super) addresses: Vec<IpAddr>,
}

impl DesiredObjects<'_> {
    /// All objects for the Gateway, each with its key. `service` is the name of the main Service.
    pub(super) fn objects(&self, service: &str) -> Vec<(ObjectKey, Value)> {
        let mut objects = self.service_and_slices(service, None);

        // A cluster IP that the Gateway names explicitly gets a Service of its own. Putting it on the main Service would not work well:
        // the API server may reject the address, and the cluster IP of an existing Service cannot be changed.
        let in_cluster = self.gateway.spec.addresses.iter().filter(|entry| entry.is_in_cluster());
        for cluster_ip in in_cluster.filter_map(GatewayAddress::ip) {
            let name = names::with_address(service, cluster_ip);
            objects.extend(self.service_and_slices(&name, Some(cluster_ip)));
        }
        objects
    }

    /// One Service and its EndpointSlices. Without a `cluster_ip`, the API server assigns one.
    fn service_and_slices(&self, name: &str, cluster_ip: Option<IpAddr>) -> Vec<(ObjectKey, Value)> {
        let mut objects = vec![self.service(name, cluster_ip)];
        objects.extend(self.slice(name, "IPv4", IpAddr::is_ipv4));
        objects.extend(self.slice(name, "IPv6", IpAddr::is_ipv6));
        objects
    }

    fn service(&self, name: &str, cluster_ip: Option<IpAddr>) -> (ObjectKey, Value) {
        let service_port = |port: &Port| json!({"name": port.name(), "port": port.number, "protocol": port.protocol(), "targetPort": port.number});
        let ports: Vec<Value> = self.ports.iter().map(service_port).collect();
        let mut spec = json!({"type": "ClusterIP", "ports": ports});
        if let Some(ip) = cluster_ip
            && let Some(fields) = spec.as_object_mut()
        {
            fields.insert("clusterIP".to_owned(), ip.to_string().into());
        }

        let key = self.key(Kind::Service, name);
        let metadata = self.metadata(&key, &[]);
        (key, json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}))
    }

    /// The EndpointSlice for one address family, or `None` if it would be empty.
    fn slice(
        &self,
        service: &str,
        family: &str,
        is_of_family: fn(&IpAddr) -> bool,
    ) -> Option<(ObjectKey, Value)> {
        let addresses = self.addresses.iter().filter(|ip| is_of_family(ip) && can_be_endpoint(**ip));
        let endpoints: Vec<Value> =
            addresses.map(|ip| json!({"addresses": [ip], "conditions": {"ready": true}})).collect();
        if endpoints.is_empty() {
            return None;
        }

        let slice_port =
            |port: &Port| json!({"name": port.name(), "port": port.number, "protocol": port.protocol()});
        let ports: Vec<Value> = self.ports.iter().map(slice_port).collect();
        let key = self.key(Kind::EndpointSlice, &format!("{service}-{}", family.to_ascii_lowercase()));
        let labels = [(SERVICE_NAME, service), ("endpointslice.kubernetes.io/managed-by", "portcullis.dev")];
        let metadata = self.metadata(&key, &labels);
        let slice = json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata,
            "addressType": family, "endpoints": endpoints, "ports": ports,
        });
        Some((key, slice))
    }

    fn key(&self, kind: Kind, name: &str) -> ObjectKey {
        ObjectKey::new(kind, self.gateway.metadata.namespace.as_deref().unwrap_or_default(), name)
    }

    /// The metadata of an object that the Gateway owns. Our labels take precedence over those of `spec.infrastructure`.
    fn metadata(&self, key: &ObjectKey, extra_labels: &[(&str, &str)]) -> Value {
        let gateway = self.gateway;
        let name = gateway.metadata.name.as_deref().unwrap_or_default();
        let infrastructure = gateway.spec.infrastructure.as_ref();

        let mut labels = BTreeMap::new();
        if let Some(infrastructure) = infrastructure {
            for (label, value) in &infrastructure.labels {
                labels.insert(label.to_string(), value.to_string());
            }
        }
        for (label, value) in extra_labels.iter().chain([&MANAGED_BY]) {
            labels.insert((*label).to_owned(), (*value).to_owned());
        }
        labels.insert(GATEWAY_NAME.to_owned(), names::label(name));
        let class = names::label(gateway.spec.gateway_class_name.as_str());
        labels.insert(CLASS_NAME.to_owned(), class);

        let annotations = infrastructure.map(|infrastructure| &infrastructure.annotations);
        let owner = json!({
            "apiVersion": Kind::Gateway.api_version(), "kind": "Gateway", "name": name,
            "uid": gateway.metadata.uid.as_deref().unwrap_or_default(), "controller": true,
        });
        json!({
            "name": *key.name, "namespace": *key.namespace, "labels": labels,
            "annotations": annotations.cloned().unwrap_or_default(), "ownerReferences": [owner],
        })
    }
}

/// Whether the API server accepts an address as an endpoint.
fn can_be_endpoint(ip: IpAddr) -> bool {
    let link_local = match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    !(ip.is_loopback() || ip.is_unspecified() || ip.is_multicast() || link_local)
}
