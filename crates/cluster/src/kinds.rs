//! The properties of each kind that decide how it is watched, and what happens when it cannot be read.

use kube::core::{ApiResource, GroupVersionKind};
use portcullis_api::Kind;

/// How much of a kind is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WatchScope {
    /// Every object.
    Whole,
    /// Only referenced objects are read. The watch covers metadata only.
    Referenced,
}

/// How much of a kind is read.
pub(crate) const fn watch_scope(kind: Kind) -> WatchScope {
    match kind {
        Kind::Secret | Kind::ConfigMap => WatchScope::Referenced,
        _ => WatchScope::Whole,
    }
}

/// Whether a new object of this kind is held back until the objects that it refers to have been read. For example, a route is held
/// back until its Service is known.
pub(crate) const fn is_deferrable(kind: Kind) -> bool {
    writes_status_of(kind) || matches!(kind, Kind::HttpRouteFilter | Kind::IngressClass)
}

/// Whether we write the status of this kind.
pub(crate) const fn writes_status_of(kind: Kind) -> bool {
    use Kind::{
        Backend, BackendTlsPolicy, BackendTrafficPolicy, ClientTrafficPolicy, ClusterTrustBundle, ConfigMap,
        EndpointSlice, EnvoyExtensionPolicy, EnvoyPatchPolicy, EnvoyProxy, Gateway, GatewayClass, GrpcRoute,
        HttpRoute, HttpRouteFilter, InferencePool, Ingress, IngressClass, ListenerSet, Namespace, Pod,
        ReferenceGrant, Secret, SecurityPolicy, Service, TcpRoute, TlsRoute, UdpRoute, XBackend,
        XBackendTrafficPolicy, XTelemetryPolicy,
    };
    match kind {
        GatewayClass
        | Gateway
        | ListenerSet
        | HttpRoute
        | GrpcRoute
        | TlsRoute
        | TcpRoute
        | UdpRoute
        | BackendTlsPolicy
        | Backend
        | EnvoyProxy
        | SecurityPolicy
        | ClientTrafficPolicy
        | BackendTrafficPolicy
        | EnvoyExtensionPolicy
        | EnvoyPatchPolicy
        | XBackend
        | XBackendTrafficPolicy
        | XTelemetryPolicy
        | InferencePool
        | Ingress => true,
        HttpRouteFilter | ReferenceGrant | Service | EndpointSlice | Secret | ConfigMap | Namespace
        | ClusterTrustBundle | IngressClass | Pod => false,
    }
}

/// Whether we carry on without this kind in a namespace where we may not list it. That is safe only if no traffic is left
/// unprotected when the kind's objects are missing.
pub(crate) const fn is_dispensable(kind: Kind) -> bool {
    matches!(kind, Kind::InferencePool | Kind::Pod)
}

/// Whether an object of this kind has an effect only if another object, such as a route, refers to it. If the referenced object is
/// missing, the route fails the affected requests, so nothing is served unprotected.
pub(crate) const fn is_used_by_reference(kind: Kind) -> bool {
    matches!(kind, Kind::InferencePool | Kind::Backend | Kind::XBackend | Kind::HttpRouteFilter)
}

/// Whether a starting controller must wait for this kind, however long the API server fails to serve it.
///
/// That is true of all kinds except the few named here. In particular, it must wait for the policies that protect traffic,
/// and for routes and listeners. If a route were missing, its requests would match a broader route, which may lack the
/// protection of the missing one.
pub(crate) const fn is_needed_at_start(kind: Kind) -> bool {
    let protects_nothing =
        matches!(kind, Kind::BackendTrafficPolicy | Kind::XBackendTrafficPolicy | Kind::XTelemetryPolicy);
    !is_used_by_reference(kind) && !protects_nothing
}

/// Whether the kind is built into every API server, and so counts as served whatever API discovery says. Other kinds that
/// need no CRD, such as Ingress, count as served only if discovery lists them.
pub(crate) const fn is_built_in(kind: Kind) -> bool {
    matches!(kind, Kind::Service | Kind::EndpointSlice | Kind::Secret | Kind::ConfigMap | Kind::Namespace)
}

/// The API resource for a version of a kind. If the kind was renamed, and `version` is from before the renaming, the resource has the
/// former name and group.
pub(crate) fn resource(kind: Kind, version: &str) -> ApiResource {
    if let Some(former) = kind.former().filter(|former| former.version == version) {
        let names = GroupVersionKind::gvk(former.group, version, former.name);
        return ApiResource::from_gvk_with_plural(&names, former.plural);
    }
    ApiResource {
        group: kind.group().to_owned(),
        version: version.to_owned(),
        api_version: kind.api_version_of(version),
        kind: kind.as_str().to_owned(),
        plural: kind.plural().to_owned(),
    }
}
