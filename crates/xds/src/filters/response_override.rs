//! Response overrides, as Envoy's `custom_response` filter.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use envoy_types::pb::envoy::config::core::v3::HeaderValueOption;
use envoy_types::pb::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use envoy_types::pb::envoy::config::route::v3::RedirectAction;
use envoy_types::pb::envoy::config::route::v3::redirect_action::{
    PathRewriteSpecifier, SchemeRewriteSpecifier,
};
use envoy_types::pb::envoy::extensions::filters::http::custom_response::v3::CustomResponse as OverrideFilter;
use envoy_types::pb::envoy::extensions::http::custom_response::local_response_policy::v3::LocalResponsePolicy;
use envoy_types::pb::envoy::extensions::http::custom_response::redirect_policy::v3::RedirectPolicy;
use envoy_types::pb::envoy::extensions::http::custom_response::redirect_policy::v3::redirect_policy::RedirectActionSpecifier;
use envoy_types::pb::envoy::r#type::matcher::v3::{
    HttpResponseHeaderMatchInput, HttpResponseLocalReplyMatchInput, HttpResponseStatusCodeMatchInput,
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
    OverrideAction, OverrideRule, PathRewrite, Redirect, ResponseOverride, ResponseSource, Rule, StringMatch,
};

use super::chain::EnvoyFilter;
use super::{Translate, custom_response};
use crate::routes::{RuleContext, header_with_operators};
use crate::values::{any, number};
use crate::{header_matcher, names};

impl Translate for &ResponseOverride {
    fn http_filters(&self, _index: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        if self.rules.is_empty() {
            return Vec::new();
        }
        let credentials: BTreeSet<&str> = rule.injected_headers().collect();
        let matchers = self.rules.iter().map(|rule| FieldMatcher {
            predicate: Some(predicate(rule)),
            on_match: Some(header_matcher::action(policy(&rule.action, &credentials))),
        });
        let list = MatcherType::MatcherList(MatcherList { matchers: matchers.collect() });
        let matcher = Matcher { matcher_type: Some(list), on_no_match: None };
        let settings = any(&OverrideFilter { custom_response_matcher: Some(matcher) });
        let idle = any(&OverrideFilter::default());
        let key = names::digest(&(self, &credentials));
        vec![EnvoyFilter::with_settings("custom_response", &key, idle, settings, context)]
    }
}

fn predicate(rule: &OverrideRule) -> Predicate {
    let status = single(any(&HttpResponseStatusCodeMatchInput {}), regex(status_regex(&rule.statuses)));
    let headers = rule.headers.iter().map(|(name, value)| {
        single(any(&HttpResponseHeaderMatchInput { header_name: name.as_str().to_owned() }), pattern(value))
    });
    let is_local = match rule.source {
        ResponseSource::All => None,
        ResponseSource::Local => Some(true),
        ResponseSource::Backend => Some(false),
    };
    let source = is_local.map(|is_local| {
        single(any(&HttpResponseLocalReplyMatchInput {}), MatchPattern::Exact(is_local.to_string()))
    });
    let mut predicate: Vec<Predicate> = headers.chain(source).collect();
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

fn regex(regex: String) -> MatchPattern {
    MatchPattern::SafeRegex(RegexMatcher { regex, engine_type: Some(EngineType::GoogleRe2(GoogleRe2 {})) })
}

fn single(input: Any, pattern: MatchPattern) -> Predicate {
    let value = StringMatcher { match_pattern: Some(pattern), ignore_case: false };
    let single = SinglePredicate {
        input: Some(TypedExtensionConfig { name: "response".to_owned(), typed_config: Some(input) }),
        matcher: Some(single_predicate::Matcher::ValueMatch(value)),
    };
    Predicate { match_type: Some(MatchType::SinglePredicate(single)) }
}

/// `credentials` are the headers that the rule injects.
fn policy(action: &OverrideAction, credentials: &BTreeSet<&str>) -> Any {
    match action {
        OverrideAction::Respond(response) => any(&LocalResponsePolicy {
            status_code: response.status.map(|status| number(status.into())),
            body_format: custom_response::body(response),
            response_headers_to_add: custom_response::headers(response),
            ..LocalResponsePolicy::default()
        }),
        OverrideAction::Redirect(redirect) => any(&RedirectPolicy {
            status_code: Some(number(redirect.status.into())),
            redirect_action_specifier: Some(RedirectActionSpecifier::RedirectAction(target(redirect))),
            request_headers_to_add: credentials.iter().copied().map(emptied).collect(),
            ..RedirectPolicy::default()
        }),
    }
}

/// Keeps a credential from the target of a redirect, whose policy can overwrite headers but not remove them.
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
        Some(PathRewrite::Prefix(_)) | None => None,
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
