//! References into another namespace, and the ReferenceGrants that permit them.

use std::sync::Arc;

use portcullis_api::reference_grant::ReferenceGrantSpec;
use portcullis_api::{Kind, ObjectKey};

use crate::base::engine::ENVOY_GATEWAY_CONTROLLER;
use crate::base::memo::Query;
use crate::base::view::View;

/// The kind and namespace of an object that holds a reference.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Referrer {
    pub(crate) kind: Kind,
    pub(crate) namespace: Arc<str>,
}

impl Referrer {
    pub(crate) fn from_key(key: &ObjectKey) -> Referrer {
        Referrer { kind: key.kind, namespace: Arc::clone(&key.namespace) }
    }
}

/// Whether objects of one kind and namespace may refer to an object. Within a namespace they always may.
///
/// Call this before looking the object up, so that a denial never reveals whether the object exists.
pub(crate) fn permits(
    view: &View<'_>,
    from: &Referrer,
    group: &str,
    kind: &str,
    namespace: &str,
    name: &str,
) -> bool {
    if from.namespace.as_ref() == namespace {
        return true;
    }
    let grants = view.get(&Grants { namespace: namespace.into() });
    grants.iter().any(|grant| admits(grant, from, group, kind, name))
}

/// The referrers that a grant allows to refer to `target`, and whose namespace we do not watch. We cannot see whether an
/// object there does refer to it.
pub(crate) fn unwatched_referrers(view: &View<'_>, target: &ObjectKey) -> Vec<Referrer> {
    let mut referrers = view.get(&UnwatchedGrantees { namespace: Arc::clone(&target.namespace) }).to_vec();
    let kind = target.kind;
    referrers
        .retain(|from| permits(view, from, kind.group(), kind.as_str(), &target.namespace, &target.name));
    referrers
}

/// Whether `referrer` is an EnvoyProxy that needs no grant for its telemetry backends.
///
/// That holds for the EnvoyProxy of a GatewayClass that names Envoy Gateway's controller, whose objects we interpret as
/// Envoy Gateway does. It is safe because only the cluster's operator can write a GatewayClass.
pub(crate) fn is_exempt(view: &View<'_>, referrer: &ObjectKey) -> bool {
    referrer.kind == Kind::EnvoyProxy
        && view
            .referring(Kind::GatewayClass, referrer)
            .into_iter()
            .filter_map(|key| view.gateway_class(&key))
            .any(|class| class.spec.controller_name.as_str() == ENVOY_GATEWAY_CONTROLLER)
}

/// Whether a route needs no grant to refer to Services of other namespaces, because it is purely a mesh route: all of its
/// parents are Services. Its requests then leave from the client's own pod, which could connect to those Services anyway.
/// With `MeshOptions::requires_grants`, all those parents must also be in other namespaces than the route.
///
/// Source: GEP-1294, "Namespace boundaries".
pub(crate) fn is_waived_in_mesh(view: &View<'_>, route: &ObjectKey) -> bool {
    let Some(mesh) = view.engine().mesh else { return false };
    let Some(object) = view.object(route) else { return false };
    let parents = object.route_parents().unwrap_or_default();
    if parents.is_empty() || object.uses_default_gateways() {
        return false;
    }

    parents.iter().all(|parent| {
        let is_service = Kind::of(parent.group.as_str(), parent.kind.as_str()) == Some(Kind::Service);
        // If the parent is in another namespace, this is a *consumer* route: it affects only the clients in the route's
        // own namespace.
        let is_consumer =
            parent.namespace.as_ref().is_some_and(|namespace| namespace.as_str() != &*route.namespace);
        is_service && (is_consumer || !mesh.requires_grants)
    })
}

/// Whether one grant lets `from` refer to the object with this group, kind and name.
///
/// As `ReferenceGrantSpec` documents, every `from` may refer to every `to`, and a `to` without a name means all objects
/// of its kind.
fn admits(grant: &ReferenceGrantSpec, from: &Referrer, group: &str, kind: &str, name: &str) -> bool {
    let lists_referrer = grant.from.iter().any(|entry| {
        Kind::of(entry.group.as_str(), entry.kind.as_str()) == Some(from.kind)
            && entry.namespace.as_str() == &*from.namespace
    });
    if !lists_referrer {
        return false;
    }

    grant.to.iter().any(|entry| {
        entry.group.as_str() == group
            && entry.kind.as_str() == kind
            && entry.name.as_ref().is_none_or(|permitted| permitted.as_str() == name)
    })
}

/// Query: the grants of a namespace.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Grants {
    namespace: Arc<str>,
}

impl Query for Grants {
    type Value = Vec<ReferenceGrantSpec>;

    fn compute(&self, view: &View<'_>) -> Vec<ReferenceGrantSpec> {
        let keys = view.in_namespace(Kind::ReferenceGrant, &self.namespace);
        keys.iter().filter_map(|key| view.reference_grant(key)).map(|grant| grant.spec.clone()).collect()
    }
}

/// Query: the `from` entries of a namespace's grants that name a namespace which is not watched.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct UnwatchedGrantees {
    namespace: Arc<str>,
}

impl Query for UnwatchedGrantees {
    type Value = Vec<Referrer>;

    fn compute(&self, view: &View<'_>) -> Vec<Referrer> {
        if view.watches_all() {
            return Vec::new();
        }
        let grants = view.get(&Grants { namespace: Arc::clone(&self.namespace) });

        let mut referrers = Vec::new();
        for from in grants.iter().flat_map(|grant| &grant.from) {
            if !view.is_watched(from.namespace.as_str())
                && let Some(kind) = Kind::of(from.group.as_str(), from.kind.as_str())
            {
                referrers.push(Referrer { kind, namespace: from.namespace.shared() });
            }
        }
        referrers
    }
}
