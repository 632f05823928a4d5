//! External authorization. Source: GEP-1494.

use std::sync::Arc;

use crate::{
    cel::filters,
    patterns::PATH,
    references::BackendObjectRef,
    schema::{object, open_enum},
    text::text,
};

object! {
    /// The `ExternalAuth` filter.
    #[derive(Eq)]
    pub struct ExternalAuth {
        /// The protocol of the check request.
        pub protocol: ExternalAuthProtocol,
        /// The authorization service.
        pub backend_ref as "backendRef": BackendObjectRef,
        /// gRPC settings.
        pub grpc: Option<GrpcAuth>,
        /// HTTP settings.
        pub http: Option<HttpAuth>,
        /// Whether to include the request body in the check request.
        pub forward_body as "forwardBody": Option<ForwardBody>,
    }
    rules filters::EXTERNAL_AUTH
}

open_enum! {
    /// The protocol of an authorization service.
    pub enum ExternalAuthProtocol {
        /// Plain HTTP.
        Http = "HTTP",
        /// Envoy's `ext_authz` gRPC protocol.
        Grpc = "GRPC",
    }
}

object! {
    /// The settings for a gRPC authorization service.
    #[derive(Eq, Default)]
    pub struct GrpcAuth {
        /// Additional request headers to include in the check request.
        pub allowed_headers as "allowedHeaders": Vec<Arc<str>> [.max_items(64).unique_items()],
    }
}

text! {
    /// A URL path of unreserved characters and escapes.
    pub struct UrlPath { max_length: 1024, pattern: &PATH }
}

object! {
    /// The settings for an HTTP authorization service.
    #[derive(Eq, Default)]
    pub struct HttpAuth {
        /// A prefix for the request's path.
        pub path: Option<UrlPath>,
        /// Additional request headers to include in the check request.
        pub allowed_headers as "allowedHeaders": Vec<Arc<str>> [.max_items(64).unique_items()],
        /// The response headers to forward to the backend. If empty, none is forwarded.
        pub allowed_response_headers as "allowedResponseHeaders": Vec<Arc<str>>
            [.max_items(64).unique_items()],
    }
}

object! {
    /// How much of the request body is included in the check request.
    #[derive(Eq, Default)]
    pub struct ForwardBody {
        /// The maximum size in bytes. If absent or 0, no body is sent.
        pub max_size as "maxSize": Option<u32> [.min(0)],
    }
}
