//! Response overrides, as Envoy's `custom_response` filter.
//!
//! An override replaces a response by a fixed one, or by a *redirect*. That redirect is internal: Envoy routes a second
//! request, and sends the client the response to that.
//!
//! A routing rule (`Rule`) may have a response override, which has rules of its own (`OverrideRule`).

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

const FINISH_REDIRECT_SCRIPT: &str = include_str!("response_override/finish_redirect.lua");
/// The header that marks the second request of a redirect. Listeners remove it from a client's request, so that a client
/// cannot forge the mark.
pub(crate) const REDIRECT_HEADER: &str = "x-portcullis-page";

impl Translate for &ResponseOverride {
    fn http_filters(&self, _index: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        if self.rules.is_empty() {
            return Vec::new();
        }

        let injected_headers: BTreeSet<&str> = rule.injected_headers().collect();
        let matchers = self.rules.iter().map(|override_rule| FieldMatcher {
            predicate: Some(predicate(override_rule)),
            on_match: Some(header_matcher::action(policy(&override_rule.action, &injected_headers, context))),
        });
        let list = MatcherType::MatcherList(MatcherList { matchers: matchers.collect() });
        let matcher = Matcher { matcher_type: Some(list), on_no_match: None };
        let settings = any(&OverrideFilter { custom_response_matcher: Some(matcher) });

        let idle = any(&OverrideFilter::default());
        let key = names::digest(&(self, &injected_headers));

        // Responses pass the chain in reverse. So the script at step 1 saves a response's headers before step 0 replaces it.
        vec![
            EnvoyFilter::with_settings("custom_response/0-replace", &key, idle, settings, context),
            EnvoyFilter::script("custom_response/1-save", &key, kept_headers::script(self), context),
        ]
    }
}

/// The filters that all routes of a table need if any rule of these listeners has a redirect. Otherwise empty.
///
/// A redirect's second request may reach any route. Envoy applies the redirect's status and headers only if that route
/// has a `custom_response` filter too.
pub(crate) fn for_redirect_targets(listeners: &[Arc<Listener>]) -> Vec<core::TypedExtensionConfig> {
    let routes = listeners.iter().flat_map(|listener| listener.routes.iter());
    let mut filters = routes.flat_map(|route| &route.rules).flat_map(|rule| &rule.filters);
    if !filters.any(has_redirect) {
        return Vec::new();
    }

    let source = format!("local REDIRECT_HEADER = '{REDIRECT_HEADER}'\n{FINISH_REDIRECT_SCRIPT}");
    let script = Lua { default_source_code: Some(text(source)), ..Lua::default() };
    vec![extension("finish_redirect", &script), extension("custom_response", &OverrideFilter::default())]
}

/// Whether a filter is a response override with a redirect among its actions.
fn has_redirect(filter: &Filter) -> bool {
    let Filter::ResponseOverride(overrides) = filter else { return false };
    overrides.rules.iter().any(|rule| matches!(rule.action, OverrideAction::Redirect(_)))
}

/// True for the responses that an override rule replaces.
fn predicate(rule: &OverrideRule) -> Predicate {
    let status = single(any(&HttpResponseStatusCodeMatchInput {}), regex(status_regex(&rule.statuses)));

    let mut conditions = Vec::new();
    for (name, value) in &rule.headers {
        let input = HttpResponseHeaderMatchInput { header_name: name.as_str().to_owned() };
        conditions.push(single(any(&input), pattern(value)));
    }
    for (name, value) in &rule.request_headers {
        let input = HttpRequestHeaderMatchInput { header_name: name.as_str().to_owned() };
        conditions.push(single(any(&input), pattern(value)));
    }

    let must_be_local = match rule.source {
        ResponseSource::All => None,
        ResponseSource::Local => Some(true),
        ResponseSource::Backend => Some(false),
    };
    if let Some(is_local) = must_be_local {
        conditions.push(single(
            any(&HttpResponseLocalReplyMatchInput {}),
            MatchPattern::Exact(is_local.to_string()),
        ));
    }

    if conditions.is_empty() {
        return status; // Envoy requires at least two predicates in a list
    }
    conditions.insert(0, status);
    Predicate { match_type: Some(MatchType::AndMatcher(PredicateList { predicate: conditions })) }
}

