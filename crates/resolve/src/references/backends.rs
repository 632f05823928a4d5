//! Resolves backendRefs to *clusters*. As in Envoy, a cluster is a set of endpoints with the settings for connecting to them.
//!
//! A backend is used in one of two ways: a rule forwards its traffic there (`resolve_backend`), or a filter calls it as a
//! service, for example for authorization (`resolve` and `resolve_as`).

mod external;
pub(super) mod groups;
mod hints;
pub(super) mod inference_pool;
mod named_addresses;
mod protocols;
mod routing;
mod service_cluster;
mod service_endpoints;
mod services;
mod slices;
mod traffic_policy;
pub(super) mod url_hosts;
pub(super) mod xbackend;

use std::sync::Arc;

use portcullis_api::port::PortNumber;
use portcullis_api::references::BackendRef;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{
    Cluster, ClusterKey, EndpointPicker, EndpointsKey, FailureReason, Origin, SessionPersistence,
    TrafficPolicy, UpstreamProtocol, UpstreamTls, WeightedBackend,
};

use crate::base::causes::{
    BACKEND_NOT_FOUND, Cause, DYNAMIC_RESOLVER_MISUSED, REF_NOT_PERMITTED, UNSUPPORTED_BACKEND_KIND,
};
use crate::base::memo::Query;
use crate::base::origin::{namespace_or, origin};
use crate::base::route_kinds::RouteProtocol;
use crate::base::unwatched::{Target, absence};
use crate::base::view::View;
use crate::references::backend_tls::BackendTls;
use crate::references::grants::{Referrer, is_exempt, is_waived_in_mesh, permits};

pub(crate) use external::{describe_address, has_only_blocked_addresses, is_dynamic_resolver, service_error};
pub(crate) use groups::{can_group, group_cluster};
pub(crate) use inference_pool::{BlockedMembers, PickerOf};
pub(crate) use named_addresses::{is_url_host, objects_with_addresses};
pub(crate) use routing::{RATE_LIMIT_SERVICE, Routing, rate_limit_cluster};
pub(crate) use service_cluster::ServiceCluster;
pub(crate) use service_endpoints::{is_address_allowed, service_endpoints};
pub(crate) use services::{ingress_port, names_may_reach_blocked_addresses};
pub(crate) use slices::slice_outcome;
pub(crate) use traffic_policy::BackendPolicyOf;
pub(crate) use url_hosts::external_name_endpoints;
pub(crate) use xbackend::{ResolvedXBackend, XBackendOf};

/// The kinds that a backendRef may name.
const BACKEND_KINDS: [Kind; 4] = [Kind::Service, Kind::Backend, Kind::XBackend, Kind::InferencePool];

/// A usable backend: its cluster, and those of its settings that must be applied by each rule that uses it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ResolvedBackend {
    pub(crate) cluster: ClusterKey,
    pub(crate) is_fallback: bool,
    pub(crate) is_dynamic_resolver: bool,
    pub(crate) session: Option<Arc<SessionPersistence>>,
    pub(crate) picker: Option<Box<EndpointPicker>>,
}

/// Why a backendRef cannot be used. Its share of the traffic fails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnresolvedBackend {
    pub(crate) cause: &'static Cause,
    /// Why requests fail, as the proxy gives it. The reason in the route's status comes from `cause`.
    pub(crate) reason: FailureReason,
    pub(crate) message: Arc<str>,
}

impl UnresolvedBackend {
    pub(crate) fn new(cause: &'static Cause, message: String) -> UnresolvedBackend {
        UnresolvedBackend { cause, reason: FailureReason::BackendInvalid, message: message.into() }
    }

    /// The error for a backend that requires TLS, but whose TLS settings cannot be used.
    fn unusable_tls(cause: &'static Cause, message: &str) -> UnresolvedBackend {
        UnresolvedBackend { cause, reason: FailureReason::BackendGuarded, message: message.into() }
    }
}

/// The error for a Backend, XBackend or InferencePool that the store does not have.
fn missing(view: &View<'_>, key: &ObjectKey) -> UnresolvedBackend {
    let problem = if view.admission_error(key).is_some() { "is invalid" } else { absence(view, key) };
    UnresolvedBackend::new(
        &BACKEND_NOT_FOUND,
        format!("{} {}/{} {problem}", key.kind, key.namespace, key.name),
    )
}

/// Resolves a filter's backendRef. Returns the referenced object, even if it does not exist, and its cluster. Here and
/// below, `referrer` is the object that has the reference.
pub(crate) fn resolve(
    view: &View<'_>,
    referrer: &ObjectKey,
    reference: &BackendRef,
) -> (Origin, Result<ClusterKey, UnresolvedBackend>) {
    resolve_as(view, referrer, reference, RouteProtocol::for_kind(referrer.kind))
}

/// Like [`resolve`], for a referrer whose kind does not determine the protocol, such as an EnvoyProxy.
pub(crate) fn resolve_as(
    view: &View<'_>,
    referrer: &ObjectKey,
    reference: &BackendRef,
    route_protocol: RouteProtocol,
) -> (Origin, Result<ClusterKey, UnresolvedBackend>) {
    let (origin, resolved) = resolve_for(Purpose::Service, view, referrer, reference, route_protocol);
    let cluster = resolved.and_then(|backend| called_cluster(view, &origin, backend));
    (origin, cluster)
}

