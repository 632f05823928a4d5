//! Protocol upgrades (RFC 9110 §7.8), to any protocol.
//!
//! Envoy responds 403 to an upgrade whose protocol it is not configured for, and has no wildcard for protocols. So before
//! routing, we save the client's `Upgrade` header in [`ORIGINAL_UPGRADE_HEADER`] and replace it with `websocket`. Every
//! upgrade thus passes the connection manager and all filters as a WebSocket upgrade. Just before the router, [`filter`]
//! restores the client's value.

use envoy_types::pb::envoy::config::common::mutation_rules::v3::header_mutation::Action;
use envoy_types::pb::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use envoy_types::pb::envoy::config::core::v3::{HeaderValueOption, TypedExtensionConfig};
use envoy_types::pb::envoy::config::rbac::v3::{
    Permission, Policy, Principal, Rbac, permission, principal, rbac,
};
use envoy_types::pb::envoy::extensions::filters::common::set_filter_state::v3::FilterStateValue;
use envoy_types::pb::envoy::extensions::filters::http::composite::v3::{
    Composite, CompositePerRoute, ExecuteFilterAction, FilterChainConfiguration,
};
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::{HeaderMutation, Mutations};
use envoy_types::pb::envoy::extensions::filters::http::rbac::v3::Rbac as RbacFilter;
use envoy_types::pb::envoy::extensions::filters::http::set_filter_state::v3::Config as SetFilterState;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::UpgradeConfig;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpFilter, http_filter,
};
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use envoy_types::pb::envoy::r#type::matcher::v3::{FilterStateMatcher, StringMatcher, filter_state_matcher};
use envoy_types::pb::google::protobuf::Any;
use envoy_types::pb::xds::r#type::matcher::v3::Matcher;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::OnMatch;

use super::connection_auth::filter_state_value;
use super::header_mutations::{list, remove, set};
use crate::header_matcher::{action, when_header};
use crate::routes::header_with_operators;
use crate::routes::matching::header;
use crate::values::{any, exact, matcher, regex};

/// The private header that holds the client's `Upgrade` value. Rules that match on `Upgrade` read this header instead. The
/// route table removes it before the request is forwarded.
pub(crate) const ORIGINAL_UPGRADE_HEADER: &str = "x-portcullis-upgrade";

/// The name of [`filter`]. The filters inside it read their per-route configuration under this name too.
pub(crate) const NAME: &str = "portcullis.upgrade";
pub(crate) const WEBSOCKET: &str = "websocket";
/// The ALPN protocol that upgrades offer to a TLS backend. Only HTTP/1.1 has upgrades, and most HTTP/2 servers lack
/// extended CONNECT.
const DEFAULT_ALPN: &str = "http/1.1";
/// The key of the filter state that holds the client's HTTP version. RBAC has no other way to match on that version.
const CLIENT_VERSION_KEY: &str = "portcullis.version";
/// The name of the RBAC policy, which access logs show in `%RESPONSE_CODE_DETAILS%`.
const POLICY: &str = "unsupported-upgrade";

/// The `Sec-WebSocket-Key` for the backend. An HTTP/1.1 backend requires one, but HTTP/2 and HTTP/3 clients send none
/// (RFC 8441 §5). For an HTTP/1 client the expression is empty, which keeps the client's own key.
///
/// A key is 16 bytes in base64: 22 characters and `==`. Hex digits are valid base64 characters, so the key is the first 21
/// digits of the UUID in [`NONCE_HEADER`], followed by `A==`. The pattern for a digit is loose, because CEL allows only
/// small regular expressions.
const WEBSOCKET_KEY: &str = concat!(
    "%CEL(request.protocol.startsWith('HTTP/1') ? '' : ",
    "re.extract(request.headers['x-portcullis-nonce'], ",
    r"'^([0-f]+)-([0-f]+)-([0-f]+)-([0-f]+)-([0-f])', '\\1\\2\\3\\4\\5A=='))%"
);

/// The temporary header that holds a random ID for [`WEBSOCKET_KEY`]. The request ID cannot be used for this, because it
/// may be missing, or may have been chosen by the client.
const NONCE_HEADER: &str = "x-portcullis-nonce";

