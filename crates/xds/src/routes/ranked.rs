//! The matches of one hostname, as a list in which the first that matches a request gets it.
//!
//! A [catch-all](portcullis_model::CatchAll) is a match that is broader than a named path, such as `/(.*)`. It has two precedences: a
//! high one against the matches of its own namespace, and a low one against the matches of other namespaces, whose
//! requests it must not take over.
//!
//! One entry of a list can express only one precedence. So the catch-all's entry is sorted by its low precedence. To give it
//! the high one too, a *copy* of it is put in front of each match of its own namespace that it should have preceded. That
//! copy is restricted to the requests that this match would get, so it takes nothing from other namespaces.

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

/// One entry of the list: a match of a rule.
#[derive(Clone, Copy)]
pub(super) struct RankedMatch<'r> {
    pub(super) rule: &'r Arc<Rule>,
    /// The conditions on path, method, headers and query.
    pub(super) matched: &'r Match,
    /// The index of the match within the rule.
    pub(super) match_index: usize,
    /// A further condition on the path. It is set for the copy of a catch-all if both the catch-all's path and the path of
    /// the match behind it must be tested, because `matched` can hold only one.
    pub(super) second_path: Option<&'r HeaderMatcher>,
}

impl RankedMatch<'_> {
    /// Adds `second_path`, if there is one, to conditions that were made from `matched`.
    pub(super) fn restrict(&self, mut conditions: RouteMatch) -> RouteMatch {
        conditions.headers.extend(self.second_path.cloned());
        conditions
    }

    /// The conditions of the preflights that announce this entry's requests.
    pub(super) fn preflight_matches(&self) -> Vec<RouteMatch> {
        cors::preflight_matches(self.matched)
            .into_iter()
            .map(|conditions| self.restrict(conditions))
            .collect()
    }
}

/// The list. It owns the copies of catch-alls, which its [`RankedMatch`]es refer to.
pub(super) struct MatchList<'r>(Vec<Item<'r>>);

/// A `RankedMatch` that may own its rule and conditions.
struct Item<'r> {
    rule: Cow<'r, Arc<Rule>>,
    matched: Cow<'r, Match>,
    match_index: usize,
    second_path: Option<Box<HeaderMatcher>>,
}

/// The catch-alls of one namespace that are not in the list yet.
#[derive(Default)]
struct PendingCatchAlls<'r> {
    /// The catch-alls by their position in the order that holds within a namespace.
    catch_alls: BTreeMap<usize, Ordered<'r>>,
    /// How many copies the namespace has needed so far.
    copies: usize,
}

impl<'r> MatchList<'r> {
    /// `ordered` must be sorted by [`portcullis_routing::in_order`], which is the precedence within a namespace. In that
    /// order, catch-alls have their high precedence.
    pub(super) fn new(order: RouteOrder, ordered: &[Ordered<'r>]) -> MatchList<'r> {
        let mut pending_by_namespace: HashMap<&str, PendingCatchAlls<'r>> = HashMap::new();
        for (position, entry) in ordered.iter().enumerate() {
            if entry.rule.catch_all().is_some() {
                pending_by_namespace.entry(namespace(entry)).or_default().add(position, entry);
            }
        }
        if pending_by_namespace.is_empty() || is_one_namespace(ordered) {
            return MatchList(ordered.iter().map(Item::new).collect());
        }

        let mut items = Vec::with_capacity(ordered.len());
        for position in order_between_namespaces(order, ordered) {
            let Some(next) = ordered.get(position) else { continue };
            if let Some(pending) = pending_by_namespace.get_mut(namespace(next)) {
                // If `next` is a catch-all, its own entry is added to the list now, so it needs no more copies.
                pending.catch_alls.remove(&position);
                pending.copy_before(position, next, &mut items);
            }
            items.push(Item::new(next));
        }
        MatchList(items)
    }

    /// The entries, in the order in which they are tried.
    pub(super) fn matches(&self) -> Vec<RankedMatch<'_>> {
        let entries = self.0.iter().map(|item| RankedMatch {
            rule: &item.rule,
            matched: &item.matched,
            match_index: item.match_index,
            second_path: item.second_path.as_deref(),
        });
        entries.collect()
    }
}

fn namespace<'r>(entry: &Ordered<'r>) -> &'r str {
    &entry.route.origin.namespace
}