/// The cluster of a backend that a filter or the proxy itself calls, such as an authorization service, a mirror or a
/// collector.
///
/// A client must have no influence on which server that is. So this fails for a dynamic resolver, which connects to the
/// request's host, and for a Backend whose certificate is verified against the request's host.
fn called_cluster(
    view: &View<'_>,
    origin: &Origin,
    backend: ResolvedBackend,
) -> Result<ClusterKey, UnresolvedBackend> {
    if backend.is_dynamic_resolver {
        let message = format!("{origin} is a DynamicResolver");
        return Err(UnresolvedBackend::new(&DYNAMIC_RESOLVER_MISUSED, message));
    }
    if let Some(key) = backend_key(origin) {
        external::require_server_name(view, &key)?;
    }
    Ok(backend.cluster)
}

/// Resolves a rule's backendRef. Returns the referenced object, even if it does not exist, and the backend.
pub(crate) fn resolve_backend(
    view: &View<'_>,
    referrer: &ObjectKey,
    reference: &BackendRef,
    route_protocol: RouteProtocol,
) -> (Origin, Result<ResolvedBackend, UnresolvedBackend>) {
    resolve_for(Purpose::Forwarding, view, referrer, reference, route_protocol)
}

/// Why a backend is referred to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// A rule forwards its traffic there.
    Forwarding,
    /// A filter or the proxy itself calls the backend.
    Service,
}

/// Resolves a backendRef of `referrer`. Returns the referenced object, even if it does not exist, and the backend.
///
/// The ReferenceGrant is checked first, so that an unpermitted reference reveals nothing about its target.
fn resolve_for(
    purpose: Purpose,
    view: &View<'_>,
    referrer: &ObjectKey,
    reference: &BackendRef,
    route_protocol: RouteProtocol,
) -> (Origin, Result<ResolvedBackend, UnresolvedBackend>) {
    let namespace = namespace_or(reference.namespace.as_ref(), &referrer.namespace);
    let group = reference.group.as_str();
    let kind = reference.kind.as_str();
    let name = reference.name.as_str();
    let backend_origin = Origin {
        kind: reference.kind.shared(),
        namespace: Arc::clone(&namespace),
        name: reference.name.shared(),
    };

    let backend_kind = Kind::of(group, kind).filter(|kind| BACKEND_KINDS.contains(kind));

    // No ReferenceGrant is needed for the telemetry of certain EnvoyProxies (`is_exempt`), or for Services in the mesh.
    let is_permitted = permits(view, &Referrer::from_key(referrer), group, kind, &namespace, name)
        || is_exempt(view, referrer)
        || (backend_kind == Some(Kind::Service) && is_waived_in_mesh(view, referrer));
    if !is_permitted {
        let (cause, message) = Target { kind, namespace: &namespace, name }.denial(view, &REF_NOT_PERMITTED);
        return (backend_origin, Err(UnresolvedBackend::new(cause, message)));
    }

    let Some(backend_kind) = backend_kind else {
        let message = format!("{kind} {namespace}/{name} {}", unknown_kind_problem(group, kind));
        return (backend_origin, Err(UnresolvedBackend::new(&UNSUPPORTED_BACKEND_KIND, message)));
    };
    let forwards_http = purpose == Purpose::Forwarding && route_protocol.is_http();
    if backend_kind == Kind::InferencePool && !forwards_http {
        let message =
            format!("{kind} {namespace}/{name} can only be a backend of an HTTPRoute or GRPCRoute rule");
        return (backend_origin, Err(UnresolvedBackend::new(&UNSUPPORTED_BACKEND_KIND, message)));
    }

    let object = ObjectKey::new(backend_kind, namespace, reference.name.shared());
    let port = reference.port.map(PortNumber::get);
    (backend_origin, (*view.get(&ResolvedBackendOf { object, port, route_protocol })).clone())
}

/// Explains why a group and kind are not a backend, with a fix if they look like a supported kind. The text continues a
/// sentence that begins with the backend's kind and name.
fn unknown_kind_problem(group: &str, kind: &str) -> String {
    let intended = BACKEND_KINDS.into_iter().find(|known| known.as_str().eq_ignore_ascii_case(kind));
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

/// Query: a backend's port, resolved for a route protocol.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ResolvedBackendOf {
    object: ObjectKey,
    port: Option<u16>,
    route_protocol: RouteProtocol,
}

impl Query for ResolvedBackendOf {
    type Value = Result<ResolvedBackend, UnresolvedBackend>;

