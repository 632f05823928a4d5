//! A *claim* is one match of a route on one host. The search for routes that lose traffic to other routes compares
//! claims. They are ordered by precedence, so that sorting them shows which one gets a request that several match.

use std::cmp::{Ordering, Reverse};
use std::sync::Arc;

use portcullis_model::{HostPattern, HostRank, Listener, Match, Origin, PathSource, Route, RouteOrder, Rule};

use super::{LostRequests, Overlap, OverlapKind};
use crate::paths::PathKey;
use crate::precedence::{Rank, Specificity};

/// The listener and the host within which claims are compared.
#[derive(Clone, Copy)]
pub(super) struct Scope<'l> {
    pub(super) listener: &'l Listener,
    pub(super) host: &'l HostPattern,
}

/// One match of a route on one host. If two claims are in different namespaces, the one that sorts first gets the
/// requests that both match.
pub(super) struct Claim {
    route: Arc<Route>,
    pub(super) rule: Arc<Rule>,
    pub(super) match_index: usize,
    /// How specific the route's hostname is, before its intersection with the listener's.
    hostname_rank: HostRank,
    specificity: Specificity,
    order: RouteOrder,
}

impl Claim {
    /// The claims of a route, each with its match. Rules that were generated to complete an Ingress's host, such as its
    /// 404, are left out: nobody wrote them, so they are not reported.
    pub(super) fn all<'r>(
        scope: Scope<'_>,
        route: &'r Arc<Route>,
    ) -> impl Iterator<Item = (&'r Match, Claim)> {
        let serves_host =
            |hostname: &&HostPattern| hostname.meet(&scope.listener.hostname) == Some(scope.host);
        let most_specific = route.hostnames.iter().filter(serves_host).map(HostPattern::rank).max();
        let hostname_rank = most_specific.unwrap_or(HostRank::Any);
        let order = scope.listener.route_order;
        let is_written =
            |rule: &&Arc<Rule>| rule.path_rank().is_none_or(|rank| rank.source != PathSource::Implied);
        route.rules.iter().filter(is_written).flat_map(move |rule| {
            rule.matches.iter().enumerate().map(move |(match_index, matched)| {
                let claim = Claim {
                    route: Arc::clone(route),
                    rule: Arc::clone(rule),
                    match_index,
                    hostname_rank,
                    specificity: Specificity::new(rule, matched, &PathKey::new(&matched.path)),
                    order,
                };
                (matched, claim)
            })
        })
    }

    pub(super) fn origin(&self) -> &Origin {
        &self.route.origin
    }

    pub(super) fn namespace(&self) -> &str {
        &self.route.origin.namespace
    }

    /// The match itself. Always `Some`, because claims are built from a rule's matches.
    pub(super) fn matched(&self) -> Option<&Match> {
        self.rule.matches.get(self.match_index)
    }

    /// Whether the match belongs to a GRPCRoute.
    pub(super) fn is_call(&self) -> bool {
        self.specificity.is_call()
    }

    /// Whether the hostnames of the two routes are equally specific.
    pub(super) fn has_same_hostname_rank(&self, other: &Claim) -> bool {
        self.hostname_rank == other.hostname_rank
    }

    /// The text of the Ingress path that the match comes from. `None` if it comes from anything else.
    pub(super) fn ranked_path(&self) -> Option<&Arc<str>> {
        match &self.rule.path_rank()?.source {
            PathSource::Path(Reverse(path)) => Some(path),
            _ => None,
        }
    }

    /// The report that this claim loses requests to `taker`, for example those for the path `example`.
    ///
    /// The reported reason is `kind`, unless the two routes' hostnames differ in specificity. Then it is the hostname.
    pub(super) fn loss_to(
        &self,
        taker: &Claim,
        scope: Scope<'_>,
        kind: OverlapKind,
        example: String,
    ) -> Overlap {
        let requests = LostRequests {
            rule_index: self.rule.id.index,
            match_index: self.match_index,
            ranked_path: self.ranked_path().cloned(),
            example,
        };
        Overlap {
            host: scope.host.clone(),
            requests: Some(requests),
            taker: taker.origin().clone(),
            kind: if self.has_same_hostname_rank(taker) { kind } else { OverlapKind::Hostname },
        }
    }

    /// The sort key, which mirrors [`ListenerTable::lookup`](crate::ListenerTable::lookup). The smaller key wins:
    ///
    /// 1. A gRPC match precedes an HTTP match.
    /// 2. The more specific hostname.
    /// 3. The precedence between namespaces, in which catch-all rules such as `/(.*)` are demoted.
    /// 4. The usual precedence, which holds within a namespace.
    fn precedence(&self) -> (Reverse<bool>, Reverse<HostRank>, Rank<'_>, Rank<'_>) {
        let rank = Rank::new(self.order, &self.route, &self.rule, self.match_index, self.specificity);
        let between_namespaces = rank.between_namespaces(&self.rule, self.specificity);
        (Reverse(self.is_call()), Reverse(self.hostname_rank), between_namespaces, rank)
    }
}

impl Ord for Claim {
    fn cmp(&self, other: &Claim) -> Ordering {
        self.precedence().cmp(&other.precedence())
    }
}

impl PartialOrd for Claim {
    fn partial_cmp(&self, other: &Claim) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Claim {
    fn eq(&self, other: &Claim) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Claim {}