/// A regular expression for the statuses in these ranges, or for any status if there are none. Statuses that differ
/// only in their last digit share an alternative, as in `40[134]|50[23]`.
fn status_regex(ranges: &[RangeInclusive<u16>]) -> String {
    if ranges.is_empty() {
        return ".*".to_owned();
    }

    let distinct: BTreeSet<u16> = ranges.iter().cloned().flatten().collect();
    let statuses = Vec::from_iter(distinct);
    let mut alternatives = Vec::new();
    for same_tens in statuses.chunk_by(|previous, next| previous / 10 == next / 10) {
        let Some(first) = same_tens.first() else { continue };
        let last_digits: String = same_tens.iter().map(|status| (status % 10).to_string()).collect();
        alternatives.push(format!("{}[{last_digits}]", first / 10));
    }
    alternatives.join("|")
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

/// A predicate that is true if the value of `input` matches `pattern`.
pub(super) fn single(input: Any, pattern: MatchPattern) -> Predicate {
    let value = StringMatcher { match_pattern: Some(pattern), ignore_case: false };
    let single = SinglePredicate {
        input: Some(TypedExtensionConfig { name: "response".to_owned(), typed_config: Some(input) }),
        matcher: Some(single_predicate::Matcher::ValueMatch(value)),
    };
    Predicate { match_type: Some(MatchType::SinglePredicate(single)) }
}

/// The policy that carries out an override's action. `injected_headers` hold the routing rule's credentials.
fn policy(action: &OverrideAction, injected_headers: &BTreeSet<&str>, context: &RuleContext<'_>) -> Any {
    match action {
        OverrideAction::Respond(response) => any(&LocalResponsePolicy {
            status_code: response.status.map(|status| number(status.into())),
            body_format: custom_response::body(response),
            response_headers_to_add: kept_headers::for_response(&response.headers)
                .chain(custom_response::headers(response))
                .collect(),
            ..LocalResponsePolicy::default()
        }),
        OverrideAction::Redirect(redirect) => any(&redirect_policy(redirect, injected_headers, context)),
    }
}

/// The policy that makes Envoy route a second request to the redirect's target.
fn redirect_policy(
    redirect: &Redirect,
    injected_headers: &BTreeSet<&str>,
    context: &RuleContext<'_>,
) -> RedirectPolicy {
    let (mut request_headers_to_add, response_headers_to_add) = kept_headers::for_redirect();

    // The rule's credentials, and the request's conditional headers such as `If-None-Match`, were meant for the original
    // backend. The redirect's target must not get them.
    request_headers_to_add
        .extend(injected_headers.iter().copied().chain(OverrideAction::CONDITIONAL_HEADERS).map(emptied));
    request_headers_to_add.push(header_with_operators(REDIRECT_HEADER, "true"));
    if context.tls {
        // This private header names the TLS listener that the connection belongs to. The router has removed it from the
        // first request, and without it the second request would get 421 (Misdirected Request).
        request_headers_to_add
            .push(header_with_operators(LISTENER_HEADER, &names::tls_listener(context.listener)));
    }

    // The default status is not set here, because it applies only if the response of the target has `Location`.
    let has_own_status = redirect.status != OverrideAction::DEFAULT_REDIRECT_STATUS;
    RedirectPolicy {
        status_code: has_own_status.then(|| number(redirect.status.into())),
        redirect_action_specifier: Some(RedirectActionSpecifier::RedirectAction(target(redirect))),
        request_headers_to_add,
        response_headers_to_add,
        ..RedirectPolicy::default()
    }
}

/// Empties a request header, to withhold it from the target of a redirect. The policy can overwrite headers, but not
/// remove them.
fn emptied(name: &str) -> HeaderValueOption {
    HeaderValueOption {
        append_action: HeaderAppendAction::OverwriteIfExists.into(),
        keep_empty_value: true,
        ..header_with_operators(name, "")
    }
}

/// The URL that Envoy routes in place of the request's. The URL never reaches a client, so its port is not adjusted for
/// the offset at which the proxy binds its ports.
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
        host_redirect: redirect.hostname.as_ref().map_or_default(|name| name.as_str().to_owned()),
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
