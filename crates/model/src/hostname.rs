//! Hostnames and the patterns that listeners and routes match them with.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::Serialize;

/// A DNS name: lower case, not empty, without a trailing dot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct Hostname(Arc<str>);

impl Hostname {
    /// The name in canonical form. `None` if that is empty.
    #[must_use]
    pub fn new(name: &str) -> Option<Hostname> {
        let name = name.strip_suffix('.').unwrap_or(name);
        (!name.is_empty()).then(|| Hostname(name.to_ascii_lowercase().into()))
    }

    /// The name's text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The hostname pattern of a listener or a route.
///
/// Source: `Listener.hostname` and `HTTPRoute.spec.hostnames` field documentation. `*.example.com` matches
/// any number of labels before `.example.com`, and never `example.com` itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HostPattern {
    /// Every host.
    Any,
    /// Every host that ends in a dot and this name: `*.example.com` is stored as `example.com`.
    Suffix(Hostname),
    /// Exactly this host.
    Exact(Hostname),
}

/// How specific a pattern is; the greater wins: exact, then wildcards by labels, then none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HostRank {
    /// Of [`HostPattern::Any`].
    Any,
    /// Of [`HostPattern::Suffix`], by its number of labels, then its length in bytes.
    Suffix(usize, usize),
    /// Of [`HostPattern::Exact`].
    Exact,
}

impl HostPattern {
    /// Parses a hostname field: empty matches any host, and `*.` starts a wildcard.
    #[must_use]
    pub fn parse(text: &str) -> HostPattern {
        match text.strip_prefix("*.") {
            Some(rest) => Hostname::new(rest).map_or(HostPattern::Any, HostPattern::Suffix),
            None => Hostname::new(text).map_or(HostPattern::Any, HostPattern::Exact),
        }
    }

    /// Whether a host (lower case, without port and trailing dot) matches.
    #[must_use]
    pub fn matches(&self, host: &str) -> bool {
        match self {
            HostPattern::Any => true,
            HostPattern::Exact(name) => name.as_str() == host,
            HostPattern::Suffix(name) => {
                host.strip_suffix(name.as_str()).is_some_and(|rest| rest.len() > 1 && rest.ends_with('.'))
            }
        }
    }

    /// Whether some host matches both.
    #[must_use]
    pub fn intersects(&self, other: &HostPattern) -> bool {
        use HostPattern::{Any, Exact, Suffix};
        match (self, other) {
            (Any, _) | (_, Any) => true,
            (Exact(name), pattern) | (pattern, Exact(name)) => pattern.matches(name.as_str()),
            (Suffix(a), Suffix(b)) => a == b || self.matches(b.as_str()) || other.matches(a.as_str()),
        }
    }

    /// The intersection of two patterns, which is the narrower one.
    #[must_use]
    pub fn meet<'p>(&'p self, other: &'p HostPattern) -> Option<&'p HostPattern> {
        self.intersects(other).then(|| if self.rank() >= other.rank() { self } else { other })
    }

    /// The patterns that match all hosts of this one: itself, then ever broader ones.
    pub fn covering(&self) -> impl Iterator<Item = HostPattern> {
        let (itself, name) = match self {
            HostPattern::Any => (None, None),
            HostPattern::Suffix(name) | HostPattern::Exact(name) => (Some(self.clone()), Some(name.as_str())),
        };
        let parents =
            std::iter::successors(name, |name| name.split_once('.').map(|(_, parent)| parent)).skip(1);
        let parents = parents.filter_map(Hostname::new).map(HostPattern::Suffix);
        itself.into_iter().chain(parents).chain([HostPattern::Any])
    }

    /// The entry of the most specific pattern that matches a host.
    #[must_use]
    pub fn find_in<'m, T>(map: &'m BTreeMap<HostPattern, T>, host: &str) -> Option<&'m T> {
        if map.is_empty() {
            return None;
        }
        HostPattern::Exact(Hostname::new(host)?).covering().find_map(|pattern| map.get(&pattern))
    }

    /// How specific the pattern is.
    #[must_use]
    pub fn rank(&self) -> HostRank {
        match self {
            HostPattern::Any => HostRank::Any,
            HostPattern::Suffix(name) => {
                HostRank::Suffix(name.as_str().split('.').count(), name.as_str().len())
            }
            HostPattern::Exact(_) => HostRank::Exact,
        }
    }

    /// A key that sorts the most specific pattern first.
    #[must_use]
    pub fn most_specific_first(&self) -> Reverse<HostRank> {
        Reverse(self.rank())
    }
}

impl fmt::Display for HostPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HostPattern::Any => f.write_str("*"),
            HostPattern::Suffix(name) => write!(f, "*.{}", name.as_str()),
            HostPattern::Exact(name) => f.write_str(name.as_str()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Listener.hostname: a wildcard is a suffix match over any number of labels, never the bare name.
    #[test]
    fn a_wildcard_matches_any_depth_but_not_its_own_name() {
        let pattern = HostPattern::parse("*.Example.com");
        assert!(pattern.matches("a.example.com"));
        assert!(pattern.matches("a.b.example.com"));
        assert!(!pattern.matches("example.com"));
        assert!(!pattern.matches(".example.com"));
        assert!(!pattern.matches("badexample.com"));
    }

    /// Two wildcards intersect when one is nested in the other.
    #[test]
    fn wildcards_intersect_when_nested() {
        let intersects = |a: &str, b: &str| HostPattern::parse(a).intersects(&HostPattern::parse(b));
        assert!(intersects("*.e.com", "*.a.e.com"));
        assert!(intersects("*.a.e.com", "*.e.com"));
        assert!(intersects("*.e.com", "x.e.com"));
        assert!(!intersects("*.e.com", "e.com"));
        assert!(!intersects("*.e.com", "*.f.com"));
        assert!(intersects("", "x.e.com"));
    }

    /// Exactly the covering patterns are returned, in order of precedence.
    #[test]
    fn covering_patterns_match_all_hosts_of_a_pattern() {
        let named = |pattern: &str| {
            let pattern = HostPattern::parse(pattern);
            pattern.covering().map(|pattern| pattern.to_string()).collect::<Vec<_>>()
        };
        assert_eq!(named("a.b.e.com"), ["a.b.e.com", "*.b.e.com", "*.e.com", "*.com", "*"]);
        assert_eq!(named("*.b.e.com"), ["*.b.e.com", "*.e.com", "*.com", "*"]);
        assert_eq!(named("com"), ["com", "*"]);
        assert_eq!(named(""), ["*"]);
        let all = ["", "com", "*.com", "e.com", "*.e.com", "a.e.com", "*.a.e.com", "x.a.e.com", "ae.com"];
        for (narrow, broad) in all.iter().flat_map(|one| all.iter().map(move |other| (one, other))) {
            let (narrow, broad) = (HostPattern::parse(narrow), HostPattern::parse(broad));
            let covers = broad.intersects(&narrow) && broad.rank() <= narrow.rank();
            assert_eq!(narrow.covering().any(|one| one == broad), covers, "{broad} of {narrow}");
        }
    }

    /// Gateway.spec.listeners: exact first, then the wildcard with most labels, then none.
    #[test]
    fn exact_outranks_wildcards_outrank_any() {
        let rank = |text: &str| HostPattern::parse(text).rank();
        assert!(rank("a.b") > rank("*.very.long.example.com"));
        assert!(rank("*.a.b.c") > rank("*.longername.com"));
        assert!(rank("*.com") > rank(""));
    }
}
