//! Route matches as match tree predicates, which can test only headers.

use envoy_types::pb::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use envoy_types::pb::envoy::config::route::v3::route_match::PathSpecifier;
use envoy_types::pb::envoy::config::route::v3::{HeaderMatcher, RouteMatch};
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern as RouteText;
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
    others: Vec<Predicate>,
}

/// The paths that a route matches.
pub(super) enum PathKind {
    Exact(String),
    /// A path prefix. The root is empty.
    Prefix(String),
    Pattern(Predicate),
    Any,
}

impl Conditions {
    /// The conditions of a route match. `None` if headers alone cannot express them.
    pub(super) fn new(spec: &RouteMatch) -> Option<Conditions> {
        if !spec.query_parameters.is_empty() {
            return None;
        }
        let cookies = spec.cookies.iter().map(|spec| Some(matching("cookie", cookie::expression(spec)?)));
        let others =
            spec.headers.iter().map(from_header_matcher).chain(cookies).collect::<Option<Vec<_>>>()?;
        Some(Conditions { path_kind: path_kind(spec.path_specifier.as_ref()?)?, others })
    }

    /// Matches every request.
    pub(super) fn everything() -> Conditions {
        Conditions { path_kind: PathKind::Any, others: Vec::new() }
    }

    /// All conditions as one predicate, including the path. `None` if it matches everything.
    pub(super) fn into_predicate(self) -> Option<Predicate> {
        let path = match self.path_kind {
            PathKind::Exact(path) => Some(path_equals(&path)),
            PathKind::Prefix(path) => (!path.is_empty()).then(|| path_has_prefix(&path)),
            PathKind::Pattern(predicate) => Some(predicate),
            PathKind::Any => None,
        };
        all(path.into_iter().chain(self.others).collect())
    }
}

/// The conjunction. `None` if the list is empty.
pub(super) fn all(predicates: Vec<Predicate>) -> Option<Predicate> {
    combined(predicates, MatchType::AndMatcher)
}

/// The disjunction of a radix tree's predicates. `None` if it is empty. `has_key_prefix` guards the branch with a given
/// key.
pub(super) fn any_in(
    nodes: Vec<Node<Predicate>>,
    has_key_prefix: &impl Fn(&str) -> Predicate,
) -> Option<Predicate> {
    let each = nodes.into_iter().filter_map(|node| match node {
        Node::Leaf(predicate) => Some(predicate),
        Node::Branch(key, nodes) => all(vec![has_key_prefix(&key), any_in(nodes, has_key_prefix)?]),
    });
    combined(each.collect(), MatchType::OrMatcher)
}

/// Envoy requires at least two predicates in a list.
fn combined(mut predicate: Vec<Predicate>, how: fn(PredicateList) -> MatchType) -> Option<Predicate> {
    match predicate.len() {
        0 | 1 => predicate.pop(),
        _ => Some(Predicate { match_type: Some(how(PredicateList { predicate })) }),
    }
}

pub(super) fn not(predicate: Predicate) -> Predicate {
    Predicate { match_type: Some(MatchType::NotMatcher(Box::new(predicate))) }
}

/// Holds for every request that Envoy routes.
pub(super) fn always() -> Predicate {
    path_starts_with("/")
}

pub(super) fn path_starts_with(text: &str) -> Predicate {
    single(PATH, MatchPattern::Prefix(text.to_owned()), false)
}

/// Matches a header against a regular expression.
pub(super) fn matching(name: &str, expression: String) -> Predicate {
    single(name, MatchPattern::SafeRegex(regex(expression)), false)
}

fn path_kind(path: &PathSpecifier) -> Option<PathKind> {
    match path {
        PathSpecifier::Path(path) => Some(PathKind::Exact(path.clone())),
        PathSpecifier::PathSeparatedPrefix(path) => Some(PathKind::Prefix(path.clone())),
        PathSpecifier::Prefix(all) if all == "/" => Some(PathKind::Prefix(String::new())),
        PathSpecifier::Prefix(all) if all.is_empty() => Some(PathKind::Any),
        PathSpecifier::SafeRegex(pattern) => {
            let pattern = MatchPattern::SafeRegex(regex(path_regex_with_query(&pattern.regex)?));
            Some(PathKind::Pattern(single(PATH, pattern, false)))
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
    let predicate = patterns.map(|pattern| single(name, pattern, false)).into();
    Predicate { match_type: Some(MatchType::OrMatcher(PredicateList { predicate })) }
}

/// A header matcher as a predicate. A missing header matches no predicate, and so matches every negated one.
pub(super) fn from_header_matcher(spec: &HeaderMatcher) -> Option<Predicate> {
    if spec.invert_match != spec.treat_missing_header_as_empty {
        return None;
    }
    let (pattern, ignore_case) = match spec.header_match_specifier.as_ref()? {
        HeaderMatchSpecifier::PresentMatch(true) => {
            (MatchPattern::SafeRegex(regex("(?s).*".to_owned())), false)
        }
        HeaderMatchSpecifier::StringMatch(text) => (pattern(text.match_pattern.as_ref()?)?, text.ignore_case),
        _ => return None,
    };
    let predicate = single(&spec.name, pattern, ignore_case);
    Some(if spec.invert_match { not(predicate) } else { predicate })
}

fn pattern(text: &RouteText) -> Option<MatchPattern> {
    Some(match text {
        RouteText::Exact(text) => MatchPattern::Exact(text.clone()),
        RouteText::Prefix(text) => MatchPattern::Prefix(text.clone()),
        RouteText::SafeRegex(spec) => MatchPattern::SafeRegex(regex(spec.regex.clone())),
        _ => return None,
    })
}

fn single(name: &str, pattern: MatchPattern, ignore_case: bool) -> Predicate {
    let text = StringMatcher { match_pattern: Some(pattern), ignore_case };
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
