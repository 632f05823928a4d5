//! Response overrides, as Envoy's `custom_response` filter.

mod kept_headers;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use envoy_types::pb::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use envoy_types::pb::envoy::config::core::v3::{self as core, HeaderValueOption};
use envoy_types::pb::envoy::config::route::v3::RedirectAction;
use envoy_types::pb::envoy::config::route::v3::redirect_action::{
    PathRewriteSpecifier, SchemeRewriteSpecifier,
};
use envoy_types::pb::envoy::extensions::filters::http::custom_response::v3::CustomResponse as OverrideFilter;
use envoy_types::pb::envoy::extensions::filters::http::lua::v3::Lua;
use envoy_types::pb::envoy::extensions::http::custom_response::local_response_policy::v3::LocalResponsePolicy;
use envoy_types::pb::envoy::extensions::http::custom_response::redirect_policy::v3::RedirectPolicy;
use envoy_types::pb::envoy::extensions::http::custom_response::redirect_policy::v3::redirect_policy::RedirectActionSpecifier;
use envoy_types::pb::envoy::r#type::matcher::v3::{
    HttpRequestHeaderMatchInput, HttpResponseHeaderMatchInput, HttpResponseLocalReplyMatchInput,
    HttpResponseStatusCodeMatchInput,
};
use envoy_types::pb::google::protobuf::Any;
use envoy_types::pb::xds::core::v3::TypedExtensionConfig;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::predicate::{
    MatchType, PredicateList, SinglePredicate, single_predicate,
};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::{FieldMatcher, Predicate};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::{MatcherList, MatcherType};
use envoy_types::pb::xds::r#type::matcher::v3::regex_matcher::{EngineType, GoogleRe2};
use envoy_types::pb::xds::r#type::matcher::v3::string_matcher::MatchPattern;
use envoy_types::pb::xds::r#type::matcher::v3::{Matcher, RegexMatcher, StringMatcher};
use portcullis_model::{
    Filter, Listener, OverrideAction, OverrideRule, PathRewrite, Redirect, ResponseOverride, ResponseSource,
    Rule, StringMatch,
};

use super::chain::EnvoyFilter;
use super::{Translate, custom_response};
use crate::routes::{LISTENER_HEADER, RuleContext, header_with_operators};
use crate::values::{any, extension, number, text};
use crate::{header_matcher, names};

const FINISH_REDIRECT: &str = include_str!("response_override/finish_redirect.lua");
/// Marks the second request of a redirect. Listeners remove a client's.
pub(crate) const REDIRECT_HEADER: &str = "x-portcullis-page";

impl Translate for &ResponseOverride {
    fn http_filters(&self, _index: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        if self.rules.is_empty() {
            return Vec::new();
        }
        let credentials: BTreeSet<&str> = rule.injected_headers().collect();
        let matchers = self.rules.iter().map(|rule| FieldMatcher {
            predicate: Some(predicate(rule)),
            on_match: Some(header_matcher::action(policy(&rule.action, &credentials, context))),
        });
        let list = MatcherType::MatcherList(MatcherList { matchers: matchers.collect() });
        let matcher = Matcher { matcher_type: Some(list), on_no_match: None };
        let settings = any(&OverrideFilter { custom_response_matcher: Some(matcher) });
        let idle = any(&OverrideFilter::default());
        let key = names::digest(&(self, &credentials));
        vec![
            EnvoyFilter::with_settings("custom_response/0-replace", &key, idle, settings, context),
            EnvoyFilter::script("custom_response/1-save", &key, kept_headers::script(self), context),
        ]
    }
}

/// The filters for all routes of a table, if a rule of these listeners has a redirect. Envoy sets the status and the headers
/// only if the redirect's target has a `custom_response` filter too.
pub(crate) fn for_redirect_targets(listeners: &[Arc<Listener>]) -> Vec<core::TypedExtensionConfig> {
    let routes = listeners.iter().flat_map(|listener| listener.routes.iter());
    let mut filters = routes.flat_map(|route| &route.rules).flat_map(|rule| &rule.filters);
    let is_redirect = |rule: &OverrideRule| matches!(rule.action, OverrideAction::Redirect(_));
    if !filters
        .any(|filter| matches!(filter, Filter::ResponseOverride(it) if it.rules.iter().any(is_redirect)))
    {
        return Vec::new();
    }
    let source = format!("local REDIRECT_HEADER = '{REDIRECT_HEADER}'\n{FINISH_REDIRECT}");
    let script = Lua { default_source_code: Some(text(source)), ..Lua::default() };
    vec![extension("finish_redirect", &script), extension("custom_response", &OverrideFilter::default())]
}

fn predicate(rule: &OverrideRule) -> Predicate {
    let status = single(any(&HttpResponseStatusCodeMatchInput {}), regex(status_regex(&rule.statuses)));
    let headers = rule.headers.iter().map(|(name, value)| {
        single(any(&HttpResponseHeaderMatchInput { header_name: name.as_str().to_owned() }), pattern(value))
    });
    let request_headers = rule.request_headers.iter().map(|(name, value)| {
        single(any(&HttpRequestHeaderMatchInput { header_name: name.as_str().to_owned() }), pattern(value))
    });
    let is_local = match rule.source {
        ResponseSource::All => None,
        ResponseSource::Local => Some(true),
        ResponseSource::Backend => Some(false),
    };
    let source = is_local.map(|is_local| {
        single(any(&HttpResponseLocalReplyMatchInput {}), MatchPattern::Exact(is_local.to_string()))
    });
    let mut predicate: Vec<Predicate> = headers.chain(request_headers).chain(source).collect();
    if predicate.is_empty() {
        return status; // Envoy requires at least two predicates in a list
    }
    predicate.insert(0, status);
    Predicate { match_type: Some(MatchType::AndMatcher(PredicateList { predicate })) }
}

