//! Finds the best match for a request's path among the HTTP routes of one hostname. Exact paths, regular expressions
//! and prefixes each have their own index.

use std::borrow::Cow;
use std::sync::Arc;

use portcullis_model::{CallMatch, HostPattern, PathMatch, Pattern, Route, RouteOrder, Rule};
use smallvec::SmallVec;

use crate::candidate::{Candidate, Entry};
use crate::depths::Depths;
use crate::keyed::KeyedMap;
use crate::leaf::{Leaf, insert_leaf, remove_from_leaf};
use crate::patterns::Patterns;
use crate::ranked::Ranked;
use crate::table::Table;
use crate::{HeaderSource, Request, canonical_path};

/// The matches of all routes that have one hostname.
pub(crate) struct PathTable<T> {
    hostname: HostPattern,
    order: RouteOrder,
    /// The exact paths. This and `patterns` are behind pointers to keep the struct small: most hosts have neither, and
    /// with thousands of hosts, every extra cache line of a table is a cache miss.
    exact: Option<Box<KeyedMap<Leaf<T>>>>,
    patterns: Option<Arc<Patterns<T>>>,
    prefixes: KeyedMap<Leaf<T>>,
    /// How many path segments the prefixes have, so that a lookup probes only prefixes of these lengths.
    depths: Depths,
}

impl<T> Clone for PathTable<T> {
    fn clone(&self) -> Self {
        PathTable {
            hostname: self.hostname.clone(),
            order: self.order,
            exact: self.exact.clone(),
            patterns: self.patterns.clone(),
            prefixes: self.prefixes.clone(),
            depths: self.depths.clone(),
        }
    }
}

/// A match's path in canonical form.
pub(crate) enum PathKey<'m> {
    Exact(Cow<'m, str>),
    Pattern(&'m Pattern),
    /// Without a trailing slash; the root is empty.
    Prefix(Cow<'m, str>),
    Call(&'m CallMatch),
}

impl<'m> PathKey<'m> {
    pub(crate) fn new(path: &'m PathMatch) -> PathKey<'m> {
        // An invalid path, which admission rejects, is kept unchanged and matches no request.
        let canonical = |text: &'m str| canonical_path(text).unwrap_or(Cow::Borrowed(text));
        match path {
            PathMatch::Exact(text) => PathKey::Exact(canonical(text)),
            PathMatch::Regex(pattern) => PathKey::Pattern(pattern),
            PathMatch::Prefix(text) => PathKey::Prefix(match canonical(text) {
                Cow::Borrowed(text) => Cow::Borrowed(text.strip_suffix('/').unwrap_or(text)),
                Cow::Owned(text) => Cow::Owned(text.strip_suffix('/').unwrap_or(&text).to_owned()),
            }),
            PathMatch::Call(call) => PathKey::Call(call),
        }
    }
}

impl<T> PathTable<T> {
    /// The best prefix match. Probes the path cut at each segment boundary, longest first, skipping depths at which
    /// the table has no prefix. The longest prefix that matches wins, unless the routes apply in written order.
    fn find_prefix<'t, H: HeaderSource + ?Sized>(
        &'t self,
        request: &Request<'_, H>,
    ) -> Option<&'t Candidate<T>> {
        let ends = segment_ends(request.path, self.depths.deepest()?);
        let longest_first = ends.iter().enumerate().rev().filter(|(depth, _)| self.depths.has(*depth));
        let prefixes = longest_first.filter_map(|(_, end)| request.path.get(..*end));
        let leaves = prefixes.filter_map(|prefix| self.prefixes.get(prefix));
        let mut matches = leaves.filter_map(|leaf| leaf.find(request));

        match self.order {
            RouteOrder::BySpecificity => matches.next(),
            RouteOrder::AsWritten => matches.min_by(|one, other| one.rank().cmp(&other.rank())),
        }
    }

    /// The lookup for a listener whose routes apply in written order. No kind of path beats another there, so all three
    /// indexes are searched, and the earliest of their results wins.
    fn find_as_written<'t, H: HeaderSource + ?Sized>(
        &'t self,
        request: &Request<'_, H>,
    ) -> Option<&'t Candidate<T>> {
        let exact = self.exact.as_ref().and_then(|exact| exact.get(request.path)?.find(request));
        let pattern = self.patterns.as_ref().and_then(|patterns| patterns.find(request));
        let prefix = self.find_prefix(request);
        [exact, pattern, prefix].into_iter().flatten().min_by(|one, other| one.rank().cmp(&other.rank()))
    }
}

