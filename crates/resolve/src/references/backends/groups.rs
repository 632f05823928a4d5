//! Several backends as one cluster, for a filter that calls a service with several `backendRefs`.
//!
//! A group has no object, so its key lists its members: `kind~namespace~name~port`, joined by `+`. No object's name has
//! either character.

use std::sync::Arc;

use portcullis_model::{ClusterKey, EndpointsKey, Origin, UpstreamTls};

use super::ClusterOf;
use crate::base::view::View;

/// The pseudo-kind of a group's key.
pub(crate) const GROUP: &str = "Backends";

/// Whether two backends can be one cluster: they are connected to in the same way.
pub(crate) fn can_group(view: &View<'_>, one: &ClusterKey, other: &ClusterKey) -> bool {
    let tls = |key: &ClusterKey| {
        let tls = view.get(&ClusterOf { key: key.clone() }).tls.clone()?;
        Some(UpstreamTls { origin: one.endpoints.origin.clone(), ..UpstreamTls::clone(&tls) })
    };
    one.protocol == other.protocol && tls(one) == tls(other)
}

/// The cluster with the settings of `first`, and the endpoints of all.
pub(crate) fn group_cluster(first: &ClusterKey, others: &[ClusterKey]) -> ClusterKey {
    if others.is_empty() {
        return first.clone();
    }
    let member = |key: &ClusterKey| {
        let EndpointsKey { origin: Origin { kind, namespace, name }, port, .. } = &key.endpoints;
        format!("{kind}~{namespace}~{name}~{port}")
    };
    let members: Vec<String> = [first].into_iter().chain(others).map(member).collect();
    let origin = Origin { kind: GROUP.into(), namespace: Arc::default(), name: members.join("+").into() };
    ClusterKey::new(EndpointsKey { origin, port: 0, transport: first.endpoints.transport }, first.protocol)
}

/// The members of a group. None for any other key.
pub(crate) fn members(key: &EndpointsKey) -> impl Iterator<Item = EndpointsKey> {
    let member = |text: &str| {
        let mut parts = text.split('~');
        let origin = Origin {
            kind: parts.next()?.into(),
            namespace: parts.next()?.into(),
            name: parts.next()?.into(),
        };
        Some(EndpointsKey { origin, port: parts.next()?.parse().ok()?, transport: key.transport })
    };
    key.origin.name.split('+').filter(|_| &*key.origin.kind == GROUP).filter_map(member)
}
