//! What differs between the kinds of route.
//!
//! A new kind also needs a module that resolves its rules, named in [`ResolvedRouteOf`](crate::attachment::route_resolution::ResolvedRouteOf).

use std::sync::Arc;

use portcullis_api::l4_route::L4RouteRule;
use portcullis_api::names::SectionName;
use portcullis_api::{Kind, Object};

use crate::base::protocol::Protocol;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RouteKind {
    Http,
    Grpc,
    Tls,
    Tcp,
    Udp,
    Ingress,
}

impl RouteKind {
    pub(crate) const ALL: [RouteKind; 6] = [
        RouteKind::Http,
        RouteKind::Grpc,
        RouteKind::Tls,
        RouteKind::Tcp,
        RouteKind::Udp,
        RouteKind::Ingress,
    ];

    /// `None` unless objects of this kind are routes.
    pub(crate) fn from_kind(kind: Kind) -> Option<RouteKind> {
        RouteKind::ALL.into_iter().find(|route| route.kind() == kind)
    }

    pub(crate) const fn kind(self) -> Kind {
        match self {
            RouteKind::Http => Kind::HttpRoute,
            RouteKind::Grpc => Kind::GrpcRoute,
            RouteKind::Tls => Kind::TlsRoute,
            RouteKind::Tcp => Kind::TcpRoute,
            RouteKind::Udp => Kind::UdpRoute,
            RouteKind::Ingress => Kind::Ingress,
        }
    }

    /// The kinds that a listener accepts unless it lists others.
    ///
    /// Source: `AllowedRoutes.kinds` field documentation.
    pub(crate) const fn for_listener(protocol: Protocol) -> &'static [RouteKind] {
        match protocol {
            Protocol::Http | Protocol::Https | Protocol::Http3 => &[RouteKind::Http, RouteKind::Grpc],
            Protocol::Tls => &[RouteKind::Tls],
            Protocol::Tcp => &[RouteKind::Tcp],
            Protocol::Udp => &[RouteKind::Udp],
        }
    }

    /// The traffic that routes of this kind carry. For a TLSRoute, that is the protocol after TLS termination.
    pub(crate) const fn protocol(self) -> RouteProtocol {
        match self {
            RouteKind::Http | RouteKind::Ingress => RouteProtocol::Http,
            RouteKind::Grpc => RouteProtocol::Grpc,
            RouteKind::Tls | RouteKind::Tcp => RouteProtocol::Stream,
            RouteKind::Udp => RouteProtocol::Datagrams,
        }
    }
}

/// The kind of traffic that a route carries, which limits the possible upstream protocols.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum RouteProtocol {
    /// Any version of HTTP.
    Http,
    /// gRPC, which needs HTTP/2 for its trailers and streams.
    Grpc,
    /// A TCP byte stream.
    Stream,
    /// The client's own TLS, passed through unchanged.
    Passthrough,
    /// UDP datagrams.
    Datagrams,
}

impl RouteProtocol {
    /// The protocol of a kind of route. For other kinds that refer to backends, such as policies, it is HTTP.
    pub(crate) fn for_kind(kind: Kind) -> RouteProtocol {
        RouteKind::from_kind(kind).map_or(RouteProtocol::Http, RouteKind::protocol)
    }

    /// Whether the traffic is requests, rather than connections or datagrams.
    pub(crate) const fn is_http(self) -> bool {
        matches!(self, RouteProtocol::Http | RouteProtocol::Grpc)
    }
}

/// The names of a route's rules, in their order. `None` for one without a name.
pub(crate) fn rule_names(route: &Object) -> Vec<Option<Arc<str>>> {
    let shared = |name: &Option<SectionName>| name.as_ref().map(SectionName::shared);
    match route {
        Object::HttpRoute(route) => route.spec.rules.iter().map(|rule| shared(&rule.name)).collect(),
        Object::GrpcRoute(route) => route.spec.rules.iter().map(|rule| shared(&rule.name)).collect(),
        other => l4_rules(other).unwrap_or_default().iter().map(|rule| shared(&rule.name)).collect(),
    }
}

/// The rules of a route that carries connections or datagrams.
pub(crate) fn l4_rules(route: &Object) -> Option<&[L4RouteRule]> {
    match route {
        Object::TlsRoute(route) => Some(&route.spec.rules),
        Object::TcpRoute(route) => Some(&route.spec.rules),
        Object::UdpRoute(route) => Some(&route.spec.rules),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_route_kind_of_the_api_is_listed() {
        for kind in Kind::ALL {
            assert_eq!(RouteKind::from_kind(*kind).is_some(), kind.has_rules(), "{kind}");
        }
    }
}
