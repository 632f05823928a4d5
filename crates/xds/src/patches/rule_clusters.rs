//! Gives a rule clusters of its own when an EnvoyPatchPolicy patches its cluster, so that no other rule is affected.
//!
//! Envoy Gateway has a cluster for each rule, named `httproute/shop/cart/rule/0`, or one for each of the rule's backends,
//! with `/backend/1` appended. Our clusters belong to a backend, and several rules may share one. So the patch is applied
//! to a copy of the cluster, and the rule's routes are pointed at that copy.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_ads::ResourceType;
use portcullis_model::{BindAddress, Listener, ListenerProtocol, Origin, WeightedBackend};
use serde_json::Value;

use super::draft::{Draft, PatchError};
use super::layout::{name_of, set};
use super::targets::{PatchScope, PatchTarget, route_name, table_name};
use crate::listeners::served_tcp_route;
use crate::names;

/// Where a rule refers to its clusters.
struct RuleLocation<'m> {
    /// The type of the resource that has the rule: a route table, or a listener.
    kind: ResourceType,
    /// The name of that resource.
    resource: Arc<str>,
    /// The name of the rule's filter chain. For an HTTP or gRPC rule, the prefix that the names of its routes have in common.
    name_prefix: String,
    backends: &'m [WeightedBackend],
}

impl RuleLocation<'_> {
    /// The cluster keys of the rule's valid backends, or only of the backend at `wanted_index`.
    fn cluster_keys(&self, wanted_index: Option<&str>) -> Vec<String> {
        let mut keys = Vec::new();
        for (index, backend) in self.backends.iter().enumerate() {
            if wanted_index.is_none_or(|wanted| wanted == index.to_string())
                && let Some(key) = backend.cluster()
            {
                keys.push(key.to_string());
            }
        }
        keys
    }
}

/// The clusters to patch for `name`, which is Envoy Gateway's name for a rule's cluster.
///
/// The results are the rule's own copies of our clusters. Unless an earlier patch has done so already, this adds the copies
/// to the draft, and points the rule's routes at them.
pub(super) fn targets<'m>(
    draft: &mut Draft<'_>,
    scope: &PatchScope<'_>,
    name: &str,
) -> Result<Vec<PatchTarget<'m>>, PatchError> {
    let (rule, backend_index) = match name.split_once("/backend/") {
        Some((rule, index)) => (rule, Some(index)),
        None => (name, None),
    };
    // A copy has the name of the shared cluster with this suffix.
    let suffix = format!("?for={rule}");

    let mut shared_clusters = BTreeSet::new();
    for port in &scope.ports {
        for listener in &port.listeners {
            let Some(location) = locate(rule, port.address, listener) else { continue };
            let keys = location.cluster_keys(backend_index);
            let document = draft.document(location.kind, &location.resource)?;
            for_each_cluster(document, &location.name_prefix, &mut |cluster| {
                let shared = cluster.strip_suffix(&suffix).unwrap_or(cluster).to_owned();
                if keys.iter().any(|key| is_variant_of(&shared, key)) {
                    *cluster = format!("{shared}{suffix}");
                    shared_clusters.insert(shared);
                }
            });
        }
    }

    let mut targets = Vec::new();
    for shared in shared_clusters {
        let copy_name: Arc<str> = format!("{shared}{suffix}").into();
        if !draft.contains(ResourceType::Cluster, &copy_name) {
            let mut copy = draft.copy(ResourceType::Cluster, &shared.into())?;
            set(&mut copy, "name", (*copy_name).into());
            draft.add(ResourceType::Cluster, copy)?;
        }
        targets.push(PatchTarget::Whole(copy_name));
    }
    Ok(targets)
}

/// Whether a cluster belongs to the backend with this key. A backend may have several clusters (*variants*), whose names are
/// the key, optionally followed by `?` and a suffix.
fn is_variant_of(cluster: &str, key: &str) -> bool {
    cluster.strip_prefix(key).is_some_and(|rest| rest.is_empty() || rest.starts_with('?'))
}

/// Finds the rule with Envoy Gateway's name `rule_name` on a listener. The rule may belong to an HTTPRoute, a GRPCRoute, or
/// a TCPRoute. Envoy Gateway gives a TCPRoute's only rule the index -1.
fn locate<'m>(rule_name: &str, address: &BindAddress, listener: &'m Listener) -> Option<RuleLocation<'m>> {
    let (wanted_route, index) = rule_name.rsplit_once("/rule/")?;
    let is_wanted = |origin: &Origin| wanted_route == route_name(origin);

    if let ListenerProtocol::Tcp(routes) = &listener.protocol {
        let route = served_tcp_route(routes)?;
        if !is_wanted(&route.origin) || index != "-1" {
            return None;
        }
        return Some(RuleLocation {
            kind: ResourceType::Listener,
            resource: names::listener(address),
            name_prefix: names::listener_id(&listener.id),
            backends: &route.backends,
        });
    }

    let route = listener.routes.iter().chain(&listener.grpc_routes).find(|route| is_wanted(&route.origin))?;
    let rule = route.rules.iter().find(|rule| rule.id.index.to_string() == index)?;
    Some(RuleLocation {
        kind: ResourceType::Routes,
        resource: table_name(address, listener)?,
        name_prefix: format!("{}/{index}", route.origin),
        backends: rule.backends(),
    })
}

/// Visits the names of the clusters that `owner` forwards to. `owner` is the name of a filter chain, or the common
/// prefix of the names of a rule's routes. Mirrors are left out.
fn for_each_cluster(document: &mut Value, owner: &str, visit: &mut impl FnMut(&mut String)) {
    let is_within_owner = false;
    visit_clusters(document, owner, is_within_owner, visit);
}

/// The recursion of `for_each_cluster`. `is_within_owner` says whether `json` is nested in a route or chain of `owner`.
fn visit_clusters(json: &mut Value, owner: &str, is_within_owner: bool, visit: &mut impl FnMut(&mut String)) {
    let is_owner =
        name_of(json).strip_prefix(owner).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
    let is_within_owner = is_within_owner || is_owner;

    match json {
        Value::Array(items) => {
            for item in items {
                visit_clusters(item, owner, is_within_owner, visit);
            }
        }
        Value::Object(fields) => {
            // A weighted cluster has its name in `name`.
            let cluster_field = if fields.contains_key("weight") { "name" } else { "cluster" };
            for (name, value) in fields {
                match value {
                    Value::String(cluster) if is_within_owner && name == cluster_field => visit(cluster),
                    _ if name == "request_mirror_policies" => {}
                    _ => visit_clusters(value, owner, is_within_owner, visit),
                }
            }
        }
        _ => {}
    }
}
