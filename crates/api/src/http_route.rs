//! [`HttpRoute`].

use std::sync::Arc;

use serde_json::json;

use crate::{
    cel::{filters, paths, references, routes},
    duration::Duration,
    gateway::DefaultScope,
    header::{HeaderName, HeaderValue},
    hostname::Hostname,
    http_filter::HttpFilter,
    names::{Group, KindName, Namespace, ObjectName, SectionName},
    port::PortNumber,
    references::{BackendRef, ParentRef},
    resource::resource,
    route::{MAX_BACKENDS, MAX_FILTERS, MAX_HOSTNAMES, MAX_MATCHES, MAX_PARENTS, MAX_RULES},
    schema::{object, open_enum},
    session_persistence::SessionPersistence,
    status::RouteStatus,
    text::text,
};

/// The annotation of an HTTPRoute or GRPCRoute that limits the size of request bodies, such as `10Mi`.
pub const MAX_BODY_SIZE_ANNOTATION: &str = "portcullis.dev/max-body-size";
/// The annotation of an HTTPRoute or GRPCRoute that, if `true`, gives browsers a page for the proxy's own errors.
pub const ERROR_PAGES_ANNOTATION: &str = "portcullis.dev/error-pages";
/// The annotation of an HTTPRoute that, if `true`, keeps compression from removing a request's `Accept-Encoding`.
pub const KEEP_ACCEPT_ENCODING_ANNOTATION: &str = "portcullis.dev/keep-accept-encoding";

resource! {
    /// Routes HTTP requests.
    pub struct HttpRoute: HttpRoute {
        spec: HttpRouteSpec,
        status: RouteStatus,
    }
}

object! {
    /// The spec of an HTTPRoute.
    #[derive(Eq)]
    pub struct HttpRouteSpec {
        /// The Gateways, ListenerSets or Services that the route attaches to.
        pub parent_refs as "parentRefs": Vec<ParentRef> [
            .route_scope().max_items(MAX_PARENTS).rules(references::PARENTS)
        ] => parents,
        /// Whether the route also attaches to default Gateways.
        pub use_default_gateways as "useDefaultGateways": Option<DefaultScope>,
        /// The hosts that the route serves. If empty, those of the listener.
        pub hostnames: Vec<Hostname> [.route_scope().max_items(MAX_HOSTNAMES)],
        /// The route's rules; by default one that matches every request.
        pub rules: Vec<HttpRouteRule> [
            .items(1, MAX_RULES)
            .rules(&[&routes::RULE_NAMES, &routes::HTTP_MATCHES])

        ] = json!([{"matches": [{"path": {"type": "PathPrefix", "value": "/"}}]}]),
    }
}

object! {
    /// A rule: matches, filters and backends.
    #[derive(Eq)]
    pub struct HttpRouteRule {
        /// The rule's name, unique within the route.
        pub name: Option<SectionName>,
        /// A request must satisfy any one of these. By default, every request matches.
        pub matches: Vec<HttpRouteMatch> [
            .route_scope().max_items(MAX_MATCHES)

        ] = json!([{"path": {"type": "PathPrefix", "value": "/"}}]),
        /// Filters, in order.
        pub filters: Vec<HttpFilter> [
            .security_block().max_items(MAX_FILTERS).rules(filters::HTTP_FILTERS)
        ],
        /// The backends.
        pub backend_refs as "backendRefs": Vec<HttpBackendRef> [.max_items(MAX_BACKENDS)],
        /// Timeouts.
        pub timeouts: Option<Box<HttpRouteTimeouts>>,
        /// The retry policy.
        pub retry: Option<Box<HttpRouteRetry>>,
        /// Session persistence.
        pub session_persistence as "sessionPersistence": Option<Box<SessionPersistence>>,
    }
    rules filters::HTTP_RULE
}

object! {
    /// Conditions that a request must all satisfy.
    #[derive(Eq)]
    pub struct HttpRouteMatch {
        /// The path; by default any.
        pub path: HttpPathMatch = json!({"type": "PathPrefix", "value": "/"}),
        /// Header matches. Of several with the same name, only the first counts.
        pub headers: Vec<HttpHeaderMatch> [.max_items(16).unique_by(&["name"])],
        /// Query parameter matches. Of several with the same name, only the first counts.
        pub query_params as "queryParams": Vec<HttpQueryParamMatch>
            [.max_items(16).unique_by(&["name"])],
        /// The method.
        pub method: Option<HttpMethod>,
    }
}

