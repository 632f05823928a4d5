//! What the specs of all routes have in common.

use crate::{gateway::DefaultScope, hostname::Hostname, object::Object, references::ParentRef};

/// The maximum number of parents per route.
pub const MAX_PARENTS: usize = 32;
/// The maximum number of hostnames per HTTPRoute or GRPCRoute.
pub const MAX_HOSTNAMES: usize = 16;
/// The maximum number of rules per route.
pub const MAX_RULES: usize = 16;
/// The maximum number of matches per rule.
pub const MAX_MATCHES: usize = 64;
/// The maximum number of filters per rule or backend.
pub const MAX_FILTERS: usize = 16;
/// The maximum number of backends per rule.
pub const MAX_BACKENDS: usize = 16;

impl Object {
    /// A route's `parentRefs`, or `None` if the object is not a route.
    pub fn route_parents(&self) -> Option<&[ParentRef]> {
        match self {
            Self::HttpRoute(route) => Some(&route.spec.parent_refs),
            Self::GrpcRoute(route) => Some(&route.spec.parent_refs),
            Self::TlsRoute(route) => Some(&route.spec.parent_refs),
            Self::TcpRoute(route) => Some(&route.spec.parent_refs),
            Self::UdpRoute(route) => Some(&route.spec.parent_refs),
            _ => None,
        }
    }

    /// Whether the object is a route with `useDefaultGateways: All`.
    pub fn uses_default_gateways(&self) -> bool {
        let scope = match self {
            Self::HttpRoute(route) => &route.spec.use_default_gateways,
            Self::GrpcRoute(route) => &route.spec.use_default_gateways,
            Self::TlsRoute(route) => &route.spec.use_default_gateways,
            Self::TcpRoute(route) => &route.spec.use_default_gateways,
            Self::UdpRoute(route) => &route.spec.use_default_gateways,
            _ => &None,
        };
        *scope == Some(DefaultScope::All)
    }

    /// A route's hostnames. Empty for kinds without any.
    pub fn route_hostnames(&self) -> &[Hostname] {
        match self {
            Self::HttpRoute(route) => &route.spec.hostnames,
            Self::GrpcRoute(route) => &route.spec.hostnames,
            Self::TlsRoute(route) => &route.spec.hostnames,
            _ => &[],
        }
    }
}
