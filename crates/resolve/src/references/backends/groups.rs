//! Joins several backends into one cluster, called a *group*. A filter can call only one cluster, but the service that it
//! calls may be configured with several `backendRefs`.
//!
//! No Kubernetes object stands for a group, so its members are encoded in the name in its key. Each is written as
//! `kind~namespace~name~port`, and they are joined by `+`. Neither character can occur in an object's name.

use std::sync::Arc;

use portcullis_model::{ClusterKey, EndpointsKey, Origin, Transport, UpstreamTls};

use super::ClusterOf;
use crate::base::view::View;

/// What the key of a group has in place of a kind of object.
pub(crate) const GROUP: &str = "Backends";

/// Whether two backends can be one cluster: they are connected to in the same way.
pub(crate) fn can_group(view: &View<'_>, one: &ClusterKey, other: &ClusterKey) -> bool {
    // `origin` only says which object the TLS settings come from. Give both the same, so that it does not affect the comparison.
    let comparable_tls = |key: &ClusterKey| {
        let tls = view.get(&ClusterOf { key: key.clone() }).tls.clone()?;
        Some(UpstreamTls { origin: one.endpoints.origin.clone(), ..UpstreamTls::clone(&tls) })
    };
    one.protocol == other.protocol && comparable_tls(one) == comparable_tls(other)
}

/// The key of the group of `first` and `others`, which has the settings of `first` and the endpoints of all. Without
/// `others`, that is just `first`.
pub(crate) fn group_cluster(first: &ClusterKey, others: &[ClusterKey]) -> ClusterKey {
    if others.is_empty() {
        return first.clone();
    }

    let members: Vec<String> = std::iter::once(first).chain(others).map(format_member).collect();

    // The members may be in different namespaces, so the group has none.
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
