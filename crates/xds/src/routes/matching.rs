//! Route matches. `PathMatch::Call` and `CallMatch` are the service and method match of a GRPCRoute.

use std::borrow::Cow;

use envoy_types::pb::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use envoy_types::pb::envoy::config::route::v3::query_parameter_matcher::QueryParameterMatchSpecifier;
use envoy_types::pb::envoy::config::route::v3::route_match::PathSpecifier;
use envoy_types::pb::envoy::config::route::v3::{
    CookieMatcher, HeaderMatcher, QueryParameterMatcher, RouteMatch,
};
use envoy_types::pb::envoy::r#type::matcher::v3::StringMatcher;
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use portcullis_model::{CallMatch, HeaderName, Match, PathMatch, QueryMatch, ValueMatch, canonical_path};

use super::proto::Route;
use super::{expression, query};
use crate::listeners::upgrades;
use crate::values::{exact, matcher, pattern, regex, value_match};

/// A rule's match as an Envoy `RouteMatch`.
pub(crate) fn route_match(spec: &Match) -> RouteMatch {
    let method = spec.method.as_ref().map(|method| header(":method", exact(method)));
    let headers = spec.headers.iter().map(|spec| header(header_name(&spec.name), value_match(&spec.value)));
    // Query parameters use a regular expression if possible, and otherwise Envoy's own matcher.
    let (as_regex, as_matcher): (Vec<_>, Vec<_>) =
        spec.query.iter().map(|spec| (spec, query_on_path(spec))).partition(|(_, it)| it.is_some());
    let as_regex = as_regex.into_iter().filter_map(|(_, on_path)| on_path);
    let query = as_matcher.into_iter().map(|(spec, _)| query_matcher(spec));
    let cookies = spec.cookies.iter().map(|spec| CookieMatcher {
        name: spec.name.to_string(),
        string_match: Some(value_match(&spec.value)),
        invert_match: false,
    });
    let call = match &spec.path {
        PathMatch::Call(call) => std::iter::once(is_grpc_call()).chain(non_empty_grpc_names(call)).collect(),
        _ => Vec::new(),
    };
    RouteMatch {
        path_specifier: Some(path(&spec.path)),
        headers: call.into_iter().chain(method).chain(headers).chain(as_regex).collect(),
        query_parameters: query.collect(),
        cookies: cookies.collect(),
        ..RouteMatch::default()
    }
}

/// The name under which Envoy has a request header while it routes.
pub(crate) fn header_name(name: &HeaderName) -> &str {
    match name.as_str() {
        "host" => ":authority",
        "upgrade" => upgrades::ORIGINAL_UPGRADE_HEADER,
        name => name,
    }
}

/// A query parameter match as a condition on `:path`. `None` if it cannot be expressed.
pub(crate) fn query_on_path(spec: &QueryMatch) -> Option<HeaderMatcher> {
    Some(header_regex(":path", query::expression(spec)?))
}

/// A query parameter match for Envoy's own matcher, which does not decode parameters.
pub(crate) fn query_matcher(spec: &QueryMatch) -> QueryParameterMatcher {
    let value = QueryParameterMatchSpecifier::StringMatch(value_match(&spec.value));
    QueryParameterMatcher { name: spec.name.to_string(), query_parameter_match_specifier: Some(value) }
}

/// Matches gRPC calls. Envoy's own test covers fewer content types, and not gRPC-Web.
pub(crate) fn is_grpc_call() -> HeaderMatcher {
    let kind = matcher(MatchPattern::Prefix("application/grpc".to_owned()));
    header("content-type", StringMatcher { ignore_case: true, ..kind })
}

/// Requires a non-empty service and method, if the rule's expressions would also match empty ones.
fn non_empty_grpc_names(call: &CallMatch) -> Option<HeaderMatcher> {
    let matches_empty = call.service.iter().chain(&call.method).any(|name| name.matches(b""));
    matches_empty
        .then(|| header(":path", matcher(MatchPattern::SafeRegex(regex(with_query("/[^?]+/[^/?]+"))))))
}

/// Matches every request.
pub(crate) fn everything() -> RouteMatch {
    let path_specifier = Some(PathSpecifier::Prefix(String::new()));
    RouteMatch { path_specifier, ..RouteMatch::default() }
}

