//! Translates a rule's matches into Envoy's `RouteMatch`, and provides the header and path matchers that filters use too.
//!
//! `PathMatch::Call` and `CallMatch` are the service and method match of a GRPCRoute.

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
pub(crate) fn route_match(request_match: &Match) -> RouteMatch {
    let mut headers = Vec::new();
    if let PathMatch::Call(call) = &request_match.path {
        headers.push(is_grpc_call());
        headers.extend(non_empty_grpc_names(call));
    }
    if let Some(method) = &request_match.method {
        headers.push(header(":method", exact(method)));
    }
    headers.extend(
        request_match
            .headers
            .iter()
            .map(|wanted| header(header_name(&wanted.name), value_match(&wanted.value))),
    );

    // Envoy's own query matcher does not percent-decode parameters. So a regular expression on `:path` is used if possible,
    // which also matches the encoded forms.
    let mut query_parameters = Vec::new();
    for parameter in &request_match.query {
        match query_on_path(parameter) {
            Some(path_matcher) => headers.push(path_matcher),
            None => query_parameters.push(query_matcher(parameter)),
        }
    }

    let cookies = request_match.cookies.iter().map(|cookie| CookieMatcher {
        name: cookie.name.to_string(),
        string_match: Some(value_match(&cookie.value)),
        invert_match: false,
    });
    RouteMatch {
        path_specifier: Some(path_specifier(&request_match.path)),
        headers,
        query_parameters,
        cookies: cookies.collect(),
        ..RouteMatch::default()
    }
}

/// The name under which Envoy has a request header while it routes. Envoy stores `Host` as `:authority`. Our listeners
/// overwrite `Upgrade` before routing, and keep the client's value in a private header.
pub(crate) fn header_name(name: &HeaderName) -> &str {
    match name.as_str() {
        "host" => ":authority",
        "upgrade" => upgrades::ORIGINAL_UPGRADE_HEADER,
        name => name,
    }
}

/// A query parameter match as a condition on `:path`. `None` if it cannot be expressed.
pub(crate) fn query_on_path(query_match: &QueryMatch) -> Option<HeaderMatcher> {
    Some(header_regex(":path", query::expression(query_match)?))
}

/// A query parameter match for Envoy's own matcher, which does not decode parameters.
pub(crate) fn query_matcher(query_match: &QueryMatch) -> QueryParameterMatcher {
    let value = QueryParameterMatchSpecifier::StringMatch(value_match(&query_match.value));
    QueryParameterMatcher { name: query_match.name.to_string(), query_parameter_match_specifier: Some(value) }
}

/// Matches gRPC calls. Envoy's own test covers fewer content types, and not gRPC-Web.
pub(crate) fn is_grpc_call() -> HeaderMatcher {
    let kind = matcher(MatchPattern::Prefix("application/grpc".to_owned()));
    header("content-type", StringMatcher { ignore_case: true, ..kind })
}

/// A matcher that requires a gRPC call's path to have a non-empty service and method. It is needed only if one of the
/// rule's expressions could match an empty name, and is `None` otherwise.
fn non_empty_grpc_names(call: &CallMatch) -> Option<HeaderMatcher> {
    let matches_empty = call.service.iter().chain(&call.method).any(|name| name.matches(b""));
    matches_empty.then(|| header_regex(":path", with_query("/[^?]+/[^/?]+")))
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
pub(crate) fn with_header_match(mut route: Route, condition: &HeaderMatcher) -> Route {
    if let Some(conditions) = &mut route.r#match {
        conditions.headers.push(condition.clone());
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

/// A path match in Envoy's form. A prefix matches only whole segments.
fn path_specifier(path_match: &PathMatch) -> PathSpecifier {
    match path_match {
        PathMatch::Exact(path) => PathSpecifier::Path(normalized_path(path).into_owned()),
        PathMatch::Regex(path_pattern) => PathSpecifier::SafeRegex(pattern(path_pattern)),
        PathMatch::Prefix(path) => match normalized_prefix(path) {
            root if root.is_empty() => PathSpecifier::Prefix("/".to_owned()),
            path => PathSpecifier::PathSeparatedPrefix(path),
        },
        PathMatch::Call(call) => grpc_path(call),
    }
}

/// A path pattern as a regular expression for `:path`, including the query. `None` if it cannot be expressed.
pub(crate) fn path_regex_with_query(pattern: &str) -> Option<String> {
    Some(with_query(&path_regex(pattern)?))
}

/// A path pattern as a regular expression for the part of `:path` before the query. The caller appends an expression for the
/// query. `None` if the pattern cannot be expressed.
pub(crate) fn path_regex(pattern: &str) -> Option<String> {
    expression::for_whole_path(pattern)
}

/// Extends an expression for a path to allow any query.
fn with_query(path: &str) -> String {
    format!(r"{path}(?:\?.*)?")
}

/// Like [`path_regex_with_query`], for any path match.
pub(crate) fn path_match_regex(path_match: &PathMatch) -> Option<String> {
    match path_specifier(path_match) {
        PathSpecifier::Path(path) => Some(with_query(&regex_escape(&path))),
        PathSpecifier::PathSeparatedPrefix(path) => Some(format!("{}(?:[/?].*)?", regex_escape(&path))),
        PathSpecifier::SafeRegex(pattern) => path_regex_with_query(&pattern.regex),
        PathSpecifier::Prefix(_) => Some("/.*".to_owned()),
        _ => None,
    }
}

/// The path of a gRPC call. The last slash separates service and method.
fn grpc_path(call: &CallMatch) -> PathSpecifier {
    match (&call.service, &call.method) {
        (None, None) => PathSpecifier::Prefix(String::new()),
        (Some(ValueMatch::Exact(service)), Some(ValueMatch::Exact(method))) => {
            PathSpecifier::Path(format!("/{service}/{method}"))
        }
        (service, method) => {
            let service = grpc_name_expression(service, ".+", expression::for_path);
            let method = grpc_name_expression(method, "[^/]+", expression::for_segment);
            PathSpecifier::SafeRegex(regex(format!("/{service}/{method}")))
        }
    }
}

/// The expression for a service or method name, to be embedded in the expression for the whole path. `any_name` is used if
/// the rule names none. `as_part` rewrites a user's regular expression for embedding, because its `^` and `$` would never
/// match in the middle of the path.
fn grpc_name_expression(
    name_match: &Option<ValueMatch>,
    any_name: &str,
    as_part: fn(&str) -> Option<String>,
) -> String {
    match name_match {
        None => any_name.to_owned(),
        Some(ValueMatch::Exact(name)) => regex_escape(name),
        Some(ValueMatch::Regex(pattern)) => {
            as_part(pattern.as_str()).unwrap_or_else(|| format!("(?:{})", pattern.as_str()))
        }
    }
}

/// Escapes a literal for use in a regular expression.
pub(crate) fn regex_escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if r"\.+*?()|[]{}^$".contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}
