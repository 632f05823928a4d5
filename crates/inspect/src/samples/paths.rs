//! The set of paths that a route match accepts, in a form that can be compared with other sets and searched for
//! examples.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_model::{PathMatch, ValueMatch, canonical_path};
use regex_syntax::hir::{Class, Hir, HirKind};
use regex_syntax::{ParserBuilder, escape};

use super::classes::{ALPHABET, PATHS, has_text_outside, representatives};

/// A set of canonical paths.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Paths {
    Exact(Arc<str>),
    /// A path and all paths below it. It has no trailing slash, so the prefix `/`, which matches every path, is stored as
    /// the empty text.
    Prefix(Arc<str>),
    Regex(String),
}

impl Paths {
    pub(crate) fn all() -> Paths {
        Paths::Prefix(Arc::default())
    }

    /// The paths that a match accepts. A gRPC call is the path `/SERVICE/METHOD`.
    pub(crate) fn from_match(path: &PathMatch) -> Paths {
        let segment =
            |segment: &Option<ValueMatch>| segment.as_ref().map_or_else(|| "[^/]+".to_owned(), regex_of);
        let canonical = |text| canonical_path(text).unwrap_or(Cow::Borrowed(text));
        match path {
            PathMatch::Exact(path) => Paths::Exact(canonical(path).into()),
            PathMatch::Prefix(prefix) => {
                let prefix = canonical(prefix);
                Paths::Prefix(prefix.strip_suffix('/').unwrap_or(&prefix).into())
            }
            PathMatch::Regex(pattern) => Paths::Regex(pattern.as_str().to_owned()),
            PathMatch::Call(call) => match (&call.service, &call.method) {
                (Some(ValueMatch::Exact(service)), Some(ValueMatch::Exact(method))) => {
                    Paths::Exact(format!("/{service}/{method}").into())
                }
                (None, None) => Paths::all(),
                (service, method) => Paths::Regex(format!("/{}/{}", segment(service), segment(method))),
            },
        }
    }

    /// The literal text that all these paths start with, such as `/api/v` for `/api/v[0-9]+`. It is in lower case,
    /// because the regular expressions of Ingresses ignore case.
    pub(crate) fn stem(&self) -> String {
        match self {
            Paths::Exact(text) | Paths::Prefix(text) => text.to_ascii_lowercase(),
            Paths::Regex(pattern) => {
                let mut stem = String::new();
                if let Some(parsed) = parse(pattern) {
                    push_literal_start(&parsed, &mut stem);
                }
                stem
            }
        }
    }

    /// Whether the set is an exact path or a plain prefix. That includes a regular expression that is only literal text
    /// followed by `.*`, as the paths of Ingresses often are.
    pub(crate) fn is_literal(&self) -> bool {
        let Paths::Regex(pattern) = self else { return true };
        let before_wildcard = pattern.strip_suffix(".*").and_then(parse);
        before_wildcard
            .is_some_and(|before_wildcard| push_literal_start(&before_wildcard, &mut String::new()))
    }

    /// One of these paths. `None` if an expression matches none, or is too costly to search.
    pub(crate) fn sample(&self) -> Option<String> {
        match self {
            Paths::Prefix(prefix) if prefix.is_empty() => Some("/".to_owned()),
            Paths::Exact(path) | Paths::Prefix(path) => Some(path.to_string()),
            Paths::Regex(pattern) => representatives(&[PATHS, pattern], &BTreeSet::new(), None)?.pop(),
        }
    }

    /// Whether `other` is known to contain all these paths.
    pub(crate) fn is_within(&self, other: &Paths) -> bool {
        has_text_outside(&[PATHS, &self.regex()], &other.regex()) == Some(false)
    }

    /// Whether some path may be in both sets.
    pub(crate) fn may_overlap(&self, other: &Paths) -> bool {
        // The empty expression matches only the empty text, which is no path. So this asks whether any path matches both
        // sets. If the search is too costly, assume that one does.
        has_text_outside(&[PATHS, &self.regex(), &other.regex()], "") != Some(false)
    }

    pub(super) fn regex(&self) -> String {
        match self {
            Paths::Exact(path) => escape(path),
            Paths::Prefix(prefix) => format!("{}(?:/.*)?", escape(prefix)),
            Paths::Regex(pattern) => pattern.clone(),
        }
    }
}

pub(super) fn regex_of(value: &ValueMatch) -> String {
    match value {
        ValueMatch::Exact(text) => escape(text),
        ValueMatch::Regex(pattern) => format!("(?:{})", pattern.as_str()),
    }
}

/// Parses an expression with the syntax that the proxy compiles it with.
fn parse(pattern: &str) -> Option<Hir> {
    ParserBuilder::new().unicode(false).utf8(false).build().parse(pattern).ok()
}

/// Appends the literal text with which an expression begins to `stem`. Returns whether that is all of the expression.
///
/// The recursion is safe, because the parser limits how deeply an expression can nest.
fn push_literal_start(expression: &Hir, stem: &mut String) -> bool {
    match expression.kind() {
        HirKind::Empty | HirKind::Look(_) => true,
        HirKind::Literal(literal) => literal.0.iter().all(|byte| push_lower_case(*byte, stem)),
        // With `(?i)`, the parser turns a letter into a class of its upper and lower case. Such a class still counts as
        // literal text.
        HirKind::Class(Class::Bytes(class)) => {
            let mut bytes = class.iter().flat_map(|range| range.start()..=range.end());
            let Some(first) = bytes.next() else { return false };
            bytes.all(|other| other.eq_ignore_ascii_case(&first)) && push_lower_case(first, stem)
        }
        HirKind::Capture(capture) => push_literal_start(&capture.sub, stem),
        HirKind::Concat(parts) => parts.iter().all(|part| push_literal_start(part, stem)),
        HirKind::Class(Class::Unicode(_)) | HirKind::Repetition(_) | HirKind::Alternation(_) => false,
    }
}

/// Appends a byte to `stem` in lower case. Returns false, and appends nothing, for a byte that samples do not have.
fn push_lower_case(byte: u8, stem: &mut String) -> bool {
    let is_sampled = ALPHABET.as_bytes().contains(&byte);
    if is_sampled {
        stem.push(char::from(byte.to_ascii_lowercase()));
    }
    is_sampled
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stem_of_an_expression_is_its_literal_start_in_lower_case() {
        for (pattern, stem) in [
            ("^/Api/v[0-9]+", "/api/v"),
            ("(?i)(?:/app1(/|$)(.*)).*", "/app1"),
            (r"/a\.b/.*", "/a.b/"),
            ("/apps?", "/app"),
            ("/[ab]", "/"),
            ("/a|.*", ""),
            ("/a%20b", "/a"),
        ] {
            assert_eq!(Paths::Regex(pattern.to_owned()).stem(), stem, "{pattern}");
        }
    }
}
