//! How a service is asked, and what of its answer counts.

use std::time::Duration;

use envoy_types::pb::envoy::config::common::mutation_rules::v3::HeaderMutationRules;
use envoy_types::pb::envoy::config::core::v3::grpc_service::{EnvoyGrpc, TargetSpecifier};
use envoy_types::pb::envoy::config::core::v3::http_uri::HttpUpstreamType;
use envoy_types::pb::envoy::config::core::v3::{GrpcService, HttpUri};
use envoy_types::pb::envoy::extensions::filters::http::ext_authz::v3::ext_authz::Services;
use envoy_types::pb::envoy::extensions::filters::http::ext_authz::v3::{
    AuthorizationRequest, AuthorizationResponse, BufferSettings, ExtAuthz, HttpService,
};
use envoy_types::pb::envoy::r#type::matcher::v3::ListStringMatcher;
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use envoy_types::pb::envoy::r#type::v3::HttpStatus;
use portcullis_model::{AuthProtocol, ExternalAuth, HeaderName};

use super::{Owner, claims};
use crate::routes::LISTENER_HEADER;
use crate::values::{boolean, duration, exact, matcher, regex};

/// How long a service may take to answer.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The answer where a service has none.
const WITHOUT_ITS_WORD: i32 = 503;

/// What no service changes: where a request goes, how long it is, and what belongs to its connection.
pub(super) const FIXED: [&str; 9] = [
    "connection",
    "content-length",
    "host",
    "http2-settings",
    "keep-alive",
    "proxy-connection",
    "te",
    "transfer-encoding",
    "upgrade",
];
/// Headers that speak of a service's answer itself: they go on to the backend only where they are listed.
const ABOUT_THE_ANSWER: [&str; 8] = [
    "content-encoding",
    "content-type",
    "date",
    "server",
    "set-cookie",
    "trailer",
    "via",
    "x-envoy-upstream-service-time",
];

/// The filter that asks a service in this cluster.
pub(super) fn config(auth: &ExternalAuth, cluster: String, owner: Owner) -> ExtAuthz {
    let seen = auth.request_headers.iter().map(|name| exact(name.as_str()));
    ExtAuthz {
        services: Some(service(auth, cluster)),
        transport_api_version: 2, // V3
        // Rules are matched on what a listener's services leave of the request.
        clear_route_cache: owner == Owner::Listener,
        failure_mode_allow: false,
        status_on_error: Some(HttpStatus { code: WITHOUT_ITS_WORD }),
        with_request_body: (auth.body_limit > 0).then_some(BufferSettings {
            max_request_bytes: auth.body_limit,
            allow_partial_message: false,
            pack_as_bytes: auth.protocol == AuthProtocol::Grpc,
        }),
        allowed_headers: (seen.len() > 0).then(|| ListStringMatcher { patterns: seen.collect() }),
        disallowed_headers: Some(ListStringMatcher { patterns: vec![exact(LISTENER_HEADER)] }),
        // Else what a service repeats of a client may hold a line's end, and begin another header or request.
        validate_mutations: true,
        decoder_header_mutation_rules: Some(untouched(&auth.protocol)),
        ..ExtAuthz::default()
    }
}

fn untouched(protocol: &AuthProtocol) -> HeaderMutationRules {
    let names = match protocol {
        AuthProtocol::Http { response_headers, .. } if response_headers.is_empty() => {
            [&FIXED[..], &ABOUT_THE_ANSWER].concat()
        }
        _ => FIXED.into(),
    };
    HeaderMutationRules {
        allow_envoy: Some(boolean(true)),
        disallow_system: Some(boolean(true)),
        disallow_expression: Some(regex(names.join("|"))),
        ..HeaderMutationRules::default()
    }
}

fn service(auth: &ExternalAuth, cluster: String) -> Services {
    match &auth.protocol {
        AuthProtocol::Grpc => Services::GrpcService(GrpcService {
            timeout: Some(duration(TIMEOUT)),
            target_specifier: Some(TargetSpecifier::EnvoyGrpc(EnvoyGrpc {
                cluster_name: cluster,
                authority: auth.origin.name.to_string(),
                ..EnvoyGrpc::default()
            })),
            ..GrpcService::default()
        }),
        AuthProtocol::Http { path_prefix, response_headers } => Services::HttpService(HttpService {
            server_uri: Some(HttpUri {
                uri: format!("http://{}", auth.origin.name),
                timeout: Some(duration(TIMEOUT)),
                http_upstream_type: Some(HttpUpstreamType::Cluster(cluster)),
            }),
            path_prefix: path_prefix.to_string(),
            authorization_request: Some(AuthorizationRequest {
                headers_to_add: claims::of_question(auth),
                ..AuthorizationRequest::default()
            }),
            authorization_response: Some(AuthorizationResponse {
                allowed_upstream_headers: Some(adopted(response_headers)),
                ..AuthorizationResponse::default()
            }),
            ..HttpService::default()
        }),
    }
}

/// The headers of an answer that are offered to the request: those listed, or all.
///
/// `:status` is always one of them, and never taken. Envoy looks for the route anew only where an answer offers something, and
/// would keep the one that it found by what the client claimed.
fn adopted(listed: &[HeaderName]) -> ListStringMatcher {
    let patterns = match listed {
        [] => vec![matcher(MatchPattern::SafeRegex(regex(".+")))],
        listed => listed.iter().map(HeaderName::as_str).chain([":status"]).map(exact).collect(),
    };
    ListStringMatcher { patterns }
}
