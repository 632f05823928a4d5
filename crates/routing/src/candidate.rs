//! What the routing tables store: an `Entry` for each rule, and a `Candidate` for each of the rule's matches.

use std::sync::Arc;

use portcullis_model::{Match, PathMatch, Route, RouteOrder, Rule};

use crate::paths::PathKey;
use crate::precedence::{Rank, Specificity};
use crate::predicates::failed_predicate;
use crate::ranked::Ranked;
use crate::{HeaderSource, Mismatch, Request};

/// A rule on one listener. `T` is whatever the user of the table, such as the proxy, compiles a rule to.
#[derive(Debug)]
pub struct Entry<T> {
    pub(crate) route: Arc<Route>,
    pub(crate) rule: Arc<Rule>,
    pub(crate) compiled: T,
}

impl<T> Entry<T> {
    /// The rule.
    #[must_use]
    pub fn rule(&self) -> &Arc<Rule> {
        &self.rule
    }

    /// The route that the rule belongs to.
    #[must_use]
    pub fn route(&self) -> &Arc<Route> {
        &self.route
    }

    /// What the rule was compiled to when the table was built.
    #[must_use]
    pub fn compiled(&self) -> &T {
        &self.compiled
    }
}

/// One of a rule's matches, with what is needed to rank it against the other matches of a table.
#[derive(Debug)]
pub(crate) struct Candidate<T> {
    pub(crate) entry: Arc<Entry<T>>,
    pub(crate) specificity: Specificity,
    pub(crate) match_index: u32,
    /// How the listener orders its rules. It is the same for all matches of an [`Entry`], but here it fits in the
    /// struct's padding, whereas it would make `Entry` larger.
    pub(crate) order: RouteOrder,
}

impl<T> Clone for Candidate<T> {
    fn clone(&self) -> Self {
        Candidate { entry: Arc::clone(&self.entry), ..*self }
    }
}

impl<T> Candidate<T> {
    /// The candidate for a rule's match with this index.
    pub(crate) fn new(
        entry: &Arc<Entry<T>>,
        index: usize,
        route_match: &Match,
        order: RouteOrder,
    ) -> Candidate<T> {
        Candidate {
            entry: Arc::clone(entry),
            specificity: Specificity::new(&entry.rule, route_match, &PathKey::new(&route_match.path)),
            match_index: u32::try_from(index).unwrap_or(u32::MAX),
            order,
        }
    }

    /// The namespace of the rule's route.
    pub(crate) fn namespace(&self) -> &str {
        &self.entry.route.origin.namespace
    }

    /// Whether the rule is a *catch-all*: it can match far more than the paths that its author named, as `/(.*)` does.
    pub(crate) fn is_catch_all(&self) -> bool {
        self.entry.rule.catch_all().is_some()
    }

    /// The precedence against the rules of other namespaces. A catch-all is demoted here, so that it cannot take the
    /// paths that other namespaces have named. For any other match this equals `rank`.
    pub(crate) fn rank_between_namespaces(&self) -> Rank<'_> {
        self.rank().between_namespaces(&self.entry.rule, self.specificity)
    }

    /// Whether the path and all other predicates match.
    pub(crate) fn matches<H: HeaderSource + ?Sized>(&self, request: &Request<'_, H>) -> bool {
        self.matched().is_some_and(|matched| matched.path.matches(request.path))
            && self.matches_predicates(request)
    }

    /// The match. Always `Some`, because candidates are built from a rule's matches.
    pub(crate) fn matched(&self) -> Option<&Match> {
        self.entry.rule.matches.get(self.match_index as usize)
    }

    /// Whether all predicates other than the path match. Most matches have no such predicate. `specificity` records
    /// that, so the common case does not have to load the match from the rule.
    pub(crate) fn matches_predicates<H: HeaderSource + ?Sized>(&self, request: &Request<'_, H>) -> bool {
        self.specificity.is_path_only() || self.failed_predicate(request).is_none()
    }

    /// Whether a path matches this candidate's gRPC service and method.
    pub(crate) fn matches_call(&self, path: &str) -> bool {
        self.matched().is_some_and(|matched| match &matched.path {
            PathMatch::Call(call) => call.matches(path),
            _ => false,
        })
    }

    /// The first predicate other than the path that the request fails. `None` if all match.
    pub(crate) fn failed_predicate<H: HeaderSource + ?Sized>(
        &self,
        request: &Request<'_, H>,
    ) -> Option<Mismatch<'_>> {
        self.matched().map_or(Some(Mismatch::Path), |matched| failed_predicate(matched, request))
    }
}

impl<T> Ranked for Candidate<T> {
    fn rank(&self) -> Rank<'_> {
        Rank::new(
            self.order,
            &self.entry.route,
            &self.entry.rule,
            self.match_index as usize,
            self.specificity,
        )
    }

    fn belongs_to(&self, route: &Arc<Route>) -> bool {
        Arc::ptr_eq(&self.entry.route, route)
    }
}