fn is_one_namespace(ordered: &[Ordered<'_>]) -> bool {
    let Some((first, others)) = ordered.split_first() else { return true };
    others.iter().all(|entry| namespace(entry) == namespace(first))
}

impl<'r> PendingCatchAlls<'r> {
    /// Adds a catch-all, unless an earlier one has the same conditions and so takes all its requests. Such repeats are common,
    /// because the locations in the ingress-nginx ConfigMap are added to every Ingress.
    fn add(&mut self, position: usize, catch_all: &Ordered<'r>) {
        // The search is bounded, because no more catch-alls than this can be copied anyway.
        let mut earlier = self.catch_alls.values().take(CATCH_ALL_COPIES);
        if !earlier.any(|earlier| earlier.matched == catch_all.matched) {
            self.catch_alls.insert(position, *catch_all);
        }
    }

    /// Adds to `items` a copy of each pending catch-all that precedes `next` within the namespace. `position` is the index of
    /// `next` in the order within a namespace. Once the namespace exceeds the limit on copies, an item that responds 500 to
    /// the requests of `next` is added instead.
    fn copy_before(&mut self, position: usize, next: &Ordered<'r>, items: &mut Vec<Item<'r>>) {
        for (_, catch_all) in self.catch_alls.range(..position) {
            self.copies += 1;
            if self.copies > CATCH_ALL_COPIES {
                items.push(Item::failing(next));
                return;
            }
            items.extend(Item::restricted_copy(catch_all, next));
        }
    }
}

impl<'r> Item<'r> {
    fn new(entry: &Ordered<'r>) -> Item<'r> {
        Item {
            rule: Cow::Borrowed(entry.rule),
            matched: Cow::Borrowed(entry.matched),
            match_index: entry.match_index,
            second_path: None,
        }
    }

    /// An item that responds 500 to the requests of a match. It is used when a catch-all cannot be copied in front of that
    /// match. The catch-all might have denied some of those requests, so it would be unsafe to serve them.
    fn failing(entry: &Ordered<'r>) -> Item<'r> {
        let no_message = Arc::default();
        Item { rule: Cow::Owned(Arc::new(as_failing_rule(entry.rule, no_message))), ..Item::new(entry) }
    }

    /// A copy of a catch-all for only the requests that `within` matches too. `None` if there are no such requests.
    fn restricted_copy(catch_all: &Ordered<'r>, within: &Ordered<'r>) -> Option<Item<'r>> {
        let mut combined = with_conditions_of(within.matched, catch_all.matched)?;
        let mut second_path = None;

        // The copy must meet both path conditions, but a match has only one. So one condition has to express both.
        match (&within.matched.path, &catch_all.matched.path) {
            // If one is an exact path that the other accepts, that exact path expresses both.
            (exact @ PathMatch::Exact(path), other) | (other, exact @ PathMatch::Exact(path)) => {
                if !other.matches(&normalized_path(path)) {
                    return None;
                }
                combined.path = exact.clone();
            }
            // If one accepts all paths, only the other matters.
            (all, path) | (path, all) if matches_all_paths(all) => combined.path = path.clone(),
            // Otherwise the catch-all's path becomes a condition on `:path`.
            (_, path) => {
                let Some(expression) = path_match_regex(path) else { return Some(Item::failing(within)) };
                second_path = Some(Box::new(header_regex(":path", expression)));
            }
        }
        Some(Item { matched: Cow::Owned(combined), second_path, ..Item::new(catch_all) })
    }
}

/// The match `base`, with all conditions of `extra` but its path. `None` if they need different methods.
fn with_conditions_of(base: &Match, extra: &Match) -> Option<Match> {
    if let (Some(base_method), Some(extra_method)) = (&base.method, &extra.method)
        && base_method != extra_method
    {
        return None;
    }
    Some(Match {
        path: base.path.clone(),
        method: base.method.clone().or_else(|| extra.method.clone()),
        headers: [base.headers.as_slice(), &extra.headers].concat(),
        query: [base.query.as_slice(), &extra.query].concat(),
        cookies: [base.cookies.as_slice(), &extra.cookies].concat(),
    })
}

/// Whether a path match accepts every path: the root prefix, or any gRPC call.
pub(crate) fn matches_all_paths(path: &PathMatch) -> bool {
    match path {
        PathMatch::Prefix(prefix) => normalized_prefix(prefix).is_empty(),
        PathMatch::Call(call) => *call == CallMatch::default(),
        PathMatch::Exact(_) | PathMatch::Regex(_) => false,
    }
}
