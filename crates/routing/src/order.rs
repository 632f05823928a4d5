//! The order of matches, for engines that scan them linearly.

use std::sync::Arc;

use portcullis_model::{Match, PathMatch, Route, RouteOrder, Rule};

use crate::paths::PathKey;
use crate::precedence::{Rank, Specificity};
use crate::predicates::failed_predicate;
use crate::{HeaderSource, Request};

/// A match with its rule and route.
#[derive(Clone, Copy, Debug)]
pub struct Ordered<'r> {
    /// The route.
    pub route: &'r Arc<Route>,
    /// The rule.
    pub rule: &'r Arc<Rule>,
    /// The match.
    pub matched: &'r Match,
    /// The index of the match within the rule.
    pub match_index: usize,
}

impl<'r> Ordered<'r> {
    fn rank_between_namespaces(&self, order: RouteOrder) -> Rank<'r> {
        let specificity = Specificity::new(self.rule, self.matched, &PathKey::new(&self.matched.path));
        let own = Rank::new(order, self.route, self.rule, self.match_index, specificity);
        own.between_namespaces(self.rule, specificity)
    }

    /// Whether it matches a request, whatever its host. Only a gRPC call matches a GRPCRoute.
    #[must_use]
    pub fn matches<H: HeaderSource + ?Sized>(&self, request: &Request<'_, H>) -> bool {
        let is_of_kind = !matches!(self.matched.path, PathMatch::Call(_)) || request.is_call();
        is_of_kind
            && failed_predicate(self.matched, request).is_none()
            && self.matched.path.matches(request.path)
    }
}

/// Sorts the matches of routes that share a hostname. The first one that matches a request is the one that a table
/// lookup finds under that hostname, unless it is a catch-all: see [`order_between_namespaces`].
#[must_use]
pub fn in_order<'r>(order: RouteOrder, routes: impl IntoIterator<Item = &'r Arc<Route>>) -> Vec<Ordered<'r>> {
    let matches = routes.into_iter().flat_map(|route| matches_of(order, route));
    let mut ranked: Vec<(Rank<'r>, Ordered<'r>)> = matches.collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, ordered)| ordered).collect()
}

/// The positions in a result of [`in_order`], in the order that holds between namespaces. The first of them that matches a
/// request decides its namespace. The request goes to the first match of that namespace in `matches`.
#[must_use]
pub fn order_between_namespaces(order: RouteOrder, matches: &[Ordered<'_>]) -> Vec<usize> {
    let ranked =
        matches.iter().enumerate().map(|(position, one)| (one.rank_between_namespaces(order), position));
    let is_catch_all =
        |position: usize| matches.get(position).is_some_and(|one| one.rule.catch_all().is_some());
    let (mut catch_alls, others): (Vec<_>, Vec<_>) =
        ranked.partition(|(_, position)| is_catch_all(*position));
    catch_alls.sort();
    // The others are merged, not sorted: the caller may have widened some of them, and they keep their positions.
    let mut reversed = Vec::with_capacity(matches.len());
    for (rank, position) in others.into_iter().rev() {
        while let Some((_, later)) = catch_alls.pop_if(|(last, _)| *last > rank) {
            reversed.push(later);
        }
        reversed.push(position);
    }
    catch_alls.into_iter().map(|(_, position)| position).chain(reversed.into_iter().rev()).collect()
}

fn matches_of(order: RouteOrder, route: &Arc<Route>) -> impl Iterator<Item = (Rank<'_>, Ordered<'_>)> {
    route.rules.iter().flat_map(move |rule| {
        rule.matches.iter().enumerate().map(move |(match_index, matched)| {
            let specificity = Specificity::new(rule, matched, &PathKey::new(&matched.path));
            let rank = Rank::new(order, route, rule, match_index, specificity);
            (rank, Ordered { route, rule, matched, match_index })
        })
    })
}