/// The one upgrade type of the connection manager.
pub(super) fn config() -> UpgradeConfig {
    UpgradeConfig { upgrade_type: WEBSOCKET.to_owned(), ..UpgradeConfig::default() }
}

/// The protocols that the HTTP/1 codec removes from `Upgrade`, so that the request is served as an ordinary one.
///
/// A tunnel with `h2…`, `HTTP/…` or `TLS/…` would carry further HTTP requests, which would bypass every rule. For
/// `connect-udp`, Envoy would replace the request's host with one from the path.
pub(super) fn ignored_protocols() -> Vec<StringMatcher> {
    let prefix =
        |start: &str| StringMatcher { ignore_case: true, ..matcher(MatchPattern::Prefix(start.to_owned())) };
    ["h2", "http/", "tls/", "connect-udp"].map(prefix).into()
}

/// The early header mutations that save the client's value and replace it with `websocket`.
pub(super) fn early_mutations() -> [Action; 4] {
    // `deny_unsupported` must detect a chunked body, but Envoy removes Transfer-Encoding before filters run. So that value is
    // appended to the Connection header. Envoy keeps Connection for upgrades, and removes it from all other requests, which
    // therefore are not affected.
    let transfer_encoding = header_with_operators("connection", "%REQ(transfer-encoding)%");
    let append_action = HeaderAppendAction::AppendIfExistsOrAdd.into();
    [
        Action::Append(HeaderValueOption { append_action, ..transfer_encoding }),
        Action::Remove(ORIGINAL_UPGRADE_HEADER.to_owned()),
        Action::Append(header_with_operators(ORIGINAL_UPGRADE_HEADER, "%REQ(upgrade)%")),
        replace_upgrade(WEBSOCKET),
    ]
}

/// The filter that prepares an upgrade for the backend. It has to follow all filters that authorize requests.
pub(super) fn filter() -> HttpFilter {
    let run = run_filters(upgrade_filters(DEFAULT_ALPN));
    let composite =
        Composite { matcher: Some(when_header("upgrade", WEBSOCKET, run)), ..Composite::default() };
    HttpFilter {
        name: NAME.to_owned(),
        config_type: Some(http_filter::ConfigType::TypedConfig(any(&composite))),
        ..HttpFilter::default()
    }
}

/// The per-route configuration for a TLS backend that speaks only HTTP/2. Upgrades to such a backend must offer `h2` by
/// ALPN, in place of `DEFAULT_ALPN`.
pub(crate) fn for_http2_backend() -> (String, Any) {
    (NAME.to_owned(), set_filter_state(vec![alpn("h2")]))
}

/// The configurations of the filters that a backend adds to [`filter`], such as an InferencePool's endpoint picker.
pub(crate) struct BackendFilters {
    /// The filter that runs first, for every request.
    pub(crate) first: Any,
    /// The filter that runs next, except for upgrades. This filter may pause the request, so it must be the last: the
    /// composite filter skips all filters that follow one that pauses.
    pub(crate) unless_upgrade: Any,
}

/// The per-route configuration for a backend with filters. `is_http2_only` says that it is a TLS backend that speaks
/// only HTTP/2, as in [`for_http2_backend`].
pub(crate) fn with_backend_filters(filters: BackendFilters, is_http2_only: bool) -> (String, Any) {
    let upgrade = upgrade_filters(if is_http2_only { "h2" } else { DEFAULT_ALPN });
    let for_upgrades = run_filters([filters.first.clone()].into_iter().chain(upgrade));
    let for_other_requests = run_filters([filters.first, filters.unless_upgrade]);

    let matcher = Matcher {
        on_no_match: Some(for_other_requests.into()),
        ..when_header("upgrade", WEBSOCKET, for_upgrades)
    };
    (NAME.to_owned(), any(&CompositePerRoute { matcher: Some(matcher) }))
}

/// The filters that an upgrade passes: one sets the ALPN protocol to offer and records the client's HTTP version, one
/// denies unsupported upgrades, and one restores the headers.
fn upgrade_filters(offered_protocol: &str) -> [Any; 3] {
    let states =
        vec![alpn(offered_protocol), filter_state_value(CLIENT_VERSION_KEY, "envoy.string", "%PROTOCOL%")];
    [set_filter_state(states), any(&deny_unsupported()), any(&backend_headers())]
}

