//! Route matches.

use std::borrow::Cow;

use envoy_types::pb::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use envoy_types::pb::envoy::config::route::v3::query_parameter_matcher::QueryParameterMatchSpecifier;
use envoy_types::pb::envoy::config::route::v3::route_match::PathSpecifier;
use envoy_types::pb::envoy::config::route::v3::{HeaderMatcher, QueryParameterMatcher, RouteMatch};
use envoy_types::pb::envoy::r#type::matcher::v3::StringMatcher;
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use portcullis_model::{CallMatch, Match, PathMatch, ValueMatch, canonical_path};

use super::proto::Route;
use super::{expression, query};
use crate::values::{exact, matcher, pattern, regex, value_match};

/// A rule's match as an Envoy `RouteMatch`.
pub(crate) fn route_match(wanted: &Match) -> RouteMatch {
    let method = wanted.method.as_ref().map(|method| header(":method", exact(method)));
    let headers = wanted.headers.iter().map(|wanted| match wanted.name.as_str() {
        "host" => header(":authority", value_match(&wanted.value)),
        name => header(name, value_match(&wanted.value)),
    });
    // Query parameters use a regular expression if possible, and otherwise Envoy's own matcher.
    let (expressed, compared): (Vec<_>, Vec<_>) = wanted
        .query
        .iter()
        .map(|wanted| (wanted, query::expression(wanted)))
        .partition(|(_, it)| it.is_some());
    let expressed = expressed.into_iter().filter_map(|(_, expression)| {
        Some(header(":path", matcher(MatchPattern::SafeRegex(regex(expression?)))))
    });
    let query = compared.into_iter().map(|(wanted, _)| QueryParameterMatcher {
        name: wanted.name.to_string(),
        query_parameter_match_specifier: Some(QueryParameterMatchSpecifier::StringMatch(value_match(
            &wanted.value,
        ))),
    });
    let call = match &wanted.path {
        PathMatch::Call(call) => std::iter::once(is_grpc_call()).chain(has_names(call)).collect(),
        _ => Vec::new(),
    };
    RouteMatch {
        path_specifier: Some(path(&wanted.path)),
        headers: call.into_iter().chain(method).chain(headers).chain(expressed).collect(),
        query_parameters: query.collect(),
        ..RouteMatch::default()
    }
}

/// Matches gRPC calls. Envoy's own test covers fewer content types, and not gRPC-Web.
pub(crate) fn is_grpc_call() -> HeaderMatcher {
    let kind = matcher(MatchPattern::Prefix("application/grpc".to_owned()));
    header("content-type", StringMatcher { ignore_case: true, ..kind })
}

/// Requires a non-empty service and method, if the rule's expressions would also match empty ones.
fn has_names(call: &CallMatch) -> Option<HeaderMatcher> {
    let takes_empty = call.service.iter().chain(&call.method).any(|name| name.matches(b""));
    takes_empty.then(|| header(":path", matcher(MatchPattern::SafeRegex(regex(with_query("/[^?]+/[^/?]+"))))))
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

/// Restricts a route to requests that also match a header.
pub(crate) fn narrowed(mut route: Route, by: &HeaderMatcher) -> Route {
    if let Some(matched) = &mut route.r#match {
        matched.headers.push(by.clone());
    }
    route
}

/// A path, normalized as Envoy normalizes request paths.
pub(crate) fn canonical(path: &str) -> Cow<'_, str> {
    canonical_path(path).unwrap_or(Cow::Borrowed(path))
}

/// A prefix without its trailing slash. The root is empty.
pub(crate) fn prefix(path: &str) -> String {
    let path = canonical(path);
    path.strip_suffix('/').unwrap_or(&path).to_owned()
}

fn path(wanted: &PathMatch) -> PathSpecifier {
    match wanted {
        PathMatch::Exact(path) => PathSpecifier::Path(canonical(path).into_owned()),
        PathMatch::Regex(wanted) => PathSpecifier::SafeRegex(pattern(wanted)),
        PathMatch::Prefix(path) => match prefix(path) {
            root if root.is_empty() => PathSpecifier::Prefix("/".to_owned()),
            path => PathSpecifier::PathSeparatedPrefix(path),
        },
        PathMatch::Call(call) => self::call(call),
    }
}

/// A path pattern as a regular expression for `:path`, including the query. `None` if it cannot be expressed.
pub(crate) fn pattern_expression(pattern: &str) -> Option<String> {
    Some(with_query(&expression::of_whole_path(pattern)?))
}

fn with_query(path: &str) -> String {
    format!(r"{path}(?:\?.*)?")
}

/// Like [`pattern_expression`], for any path match.
pub(crate) fn path_expression(wanted: &PathMatch) -> Option<String> {
    match path(wanted) {
        PathSpecifier::Path(path) => Some(with_query(&quoted(&path))),
        PathSpecifier::PathSeparatedPrefix(path) => Some(format!("{}(?:[/?].*)?", quoted(&path))),
        PathSpecifier::SafeRegex(pattern) => pattern_expression(&pattern.regex),
        PathSpecifier::Prefix(_) => Some("/.*".to_owned()),
        _ => None,
    }
}

/// The path of a gRPC call. The last slash separates service and method.
fn call(wanted: &CallMatch) -> PathSpecifier {
    match (&wanted.service, &wanted.method) {
        (None, None) => PathSpecifier::Prefix(String::new()),
        (Some(ValueMatch::Exact(service)), Some(ValueMatch::Exact(method))) => {
            PathSpecifier::Path(format!("/{service}/{method}"))
        }
        (service, method) => {
            let service = name(service, ".+", expression::of_path);
            let method = name(method, "[^/]+", expression::of_element);
            PathSpecifier::SafeRegex(regex(format!("/{service}/{method}")))
        }
    }
}

/// A service or method name as part of a path expression, where its own `^` and `$` would never match.
fn name(wanted: &Option<ValueMatch>, any: &str, as_part: fn(&str) -> Option<String>) -> String {
    match wanted {
        None => any.to_owned(),
        Some(ValueMatch::Exact(name)) => quoted(name),
        Some(ValueMatch::Regex(pattern)) => {
            as_part(pattern.as_str()).unwrap_or_else(|| format!("(?:{})", pattern.as_str()))
        }
    }
}

/// Escapes a literal for use in a regular expression.
pub(crate) fn quoted(text: &str) -> String {
    let special = |c: char| r"\.+*?()|[]{}^$".contains(c);
    text.chars().flat_map(|c| special(c).then_some('\\').into_iter().chain([c])).collect()
}
