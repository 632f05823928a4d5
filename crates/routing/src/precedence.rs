//! Which of two matches wins.

use std::cmp::Reverse;
use std::sync::{Arc, LazyLock};

use portcullis_model::{
    Age, CatchAll, Match, PathRank, PathSource, QualifiedName, Route, RouteOrder, Rule, ValueMatch,
};

use crate::paths::PathKey;

/// The criteria, in order, that decide between two of a listener's matches that both match a request.
///
/// Source: HTTPRouteRule.matches field documentation, with the route's own hostname first
/// (GatewayRouteHostnameIntersectionPrecedence). Regular expressions rank between exact paths and prefixes, the
/// longer pattern first; the API leaves that to implementations. For gRPC, GRPCRouteRule.matches applies: the
/// length of the service, then of the method, where a regular expression counts with its own length. With
/// `preserveRouteOrder`, the criteria between hostname and age are skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Criterion {
    /// A GRPCRoute over an HTTPRoute, for a gRPC call.
    Kind,
    /// The more specific hostname of the route.
    Hostname,
    /// Exact path, then regular expression, then prefix.
    PathKind,
    /// The longer prefix (a trailing slash not counted), or the longer regular expression.
    PathLength,
    /// More characters of the gRPC service.
    Service,
    /// More characters of the gRPC method.
    Call,
    /// A method over none.
    Method,
    /// More header matches.
    Headers,
    /// More cookie matches.
    Cookies,
    /// More query parameter matches.
    Query,
    /// An HTTPRoute over an Ingress, and among Ingresses the [`PathSource`].
    Source,
    /// The older route.
    Age,
    /// The route that is first by namespace and name.
    Name,
    /// The earlier rule of a route.
    RuleOrder,
    /// The earlier match of a rule.
    MatchOrder,
    /// Between namespaces, a [`CatchAll`] has the precedence of `/`. This comes directly after the hostname.
    CatchAll,
}

/// The properties of a match that determine its precedence. Smaller sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Specificity {
    kind: PathKind,
    /// The length of the path, or of the gRPC service.
    length: Reverse<u32>,
    /// Whether there is a method, or the length of a gRPC method.
    method: Reverse<u32>,
    headers: Reverse<u16>,
    cookies: Reverse<u16>,
    query: Reverse<u16>,
    /// Whether its rule has a [`PathRank`].
    pub(crate) is_ranked: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PathKind {
    Exact,
    Pattern,
    Prefix,
    Call,
}

impl Specificity {
    /// The specificity of a rule's match with this path.
    pub(crate) fn new(rule: &Rule, matched: &Match, path: &PathKey<'_>) -> Specificity {
        let own = Specificity::of_match(matched, path);
        let Some(PathRank { length, .. }) = rule.path_rank() else { return own };
        let (kind, length) = match own.kind {
            PathKind::Pattern => (PathKind::Prefix, Reverse(*length)),
            kind => (kind, own.length),
        };
        let none = Reverse(0);
        Specificity {
            kind,
            length,
            method: Reverse(0),
            headers: none,
            cookies: none,
            query: none,
            is_ranked: true,
        }
    }

    fn of_match(matched: &Match, path: &PathKey<'_>) -> Specificity {
        let characters =
            |value: &Option<ValueMatch>| value.as_ref().map_or(0, |value| value.as_str().chars().count());
        let (kind, length_of) = match path {
            PathKey::Exact(_) => (PathKind::Exact, 0), // exact matches of the same path have equal lengths
            PathKey::Pattern(pattern) => (PathKind::Pattern, pattern.as_str().len()),
            PathKey::Prefix(prefix) => (PathKind::Prefix, prefix.len()),
            PathKey::Call(call) => (PathKind::Call, characters(&call.service)),
        };
        let method = match path {
            PathKey::Call(call) => characters(&call.method),
            _ => usize::from(matched.method.is_some()),
        };
        let count = |count: usize| Reverse(u16::try_from(count).unwrap_or(u16::MAX));
        let length = |length: usize| Reverse(u32::try_from(length).unwrap_or(u32::MAX));
        Specificity {
            kind,
            length: length(length_of),
            method: length(method),
            headers: count(matched.headers.len()),
            cookies: count(matched.cookies.len()),
            query: count(matched.query.len()),
            is_ranked: false,
        }
    }

