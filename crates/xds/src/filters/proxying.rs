//! The filters for a rule's [`IngressProxying`]. Its timeouts are settings of the route.

use envoy_types::pb::envoy::extensions::common::matching::v3::ExtensionWithMatcher;
use envoy_types::pb::envoy::extensions::filters::common::matcher::action::v3::SkipFilter;
use envoy_types::pb::envoy::extensions::filters::http::buffer::v3::Buffer;
use envoy_types::pb::envoy::extensions::filters::http::custom_response::v3::CustomResponse;
use envoy_types::pb::envoy::extensions::http::custom_response::local_response_policy::v3::LocalResponsePolicy;
use envoy_types::pb::envoy::r#type::matcher::v3::{
    HttpRequestHeaderMatchInput, HttpResponseHeaderMatchInput,
};
use envoy_types::pb::google::protobuf::Any;
use envoy_types::pb::xds::r#type::matcher::v3::Matcher;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::predicate::{MatchType, PredicateList};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::{FieldMatcher, Predicate};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::{MatcherList, MatcherType};
use envoy_types::pb::xds::r#type::matcher::v3::string_matcher::MatchPattern;
use portcullis_model::{IngressProxying, Rule};

use super::chain::{EnvoyFilter, Scope, SwitchedConfig};
use super::response_override::{regex, single};
use crate::header_matcher;
use crate::listeners::upgrades::WEBSOCKET;
use crate::routes::RuleContext;
use crate::values::{any, extension, number};

pub(super) fn filters(rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
    let Some(proxying) = rule.proxying() else { return Vec::new() };
    let mut filters = vec![accel_redirect(context)];
    if proxying.buffers_bodies {
        filters.push(unsized_body());
    }
    filters
}

/// Replaces a response that has `X-Accel-Redirect` with a 502.
fn accel_redirect(context: &RuleContext<'_>) -> EnvoyFilter {
    let header = HttpResponseHeaderMatchInput { header_name: IngressProxying::ACCEL_REDIRECT.to_owned() };
    let bad_gateway =
        LocalResponsePolicy { status_code: Some(number(502)), ..LocalResponsePolicy::default() };
    let matcher = matcher(single(any(&header), any_value()), any(&bad_gateway));
    let settings = any(&CustomResponse { custom_response_matcher: Some(matcher) });
    EnvoyFilter::with_settings("accel_redirect", "502", any(&CustomResponse::default()), settings, context)
}

/// Buffers a body of unknown length, which gives it a Content-Length. Envoy's filter cannot go on to stream a body that
/// exceeds its limit, so `resolve` asks for it only where the rule's body limit is no higher.
fn unsized_body() -> EnvoyFilter {
    let header = |name: &str, pattern| {
        single(any(&HttpRequestHeaderMatchInput { header_name: name.to_owned() }), pattern)
    };
    let predicate = vec![
        header("content-length", any_value()),
        header("content-type", MatchPattern::Prefix("application/grpc".to_owned())),
        // Every upgrade passes the connection manager as a WebSocket upgrade.
        header("upgrade", MatchPattern::Exact(WEBSOCKET.to_owned())),
    ];
    let is_streamed = Predicate { match_type: Some(MatchType::OrMatcher(PredicateList { predicate })) };
    let buffer = Buffer { max_request_bytes: Some(number(IngressProxying::MAX_BUFFER_BYTES)) };
    let conditional = ExtensionWithMatcher {
        xds_matcher: Some(matcher(is_streamed, any(&SkipFilter {}))),
        extension_config: Some(extension("buffer", &buffer)),
        ..ExtensionWithMatcher::default()
    };
    let config = SwitchedConfig { config: any(&conditional), per_route: None, per_host: None };
    EnvoyFilter { name: "rule/unsized_body".to_owned(), scope: Scope::Route, config }
}

/// `\C` is any byte, so a value need not be UTF-8.
fn any_value() -> MatchPattern {
    regex(r"\C+".to_owned())
}

fn matcher(predicate: Predicate, action: Any) -> Matcher {
    let only = FieldMatcher { predicate: Some(predicate), on_match: Some(header_matcher::action(action)) };
    let list = MatcherType::MatcherList(MatcherList { matchers: vec![only] });
    Matcher { matcher_type: Some(list), on_no_match: None }
}