/// The composite filter's action that runs filters with these configurations, in order.
fn run_filters(filters: impl IntoIterator<Item = Any>) -> OnMatch {
    let named = |config| TypedExtensionConfig { name: "step".to_owned(), typed_config: Some(config) };
    let filter_chain =
        Some(FilterChainConfiguration { typed_config: filters.into_iter().map(named).collect() });
    action(any(&ExecuteFilterAction { filter_chain, ..ExecuteFilterAction::default() }))
}

/// The filter that restores the client's protocol in `Upgrade`, and adds the key of a WebSocket.
fn backend_headers() -> HeaderMutation {
    let request_mutations = list([
        replace_upgrade(&format!("%REQ({ORIGINAL_UPGRADE_HEADER})%")),
        set(NONCE_HEADER, "%UNIQUE_ID%"),
        set("sec-websocket-key", WEBSOCKET_KEY),
        remove(NONCE_HEADER),
    ]);
    let mutations = Mutations { request_mutations, ..Mutations::default() };
    HeaderMutation { mutations: Some(mutations), ..HeaderMutation::default() }
}

/// Responds 403 to an upgrade other than WebSocket in two cases:
///
/// - It has a body. Envoy holds that back until the backend's 101, while the backend waits for it.
/// - It is an extended CONNECT from an HTTP/2 or HTTP/3 client. [`ignored_protocols`] applies only to HTTP/1, so
///   `:protocol: h2c` would reach the backend as `Upgrade: h2c`, and open a tunnel that bypasses every rule.
fn deny_unsupported() -> RbacFilter {
    let header_matches = |name, pattern| {
        let value = matcher(MatchPattern::SafeRegex(regex(pattern)));
        Principal { identifier: Some(principal::Identifier::Header(header(name, value))) }
    };

    let version = FilterStateMatcher {
        key: CLIENT_VERSION_KEY.to_owned(),
        matcher: Some(filter_state_matcher::Matcher::StringMatch(exact("HTTP/1.1"))),
    };

    // Every request here is an upgrade, and HTTP/2 and HTTP/3 can upgrade only by an extended CONNECT.
    let is_http11 = Principal { identifier: Some(principal::Identifier::FilterState(version)) };
    let is_extended_connect =
        Principal { identifier: Some(principal::Identifier::NotId(Box::new(is_http11))) };

    let websocket = header(ORIGINAL_UPGRADE_HEADER, StringMatcher { ignore_case: true, ..exact(WEBSOCKET) });
    let is_websocket = Permission { rule: Some(permission::Rule::Header(websocket)) };

    let policy = Policy {
        permissions: vec![Permission { rule: Some(permission::Rule::NotRule(Box::new(is_websocket))) }],
        principals: vec![
            header_matches("content-length", "0*[1-9][0-9]*"),
            header_matches("connection", "(?i).*chunked"),
            is_extended_connect,
        ],
        ..Policy::default()
    };

    let policies = [(POLICY.to_owned(), policy)].into();
    let rules = Rbac { action: rbac::Action::Deny.into(), policies, ..Rbac::default() };
    RbacFilter { rules: Some(rules), ..RbacFilter::default() }
}

/// The filter state that overrides the ALPN protocol offered to the backend.
fn alpn(protocol: &str) -> FilterStateValue {
    // Envoy has registered a factory for this key, which an empty name selects.
    let default_factory = "";
    filter_state_value("envoy.network.application_protocols", default_factory, protocol)
}

/// Overwrites `Upgrade`, only if the request has that header.
fn replace_upgrade(value: &str) -> Action {
    let append_action = HeaderAppendAction::OverwriteIfExists.into();
    Action::Append(HeaderValueOption { append_action, ..header_with_operators("upgrade", value) })
}

fn set_filter_state(on_request_headers: Vec<FilterStateValue>) -> Any {
    any(&SetFilterState { on_request_headers, ..SetFilterState::default() })
}