object! {
    /// A path match.
    #[derive(Eq, Hash)]
    pub struct HttpPathMatch {
        /// How `value` is compared.
        pub match_type as "type": PathMatchType = json!("PathPrefix"),
        /// What the path is compared with.
        pub value: Arc<str> [.max_length(1024)] = json!("/"),
    }
    patterns |this| (this.match_type == PathMatchType::RegularExpression).then_some(&*this.value);
    rules paths::PATH_MATCH
}

open_enum! {
    /// How paths are compared.
    pub enum PathMatchType {
        /// The whole path, exactly.
        Exact = "Exact",
        /// Leading path elements, separated by `/`.
        PathPrefix = "PathPrefix",
        /// By a regular expression.
        RegularExpression = "RegularExpression",
    }
}

open_enum! {
    /// How headers, query parameters and gRPC methods are compared.
    pub enum ValueMatchType {
        /// The whole value.
        Exact = "Exact",
        /// By a regular expression.
        RegularExpression = "RegularExpression",
    }
}

object! {
    /// A header that a request must have.
    #[derive(Eq, Hash)]
    pub struct HttpHeaderMatch {
        /// How `value` is compared.
        pub match_type as "type": ValueMatchType = json!("Exact"),
        /// The header.
        pub name: HeaderName,
        /// What the header's value is compared with.
        pub value: HeaderValue,
    }
    patterns |this| (this.match_type == ValueMatchType::RegularExpression).then_some(this.value.as_str());
}

text! {
    /// The value of a query parameter.
    pub struct QueryParamValue { min_length: 1, max_length: 1024 }
}

object! {
    /// A query parameter that a request must have.
    #[derive(Eq, Hash)]
    pub struct HttpQueryParamMatch {
        /// How `value` is compared.
        pub match_type as "type": ValueMatchType = json!("Exact"),
        /// The parameter's name, which is case-sensitive.
        pub name: HeaderName,
        /// What the parameter's value is compared with.
        pub value: QueryParamValue,
    }
    patterns |this| (this.match_type == ValueMatchType::RegularExpression).then_some(this.value.as_str());
}

open_enum! {
    /// A request method.
    pub enum HttpMethod {
        /// GET.
        Get = "GET",
        /// HEAD.
        Head = "HEAD",
        /// POST.
        Post = "POST",
        /// PUT.
        Put = "PUT",
        /// DELETE.
        Delete = "DELETE",
        /// CONNECT.
        Connect = "CONNECT",
        /// OPTIONS.
        Options = "OPTIONS",
        /// TRACE.
        Trace = "TRACE",
        /// PATCH.
        Patch = "PATCH",
    }
}

object! {
    /// A weighted backend with its own filters.
    #[derive(Eq)]
    pub struct HttpBackendRef {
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
        /// Filters for requests to this backend alone.
        pub filters: Vec<HttpFilter> [
            .security_block().max_items(MAX_FILTERS).rules(filters::HTTP_FILTERS)
        ],
    }
    reference namespaced;
    rules references::BACKEND_REF
}

impl From<&HttpBackendRef> for BackendRef {
    fn from(backend: &HttpBackendRef) -> Self {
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

object! {
    /// A rule's timeouts. Zero disables a timeout. Source: GEP-1742.
    #[derive(Eq)]
    pub struct HttpRouteTimeouts {
        /// The whole request as the client sees it, all attempts included.
        pub request: Option<Duration>,
        /// One attempt at one backend.
        pub backend_request as "backendRequest": Option<Duration>,
    }
    rules &[&routes::ATTEMPT_WITHIN_REQUEST]
}

object! {
    /// A rule's retry policy. Source: GEP-1731.
    #[derive(Eq)]
    pub struct HttpRouteRetry {
        /// The backend response statuses that are retried, 400 to 599.
        pub codes: Vec<i64> [.unique_items().range(400, 599)],
        /// The maximum number of retries; 1 by default.
        pub attempts: i64 [.min(0)] = json!(1),
        /// The minimum delay before the first retry.
        pub backoff: Option<Duration>,
    }
}
