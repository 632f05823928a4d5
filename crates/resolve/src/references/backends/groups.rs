//! Several backends as one cluster, for a filter that calls a service with several `backendRefs`.
//!
//! A group has no object, so its key lists its members: `kind~namespace~name~port`, joined by `+`. No object's name has
//! either character.

use std::sync::Arc;

use portcullis_model::{ClusterKey, EndpointsKey, Origin, Transport, UpstreamTls};

use super::ClusterOf;
use crate::base::view::View;

/// The pseudo-kind of a group's key.
pub(crate) const GROUP: &str = "Backends";

/// Whether two backends can be one cluster: they are connected to in the same way.
pub(crate) fn can_group(view: &View<'_>, one: &ClusterKey, other: &ClusterKey) -> bool {
    // The origin only says where the settings come from, so both get the same one for the comparison.
    let comparable_tls = |key: &ClusterKey| {
        let tls = view.get(&ClusterOf { key: key.clone() }).tls.clone()?;
        Some(UpstreamTls { origin: one.endpoints.origin.clone(), ..UpstreamTls::clone(&tls) })
    };
    one.protocol == other.protocol && comparable_tls(one) == comparable_tls(other)
}

/// The cluster with the settings of `first`, and the endpoints of all.
pub(crate) fn group_cluster(first: &ClusterKey, others: &[ClusterKey]) -> ClusterKey {
    if others.is_empty() {
        return first.clone();
    }

    let members: Vec<String> = std::iter::once(first).chain(others).map(format_member).collect();
    let origin = Origin { kind: GROUP.into(), namespace: Arc::default(), name: members.join("+").into() };
    ClusterKey::new(EndpointsKey { origin, port: 0, transport: first.endpoints.transport }, first.protocol)
}

/// The members of a group. Any other key has none.
pub(crate) fn members(key: &EndpointsKey) -> impl Iterator<Item = EndpointsKey> {
    let member_list = if &*key.origin.kind == GROUP { &*key.origin.name } else { "" };
    member_list.split_terminator('+').filter_map(|text| parse_member(text, key.transport))
}

fn format_member(key: &ClusterKey) -> String {
    let EndpointsKey { origin: Origin { kind, namespace, name }, port, .. } = &key.endpoints;
    format!("{kind}~{namespace}~{name}~{port}")
}

fn parse_member(text: &str, transport: Transport) -> Option<EndpointsKey> {
    let mut parts = text.split('~');
    let origin =
        Origin { kind: parts.next()?.into(), namespace: parts.next()?.into(), name: parts.next()?.into() };
    let port = parts.next()?.parse().ok()?;
    Some(EndpointsKey { origin, port, transport })
}
