//! The matches of one hostname, as a list in which the first that matches a request gets it.
//!
//! A [catch-all](portcullis_model::CatchAll) has two precedences, and a list has one. So it stands where it ranks against
//! other namespaces. Each match of its own namespace that it would have preceded gets a copy of it in front, restricted to
//! the requests of that match.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use envoy_types::pb::envoy::config::route::v3::{HeaderMatcher, RouteMatch};
use portcullis_model::{CallMatch, Match, PathMatch, RouteOrder, Rule};
use portcullis_routing::{Ordered, order_between_namespaces};

use super::matching::{header_regex, normalized_path, normalized_prefix, path_match_regex};
use super::widened::as_failing_rule;
use crate::filters::cors;
use crate::limits::CATCH_ALL_COPIES;

/// One entry of the list.
#[derive(Clone, Copy)]
pub(super) struct RankedMatch<'r> {
    pub(super) rule: &'r Arc<Rule>,
    /// The conditions on path, method, headers and query.
    pub(super) matched: &'r Match,
    /// The index of the match within the rule.
    pub(super) match_index: usize,
    /// A further condition on the path, for the copy of a catch-all.
    pub(super) second_path: Option<&'r HeaderMatcher>,
}

impl RankedMatch<'_> {
    /// Adds the second path to conditions that were made from `matched`.
    pub(super) fn restrict(&self, mut conditions: RouteMatch) -> RouteMatch {
        conditions.headers.extend(self.second_path.cloned());
        conditions
    }

    /// The conditions of the preflights that announce its requests.
    pub(super) fn preflight_matches(&self) -> Vec<RouteMatch> {
        cors::preflight_matches(self.matched).into_iter().map(|one| self.restrict(one)).collect()
    }
}

/// Owns what the [`RankedMatch`]es of copies refer to.
pub(super) struct MatchList<'r>(Vec<Item<'r>>);

struct Item<'r> {
    rule: Cow<'r, Arc<Rule>>,
    matched: Cow<'r, Match>,
    match_index: usize,
    second_path: Option<Box<HeaderMatcher>>,
}

/// The catch-alls of a namespace that are not in the list yet, by their position in their own order.
#[derive(Default)]
struct Pending<'r> {
    catch_alls: BTreeMap<usize, Ordered<'r>>,
    copies: usize,
}

impl<'r> MatchList<'r> {
    /// `ordered` is in the order of [`portcullis_routing::in_order`].
    pub(super) fn new(order: RouteOrder, ordered: &[Ordered<'r>]) -> MatchList<'r> {
        let mut pending: HashMap<&str, Pending<'r>> = HashMap::new();
        for (position, one) in ordered.iter().enumerate().filter(|(_, one)| one.rule.catch_all().is_some()) {
            pending.entry(namespace(one)).or_default().add(position, one);
        }
        let is_one_namespace = || {
            ordered.iter().zip(ordered.iter().skip(1)).all(|(one, next)| namespace(one) == namespace(next))
        };
        if pending.is_empty() || is_one_namespace() {
            return MatchList(ordered.iter().map(Item::of).collect());
        }
        let mut items = Vec::with_capacity(ordered.len());
        for position in order_between_namespaces(order, ordered) {
            let Some(next) = ordered.get(position) else { continue };
            if let Some(own) = pending.get_mut(namespace(next)) {
                own.catch_alls.remove(&position);
                own.copy_before(position, next, &mut items);
            }
            items.push(Item::of(next));
        }
        MatchList(items)
    }

    pub(super) fn matches(&self) -> Vec<RankedMatch<'_>> {
        let each = self.0.iter().map(|item| RankedMatch {
            rule: &item.rule,
            matched: &item.matched,
            match_index: item.match_index,
            second_path: item.second_path.as_deref(),
        });
        each.collect()
    }
}

fn namespace<'r>(one: &Ordered<'r>) -> &'r str {
    &one.route.origin.namespace
}

impl<'r> Pending<'r> {
    /// One that repeats an earlier one gets no request, as when each Ingress has the ConfigMap's locations.
    fn add(&mut self, position: usize, one: &Ordered<'r>) {
        let mut earlier = self.catch_alls.values().take(CATCH_ALL_COPIES);
        if !earlier.any(|other| other.matched == one.matched) {
            self.catch_alls.insert(position, *one);
        }
    }

    /// Adds the copies that go in front of `next`, which has this position in its own order.
    fn copy_before(&mut self, position: usize, next: &Ordered<'r>, items: &mut Vec<Item<'r>>) {
        for (_, catch_all) in self.catch_alls.range(..position) {
            self.copies += 1;
            if self.copies > CATCH_ALL_COPIES {
                return items.push(Item::closed(next));
            }
            items.extend(Item::copy(catch_all, next));
        }
    }
}

impl<'r> Item<'r> {
    fn of(one: &Ordered<'r>) -> Item<'r> {
        Item {
            rule: Cow::Borrowed(one.rule),
            matched: Cow::Borrowed(one.matched),
            match_index: one.match_index,
            second_path: None,
        }
    }

    /// Responds 500 in place of a match, since a catch-all that may protect it cannot go in front.
    fn closed(one: &Ordered<'r>) -> Item<'r> {
        Item { rule: Cow::Owned(Arc::new(as_failing_rule(one.rule, Arc::default()))), ..Item::of(one) }
    }

    /// A catch-all, for only the requests that `within` matches too. `None` if there are none.
    fn copy(catch_all: &Ordered<'r>, within: &Ordered<'r>) -> Option<Item<'r>> {
        let mut both = with_conditions_of(within.matched, catch_all.matched)?;
        let mut second_path = None;
        match (&within.matched.path, &catch_all.matched.path) {
            (exact @ PathMatch::Exact(path), other) | (other, exact @ PathMatch::Exact(path)) => {
                if !other.matches(&normalized_path(path)) {
                    return None;
                }
                both.path = exact.clone();
            }
            (all, path) | (path, all) if matches_all_paths(all) => both.path = path.clone(),
            (_, path) => {
                let Some(expression) = path_match_regex(path) else { return Some(Item::closed(within)) };
                second_path = Some(Box::new(header_regex(":path", expression)));
            }
        }
        Some(Item { matched: Cow::Owned(both), second_path, ..Item::of(catch_all) })
    }
}

/// `one`, with the conditions of `other` but for its path. `None` if they need different methods.
fn with_conditions_of(one: &Match, other: &Match) -> Option<Match> {
    if one.method.as_ref().zip(other.method.as_ref()).is_some_and(|(one, other)| one != other) {
        return None;
    }
    Some(Match {
        path: one.path.clone(),
        method: one.method.clone().or_else(|| other.method.clone()),
        headers: [one.headers.as_slice(), &other.headers].concat(),
        query: [one.query.as_slice(), &other.query].concat(),
        cookies: [one.cookies.as_slice(), &other.cookies].concat(),
    })
}

pub(crate) fn matches_all_paths(path: &PathMatch) -> bool {
    match path {
        PathMatch::Prefix(prefix) => normalized_prefix(prefix).is_empty(),
        PathMatch::Call(call) => *call == CallMatch::default(),
        PathMatch::Exact(_) | PathMatch::Regex(_) => false,
    }
}
