//! Precedence: which of two matches gets a request that both accept.
//!
//! Each match gets a `Rank`, and the smaller rank wins. The main part of a rank is the match's `Specificity`: how
//! narrow its path and other conditions are. The rest breaks ties, for example by the route's age.
//!
//! The rules of an Ingress follow ingress-nginx instead of the Gateway API: only their path counts towards their
//! specificity. They carry a `PathRank` for that.

use std::cmp::Reverse;
use std::sync::{Arc, LazyLock};

use portcullis_model::{
    Age, CatchAll, Match, PathSource, QualifiedName, Route, RouteOrder, Rule, ValueMatch,
};

use crate::paths::PathKey;

/// The criteria, in order, that decide between two of a listener's matches that both match a request.
///
/// Sources:
///
/// - For HTTP, the documentation of the field `HTTPRouteRule.matches`. The route's own hostname is compared first
///   (`GatewayRouteHostnameIntersectionPrecedence`).
/// - The API leaves regular expressions to implementations. Here they rank between exact paths and prefixes, the longer
///   pattern first.
/// - For gRPC, `GRPCRouteRule.matches`: the length of the service, then of the method. For a regular expression, the
///   length of its text counts.
///
/// With `preserveRouteOrder`, the criteria from `PathKind` to `Query` are skipped, except among rules of Ingresses.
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
    /// More characters of the gRPC method (the name of the call, not the HTTP method).
    Call,
    /// A match that requires an HTTP method over one that does not.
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
    /// A [`CatchAll`] is a rule that can match far more than its author named, such as `/(.*)`. Against other namespaces
    /// it has only the precedence of `/`. Although listed last, this criterion applies directly after the hostname.
    CatchAll,
}

/// The properties of a match that determine its precedence. Smaller sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Specificity {
    kind: PathKind,
    /// The length of the path, or of the gRPC service.
    length: Reverse<u32>,
    /// For HTTP, 1 if the match requires a method and 0 if not. For gRPC, the length of the gRPC method.
    method: Reverse<u32>,
    headers: Reverse<u16>,
    cookies: Reverse<u16>,
    query: Reverse<u16>,
    /// Whether the match's rule has a `PathRank`, as the rules of an Ingress do.
    pub(crate) has_path_rank: bool,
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
    pub(crate) fn new(rule: &Rule, route_match: &Match, path: &PathKey<'_>) -> Specificity {
        let specificity = Specificity::from_match(route_match, path);
        let Some(path_rank) = rule.path_rank() else { return specificity };

        // A regular expression from an Ingress does not precede all prefixes. It is sorted among them, as if it were a
        // prefix of the length in its `PathRank`.
        match specificity.kind {
            PathKind::Pattern => Specificity::for_ingress(PathKind::Prefix, Reverse(path_rank.length)),
            kind => Specificity::for_ingress(kind, specificity.length),
        }
    }

    /// The specificity of an Ingress's rule, for which only the path counts.
    fn for_ingress(kind: PathKind, length: Reverse<u32>) -> Specificity {
        Specificity {
            kind,
            length,
            method: Reverse(0),
            headers: Reverse(0),
            cookies: Reverse(0),
            query: Reverse(0),
            has_path_rank: true,
        }
    }

    /// The specificity of a match by the Gateway API's rules.
    fn from_match(route_match: &Match, path: &PathKey<'_>) -> Specificity {
        let (kind, path_length) = match path {
            PathKey::Exact(_) => (PathKind::Exact, 0), // exact matches of the same path have equal lengths
            PathKey::Pattern(pattern) => (PathKind::Pattern, pattern.as_str().len()),
            PathKey::Prefix(prefix) => (PathKind::Prefix, prefix.len()),
            PathKey::Call(call) => (PathKind::Call, character_count(call.service.as_ref())),
        };
        let method = match path {
            PathKey::Call(call) => character_count(call.method.as_ref()),
            _ => usize::from(route_match.method.is_some()),
        };

        let more_first = |count: usize| Reverse(u16::try_from(count).unwrap_or(u16::MAX));
        let longer_first = |length: usize| Reverse(u32::try_from(length).unwrap_or(u32::MAX));
        Specificity {
            kind,
            length: longer_first(path_length),
            method: longer_first(method),
            headers: more_first(route_match.headers.len()),
            cookies: more_first(route_match.cookies.len()),
            query: more_first(route_match.query.len()),
            has_path_rank: false,
        }
    }

    /// The specificity that an Ingress's path `/` would have. HTTP and gRPC matches are kept in separate tables, so the
    /// result is a gRPC match if this one is, and a prefix otherwise.
    fn root_of_same_table(self) -> Specificity {
        let kind = if self.is_call() { PathKind::Call } else { PathKind::Prefix };
        Specificity::for_ingress(kind, Reverse(0))
    }

    /// The first criterion by which two specificities differ. `None` if they are equal in all.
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
        // For gRPC, `method` is part of the path. The counts of an Ingress's rule are always 0, even if it has
        // predicates, so they prove nothing.
        let has_http_method = !self.is_call() && self.method != Reverse(0);
        !has_http_method && !self.has_path_rank && [self.headers, self.cookies, self.query] == [Reverse(0); 3]
    }

    /// Whether the match belongs to a GRPCRoute.
    pub(crate) fn is_call(self) -> bool {
        self.kind == PathKind::Call
    }

    /// The length of the match's path prefix. `None` for other kinds of match, and for the rules of an Ingress.
    pub(crate) fn prefix_len(self) -> Option<usize> {
        (self.kind == PathKind::Prefix && !self.has_path_rank).then_some(self.length.0 as usize)
    }
}

