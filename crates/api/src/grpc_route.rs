//! [`GrpcRoute`].

use std::sync::Arc;

use serde_json::json;

use crate::{
    cel::{filters, grpc, references, routes},
    gateway::DefaultScope,
    header::HeaderName,
    hostname::Hostname,
    http_filter::{HeaderModifier, RequestMirror},
    http_route::ValueMatchType,
    names::{Group, KindName, Namespace, ObjectName, SectionName},
    port::PortNumber,
    references::{BackendRef, LocalObjectRef, ParentRef},
    resource::resource,
    route::{MAX_BACKENDS, MAX_FILTERS, MAX_HOSTNAMES, MAX_MATCHES, MAX_PARENTS, MAX_RULES},
    schema::{object, open_enum},
    session_persistence::SessionPersistence,
    status::RouteStatus,
    text::text,
};

resource! {
    /// Routes gRPC calls.
    pub struct GrpcRoute: GrpcRoute {
        spec: GrpcRouteSpec,
        status: RouteStatus,
    }
}

object! {
    /// The spec of a GRPCRoute.
    #[derive(Eq)]
    pub struct GrpcRouteSpec {
        /// The Gateways, ListenerSets or Services that the route attaches to.
        pub parent_refs as "parentRefs": Vec<ParentRef> [
            .route_scope().max_items(MAX_PARENTS).rules(references::PARENTS)
        ] => parents,
        /// Whether the route also attaches to default Gateways.
        pub use_default_gateways as "useDefaultGateways": Option<DefaultScope>,
        /// The hosts that the route serves. If empty, those of the listener.
        pub hostnames: Vec<Hostname> [.route_scope().max_items(MAX_HOSTNAMES)],
        /// The route's rules.
        pub rules: Vec<GrpcRouteRule> [
            .max_items(MAX_RULES).rules(&[&routes::GRPC_MATCHES, &routes::RULE_NAMES])
        ],
    }
}

object! {
    /// A rule: matches, filters and backends.
    #[derive(Eq)]
    pub struct GrpcRouteRule {
        /// The rule's name, unique within the route.
        pub name: Option<SectionName>,
        /// A call must satisfy any one of these. If empty, every call matches.
        pub matches: Vec<GrpcRouteMatch> [.route_scope().max_items(MAX_MATCHES)],
        /// Filters, in order.
        pub filters: Vec<GrpcFilter> [
            .security_block().max_items(MAX_FILTERS).rules(filters::GRPC_FILTERS)
        ],
        /// The backends.
        pub backend_refs as "backendRefs": Vec<GrpcBackendRef> [.max_items(MAX_BACKENDS)],
        /// Session persistence.
        pub session_persistence as "sessionPersistence": Option<Box<SessionPersistence>>,
    }
}

object! {
    /// Conditions that a call must all satisfy.
    #[derive(Eq)]
    pub struct GrpcRouteMatch {
        /// The service and method; any if absent.
        pub method: Option<GrpcMethodMatch>,
        /// Header matches. Of several with the same name, only the first counts.
        pub headers: Vec<GrpcHeaderMatch> [.max_items(16).unique_by(&["name"])],
    }
}

object! {
    /// Matches a call's service and method. At least one of them is set.
    #[derive(Eq, Hash)]
    pub struct GrpcMethodMatch {
        /// How the service and the method are compared.
        pub match_type as "type": ValueMatchType = json!("Exact"),
        /// The service; any if absent.
        pub service: Option<Arc<str>> [.max_length(1024)],
        /// The method; any if absent.
        pub method: Option<Arc<str>> [.max_length(1024)],
    }
    patterns |this| this.regular_expressions();
    rules grpc::GRPC_METHOD_MATCH
}

impl GrpcMethodMatch {
    /// The service and the method, if they are regular expressions.
    fn regular_expressions(&self) -> impl Iterator<Item = &str> {
        let expressions = if self.match_type == ValueMatchType::RegularExpression {
            [self.service.as_deref(), self.method.as_deref()]
        } else {
            [None, None]
        };
        expressions.into_iter().flatten()
    }
}

text! {
    /// The value of a gRPC header.
    pub struct GrpcHeaderValue { min_length: 1, max_length: 4096 }
}

object! {
    /// A header that a call must have.
    #[derive(Eq, Hash)]
    pub struct GrpcHeaderMatch {
        /// How `value` is compared.
        pub match_type as "type": ValueMatchType = json!("Exact"),
        /// The header.
        pub name: HeaderName,
        /// What the header's value is compared with.
        pub value: GrpcHeaderValue,
    }
    patterns |this| (this.match_type == ValueMatchType::RegularExpression).then_some(this.value.as_str());
}

object! {
    /// One filter: `filter_type` says which of the fields applies.
    #[derive(Eq)]
    pub struct GrpcFilter {
        /// Which of the fields applies.
        pub filter_type as "type": GrpcFilterType,
        /// Changes the call's headers.
        pub request_header_modifier as "requestHeaderModifier": Option<HeaderModifier>,
        /// Changes the response's headers.
        pub response_header_modifier as "responseHeaderModifier": Option<HeaderModifier>,
        /// Sends a copy of the call elsewhere.
        pub request_mirror as "requestMirror": Option<RequestMirror>,
        /// An implementation-specific filter.
        pub extension_ref as "extensionRef": Option<LocalObjectRef> [.security_filter()],
    }
    rules filters::GRPC_FILTER
}

open_enum! {
    /// Types of filters.
    pub enum GrpcFilterType {
        /// `response_header_modifier` applies.
        ResponseHeaderModifier = "ResponseHeaderModifier",
        /// `request_header_modifier` applies.
        RequestHeaderModifier = "RequestHeaderModifier",
        /// `request_mirror` applies.
        RequestMirror = "RequestMirror",
        /// `extension_ref` applies.
        ExtensionRef = "ExtensionRef",
    }
}

object! {
    /// A weighted backend with its own filters.
    #[derive(Eq)]
    pub struct GrpcBackendRef {
        /// The group of the backend; the core group by default.
        pub group: Group = json!(""),
        /// The kind of the backend; `Service` by default.
        pub kind: KindName = json!("Service"),
        /// The name of the backend.
        pub name: ObjectName,
        /// The namespace of the backend; that of the route if absent.
        pub namespace: Option<Namespace>,
        /// The port of the backend: for a Service that of the Service, not of its pods.
        pub port: Option<PortNumber>,
        /// The backend's weight within the rule: 0 to 1,000,000, and 1 by default.
        pub weight: u32 [.range(0, 1_000_000)] = json!(1),
        /// Filters for calls to this backend alone.
        pub filters: Vec<GrpcFilter> [
            .security_block().max_items(MAX_FILTERS).rules(filters::GRPC_FILTERS)
        ],
    }
    reference namespaced;
    rules references::BACKEND_REF
}

impl From<&GrpcBackendRef> for BackendRef {
    fn from(backend: &GrpcBackendRef) -> Self {
        Self {
            group: backend.group.clone(),
            kind: backend.kind.clone(),
            name: backend.name.clone(),
            namespace: backend.namespace.clone(),
            port: backend.port,
            weight: backend.weight,
        }
    }
}