    /// That of the path `/` of an Ingress, in the table of this match.
    fn of_root(self) -> Specificity {
        let none = Reverse(0);
        Specificity {
            kind: if self.is_call() { PathKind::Call } else { PathKind::Prefix },
            length: Reverse(0),
            method: Reverse(0),
            headers: none,
            cookies: none,
            query: none,
            is_ranked: true,
        }
    }

    /// The first criterion by which two differ, if they do.
    fn deciding_criterion(&self, other: &Specificity) -> Option<Criterion> {
        let (length, method) = match self.kind {
            PathKind::Call => (Criterion::Service, Criterion::Call),
            _ => (Criterion::PathLength, Criterion::Method),
        };
        let differences = [
            (self.kind != other.kind, Criterion::PathKind),
            (self.length != other.length, length),
            (self.method != other.method, method),
            (self.headers != other.headers, Criterion::Headers),
            (self.cookies != other.cookies, Criterion::Cookies),
            (self.query != other.query, Criterion::Query),
        ];
        differences.iter().find(|(differs, _)| *differs).map(|(_, criterion)| *criterion)
    }

    /// Whether the match is known to have no predicate other than its path.
    pub(crate) fn is_path_only(self) -> bool {
        let method = !self.is_call() && self.method != Reverse(0);
        !method && !self.is_ranked && [self.headers, self.cookies, self.query] == [Reverse(0); 3]
    }

    /// Whether the match is of a GRPCRoute.
    pub(crate) fn is_call(self) -> bool {
        self.kind == PathKind::Call
    }

    /// The length of the match's prefix, if it is one.
    pub(crate) fn prefix_len(self) -> Option<usize> {
        (self.kind == PathKind::Prefix && !self.is_ranked).then_some(self.length.0 as usize)
    }
}

/// A match's precedence among all matches of its hostname. Smaller sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank<'t> {
    /// `None` if rules are tried in written order, which ranked ones never are.
    pub(crate) specificity: Option<Specificity>,
    source: Source<'t>,
    pub(crate) age: Age,
    /// The route.
    pub(crate) name: QualifiedName<'t>,
    pub(crate) rule: usize,
    pub(crate) matched: usize,
}

/// What a match comes from. Smaller sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Source<'t> {
    Route,
    /// Something that is written in an Ingress.
    Ingress(&'t PathSource),
    /// These two are a [`CatchAll`] against another namespace.
    Alias,
    Fallback,
    Implied,
}

static ROOT_PATH: LazyLock<PathSource> = LazyLock::new(|| PathSource::Path(Reverse(Arc::from("/"))));

impl<'t> Rank<'t> {
    /// The rank of a rule's match with this index.
    #[inline]
    pub(crate) fn new(
        order: RouteOrder,
        route: &'t Route,
        rule: &'t Rule,
        matched: usize,
        specificity: Specificity,
    ) -> Rank<'t> {
        Rank {
            specificity: (order == RouteOrder::BySpecificity || specificity.is_ranked).then_some(specificity),
            source: match rule.path_rank().map(|rank| &rank.source) {
                None => Source::Route,
                Some(PathSource::Implied) => Source::Implied,
                Some(written) => Source::Ingress(written),
            },
            age: route.age,
            name: route.origin.qualified_name(),
            rule: rule.id.index,
            matched,
        }
    }

    /// The rank of a match against those of other namespaces, which never precedes its own. The catch-alls of one kind in
    /// a route share it.
    pub(crate) fn between_namespaces(self, rule: &Rule, specificity: Specificity) -> Rank<'t> {
        let source = match rule.catch_all() {
            None => return self,
            Some(CatchAll::Root) => Source::Ingress(&ROOT_PATH),
            Some(CatchAll::Alias) => Source::Alias,
            Some(CatchAll::Fallback) => Source::Fallback,
        };
        self.max(Rank {
            specificity: Some(specificity.of_root()),
            source,
            rule: usize::MAX,
            matched: 0,
            ..self
        })
    }

    /// The first criterion by which two differ.
    pub(crate) fn deciding_criterion(&self, other: &Rank<'_>) -> Criterion {
        let specificities = self.specificity.zip(other.specificity);
        if let Some(criterion) = specificities.and_then(|(one, two)| one.deciding_criterion(&two)) {
            return criterion;
        }
        let differences = [
            (self.source != other.source, Criterion::Source),
            (self.age != other.age, Criterion::Age),
            (self.name != other.name, Criterion::Name),
            (self.rule != other.rule, Criterion::RuleOrder),
        ];
        let first = differences.iter().find(|(differs, _)| *differs);
        first.map_or(Criterion::MatchOrder, |(_, criterion)| *criterion)
    }
}
