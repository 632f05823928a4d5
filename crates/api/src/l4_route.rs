//! [`TcpRoute`] and [`UdpRoute`], and the rule that they share with TLSRoutes.

use crate::{
    cel::references,
    gateway::DefaultScope,
    names::SectionName,
    references::{BackendRef, ParentRef},
    resource::resource,
    route::{MAX_BACKENDS, MAX_PARENTS},
    schema::{RequiredField, object},
    status::RouteStatus,
};

resource! {
    /// Routes TCP connections.
    pub struct TcpRoute: TcpRoute {
        spec: L4RouteSpec,
        status: RouteStatus,
    }
}

resource! {
    /// Routes UDP sessions.
    pub struct UdpRoute: UdpRoute {
        spec: L4RouteSpec,
        status: RouteStatus,
    }
}

object! {
    /// The spec of a TCPRoute or UDPRoute.
    #[derive(Eq)]
    pub struct L4RouteSpec {
        /// The Gateways, ListenerSets or Services that the route attaches to.
        pub parent_refs as "parentRefs": Vec<ParentRef> [
            .route_scope().max_items(MAX_PARENTS).rules(references::PARENTS)
        ] => parents,
        /// Whether the route also attaches to default Gateways.
        pub use_default_gateways as "useDefaultGateways": Option<DefaultScope>,
        /// The route's rule. Only v1alpha2 allows several.
        pub rules: Vec<L4RouteRule> [.items(1, 1)] = RequiredField,
    }
}

object! {
    /// A rule, which sends all traffic to its backends.
    #[derive(Eq)]
    pub struct L4RouteRule {
        /// The rule's name, unique within the route.
        pub name: Option<SectionName>,
        /// The backends.
        pub backend_refs as "backendRefs": Vec<BackendRef> [.items(1, MAX_BACKENDS)] = RequiredField,
    }
}
