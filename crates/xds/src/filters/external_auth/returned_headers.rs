//! Two rules of an ExternalAuth filter that depend on which headers its HTTP service returns, and that `ext_authz`
//! lacks:
//!
//! - If the filter lists no response headers, a request header is removed if the service returns one of that name.
//! - Otherwise, a listed header is not copied to the request if the response's `Connection` names it.
//!
//! `ext_authz` records the returned headers in dynamic metadata, and a Lua script changes the request accordingly.
//!
//! Source: HTTPAuthConfig.allowedResponseHeaders. A SecurityPolicy has neither rule, as in Envoy Gateway.

use envoy_types::pb::envoy::extensions::filters::http::lua::v3::lua_per_route::Override;
use envoy_types::pb::envoy::extensions::filters::http::lua::v3::{Lua, LuaPerRoute};
use envoy_types::pb::envoy::r#type::matcher::v3::ListStringMatcher;
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use portcullis_model::{AuthProtocol, ExternalAuth};
use serde_json::json;

use super::check::IMMUTABLE_HEADERS;
use super::{Owner, claims};
use crate::filters::chain::SwitchedConfig;
use crate::values::{any, boolean, exact, json_struct, matcher, regex, text};

const SOURCE: &str = include_str!("returned_headers.lua");

/// Headers that say nothing about the client if a service returns them: those that describe its own response, and those
/// that Envoy sets and a service may echo.
const NOT_IDENTITY: [&str; 10] = [
    "content-encoding",
    "content-type",
    "date",
    "server",
    "set-cookie",
    "trailer",
    "via",
    "x-envoy-upstream-service-time",
    "x-forwarded-proto",
    "x-request-id",
];

/// Whether the two rules apply: the service speaks HTTP, and no SecurityPolicy configures it, which would give it
/// options.
fn applies_to(auth: &ExternalAuth) -> bool {
    auth.protocol != AuthProtocol::Grpc && auth.options.is_none()
}

/// The response headers that `ext_authz` must record for [`after_check`]. `None` if the rules do not apply.
pub(super) fn recorded(auth: &ExternalAuth) -> Option<ListStringMatcher> {
    if !applies_to(auth) {
        return None;
    }
    let pattern = if auth.removes_returned_headers() {
        matcher(MatchPattern::SafeRegex(regex(".+")))
    } else {
        exact("connection")
    };
    Some(ListStringMatcher { patterns: vec![pattern] })
}

/// The filter that sets aside the metadata of earlier gRPC services, if returned headers are removed. That metadata is
/// in the same namespace, and would pass for returned headers.
pub(super) fn before_check(auth: &ExternalAuth) -> Option<SwitchedConfig> {
    auth.removes_returned_headers().then(|| script("save_metadata", &[], RouteCache::Keep))
}

/// The filter that enforces one of the two rules after the check. `None` if they do not apply.
pub(super) fn after_check(auth: &ExternalAuth, owner: Owner) -> Option<SwitchedConfig> {
    if !applies_to(auth) {
        return None;
    }

    let route_cache = if owner == Owner::Listener { RouteCache::Clear } else { RouteCache::Keep };
    if auth.removes_returned_headers() {
        let kept = [IMMUTABLE_HEADERS.as_slice(), NOT_IDENTITY.as_slice()].concat();
        return Some(script("remove_returned", &kept, route_cache));
    }

    let listed: Vec<&str> = claims::service_headers(auth).collect();
    Some(script("remove_hop_by_hop", &listed, route_cache))
}

/// Whether rules are matched again if the script changes a header.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RouteCache {
    Keep,
    Clear,
}

/// A filter that calls one step of the script with these header names, on the routes that enable it.
fn script(step: &str, names: &[&str], route_cache: RouteCache) -> SwitchedConfig {
    const SCRIPT: &str = "script";
    // A script in the filter has one interpreter for all routes of a virtual host.
    let lua = Lua {
        source_codes: [(SCRIPT.to_owned(), text(SOURCE.to_owned()))].into(),
        clear_route_cache: Some(boolean(route_cache == RouteCache::Clear)),
        ..Lua::default()
    };

    let context = json!({"step": step, "names": names});
    let enabled = LuaPerRoute {
        r#override: Some(Override::Name(SCRIPT.to_owned())),
        filter_context: context.as_object().map(json_struct),
        ..LuaPerRoute::default()
    };
    SwitchedConfig { config: any(&lua), per_route: Some(any(&enabled)), per_host: None }
}