impl<T> Table for PathTable<T> {
    type Compiled = T;

    fn new(hostname: HostPattern, order: RouteOrder) -> PathTable<T> {
        PathTable {
            hostname,
            order,
            exact: None,
            patterns: None,
            prefixes: KeyedMap::default(),
            depths: Depths::default(),
        }
    }

    fn hostname(&self) -> &HostPattern {
        &self.hostname
    }

    fn order(&self) -> RouteOrder {
        self.order
    }

    fn is_empty(&self) -> bool {
        self.exact.is_none() && self.patterns.is_none() && self.prefixes.is_empty()
    }

    /// The highest-precedence match for a request. If the longest prefix's other predicates fail, shorter prefixes
    /// are tried.
    fn find<'t, H: HeaderSource + ?Sized>(&'t self, request: &Request<'_, H>) -> Option<&'t Candidate<T>> {
        if self.order == RouteOrder::AsWritten {
            return self.find_as_written(request);
        }

        let exact = self.exact.as_ref().and_then(|exact| exact.get(request.path)?.find(request));
        if exact.is_some() {
            return exact;
        }

        // A regular expression from an HTTPRoute precedes all prefixes, so they need no search. One from an Ingress
        // (`has_path_rank`) is sorted among the prefixes, so it must be compared with the best of them.
        let pattern = self.patterns.as_ref().and_then(|patterns| patterns.find(request));
        if pattern.is_some_and(|pattern| !pattern.specificity.has_path_rank) {
            return pattern;
        }

        let prefix = self.find_prefix(request);
        match (pattern, prefix) {
            (Some(pattern), Some(prefix)) if pattern.rank() < prefix.rank() => Some(pattern),
            _ => prefix.or(pattern),
        }
    }

    fn insert(&mut self, entry: &Arc<Entry<T>>) {
        for (index, route_match) in entry.rule.matches.iter().enumerate() {
            let candidate = Candidate::new(entry, index, route_match, self.order);
            match &PathKey::new(&route_match.path) {
                PathKey::Pattern(pattern) => {
                    Arc::make_mut(self.patterns.get_or_insert_default()).insert(pattern, candidate);
                }
                PathKey::Call(_) => {} // HTTPRoutes have no gRPC matches
                PathKey::Exact(path) => insert_leaf(self.exact.get_or_insert_default(), path, candidate),
                PathKey::Prefix(path) => {
                    if self.prefixes.get(&**path).is_none() {
                        self.depths.add(depth(path));
                    }
                    insert_leaf(&mut self.prefixes, path, candidate);
                }
            }
        }
    }

    fn remove(&mut self, route: &Arc<Route>) {
        let matches = route.rules.iter().flat_map(|rule: &Arc<Rule>| &rule.matches);
        for route_match in matches {
            match PathKey::new(&route_match.path) {
                PathKey::Pattern(pattern) => {
                    let Some(patterns) = &mut self.patterns else { continue };
                    let none_left = Arc::make_mut(patterns).remove(pattern, route);
                    if none_left {
                        self.patterns = None;
                    }
                }
                PathKey::Call(_) => {}
                PathKey::Exact(path) => {
                    let Some(exact) = &mut self.exact else { continue };
                    let removed_leaf = remove_from_leaf(exact, &path, route_match, route);
                    if removed_leaf && exact.is_empty() {
                        self.exact = None;
                    }
                }
                PathKey::Prefix(path) => {
                    let removed_leaf = remove_from_leaf(&mut self.prefixes, &path, route_match, route);
                    if removed_leaf {
                        self.depths.remove(depth(&path));
                    }
                }
            }
        }
    }

