//! `routingType`: whether traffic to a Service goes to its cluster IPs or to the addresses in its EndpointSlices.
//!
//! An EnvoyProxy sets the default, and a BackendTrafficPolicy can override it for some routes. One Service may then need
//! both sets of endpoints, under different keys. The [`EndpointsKey`] of the default set has the kind `Service`. That of the
//! other set has a *pseudo-kind*, `ClusterIP` or `EndpointSlice`, which names the routing and not a kind of object.
//!
//! The rate limit service is not an object either, so its key has a pseudo-kind too.

use std::sync::Arc;

use portcullis_model::{ClusterKey, EndpointsKey, Origin, Transport, UpstreamProtocol};

const SERVICE: &str = "Service";
pub(crate) const RATE_LIMIT_SERVICE: &str = "RateLimitService";

/// Where the addresses of a Service come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Routing {
    /// The Service's cluster IPs, if it has any.
    ClusterIp,
    /// The Service's EndpointSlices.
    EndpointSlice,
}

impl Routing {
    /// The pseudo-kind that stands for this routing in a key.
    const fn pseudo_kind(self) -> &'static str {
        match self {
            Routing::ClusterIp => "ClusterIP",
            Routing::EndpointSlice => "EndpointSlice",
        }
    }

    /// The routing that a pseudo-kind stands for. `None` for any other kind.
    fn from_pseudo_kind(kind: &str) -> Option<Routing> {
        [Routing::ClusterIp, Routing::EndpointSlice].into_iter().find(|routing| routing.pseudo_kind() == kind)
    }

    /// The routing of a set of endpoints: the one that its key's pseudo-kind names, or `default` if the kind is `Service`. `None`
    /// if the endpoints are not a Service's.
    pub(crate) fn for_endpoints(key: &EndpointsKey, default: impl FnOnce() -> Routing) -> Option<Routing> {
        match &*key.origin.kind {
            SERVICE => Some(default()),
            kind => Routing::from_pseudo_kind(kind),
        }
    }

    /// The key of the same backend's endpoints with this routing. It stays the same if this is the `default` routing, or if
    /// the backend is not a Service.
    pub(crate) fn applied_to(self, key: &EndpointsKey, default: impl FnOnce() -> Routing) -> EndpointsKey {
        let mut key = key.clone();
        if &*key.origin.kind == SERVICE && self != default() {
            key.origin.kind = self.pseudo_kind().into();
        }
        key
    }
}

/// A cluster's key without what a policy adds to it: the variant name, and the pseudo-kind of a `routingType`.
pub(super) fn plain_key(key: &ClusterKey) -> ClusterKey {
    let mut plain = ClusterKey::new(key.endpoints.clone(), key.protocol);
    if Routing::from_pseudo_kind(&key.endpoints.origin.kind).is_some() {
        plain.endpoints.origin.kind = SERVICE.into();
    }
    plain
}

/// The cluster of [`Engine::rate_limit_service`](crate::Engine::rate_limit_service).
pub(crate) fn rate_limit_cluster() -> ClusterKey {
    let origin =
        Origin { kind: RATE_LIMIT_SERVICE.into(), namespace: Arc::default(), name: "default".into() };
    ClusterKey::new(EndpointsKey { origin, port: 0, transport: Transport::Tcp }, UpstreamProtocol::Http2)
}