pub(crate) fn header(name: &str, value: StringMatcher) -> HeaderMatcher {
    HeaderMatcher {
        name: name.to_owned(),
        header_match_specifier: Some(HeaderMatchSpecifier::StringMatch(value)),
        ..HeaderMatcher::default()
    }
}

/// Matches a header against a regular expression.
pub(crate) fn header_regex(name: &str, expression: String) -> HeaderMatcher {
    header(name, matcher(MatchPattern::SafeRegex(regex(expression))))
}

/// Restricts a route to requests that also match a header.
pub(crate) fn with_header_match(mut route: Route, by: &HeaderMatcher) -> Route {
    if let Some(matched) = &mut route.r#match {
        matched.headers.push(by.clone());
    }
    route
}

/// A path, normalized as Envoy normalizes request paths.
pub(crate) fn normalized_path(path: &str) -> Cow<'_, str> {
    canonical_path(path).unwrap_or(Cow::Borrowed(path))
}

/// A prefix without its trailing slash. The root is empty.
pub(crate) fn normalized_prefix(path: &str) -> String {
    let path = normalized_path(path);
    path.strip_suffix('/').unwrap_or(&path).to_owned()
}

fn path(spec: &PathMatch) -> PathSpecifier {
    match spec {
        PathMatch::Exact(path) => PathSpecifier::Path(normalized_path(path).into_owned()),
        PathMatch::Regex(spec) => PathSpecifier::SafeRegex(pattern(spec)),
        PathMatch::Prefix(path) => match normalized_prefix(path) {
            root if root.is_empty() => PathSpecifier::Prefix("/".to_owned()),
            path => PathSpecifier::PathSeparatedPrefix(path),
        },
        PathMatch::Call(call) => self::call(call),
    }
}

/// A path pattern as a regular expression for `:path`, including the query. `None` if it cannot be expressed.
pub(crate) fn path_regex_with_query(pattern: &str) -> Option<String> {
    Some(with_query(&path_regex(pattern)?))
}

/// Like [`path_regex_with_query`], for the caller to append an expression for the query.
pub(crate) fn path_regex(pattern: &str) -> Option<String> {
    expression::for_whole_path(pattern)
}

fn with_query(path: &str) -> String {
    format!(r"{path}(?:\?.*)?")
}

/// Like [`path_regex_with_query`], for any path match.
pub(crate) fn path_match_regex(spec: &PathMatch) -> Option<String> {
    match path(spec) {
        PathSpecifier::Path(path) => Some(with_query(&regex_escape(&path))),
        PathSpecifier::PathSeparatedPrefix(path) => Some(format!("{}(?:[/?].*)?", regex_escape(&path))),
        PathSpecifier::SafeRegex(pattern) => path_regex_with_query(&pattern.regex),
        PathSpecifier::Prefix(_) => Some("/.*".to_owned()),
        _ => None,
    }
}

/// The path of a gRPC call. The last slash separates service and method.
fn call(spec: &CallMatch) -> PathSpecifier {
    match (&spec.service, &spec.method) {
        (None, None) => PathSpecifier::Prefix(String::new()),
        (Some(ValueMatch::Exact(service)), Some(ValueMatch::Exact(method))) => {
            PathSpecifier::Path(format!("/{service}/{method}"))
        }
        (service, method) => {
            let service = name(service, ".+", expression::for_path);
            let method = name(method, "[^/]+", expression::for_segment);
            PathSpecifier::SafeRegex(regex(format!("/{service}/{method}")))
        }
    }
}

/// A service or method name as part of a path expression, where its own `^` and `$` would never match.
fn name(spec: &Option<ValueMatch>, any: &str, as_part: fn(&str) -> Option<String>) -> String {
    match spec {
        None => any.to_owned(),
        Some(ValueMatch::Exact(name)) => regex_escape(name),
        Some(ValueMatch::Regex(pattern)) => {
            as_part(pattern.as_str()).unwrap_or_else(|| format!("(?:{})", pattern.as_str()))
        }
    }
}

/// Escapes a literal for use in a regular expression.
pub(crate) fn regex_escape(text: &str) -> String {
    let special = |c: char| r"\.+*?()|[]{}^$".contains(c);
    text.chars().flat_map(|c| special(c).then_some('\\').into_iter().chain([c])).collect()
}
