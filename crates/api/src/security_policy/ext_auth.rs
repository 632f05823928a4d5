//! Authorization by an external service.

use std::sync::Arc;

use serde_json::json;

use crate::{
    backend_cluster::{BackendCluster, ERROR_STATUSES},
    cel::security as rules,
    duration::Duration,
    references::LocalObjectKeyRef,
    schema::{object, open_enum},
};

object! {
    /// Authorization by an external service. Exactly one of `grpc` and `http` is set.
    pub struct ExtAuth {
        /// A service that implements `envoy.service.auth.v3.Authorization`.
        pub grpc: Option<GrpcExtAuthService>,
        /// A service that gets a copy of the request's head, and allows it with status 200.
        pub http: Option<HttpExtAuthService>,
        /// The request headers sent to the service. Over gRPC, an empty list sends all headers.
        pub headers_to_ext_auth as "headersToExtAuth": Vec<Arc<str>>,
        /// Sends the request body to the service too.
        pub body_to_ext_auth as "bodyToExtAuth": Option<BodyToExtAuth>,
        /// The time limit of a check; 10 seconds if absent.
        pub timeout: Option<Duration>,
        /// Whether requests pass when the service fails.
        pub fail_open as "failOpen": Option<bool> = json!(false),
        /// Whether the route is matched again after the service has changed headers.
        pub recompute_route as "recomputeRoute": Option<bool>,
        /// Whether a gRPC service is sent the route's metadata.
        pub include_route_metadata as "includeRouteMetadata": Option<bool>,
        /// Additional values that are sent to a gRPC service.
        pub context_extensions as "contextExtensions": Vec<ContextExtension> [.unique_by(&["name"])],
        /// The response status when the service fails; 403 if absent.
        pub status_on_error as "statusOnError": Option<u16> [.one_of_integers(ERROR_STATUSES)],
    }
    rules rules::EXT_AUTH
}

object! {
    /// An authorization service that speaks gRPC.
    pub struct GrpcExtAuthService {}
    inline {
        /// The service.
        pub backend: BackendCluster,
    }
    rules rules::GRPC_AUTH_SERVICE
}

object! {
    /// An authorization service that speaks HTTP.
    pub struct HttpExtAuthService {
        /// Prepended to the path of the client's request.
        pub path: Option<Arc<str>>,
        /// Replaces the path of the client's request.
        pub path_override as "pathOverride": Option<Arc<str>>,
        /// The headers of the service's response that are set on the request.
        pub headers_to_backend as "headersToBackend": Vec<Arc<str>>,
    }
    inline {
        /// The service.
        pub backend: BackendCluster,
    }
    rules rules::HTTP_AUTH_SERVICE
}

object! {
    /// How much of a request body is sent to the service.
    #[derive(Eq)]
    pub struct BodyToExtAuth {
        /// The largest body, in bytes. A larger one gets 413. 32 KiB if absent.
        pub max_request_bytes as "maxRequestBytes": Option<u32> [.min(1)],
        /// Whether a gRPC service gets the body in `raw_body` rather than as text in `body`.
        pub pack_as_bytes as "packAsBytes": Option<bool>,
    }
}

object! {
    /// A named value in every check request.
    #[derive(Eq)]
    pub struct ContextExtension {
        /// The name of the value.
        pub name: Arc<str>,
        /// Which of the fields applies.
        pub value_type as "type": ContextExtensionValueType = json!("Value"),
        /// The value itself.
        pub value: Option<Arc<str>> [.sensitive()],
        /// The key of a ConfigMap or Secret that holds the value.
        pub value_ref as "valueRef": Option<LocalObjectKeyRef> [.rules(&[&rules::CONFIG_MAP_OR_SECRET])],
    }
    rules &[&rules::VALUE_OR_REFERENCE]
}

open_enum! {
    /// Where the value of a context extension comes from.
    pub enum ContextExtensionValueType {
        /// The policy itself.
        Value = "Value",
        /// A ConfigMap or Secret.
        ValueRef = "ValueRef",
    }
}
