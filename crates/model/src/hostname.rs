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
        if name.is_empty() {
            return None;
        }
        Some(Hostname(name.to_ascii_lowercase().into()))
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

/// How specific a pattern is. If several patterns match a host, the one with the greatest rank wins. An exact name ranks
/// highest. Wildcards follow, those with more labels first. The pattern for any host ranks lowest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HostRank {
    /// The rank of [`HostPattern::Any`].
    Any,
    /// The rank of a [`HostPattern::Suffix`]: its number of labels, then its length in bytes.
    Suffix(usize, usize),
    /// The rank of a [`HostPattern::Exact`].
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
                let Some(subdomain) = host.strip_suffix(name.as_str()) else { return false };
                // The wildcard stands for at least one character before the dot.
                subdomain.len() > 1 && subdomain.ends_with('.')
            }
        }
    }

    /// Whether some host matches both patterns.
    #[must_use]
    pub fn intersects(&self, other: &HostPattern) -> bool {
        use HostPattern::{Any, Exact, Suffix};
        match (self, other) {
            (Any, _) | (_, Any) => true,
            (Exact(name), pattern) | (pattern, Exact(name)) => pattern.matches(name.as_str()),
            // Two wildcards overlap if they are equal, or if the domain of one lies below the domain of the other.
            (Suffix(a), Suffix(b)) => a == b || self.matches(b.as_str()) || other.matches(a.as_str()),
        }
    }

    /// The intersection of two patterns, which is the narrower one. `None` if no host matches both.
    #[must_use]
    pub fn meet<'p>(&'p self, other: &'p HostPattern) -> Option<&'p HostPattern> {
        if !self.intersects(other) {
            return None;
        }
        Some(if self.rank() >= other.rank() { self } else { other })
    }

    /// The patterns that match every host that this pattern matches, from the narrowest to the widest. For
    /// `a.example.com`, these are `a.example.com`, `*.example.com`, `*.com` and `*`.
    pub fn covering(&self) -> impl Iterator<Item = HostPattern> {
        let (itself, parent) = match self {
            HostPattern::Any => (None, None),
            HostPattern::Suffix(name) | HostPattern::Exact(name) => {
                (Some(self.clone()), parent_domain(name.as_str()))
            }
        };
        let ancestors = std::iter::successors(parent, |domain| parent_domain(domain));
        let wildcards = ancestors.filter_map(Hostname::new).map(HostPattern::Suffix);
        itself.into_iter().chain(wildcards).chain([HostPattern::Any])
    }

    /// Looks up a host in a map: returns the value of the most specific pattern that matches it.
    #[must_use]
    pub fn find_in<'m, T>(map: &'m BTreeMap<HostPattern, T>, host: &str) -> Option<&'m T> {
        // Avoids the allocations below in the common case.
        if map.is_empty() {
            return None;
        }
        let exact = HostPattern::Exact(Hostname::new(host)?);
        exact.covering().find_map(|pattern| map.get(&pattern))
    }

    /// How specific the pattern is.
    #[must_use]
    pub fn rank(&self) -> HostRank {
        match self {
            HostPattern::Any => HostRank::Any,
            HostPattern::Suffix(name) => {
                let label_count = name.as_str().split('.').count();
                HostRank::Suffix(label_count, name.as_str().len())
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

/// A name without its first label. `None` if it has only one.
#[inline]
fn parent_domain(name: &str) -> Option<&str> {
    name.split_once('.').map(|(_, parent)| parent)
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

/// Whether a request's host, without its port, names no hostname: it is an IP address, or missing.
#[doc(hidden)]
#[must_use]
pub fn is_bare_address(host: &str) -> bool {
    host.is_empty() || host.trim_matches(['[', ']']).parse::<std::net::IpAddr>().is_ok()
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
