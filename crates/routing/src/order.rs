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

impl Ordered<'_> {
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
/// lookup finds under that hostname.
#[must_use]
pub fn in_order<'r>(order: RouteOrder, routes: impl IntoIterator<Item = &'r Arc<Route>>) -> Vec<Ordered<'r>> {
    let matches = routes.into_iter().flat_map(|route| matches_of(order, route));
    let mut ranked: Vec<(Rank<'r>, Ordered<'r>)> = matches.collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, ordered)| ordered).collect()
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
