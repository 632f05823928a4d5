//! Lists route matches in order of precedence, for proxies such as Envoy that take the first match in a list.
//!
//! A match's *rank* is its precedence: the smaller rank wins. One order by rank is not always enough, because routes of
//! several namespaces can share a hostname. A *catch-all* is a rule that can match far more than the paths that its author
//! named, such as `/(.*)`. With its usual rank, it could take the paths that other namespaces have named. So it is
//! demoted against other namespaces, but keeps its usual rank within its own. That makes two orders: `in_order` holds
//! within a namespace, and `order_between_namespaces` decides which namespace gets a request.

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
    /// The rank against the matches of other namespaces: demoted for a catch-all, and otherwise the usual rank.
    fn rank_between_namespaces(&self, order: RouteOrder) -> Rank<'r> {
        let specificity = Specificity::new(self.rule, self.matched, &PathKey::new(&self.matched.path));
        let rank = Rank::new(order, self.route, self.rule, self.match_index, specificity);
        rank.between_namespaces(self.rule, specificity)
    }

    /// Whether this match accepts a request, whatever its host. Only a gRPC call matches a GRPCRoute.
    #[must_use]
    pub fn matches<H: HeaderSource + ?Sized>(&self, request: &Request<'_, H>) -> bool {
        let needs_call = matches!(self.matched.path, PathMatch::Call(_));
        if needs_call && !request.is_call() {
            return false;
        }
        failed_predicate(self.matched, request).is_none() && self.matched.path.matches(request.path)
    }
}

/// Sorts the matches of routes that share a hostname by their usual rank.
///
/// A request goes to the first match in the result that accepts it. The exception is when that match is a catch-all,
/// which may lose to another namespace: see [`order_between_namespaces`].
#[must_use]
pub fn in_order<'r>(order: RouteOrder, routes: impl IntoIterator<Item = &'r Arc<Route>>) -> Vec<Ordered<'r>> {
    let matches = routes.into_iter().flat_map(|route| ranked_matches(order, route));
    let mut ranked: Vec<(Rank<'r>, Ordered<'r>)> = matches.collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, ordered)| ordered).collect()
}

/// The indexes of `matches`, a result of [`in_order`], in the order that holds between namespaces. The catch-alls move
/// back to their demoted ranks, and the ordinary matches keep their order.
///
/// In the returned order, the first match that accepts a request decides the request's namespace. The request then goes
/// to the first match of that namespace in `matches` that accepts it.
#[must_use]
pub fn order_between_namespaces(order: RouteOrder, matches: &[Ordered<'_>]) -> Vec<usize> {
    let mut catch_alls = Vec::new();
    let mut ordinary = Vec::new();
    for (position, ordered) in matches.iter().enumerate() {
        let ranked = (ordered.rank_between_namespaces(order), position);
        if ordered.rule.catch_all().is_some() {
            catch_alls.push(ranked);
        } else {
            ordinary.push(ranked);
        }
    }
    catch_alls.sort();

    // Merge the catch-alls into the ordinary matches. Sorting everything by rank would be wrong, because the ordinary
    // matches may no longer be in order of rank. When Envoy rejects a rule, the caller may remove the regular
    // expressions from the rule's matches after `in_order` has run. That changes their ranks, but their order must stay.
    //
    // The merge runs backwards, so that each catch-all lands after the last ordinary match that outranks it. A forward
    // merge would put it before the first match that it outranks, and so possibly ahead of later, better matches.
    let mut reversed = Vec::with_capacity(matches.len());
    for (rank, position) in ordinary.into_iter().rev() {
        while let Some((_, later_position)) = catch_alls.pop_if(|(last_rank, _)| *last_rank > rank) {
            reversed.push(later_position);
        }
        reversed.push(position);
    }

    // The remaining catch-alls precede all ordinary matches.
    let leading = catch_alls.into_iter().map(|(_, position)| position);
    leading.chain(reversed.into_iter().rev()).collect()
}

/// All matches of a route's rules, each with its precedence.
fn ranked_matches(order: RouteOrder, route: &Arc<Route>) -> impl Iterator<Item = (Rank<'_>, Ordered<'_>)> {
    route.rules.iter().flat_map(move |rule| {
        rule.matches.iter().enumerate().map(move |(match_index, matched)| {
            let specificity = Specificity::new(rule, matched, &PathKey::new(&matched.path));
            let rank = Rank::new(order, route, rule, match_index, specificity);
            (rank, Ordered { route, rule, matched, match_index })
        })
    })
}
