//! Converts GRPCRoute rules to HTTPRoute rules, so that the same code can resolve both.

use portcullis_api::grpc_route::{GrpcBackendRef, GrpcFilter, GrpcFilterType, GrpcRouteRule};
use portcullis_api::http_filter::{HttpFilter, HttpFilterType};
use portcullis_api::http_route::{HttpBackendRef, HttpRouteRule};

/// The equivalent HTTPRoute rule. The matches are left out: they have no HTTP equivalent, and are resolved separately.
pub(crate) fn as_http(rule: &GrpcRouteRule) -> HttpRouteRule {
    HttpRouteRule {
        name: rule.name.clone(),
        matches: Vec::new(),
        filters: rule.filters.iter().map(as_http_filter).collect(),
        backend_refs: rule.backend_refs.iter().map(as_http_backend).collect(),
        timeouts: None,
        retry: None,
        session_persistence: rule.session_persistence.clone(),
    }
}

fn as_http_backend(backend: &GrpcBackendRef) -> HttpBackendRef {
    HttpBackendRef {
        group: backend.group.clone(),
        kind: backend.kind.clone(),
        name: backend.name.clone(),
        namespace: backend.namespace.clone(),
        port: backend.port,
        weight: backend.weight,
        filters: backend.filters.iter().map(as_http_filter).collect(),
    }
}

/// The equivalent HTTPRoute filter. A type that GRPCRoute does not know stays unknown, even if HTTPRoute has a filter
/// of that name.
fn as_http_filter(filter: &GrpcFilter) -> HttpFilter {
    HttpFilter {
        filter_type: match &filter.filter_type {
            GrpcFilterType::RequestHeaderModifier => HttpFilterType::RequestHeaderModifier,
            GrpcFilterType::ResponseHeaderModifier => HttpFilterType::ResponseHeaderModifier,
            GrpcFilterType::RequestMirror => HttpFilterType::RequestMirror,
            GrpcFilterType::ExtensionRef => HttpFilterType::ExtensionRef,
            GrpcFilterType::Other(other) => HttpFilterType::Other(other.clone()),
        },
        request_header_modifier: filter.request_header_modifier.clone(),
        response_header_modifier: filter.response_header_modifier.clone(),
        request_mirror: filter.request_mirror.clone(),
        request_redirect: None,
        url_rewrite: None,
        cors: None,
        external_auth: None,
        extension_ref: filter.extension_ref.clone(),
    }
}
