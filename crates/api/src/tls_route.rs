//! [`TlsRoute`].

use crate::{
    cel::{references, routes},
    gateway::DefaultScope,
    hostname::Hostname,
    l4_route::L4RouteRule,
    references::ParentRef,
    resource::resource,
    route::MAX_PARENTS,
    schema::{RequiredField, object},
    status::RouteStatus,
};

/// The maximum number of server names per TLSRoute.
pub const MAX_SERVER_NAMES: usize = 1024;

resource! {
    /// Routes TLS connections by server name (SNI).
    pub struct TlsRoute: TlsRoute {
        spec: TlsRouteSpec,
        status: RouteStatus,
    }
}

object! {
    /// The spec of a TLSRoute.
    #[derive(Eq)]
    pub struct TlsRouteSpec {
        /// The Gateways, ListenerSets or Services that the route attaches to.
        pub parent_refs as "parentRefs": Vec<ParentRef> [
            .route_scope().max_items(MAX_PARENTS).rules(references::PARENTS)
        ] => parents,
        /// Whether the route also attaches to default Gateways.
        pub use_default_gateways as "useDefaultGateways": Option<DefaultScope>,
        /// The server names that the route serves. Only v1alpha2 may leave them out.
        pub hostnames: Vec<Hostname> [
            .route_scope().items(1, MAX_SERVER_NAMES).rules(routes::TLS_HOSTNAMES)
        ] = RequiredField,
        /// The route's rule. Only v1alpha2 allows several.
        pub rules: Vec<L4RouteRule> [.items(1, 1)] = RequiredField,
    }
}
