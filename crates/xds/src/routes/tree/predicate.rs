//! Converts the conditions of an Envoy route into predicates for a match tree (Envoy's generic matching API).
//!
//! The predicates here can test only request headers, so paths and cookies become conditions on `:path` and `cookie`.

use envoy_types::pb::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use envoy_types::pb::envoy::config::route::v3::route_match::PathSpecifier;
use envoy_types::pb::envoy::config::route::v3::{HeaderMatcher, RouteMatch};
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern as RoutePattern;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::predicate::{
    MatchType, PredicateList, SinglePredicate, single_predicate,
};
use envoy_types::pb::xds::r#type::matcher::v3::regex_matcher::{EngineType, GoogleRe2};
use envoy_types::pb::xds::r#type::matcher::v3::string_matcher::MatchPattern;
use envoy_types::pb::xds::r#type::matcher::v3::{RegexMatcher, StringMatcher};

use super::header;
use super::radix::Node;
use crate::routes::cookie;
use crate::routes::matching::path_regex_with_query;

pub(super) use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;

const PATH: &str = ":path";

/// The conditions of a route.
pub(super) struct Conditions {
    pub(super) path_kind: PathKind,
    /// The conditions on headers and cookies.
    header_predicates: Vec<Predicate>,
}

/// The paths that a route matches.
pub(super) enum PathKind {
    Exact(String),
    /// A path prefix. The root is empty.
    Prefix(String),
    /// A regular expression, as a predicate on `:path`.
    Pattern(Predicate),
    Any,
}

impl Conditions {
    /// The conditions of a route match. `None` if headers alone cannot express them.
    pub(super) fn new(route_match: &RouteMatch) -> Option<Conditions> {
        if !route_match.query_parameters.is_empty() {
            return None;
        }

        let mut header_predicates = Vec::new();
        for header in &route_match.headers {
            header_predicates.push(from_header_matcher(header)?);
        }
        for cookie in &route_match.cookies {
            header_predicates.push(matching("cookie", cookie::expression(cookie)?));
        }
        let path_kind = path_kind(route_match.path_specifier.as_ref()?)?;
        Some(Conditions { path_kind, header_predicates })
    }

    /// Matches every request.
    pub(super) fn everything() -> Conditions {
        Conditions { path_kind: PathKind::Any, header_predicates: Vec::new() }
    }

    /// All conditions as one predicate, including the path. `None` if it matches everything.
    pub(super) fn into_predicate(self) -> Option<Predicate> {
        let path = match self.path_kind {
            PathKind::Exact(path) => Some(path_equals(&path)),
            PathKind::Prefix(path) => (!path.is_empty()).then(|| path_has_prefix(&path)),
            PathKind::Pattern(predicate) => Some(predicate),
            PathKind::Any => None,
        };
        all(path.into_iter().chain(self.header_predicates).collect())
    }
}

/// The conjunction. `None` if the list is empty.
pub(super) fn all(predicates: Vec<Predicate>) -> Option<Predicate> {
    combined(predicates, MatchType::AndMatcher)
}

/// A predicate that holds if any predicate in a radix tree does. `None` if the tree is empty.
///
/// Each branch is guarded by a test of its key prefix, so that one failed test skips all its predicates. `has_key_prefix`
/// builds that test.
pub(super) fn any_in(
    nodes: Vec<Node<Predicate>>,
    has_key_prefix: &impl Fn(&str) -> Predicate,
) -> Option<Predicate> {
    let alternatives = nodes.into_iter().filter_map(|node| match node {
        Node::Leaf(predicate) => Some(predicate),
        Node::Branch(key, children) => all(vec![has_key_prefix(&key), any_in(children, has_key_prefix)?]),
    });
    combined(alternatives.collect(), MatchType::OrMatcher)
}

/// Joins predicates by `operator`. Envoy requires at least two in a list, so a single predicate is returned as it is.
fn combined(mut predicates: Vec<Predicate>, operator: fn(PredicateList) -> MatchType) -> Option<Predicate> {
    if predicates.len() < 2 {
        return predicates.pop();
    }
    Some(Predicate { match_type: Some(operator(PredicateList { predicate: predicates })) })
}

pub(super) fn not(predicate: Predicate) -> Predicate {
    Predicate { match_type: Some(MatchType::NotMatcher(Box::new(predicate))) }
}

/// Holds for every request that has a path. The matching API has no constant predicate.
pub(super) fn always() -> Predicate {
    path_starts_with("/")
}