    fn candidates<'t>(&'t self) -> impl Iterator<Item = &'t Candidate<T>>
    where
        T: 't,
    {
        let exact_leaves = self.exact.iter().flat_map(|exact| exact.iter());
        let patterns = self.patterns.iter().flat_map(|patterns| patterns.iter());
        exact_leaves.chain(self.prefixes.iter()).flat_map(Leaf::iter).chain(patterns)
    }
}

/// The number of segments in a prefix.
fn depth(prefix: &str) -> usize {
    prefix.bytes().filter(|byte| *byte == b'/').count()
}

/// The end offsets of a path's first 0, 1, … `deepest` segments. For `/a/bc` they are 0, 2 and 5.
fn segment_ends(path: &str, deepest: usize) -> SmallVec<usize, 16> {
    let slashes = path.bytes().enumerate().skip(1).filter(|(_, byte)| *byte == b'/');
    // Not `extend`: when it is not inlined, it takes half of a lookup's time.
    let mut ends = SmallVec::new();
    ends.push(0);
    for (offset, _) in slashes.take(deepest) {
        ends.push(offset);
    }

    // If the slashes ran out before `deepest` segments, the last segment ends where the path does.
    if ends.len() <= deepest {
        ends.push(path.len());
    }
    ends
}

#[cfg(test)]
mod tests {
    use portcullis_model::{Action, Age, Failure, FailureReason, Match, Origin, RuleId, Timeouts};

    use super::*;

    #[test]
    fn segments_end_before_slashes_and_at_the_end() {
        assert_eq!(segment_ends("/a/bc", 9).as_slice(), [0, 2, 5]);
        assert_eq!(segment_ends("/a/bc/", 9).as_slice(), [0, 2, 5, 6]);
        assert_eq!(segment_ends("/a/bc", 1).as_slice(), [0, 2]);
        assert_eq!(segment_ends("/a/bc", 0).as_slice(), [0]);
        assert_eq!(segment_ends("/a//b", 9).as_slice(), [0, 2, 3, 5]);
        assert_eq!(segment_ends("/", 9).as_slice(), [0, 1]);
    }

    /// A depth is probed only while some prefix has it.
    #[test]
    fn depths_follow_the_prefixes() {
        let prefix = |path: &str| Match {
            path: PathMatch::Prefix(path.into()),
            method: None,
            headers: vec![],
            query: vec![],
            cookies: Vec::new(),
        };
        let route = |name: &str, paths: &[&str]| {
            let origin = Origin { kind: "HTTPRoute".into(), namespace: "n".into(), name: name.into() };
            let failure = Failure { status: 500, reason: FailureReason::NoBackends, message: Arc::default() };
            let rule = Rule {
                id: RuleId { route: origin.clone(), index: 0, name: None },
                matches: paths.iter().map(|path| prefix(path)).collect(),
                filters: vec![],
                action: Action::Fail(failure),
                timeouts: Timeouts::default(),
                retry: None,
                options: None,
            };
            let (age, hostnames) = (Age::UNKNOWN, vec![HostPattern::Any]);
            Arc::new(Route { origin, age, hostnames, rules: vec![Arc::new(rule)] })
        };
        let order = RouteOrder::BySpecificity;
        let mut table = PathTable::new(HostPattern::Any, order);
        let routes = [route("one", &["/a/b/c", "/a", "/a"]), route("two", &["/a"])];
        for route in &routes {
            let (route, rule) = (Arc::clone(route), Arc::clone(&route.rules[0]));
            table.insert(&Arc::new(Entry { route, rule, compiled: () }));
        }
        assert_eq!([1, 2, 3].map(|depth| table.depths.has(depth)), [true, false, true]);
        table.remove(&routes[0]);
        assert_eq!([1, 2, 3].map(|depth| table.depths.has(depth)), [true, false, false]);
        table.remove(&routes[1]);
        assert_eq!(table.depths.deepest(), None);
        assert!(table.is_empty());
    }
}