    fn compute(&self, view: &View<'_>) -> Result<ResolvedBackend, UnresolvedBackend> {
        let ResolvedBackendOf { object, port, route_protocol } = self;

        // Only the reference to a Service selects a port. The endpoints of the other kinds have their own ports, and their
        // key has port 0.
        let mut service_port = 0;
        let mut session = None;
        let protocol;
        match object.kind {
            Kind::Service => {
                (service_port, protocol) = services::resolve(view, object, *port, *route_protocol)?;
            }
            Kind::InferencePool => protocol = inference_pool::resolve(view, object, *route_protocol)?,
            Kind::XBackend => (protocol, session) = xbackend::resolve(view, object, *route_protocol)?,
            _ => protocol = external::resolve(view, object, *route_protocol)?,
        }

        let endpoints = EndpointsKey {
            origin: origin(object),
            port: service_port,
            transport: route_protocol.transport(),
        };
        Ok(ResolvedBackend {
            cluster: ClusterKey::new(endpoints, protocol),
            is_fallback: view.backend(object).is_some_and(|backend| backend.spec.fallback == Some(true)),
            is_dynamic_resolver: is_dynamic_resolver(view, object),
            session: session.or_else(|| traffic_policy::policy_of(view, object)?.session.clone()),
            picker: picker_of(view, object).map(Box::new),
        })
    }
}

/// The endpoint picker that chooses among a backend's endpoints, if there is one.
fn picker_of(view: &View<'_>, backend: &ObjectKey) -> Option<EndpointPicker> {
    if backend.kind != Kind::InferencePool {
        return None;
    }
    view.get(&PickerOf { pool: backend.clone() }).filter().cloned()
}

/// Query: a cluster's connection settings, as far as they come from the backend.
///
/// A *plain* cluster is one port of a backend, as the backend itself configures it. Two other sorts of key lead back to one:
///
/// - A *variant* is a copy of a plain cluster for a policy to change. Here it gets the plain cluster's settings. The one
///   exception is the variant for an endpoint picker, which gets TLS without verification if the plain one has no TLS.
/// - A *group* joins the endpoints of several backends. It gets the settings of its first member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ClusterOf {
    pub(crate) key: ClusterKey,
}

impl Query for ClusterOf {
    type Value = Arc<Cluster>;

    fn compute(&self, view: &View<'_>) -> Arc<Cluster> {
        let plain_key = match groups::members(&self.key.endpoints).next() {
            Some(first_member) => ClusterKey::new(first_member, self.key.protocol),
            None => routing::plain_key(&self.key),
        };
        if plain_key != self.key {
            let plain = Cluster::clone(&view.get(&ClusterOf { key: plain_key }));
            let tls = plain.tls.or_else(|| inference_pool::unverified_tls(&self.key));
            return Arc::new(Cluster { key: self.key.clone(), tls, ..plain });
        }

        let mut cluster = Cluster::new(self.key.clone(), url_hosts::tls(&self.key.endpoints.origin));
        let Some(backend) = backend_key(&self.key.endpoints.origin) else { return Arc::new(cluster) };
        cluster.tls = cluster_tls(view, &self.key, backend.clone());
        cluster.is_dynamic_resolver = is_dynamic_resolver(view, &backend);

        if matches!(self.key.protocol, UpstreamProtocol::Http1 | UpstreamProtocol::Http2)
            && let Some(budget) =
                traffic_policy::policy_of(view, &backend).and_then(|policy| policy.retry_budget)
        {
            cluster.policy =
                Arc::new(TrafficPolicy { retry_budget: Some(budget), ..TrafficPolicy::default() });
        }
        if picker_of(view, &backend).is_some() {
            Arc::make_mut(&mut cluster.policy).is_picked = true;
        }
        Arc::new(cluster)
    }
}

/// The object that a plain cluster belongs to. `None` for a cluster without one, such as the host of a URL.
fn backend_key(Origin { kind, namespace, name }: &Origin) -> Option<ObjectKey> {
    let kind = BACKEND_KINDS.into_iter().find(|known| known.as_str() == &**kind)?;
    Some(ObjectKey::new(kind, namespace, Arc::clone(name)))
}

/// The TLS settings of a cluster. `None` means plaintext.
///
/// Unusable settings give `None` too. That is safe, because references to such a backend fail to resolve, so no traffic
/// reaches its cluster.
fn cluster_tls(view: &View<'_>, key: &ClusterKey, backend: ObjectKey) -> Option<Arc<UpstreamTls>> {
    let ClusterKey { endpoints, protocol, .. } = key;
    if matches!(protocol, UpstreamProtocol::Tls | UpstreamProtocol::Udp) {
        return None; // backend TLS does not apply (`RouteProtocol::allows_backend_tls`)
    }

    let query = if backend.kind == Kind::Service {
        let service = view.service(&backend)?;
        let port = super::service_ports::find_port(&service, endpoints.port, endpoints.transport)?;
        BackendTls { port: Some(port.name.as_deref().unwrap_or_default().into()), backend }
    } else {
        BackendTls { backend, port: None }
    };
    match view.get(&query).as_ref() {
        Some(Ok(tls)) => Some(Arc::clone(tls)),
        Some(Err(_)) | None => None,
    }
}

/// Turns fallback backends into ordinary ones if there is no primary backend with a weight above 0.
pub(crate) fn promote_sole_fallbacks(backends: &mut [WeightedBackend]) {
    if backends.iter().all(|backend| backend.is_fallback || backend.weight == 0) {
        for backend in backends {
            backend.is_fallback = false;
        }
    }
}