/// The length of a gRPC service or method condition in characters. 0 if there is none.
fn character_count(condition: Option<&ValueMatch>) -> usize {
    condition.map_or(0, |condition| condition.as_str().chars().count())
}

/// A match's precedence among all matches of its hostname. Smaller sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank<'t> {
    /// `None` if the listener tries its rules in written order. An Ingress's rule has a specificity even then, and so
    /// follows all rules that have `None`.
    pub(crate) specificity: Option<Specificity>,
    source: Source<'t>,
    pub(crate) age: Age,
    /// The name of the route.
    pub(crate) name: QualifiedName<'t>,
    /// The index of the rule within the route.
    pub(crate) rule_index: usize,
    /// The index of the match within the rule.
    pub(crate) match_index: usize,
}

/// What a match comes from. Smaller sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Source<'t> {
    /// An HTTPRoute or GRPCRoute.
    Route,
    /// Something that is written in an Ingress.
    Ingress(&'t PathSource),
    /// A [`CatchAll`] of the kind `Alias`, when it is compared with another namespace.
    Alias,
    /// A [`CatchAll`] of the kind `Fallback`, when it is compared with another namespace.
    Fallback,
    /// A rule that nobody wrote, and that completes an Ingress's host, such as its 404.
    Implied,
}

/// The source of an Ingress's path `/`. It is a static because `Source` only borrows it.
static ROOT_PATH: LazyLock<PathSource> = LazyLock::new(|| PathSource::Path(Reverse(Arc::from("/"))));

impl<'t> Rank<'t> {
    /// The rank of a rule's match with this index.
    #[inline]
    pub(crate) fn new(
        order: RouteOrder,
        route: &'t Route,
        rule: &'t Rule,
        match_index: usize,
        specificity: Specificity,
    ) -> Rank<'t> {
        Rank {
            specificity: (order == RouteOrder::BySpecificity || specificity.has_path_rank)
                .then_some(specificity),
            source: match rule.path_rank().map(|rank| &rank.source) {
                None => Source::Route,
                Some(PathSource::Implied) => Source::Implied,
                Some(written) => Source::Ingress(written),
            },
            age: route.age,
            name: route.origin.qualified_name(),
            rule_index: rule.id.index,
            match_index,
        }
    }

    /// The rank of a match against the matches of other namespaces.
    ///
    /// A catch-all is demoted to the rank of an Ingress's `/`, or below, so that it cannot take the paths that other
    /// namespaces have named. A route's catch-alls of one kind all get the same demoted rank.
    pub(crate) fn between_namespaces(self, rule: &Rule, specificity: Specificity) -> Rank<'t> {
        let source = match rule.catch_all() {
            None => return self,
            Some(CatchAll::Root) => Source::Ingress(&ROOT_PATH),
            Some(CatchAll::Alias) => Source::Alias,
            Some(CatchAll::Fallback) => Source::Fallback,
        };
        let demoted = Rank {
            specificity: Some(specificity.root_of_same_table()),
            source,
            rule_index: usize::MAX,
            match_index: 0,
            ..self
        };

        // The larger rank is the worse one. A catch-all that already ranks below `demoted` must not be promoted.
        self.max(demoted)
    }

    /// The first criterion by which two ranks differ.
    pub(crate) fn deciding_criterion(&self, other: &Rank<'_>) -> Criterion {
        if let (Some(specificity), Some(other_specificity)) = (self.specificity, other.specificity)
            && let Some(criterion) = specificity.deciding_criterion(&other_specificity)
        {
            return criterion;
        }
        let differences = [
            (self.source != other.source, Criterion::Source),
            (self.age != other.age, Criterion::Age),
            (self.name != other.name, Criterion::Name),
            (self.rule_index != other.rule_index, Criterion::RuleOrder),
        ];
        let first = differences.iter().find(|(differs, _)| *differs);
        first.map_or(Criterion::MatchOrder, |(_, criterion)| *criterion)
    }
}
