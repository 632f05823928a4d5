//! The filters for a rule's [`IngressProxying`]: the ways in which nginx proxies an Ingress's requests, and Envoy by
//! default does not. Its timeouts need no filter, because they are settings of the route.

use envoy_types::pb::envoy::config::route::v3::HeaderMatcher;
use envoy_types::pb::envoy::extensions::filters::http::buffer::v3::buffer_per_route::Override;
use envoy_types::pb::envoy::extensions::filters::http::buffer::v3::{Buffer, BufferPerRoute};
use envoy_types::pb::envoy::extensions::filters::http::custom_response::v3::CustomResponse;
use envoy_types::pb::envoy::extensions::http::custom_response::local_response_policy::v3::LocalResponsePolicy;
use envoy_types::pb::envoy::r#type::matcher::v3::HttpResponseHeaderMatchInput;
use envoy_types::pb::xds::r#type::matcher::v3::Matcher;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::FieldMatcher;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::{MatcherList, MatcherType};
use portcullis_model::{IngressProxying, Rule};

use super::chain::{EnvoyFilter, Scope, SwitchedConfig};
use super::response_override::{regex, single};
use crate::header_matcher;
use crate::listeners::upgrades::WEBSOCKET;
use crate::routes::RuleContext;
use crate::routes::matching::{header, header_regex, is_grpc_call, with_header_match};
use crate::routes::proto::Route;
use crate::values::{any, exact, number};

const BUFFER_FILTER: &str = "rule/unsized_body";

/// The filters for a rule's proxying settings. Empty if it has none.
pub(super) fn filters(rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
    let Some(proxying) = rule.proxying() else { return Vec::new() };
    let mut filters = vec![accel_redirect_rejection(context)];
    if proxying.buffers_bodies {
        filters.push(disabled_buffer());
    }
    filters
}

/// The filter that replaces a response that has `X-Accel-Redirect` with a 502. That header tells nginx to serve another
/// location in place of the response, which Envoy cannot do.
fn accel_redirect_rejection(context: &RuleContext<'_>) -> EnvoyFilter {
    let header = HttpResponseHeaderMatchInput { header_name: IngressProxying::ACCEL_REDIRECT.to_owned() };
    let bad_gateway =
        LocalResponsePolicy { status_code: Some(number(502)), ..LocalResponsePolicy::default() };
    let has_header = FieldMatcher {
        // `\C` is any byte, so the value need not be UTF-8.
        predicate: Some(single(any(&header), regex(r"\C+".to_owned()))),
        on_match: Some(header_matcher::action(any(&bad_gateway))),
    };

    let list = MatcherType::MatcherList(MatcherList { matchers: vec![has_header] });
    let matcher = Matcher { matcher_type: Some(list), on_no_match: None };
    let settings = any(&CustomResponse { custom_response_matcher: Some(matcher) });

    // The settings are the same for every rule, so a constant serves as the key under which routes share them.
    EnvoyFilter::with_settings("accel_redirect", "502", any(&CustomResponse::default()), settings, context)
}

/// The filter that buffers a body, which gives it a Content-Length. It is disabled except on the routes of
/// [`with_buffering`].
///
/// The filter rejects a body that exceeds its limit, and cannot stream it instead. So `buffers_bodies` is set only for a
/// rule whose own body limit is no higher, and which would reject such a body anyway.
fn disabled_buffer() -> EnvoyFilter {
    let buffer = Buffer { max_request_bytes: Some(number(IngressProxying::MAX_BUFFER_BYTES)) };
    let disabled = BufferPerRoute { r#override: Some(Override::Disabled(true)) };
    let config = SwitchedConfig { config: any(&buffer), per_route: Some(any(&disabled)), per_host: None };
    EnvoyFilter { name: BUFFER_FILTER.to_owned(), scope: Scope::Route, config }
}

/// If a rule buffers bodies of unknown length, adds copies of its routes that match only such requests and buffer them.
/// The copies come first. Separate routes are needed because a route cannot enable a filter for only some requests.
pub(crate) fn with_buffering(rule: &Rule, routes: Vec<Route>) -> Vec<Route> {
    if !rule.proxying().is_some_and(|proxying| proxying.buffers_bodies) {
        return routes;
    }

    // A request is streamed if any of these matches, and buffered if none does.
    let has_length = header_regex("content-length", ".+".to_owned());
    // Our listeners present every upgrade to the connection manager as a WebSocket upgrade, so this matches them all.
    let is_upgrade = header("upgrade", exact(WEBSOCKET));
    let conditions = [has_length, is_upgrade, is_grpc_call()].map(|streamed| HeaderMatcher {
        invert_match: true,
        treat_missing_header_as_empty: true,
        ..streamed
    });

    let mut all_routes = Vec::with_capacity(2 * routes.len());
    for mut buffering_route in routes.iter().cloned() {
        // Without the per-route configuration that disables it, the filter runs.
        buffering_route.typed_per_filter_config.remove(BUFFER_FILTER);
        for condition in &conditions {
            buffering_route = with_header_match(buffering_route, condition);
        }
        all_routes.push(buffering_route);
    }
    all_routes.extend(routes);
    all_routes
}
