//! Configures Envoy's `ext_authz` filter: the *check request* that it sends to an authorization service, and which parts
//! of the service's response it uses.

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
use envoy_types::pb::envoy::r#type::v3::HttpStatus;
use portcullis_model::{
    AuthProtocol, ExternalAuth, HeaderName, RouteMetadata, X_FORWARDED_METHOD, X_FORWARDED_URI,
};

use super::{Owner, claims, returned_headers};
use crate::listeners::upgrades::ORIGINAL_UPGRADE_HEADER;
use crate::routes::{LISTENER_HEADER, service_retries};
use crate::values::{boolean, duration, exact, regex};

/// How long the service may take to respond, unless a SecurityPolicy sets a timeout.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// The status of the response to the client when the service fails or times out, unless a SecurityPolicy sets one.
const DEFAULT_STATUS_ON_ERROR: u16 = 503;

/// Headers that are never copied from the client's request to a check request. The first two are internal to Portcullis.
/// The last two describe the request to the service, so a client must not be able to forge them.
const WITHHELD_HEADERS: [&str; 4] =
    [LISTENER_HEADER, ORIGINAL_UPGRADE_HEADER, X_FORWARDED_METHOD, X_FORWARDED_URI];

/// Headers that no service may change: the host, framing and hop-by-hop headers.
pub(super) const IMMUTABLE_HEADERS: [&str; 10] = [
    "connection",
    "content-length",
    "host",
    "http2-settings",
    "keep-alive",
    "proxy-connection",
    "te",
    "transfer-encoding",
    "upgrade",
    ORIGINAL_UPGRADE_HEADER,
];

/// The `ext_authz` filter for a service in this cluster.
pub(super) fn config(auth: &ExternalAuth, cluster: String, owner: Owner) -> ExtAuthz {
    let allowed_headers = auth.request_headers.iter().map(|name| exact(name.as_str()));
    // Only a SecurityPolicy has options. The Gateway API's ExternalAuth filter has none.
    let options = auth.options.as_deref();
    let status_on_error = options.map_or(DEFAULT_STATUS_ON_ERROR, |options| options.status_on_error);
    let sends_route_metadata = options.is_some_and(|options| options.route_metadata.is_some());
    ExtAuthz {
        services: Some(service(auth, cluster)),
        transport_api_version: 2, // V3
        // A listener's service runs before a rule is chosen, so routes are matched again with the headers that it set. A
        // SecurityPolicy's service can ask for that too, but the module `recompute` implements that case, not this setting.
        clear_route_cache: owner == Owner::Listener,
        failure_mode_allow: options.is_some_and(|options| options.fail_open),
        status_on_error: Some(HttpStatus { code: status_on_error.into() }),
        route_metadata_context_namespaces: if sends_route_metadata {
            vec![RouteMetadata::NAMESPACE.to_owned()]
        } else {
            Vec::new()
        },
        with_request_body: (auth.body_limit > 0).then_some(BufferSettings {
            max_request_bytes: auth.body_limit,
            allow_partial_message: false,
            // A gRPC check has the body either as text in `body`, or as bytes in `raw_body`. Services that were written
            // for Envoy Gateway read `body`, so a SecurityPolicy gets bytes only if it asks for them.
            pack_as_bytes: auth.protocol == AuthProtocol::Grpc
                && options.is_none_or(|options| options.pack_as_bytes),
        }),
        allowed_headers: (allowed_headers.len() > 0)
            .then(|| ListStringMatcher { patterns: allowed_headers.collect() }),
        disallowed_headers: Some(ListStringMatcher { patterns: WITHHELD_HEADERS.map(exact).into() }),
        // Without this, a service that echoes client input in a header could pass on a line break, with which the client
        // could inject a header or a request.
        validate_mutations: true,
        decoder_header_mutation_rules: Some(mutation_rules()),
        ..ExtAuthz::default()
    }
}

/// Lets a service change any request header but the pseudo-headers and the `IMMUTABLE_HEADERS`.
fn mutation_rules() -> HeaderMutationRules {
    HeaderMutationRules {
        allow_envoy: Some(boolean(true)),
        disallow_system: Some(boolean(true)),
        disallow_expression: Some(regex(IMMUTABLE_HEADERS.join("|"))),
        ..HeaderMutationRules::default()
    }
}

/// How the service is called: by gRPC or by HTTP, in this cluster.
fn service(auth: &ExternalAuth, cluster: String) -> Services {
    let options = auth.options.as_deref();
    let timeout = Some(duration(options.map_or(DEFAULT_TIMEOUT, |options| options.timeout)));
    let retry_policy = options.and_then(|options| options.retry.as_ref()).map(service_retries);
    let path_override = options.and_then(|options| options.path_override.as_deref());

    match &auth.protocol {
        AuthProtocol::Grpc => Services::GrpcService(GrpcService {
            timeout,
            retry_policy,
            target_specifier: Some(TargetSpecifier::EnvoyGrpc(EnvoyGrpc {
                cluster_name: cluster,
                authority: options.map_or(&auth.origin.name, |options| &options.authority).to_string(),
                ..EnvoyGrpc::default()
            })),
            ..GrpcService::default()
        }),
        AuthProtocol::Http { path_prefix, response_headers } => Services::HttpService(HttpService {
            server_uri: Some(HttpUri {
                uri: format!("http://{}", auth.origin.name),
                timeout,
                http_upstream_type: Some(HttpUpstreamType::Cluster(cluster)),
            }),
            path_prefix: path_prefix.to_string(),
            path_override: path_override.unwrap_or_default().to_owned(),
            retry_policy,
            authorization_request: Some(AuthorizationRequest {
                headers_to_add: claims::check_request_headers(auth),
                ..AuthorizationRequest::default()
            }),
            authorization_response: Some(AuthorizationResponse {
                allowed_upstream_headers: Some(allowed_upstream_headers(response_headers)),
                dynamic_metadata_from_headers: returned_headers::recorded(auth),
                allowed_client_headers_on_success: Some(ListStringMatcher {
                    patterns: vec![exact("set-cookie")],
                }),
                ..AuthorizationResponse::default()
            }),
        }),
    }
}

/// The response headers that may be copied to the request.
///
/// `:status` is always included, although Envoy never copies it. Envoy matches routes again only if the response has at
/// least one allowed header, and every response has `:status`. Without it, a response with none of the listed headers
/// would leave the request on the route that Envoy chose from the client's own values of those headers.
fn allowed_upstream_headers(listed: &[HeaderName]) -> ListStringMatcher {
    let names = listed.iter().map(HeaderName::as_str).chain([":status"]);
    ListStringMatcher { patterns: names.map(exact).collect() }
}