/// Matches the statuses in these ranges, or any status if there are none.
fn status_regex(ranges: &[RangeInclusive<u16>]) -> String {
    if ranges.is_empty() {
        return ".*".to_owned();
    }
    let statuses = Vec::from_iter(ranges.iter().cloned().flatten().collect::<BTreeSet<u16>>());
    let alternatives = statuses.chunk_by(|one, next| one / 10 == next / 10).filter_map(|same_tens| {
        let last_digits: String = same_tens.iter().map(|status| (status % 10).to_string()).collect();
        Some(format!("{}[{last_digits}]", same_tens.first()? / 10))
    });
    alternatives.collect::<Vec<_>>().join("|")
}

fn pattern(condition: &StringMatch) -> MatchPattern {
    match condition {
        StringMatch::Exact(text) => MatchPattern::Exact(text.to_string()),
        // Envoy rejects an empty prefix or suffix.
        StringMatch::Prefix(text) | StringMatch::Suffix(text) if text.is_empty() => regex(".*".to_owned()),
        StringMatch::Prefix(text) => MatchPattern::Prefix(text.to_string()),
        StringMatch::Suffix(text) => MatchPattern::Suffix(text.to_string()),
        StringMatch::Regex(pattern) => regex(format!("(?:{})", pattern.as_str())),
    }
}

pub(super) fn regex(regex: String) -> MatchPattern {
    MatchPattern::SafeRegex(RegexMatcher { regex, engine_type: Some(EngineType::GoogleRe2(GoogleRe2 {})) })
}

pub(super) fn single(input: Any, pattern: MatchPattern) -> Predicate {
    let value = StringMatcher { match_pattern: Some(pattern), ignore_case: false };
    let single = SinglePredicate {
        input: Some(TypedExtensionConfig { name: "response".to_owned(), typed_config: Some(input) }),
        matcher: Some(single_predicate::Matcher::ValueMatch(value)),
    };
    Predicate { match_type: Some(MatchType::SinglePredicate(single)) }
}

/// `credentials` are the headers that the rule injects.
fn policy(action: &OverrideAction, credentials: &BTreeSet<&str>, context: &RuleContext<'_>) -> Any {
    match action {
        OverrideAction::Respond(response) => any(&LocalResponsePolicy {
            status_code: response.status.map(|status| number(status.into())),
            body_format: custom_response::body(response),
            response_headers_to_add: kept_headers::for_response(&response.headers)
                .chain(custom_response::headers(response))
                .collect(),
            ..LocalResponsePolicy::default()
        }),
        OverrideAction::Redirect(redirect) => {
            let (mut request_headers_to_add, response_headers_to_add) = kept_headers::for_redirect();
            request_headers_to_add
                .extend(credentials.iter().copied().chain(OverrideAction::CONDITIONAL_HEADERS).map(emptied));
            request_headers_to_add.push(header_with_operators(REDIRECT_HEADER, "true"));
            // The router has removed it, and without it the second request would be misdirected.
            let listener = context.tls.then(|| names::tls_listener(context.listener));
            request_headers_to_add.extend(listener.map(|name| header_with_operators(LISTENER_HEADER, &name)));
            any(&RedirectPolicy {
                status_code: (redirect.status != OverrideAction::DEFAULT_REDIRECT_STATUS)
                    .then(|| number(redirect.status.into())),
                redirect_action_specifier: Some(RedirectActionSpecifier::RedirectAction(target(redirect))),
                request_headers_to_add,
                response_headers_to_add,
                ..RedirectPolicy::default()
            })
        }
    }
}

/// Keeps a header from the target of a redirect, whose policy can overwrite headers but not remove them.
fn emptied(name: &str) -> HeaderValueOption {
    HeaderValueOption {
        append_action: HeaderAppendAction::OverwriteIfExists.into(),
        keep_empty_value: true,
        ..header_with_operators(name, "")
    }
}

/// The URL that Envoy routes in place of the request's. It never leaves the proxy, so no port offset applies.
fn target(redirect: &Redirect) -> RedirectAction {
    let scheme =
        redirect.scheme.as_ref().map(|scheme| SchemeRewriteSpecifier::SchemeRedirect(scheme.to_string()));
    let path = match &redirect.path {
        Some(PathRewrite::Full(path)) => Some(PathRewriteSpecifier::PathRedirect(path.as_str().to_owned())),
        // The policy's CRD allows only a full path.
        Some(PathRewrite::Prefix(_) | PathRewrite::WithoutFinalSlash) | None => None,
    };
    RedirectAction {
        scheme_rewrite_specifier: scheme,
        host_redirect: redirect.hostname.as_ref().map(|name| name.as_str().to_owned()).unwrap_or_default(),
        port_redirect: redirect.port.map_or(0, u32::from),
        path_rewrite_specifier: path,
        ..RedirectAction::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_ranges_are_merged_and_grouped_by_tens() {
        assert_eq!(status_regex(&[508..=511, 404..=404, 509..=509]), "40[4]|50[89]|51[01]");
        assert_eq!(status_regex(&[]), ".*");
    }
}