pub(super) fn path_starts_with(text: &str) -> Predicate {
    single(PATH, MatchPattern::Prefix(text.to_owned()))
}

/// Matches a header against a regular expression.
pub(super) fn matching(name: &str, expression: String) -> Predicate {
    single(name, MatchPattern::SafeRegex(regex(expression)))
}

/// The paths that a route's path specifier matches. `None` if a tree cannot express them.
fn path_kind(path: &PathSpecifier) -> Option<PathKind> {
    match path {
        PathSpecifier::Path(path) => Some(PathKind::Exact(path.clone())),
        PathSpecifier::PathSeparatedPrefix(path) => Some(PathKind::Prefix(path.clone())),
        PathSpecifier::Prefix(prefix) if prefix == "/" => Some(PathKind::Prefix(String::new())),
        PathSpecifier::Prefix(prefix) if prefix.is_empty() => Some(PathKind::Any),
        PathSpecifier::SafeRegex(pattern) => {
            Some(PathKind::Pattern(matching(PATH, path_regex_with_query(&pattern.regex)?)))
        }
        _ => None,
    }
}

/// Matches this path with any query.
pub(super) fn path_equals(path: &str) -> Predicate {
    one_of(PATH, [MatchPattern::Exact(path.to_owned()), MatchPattern::Prefix(format!("{path}?"))])
}

/// Matches this path prefix with any query.
pub(super) fn path_has_prefix(path: &str) -> Predicate {
    let [with_subpath, with_query] = ['/', '?'].map(|end| MatchPattern::Prefix(format!("{path}{end}")));
    one_of(PATH, [MatchPattern::Exact(path.to_owned()), with_subpath, with_query])
}

fn one_of<const N: usize>(name: &str, patterns: [MatchPattern; N]) -> Predicate {
    let predicate = patterns.map(|pattern| single(name, pattern)).into();
    Predicate { match_type: Some(MatchType::OrMatcher(PredicateList { predicate })) }
}

/// A header matcher as a predicate. `None` if no predicate is equivalent.
pub(super) fn from_header_matcher(header_matcher: &HeaderMatcher) -> Option<Predicate> {
    // If the header is missing, a predicate is false, and so its negation is true. A route's header matcher behaves the same
    // only if it is neither inverted nor treats a missing header as empty, or if it does both.
    if header_matcher.invert_match != header_matcher.treat_missing_header_as_empty {
        return None;
    }

    let predicate = match header_matcher.header_match_specifier.as_ref()? {
        HeaderMatchSpecifier::PresentMatch(true) => matching(&header_matcher.name, "(?s).*".to_owned()),
        HeaderMatchSpecifier::StringMatch(text) => {
            let match_pattern = Some(tree_pattern(text.match_pattern.as_ref()?)?);
            header_passes(
                &header_matcher.name,
                StringMatcher { match_pattern, ignore_case: text.ignore_case },
            )
        }
        _ => return None,
    };
    Some(if header_matcher.invert_match { not(predicate) } else { predicate })
}

/// A route's string pattern as the equivalent type of the matching API. `None` for a custom matcher, which no route has.
fn tree_pattern(text: &RoutePattern) -> Option<MatchPattern> {
    Some(match text {
        RoutePattern::Exact(text) => MatchPattern::Exact(text.clone()),
        RoutePattern::Prefix(text) => MatchPattern::Prefix(text.clone()),
        RoutePattern::Suffix(text) => MatchPattern::Suffix(text.clone()),
        RoutePattern::Contains(text) => MatchPattern::Contains(text.clone()),
        RoutePattern::SafeRegex(pattern) => MatchPattern::SafeRegex(regex(pattern.regex.clone())),
        RoutePattern::Custom(_) => return None,
    })
}

/// True if a header matches a pattern. The comparison is case-sensitive.
fn single(name: &str, pattern: MatchPattern) -> Predicate {
    header_passes(name, StringMatcher { match_pattern: Some(pattern), ignore_case: false })
}

fn header_passes(name: &str, text: StringMatcher) -> Predicate {
    Predicate {
        match_type: Some(MatchType::SinglePredicate(SinglePredicate {
            input: Some(header(name)),
            matcher: Some(single_predicate::Matcher::ValueMatch(text)),
        })),
    }
}

fn regex(regex: String) -> RegexMatcher {
    RegexMatcher { regex, engine_type: Some(EngineType::GoogleRe2(GoogleRe2 {})) }
}
