//! The matches of an HTTPRoute rule. GRPCRoutes share the header and value matches.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::http_route::{
    HttpMethod, HttpPathMatch, HttpQueryParamMatch, HttpRouteMatch, PathMatchType, ValueMatchType,
};
use portcullis_model::{HeaderMatch, HeaderName, Match, PathMatch, Pattern, QueryMatch, ValueMatch};

use crate::base::causes::UNSUPPORTED_RULE_VALUE;
use crate::base::finding::Finding;
use crate::base::pattern_budget::PatternCompiler;
use crate::base::validator::literal_wildcard;

/// Resolves a match, or returns all of its errors.
pub(super) fn read(
    source: &HttpRouteMatch,
    path: &FieldPath,
    patterns: &PatternCompiler<'_>,
) -> Result<Match, Vec<Finding>> {
    let mut errors = Vec::new();
    let mut report =
        |path: FieldPath, error: String| errors.push(Finding::new(&UNSUPPORTED_RULE_VALUE, path, error));

    let path_match = match read_path(&source.path, patterns) {
        Ok(path_match) => Some(path_match),
        Err(error) => {
            report(path.field("path"), error);
            None
        }
    };

    let headers = source.headers.iter().map(|header| Header {
        match_type: &header.match_type,
        name: header.name.as_str(),
        value: header.value.as_str(),
    });
    let headers = read_headers(headers, &path.field("headers"), patterns, &mut report);

    let mut query: Vec<QueryMatch> = Vec::new();
    for (index, parameter) in source.query_params.iter().enumerate() {
        match read_query(parameter, patterns) {
            // If a name has several matches, only the first is used.
            Ok(parameter) if query.iter().any(|earlier| earlier.name == parameter.name) => {}
            Ok(parameter) => query.push(parameter),
            Err(error) => report(path.field("queryParams").index(index), error),
        }
    }

    if let Some(HttpMethod::Other(method)) = &source.method {
        report(path.field("method"), format!("method {method} is not supported"));
    }
    let method = source.method.as_ref().map(|method| Arc::from(method.as_str()));

    match path_match {
        Some(path) if errors.is_empty() => Ok(Match { path, method, headers, query, cookies: Vec::new() }),
        _ => Err(errors),
    }
}

/// Warns of each path in a rule's matches that is written like a glob, such as `/api/*`. The `*` is matched literally.
pub(super) fn wildcard_warnings(
    matches: &[HttpRouteMatch],
    rule_index: usize,
) -> impl Iterator<Item = Finding> {
    matches.iter().enumerate().filter_map(move |(index, HttpRouteMatch { path, .. })| {
        let field_path = || {
            FieldPath::of("spec").field("rules").index(rule_index).field("matches").index(index).field("path")
        };
        literal_wildcard(&path.match_type, &path.value, field_path)
    })
}

fn read_path(path: &HttpPathMatch, patterns: &PatternCompiler<'_>) -> Result<PathMatch, String> {
    match &path.match_type {
        PathMatchType::Exact => Ok(PathMatch::Exact(Arc::clone(&path.value))),
        // A trailing slash is ignored, as the Gateway API documents for `PathMatchPathPrefix`.
        PathMatchType::PathPrefix => match path.value.strip_suffix('/') {
            Some(prefix) => Ok(PathMatch::Prefix(prefix.into())),
            None => Ok(PathMatch::Prefix(Arc::clone(&path.value))),
        },
        PathMatchType::RegularExpression => patterns.compile(&path.value).map(PathMatch::Regex),
        PathMatchType::Other(other) => Err(format!("path match type {other} is not supported")),
    }
}

/// A header match of a route of any kind.
pub(crate) struct Header<'a> {
    pub(crate) match_type: &'a ValueMatchType,
    pub(crate) name: &'a str,
    pub(crate) value: &'a str,
}

/// Resolves header matches. If a name has several, only the first is used. Errors go to `report`.
pub(crate) fn read_headers<'a>(
    source: impl Iterator<Item = Header<'a>>,
    path: &FieldPath,
    patterns: &PatternCompiler<'_>,
    report: &mut impl FnMut(FieldPath, String),
) -> Vec<HeaderMatch> {
    let mut headers: Vec<HeaderMatch> = Vec::new();
    for (index, header) in source.enumerate() {
        match read_header(&header, patterns) {
            Ok(header) if headers.iter().any(|earlier| earlier.name == header.name) => {}
            Ok(header) => headers.push(header),
            Err(error) => report(path.index(index), error),
        }
    }
    headers
}

fn read_header(header: &Header<'_>, patterns: &PatternCompiler<'_>) -> Result<HeaderMatch, String> {
    let name =
        HeaderName::new(header.name).ok_or_else(|| format!("{} is not a valid header name", header.name))?;
    let compile = |text: &str| patterns.compile_value(header.name, text);
    let value = read_value(header.match_type, header.value, compile)?;
    Ok(HeaderMatch { name, value })
}

fn read_query(parameter: &HttpQueryParamMatch, patterns: &PatternCompiler<'_>) -> Result<QueryMatch, String> {
    let compile = |text: &str| patterns.compile_value(parameter.name.as_str(), text);
    let value = read_value(&parameter.match_type, parameter.value.as_str(), compile)?;
    Ok(QueryMatch { name: parameter.name.shared(), value })
}

/// Resolves an exact or regular expression value.
pub(crate) fn read_value(
    match_type: &ValueMatchType,
    value: &str,
    compile: impl FnOnce(&str) -> Result<Pattern, String>,
) -> Result<ValueMatch, String> {
    match match_type {
        ValueMatchType::Exact => Ok(ValueMatch::Exact(value.into())),
        ValueMatchType::RegularExpression => compile(value).map(ValueMatch::Regex),
        ValueMatchType::Other(other) => Err(format!("match type {other} is not supported")),
    }
}
