//! The nodes at which a NodePort Service takes traffic.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use portcullis_store::SERVICE_NAME;
use serde_json::Value;

use super::json::{items, text};
use crate::raw::RawObject;

/// The label of nodes that should get no external traffic, such as those of the control plane.
const EXCLUDED: &str = "node.kubernetes.io/exclude-from-external-load-balancers";
/// The taint of a node that the cluster autoscaler is removing. kube-proxy fails its health check there (KEP-3836).
const TO_BE_DELETED: &str = "ToBeDeletedByClusterAutoscaler";

/// The fields of a Node that decide whether its addresses are published.
#[derive(Debug)]
pub(super) struct NodeState {
    /// Its external addresses, else its internal ones, for each IP family.
    addresses: Vec<IpAddr>,
    is_ready: bool,
    /// Whether it is excluded from load balancers or about to be removed. Cordoning does neither.
    is_avoided: bool,
}

impl NodeState {
    pub(super) fn from_node(node: &RawObject) -> NodeState {
        let status = node.status.as_ref().unwrap_or(&Value::Null);
        let is_ready = items(status, "/conditions")
            .any(|condition| text(condition, "/type") == "Ready" && text(condition, "/status") == "True");
        let is_avoided =
            node.content.pointer("/metadata/labels").is_some_and(|all| all.get(EXCLUDED).is_some())
                || node.content.pointer("/metadata/deletionTimestamp").is_some()
                || items(&node.content, "/spec/taints").any(|taint| text(taint, "/key") == TO_BE_DELETED);
        let of_type = |kind: &'static str| {
            let entries = items(status, "/addresses").filter(move |entry| text(entry, "/type") == kind);
            entries.filter_map(|entry| text(entry, "/address").parse::<IpAddr>().ok())
        };
        let lacks_external = |ip: &IpAddr| of_type("ExternalIP").all(|other| other.is_ipv4() != ip.is_ipv4());
        let addresses = of_type("ExternalIP").chain(of_type("InternalIP").filter(lacks_external)).collect();
        NodeState { addresses, is_ready, is_avoided }
    }
}

/// The fields that we need from an EndpointSlice of a fleet's Service.
#[derive(Debug)]
pub(super) struct SliceState {
    /// The name of the Service.
    pub(super) service: String,
    /// The nodes with a ready pod.
    pub(super) nodes: Vec<String>,
}

impl SliceState {
    pub(super) fn from_slice(slice: &RawObject) -> SliceState {
        let service =
            slice.content.pointer("/metadata/labels").and_then(|all| all.get(SERVICE_NAME)?.as_str());
        let ready = items(&slice.content, "/endpoints")
            .filter(|endpoint| endpoint.pointer("/conditions/ready").and_then(Value::as_bool) != Some(false));
        SliceState {
            service: service.unwrap_or_default().to_owned(),
            nodes: ready.map(|endpoint| text(endpoint, "/nodeName").to_owned()).collect(),
        }
    }
}

/// The addresses of the ready nodes, in order. With `externalTrafficPolicy: Local` only the nodes in `with_pods`
/// forward traffic. Avoided nodes count only if there are no others, as in a cluster with one node.
pub(super) fn node_port_addresses(
    nodes: &BTreeMap<String, NodeState>,
    with_pods: Option<&BTreeSet<&str>>,
) -> Vec<IpAddr> {
    let forwards = |name: &str| with_pods.is_none_or(|names| names.contains(name));
    let serving = nodes.iter().filter(|(name, node)| node.is_ready && forwards(name)).map(|(_, node)| node);
    let (avoided, preferred): (Vec<&NodeState>, Vec<&NodeState>) = serving.partition(|node| node.is_avoided);
    let chosen = if preferred.is_empty() { avoided } else { preferred };
    let addresses: BTreeSet<IpAddr> = chosen.iter().flat_map(|node| &node.addresses).copied().collect();
    addresses.into_iter().collect()
}
