//! Chooses the node addresses that a Gateway's status shows when its proxies are behind a NodePort Service.
//!
//! Such a Service has no address of its own. Clients connect to a node, so we publish the nodes that can take the traffic.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use portcullis_store::SERVICE_NAME;
use serde_json::Value;

use super::json::{items, text};
use crate::raw::RawObject;

/// The label of nodes that should get no external traffic, such as those of the control plane.
const EXCLUDE_FROM_LOAD_BALANCERS_LABEL: &str = "node.kubernetes.io/exclude-from-external-load-balancers";
/// The taint of a node that the cluster autoscaler is removing. kube-proxy fails its health check there (KEP-3836).
const SCALE_DOWN_TAINT: &str = "ToBeDeletedByClusterAutoscaler";

/// The fields of a Node that decide whether its addresses are published.
#[derive(Debug)]
pub(super) struct NodeState {
    /// For each IP family, the node's external addresses, or else its internal ones.
    addresses: Vec<IpAddr>,
    is_ready: bool,
    /// Whether the node is excluded from load balancers or about to be removed. A node that is merely cordoned is not avoided.
    is_avoided: bool,
}

impl NodeState {
    pub(super) fn from_node(node: &RawObject) -> NodeState {
        let status = node.status.as_ref().unwrap_or(&Value::Null);
        let is_ready = items(status, "/conditions")
            .any(|condition| text(condition, "/type") == "Ready" && text(condition, "/status") == "True");

        let is_excluded = node
            .content
            .pointer("/metadata/labels")
            .is_some_and(|labels| labels.get(EXCLUDE_FROM_LOAD_BALANCERS_LABEL).is_some());
        let is_being_deleted = node.content.pointer("/metadata/deletionTimestamp").is_some();
        let is_being_scaled_down =
            items(&node.content, "/spec/taints").any(|taint| text(taint, "/key") == SCALE_DOWN_TAINT);

        NodeState {
            addresses: preferred_addresses(status),
            is_ready,
            is_avoided: is_excluded || is_being_deleted || is_being_scaled_down,
        }
    }
}

/// A node's external addresses, and its internal ones of each IP family that has no external address.
fn preferred_addresses(status: &Value) -> Vec<IpAddr> {
    let mut addresses: Vec<IpAddr> = addresses_with_type(status, "ExternalIP").collect();
    let has_external_v4 = addresses.iter().any(IpAddr::is_ipv4);
    let has_external_v6 = addresses.iter().any(IpAddr::is_ipv6);

    for internal in addresses_with_type(status, "InternalIP") {
        let has_external = if internal.is_ipv4() { has_external_v4 } else { has_external_v6 };
        if !has_external {
            addresses.push(internal);
        }
    }
    addresses
}

fn addresses_with_type(status: &Value, address_type: &str) -> impl Iterator<Item = IpAddr> {
    items(status, "/addresses")
        .filter(move |entry| text(entry, "/type") == address_type)
        .filter_map(|entry| text(entry, "/address").parse().ok())
}

/// The fields that we need from an EndpointSlice of the proxies' Service.
#[derive(Debug)]
pub(super) struct SliceState {
    /// The name of the Service.
    pub(super) service: String,
    /// The nodes with a ready pod.
    pub(super) nodes: Vec<String>,
}

impl SliceState {
    pub(super) fn from_slice(slice: &RawObject) -> SliceState {
        let labels = slice.content.pointer("/metadata/labels");
        let service = labels.and_then(|labels| labels.get(SERVICE_NAME)?.as_str());
        // An endpoint without the condition counts as ready.
        let ready = items(&slice.content, "/endpoints")
            .filter(|endpoint| endpoint.pointer("/conditions/ready").and_then(Value::as_bool) != Some(false));
        SliceState {
            service: service.unwrap_or_default().to_owned(),
            nodes: ready.map(|endpoint| text(endpoint, "/nodeName").to_owned()).collect(),
        }
    }
}

/// The addresses of the ready nodes, sorted. Nodes with `is_avoided` are used only if there are no others. That happens, for
/// example, in a cluster whose only node is also its control plane.
///
/// With `externalTrafficPolicy: Local`, only the nodes in `nodes_with_pods` forward traffic. Otherwise pass `None`.
pub(super) fn node_port_addresses(
    nodes: &BTreeMap<String, NodeState>,
    nodes_with_pods: Option<&BTreeSet<&str>>,
) -> Vec<IpAddr> {
    let forwards = |name: &str| nodes_with_pods.is_none_or(|names| names.contains(name));
    let serving = nodes.iter().filter(|(name, node)| node.is_ready && forwards(name)).map(|(_, node)| node);
    let (avoided, preferred): (Vec<&NodeState>, Vec<&NodeState>) = serving.partition(|node| node.is_avoided);
    let chosen = if preferred.is_empty() { avoided } else { preferred };

    let addresses: BTreeSet<IpAddr> = chosen.iter().flat_map(|node| &node.addresses).copied().collect();
    addresses.into_iter().collect()
}
