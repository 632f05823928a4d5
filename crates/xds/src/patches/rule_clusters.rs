//! Gives a rule clusters of its own, so that a patch of them changes no other rule.
//!
//! Envoy Gateway has a cluster for each rule, named `httproute/shop/cart/rule/0`, or one for each of its backends, with
//! `/backend/1` appended. Ours belong to a backend, and rules share them. A patch therefore gets a copy, and the rule's
//! routes are pointed at that.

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
    resource: (ResourceType, Arc<str>),
    /// The name of its filter chain, or of its routes without the index of their match.
    owner: String,
    backends: &'m [WeightedBackend],
}

/// The clusters that one of Envoy Gateway's names stands for.
pub(super) fn targets<'m>(
    draft: &mut Draft<'_>,
    scope: &PatchScope<'_>,
    name: &str,
) -> Result<Vec<PatchTarget<'m>>, PatchError> {
    let (rule, backend) =
        name.split_once("/backend/").map_or((name, None), |(rule, index)| (rule, Some(index)));
    let suffix = format!("?for={rule}");
    let mut copies = BTreeSet::new();
    let listeners =
        scope.0.iter().flat_map(|(address, listeners)| listeners.iter().map(|one| (*address, *one)));
    for location in listeners.filter_map(|(address, listener)| locate(rule, address, listener)) {
        let backends = location.backends.iter().enumerate();
        let backends = backends.filter(|(index, _)| backend.is_none_or(|wanted| wanted == index.to_string()));
        let keys: Vec<String> = backends.filter_map(|(_, one)| Some(one.cluster()?.to_string())).collect();
        let (kind, resource) = &location.resource;
        for_each_cluster(draft.document(*kind, resource)?, &location.owner, false, &mut |cluster| {
            let shared = cluster.strip_suffix(&suffix).unwrap_or(cluster).to_owned();
            // Variants append to the key after a question mark.
            let is_variant = |key: &String| {
                shared.strip_prefix(key).is_some_and(|rest| rest.is_empty() || rest.starts_with('?'))
            };
            if keys.iter().any(is_variant) {
                *cluster = format!("{shared}{suffix}");
                copies.insert(shared);
            }
        });
    }
    let copy = |shared: String| {
        let name: Arc<str> = format!("{shared}{suffix}").into();
        if !draft.contains(ResourceType::Cluster, &name) {
            let mut cluster = draft.copy(ResourceType::Cluster, &shared.into())?;
            set(&mut cluster, "name", (*name).into());
            draft.add(ResourceType::Cluster, cluster)?;
        }
        Ok(PatchTarget::Whole(name))
    };
    copies.into_iter().map(copy).collect()
}

/// Finds a rule of an HTTPRoute or a GRPCRoute, or a TCPRoute, whose rule has the index -1.
fn locate<'m>(rule: &str, address: &BindAddress, listener: &'m Listener) -> Option<RuleLocation<'m>> {
    let (route, index) = rule.rsplit_once("/rule/")?;
    let is_route = |origin: &Origin| route == route_name(origin);
    if let ListenerProtocol::Tcp(routes) = &listener.protocol {
        let route = served_tcp_route(routes).filter(|route| is_route(&route.origin) && index == "-1")?;
        let resource = (ResourceType::Listener, names::listener(address));
        return Some(RuleLocation {
            resource,
            owner: names::listener_id(&listener.id),
            backends: &route.backends,
        });
    }
    let route = listener.routes.iter().chain(&listener.grpc_routes).find(|route| is_route(&route.origin))?;
    let rule = route.rules.iter().find(|rule| rule.id.index.to_string() == index)?;
    let resource = (ResourceType::Routes, table_name(address, listener)?);
    Some(RuleLocation { resource, owner: format!("{}/{index}", route.origin), backends: rule.backends() })
}

/// Visits the names of the clusters that the routes or the filter chain of `owner` forward to.
fn for_each_cluster(json: &mut Value, owner: &str, is_inside: bool, visit: &mut impl FnMut(&mut String)) {
    let is_owner =
        name_of(json).strip_prefix(owner).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
    let is_inside = is_inside || is_owner;
    match json {
        Value::Array(items) => {
            items.iter_mut().for_each(|item| for_each_cluster(item, owner, is_inside, visit));
        }
        Value::Object(fields) => {
            // A weighted cluster has its name in `name`.
            let field = if fields.contains_key("weight") { "name" } else { "cluster" };
            for (name, value) in fields {
                match value {
                    Value::String(cluster) if is_inside && name == field => visit(cluster),
                    _ if name == "request_mirror_policies" => {}
                    _ => for_each_cluster(value, owner, is_inside, visit),
                }
            }
        }
        _ => {}
    }
}
