//! Resolves backendRefs to clusters and endpoints.

mod endpoints;
mod external;
mod hints;
mod protocols;
mod routing;
mod services;
mod slices;

use std::sync::Arc;

use portcullis_api::port::PortNumber;
use portcullis_api::references::BackendRef;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{
    Cluster, ClusterKey, EndpointsKey, FailureReason, Origin, UpstreamProtocol, UpstreamTls,
};

use crate::backend_tls::BackendTls;
use crate::causes::{Cause, REF_NOT_PERMITTED, UNSUPPORTED_BACKEND_KIND};
use crate::grants::{Referrer, permits};
use crate::memo::Query;
use crate::origin::{namespace_or, origin};
use crate::view::View;
pub(crate) use endpoints::{EndpointsOf, address};
pub(crate) use external::backend_outcome;
pub(crate) use protocols::RouteProtocol;
pub(crate) use routing::{Routing, rate_limit_cluster, with_routing};
pub(crate) use slices::slice_outcome;

/// Why a backendRef cannot be used. Its share of the traffic fails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnresolvedBackend {
    pub(crate) cause: &'static Cause,
    pub(crate) reason: FailureReason,
    pub(crate) message: Arc<str>,
}

impl UnresolvedBackend {
    fn new(cause: &'static Cause, message: String) -> UnresolvedBackend {
        UnresolvedBackend { cause, reason: FailureReason::BackendInvalid, message: message.into() }
    }

    /// The backend requires TLS, but its TLS settings cannot be used.
    fn unusable_tls(cause: &'static Cause, message: &str) -> UnresolvedBackend {
        UnresolvedBackend { cause, reason: FailureReason::BackendGuarded, message: message.into() }
    }
}

/// Resolves a route's backendRef. Returns the referenced object, even if it does not exist, and its cluster.
///
/// The ReferenceGrant is checked first, so that an unpermitted reference reveals nothing about its target.
pub(crate) fn resolve(
    view: &View<'_>,
    route: &ObjectKey,
    reference: &BackendRef,
) -> (Origin, Result<ClusterKey, UnresolvedBackend>) {
    resolve_as(view, route, reference, RouteProtocol::of(route.kind))
}

/// Like [`resolve`], for a referrer whose kind does not determine the protocol, such as an EnvoyProxy.
pub(crate) fn resolve_as(
    view: &View<'_>,
    route: &ObjectKey,
    reference: &BackendRef,
    route_protocol: RouteProtocol,
) -> (Origin, Result<ClusterKey, UnresolvedBackend>) {
    let namespace = namespace_or(reference.namespace.as_ref(), &route.namespace);
    let (group, kind, name) = (reference.group.as_str(), reference.kind.as_str(), reference.name.as_str());
    let backend_origin = Origin {
        kind: reference.kind.shared(),
        namespace: Arc::clone(&namespace),
        name: reference.name.shared(),
    };
    if !permits(view, &Referrer::of(route), group, kind, &namespace, name) {
        let message =
            format!("the reference to {kind} {namespace}/{name} is not permitted by a ReferenceGrant");
        return (backend_origin, Err(UnresolvedBackend::new(&REF_NOT_PERMITTED, message)));
    }
    let backend_kind = Kind::of(group, kind).filter(|kind| matches!(kind, Kind::Service | Kind::Backend));
    let Some(backend_kind) = backend_kind else {
        let message = format!("{kind} {namespace}/{name} {}", unknown_kind(group, kind));
        return (backend_origin, Err(UnresolvedBackend::new(&UNSUPPORTED_BACKEND_KIND, message)));
    };
    let object = ObjectKey::new(backend_kind, namespace, reference.name.shared());
    let port = reference.port.map(PortNumber::get);
    (backend_origin, (*view.get(&BackendClusterKey { object, port, route_protocol })).clone())
}

/// Explains why a group and kind are not a backend, with a fix if they look like a supported kind.
fn unknown_kind(group: &str, kind: &str) -> String {
    let intended =
        [Kind::Service, Kind::Backend].into_iter().find(|known| known.as_str().eq_ignore_ascii_case(kind));
    match intended {
        None => "is not a supported kind of backend".to_owned(),
        Some(intended) if intended.group() == group => format!("has a misspelt kind: write kind: {intended}"),
        Some(intended) if group.is_empty() => {
            format!("is referred to without its group: add group: {}", intended.group())
        }
        Some(Kind::Service) => {
            format!("is referred to with group {group}: for a Kubernetes Service, leave the group out")
        }
        Some(intended) => {
            format!("is referred to with group {group}: only group {} is supported", intended.group())
        }
    }
}

/// Query: the cluster of a backend's port for a route protocol.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct BackendClusterKey {
    object: ObjectKey,
    port: Option<u16>,
    route_protocol: RouteProtocol,
}

impl Query for BackendClusterKey {
    type Value = Result<ClusterKey, UnresolvedBackend>;

    fn compute(&self, view: &View<'_>) -> Result<ClusterKey, UnresolvedBackend> {
        let (port, protocol) = match self.object.kind {
            Kind::Service => services::resolve(view, &self.object, self.port, self.route_protocol)?,
            // A Backend's endpoints carry their own ports.
            _ => (0, external::resolve(view, &self.object, self.route_protocol)?),
        };
        let endpoints =
            EndpointsKey { origin: origin(&self.object), port, transport: self.route_protocol.transport() };
        Ok(ClusterKey { endpoints, protocol, variant: None })
    }
}

/// Query: a cluster's connection settings. For a variant, those of the plain cluster that it is derived from.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ClusterOf {
    pub(crate) key: ClusterKey,
}

impl Query for ClusterOf {
    type Value = Arc<Cluster>;

    fn compute(&self, view: &View<'_>) -> Arc<Cluster> {
        let plain = routing::plain_key(&self.key);
        if plain != self.key {
            return Arc::new(Cluster {
                key: self.key.clone(),
                ..Cluster::clone(&view.get(&ClusterOf { key: plain }))
            });
        }
        Arc::new(Cluster::new(self.key.clone(), tls(view, &self.key)))
    }
}

/// The TLS settings of a cluster. A backend whose required TLS cannot be used never becomes a cluster.
fn tls(view: &View<'_>, key: &ClusterKey) -> Option<Arc<UpstreamTls>> {
    let ClusterKey { endpoints, protocol, .. } = key;
    if matches!(protocol, UpstreamProtocol::Tls | UpstreamProtocol::Udp) {
        return None; // backend TLS does not apply (`RouteProtocol::allows_backend_tls`)
    }
    let Origin { kind, namespace, name } = &endpoints.origin;
    let object = |kind| ObjectKey::new(kind, namespace, Arc::clone(name));
    let query = match &**kind {
        "Service" => {
            let backend = object(Kind::Service);
            let service = view.service(&backend)?;
            let port = services::find_port(&service, endpoints.port, endpoints.transport)?;
            BackendTls { port: Some(port.name.as_deref().unwrap_or_default().into()), backend }
        }
        "Backend" => BackendTls { backend: object(Kind::Backend), port: None },
        _ => return None,
    };
    view.get(&query).as_ref().as_ref().and_then(|tls| tls.as_ref().ok()).cloned()
}
