//! Explains why a request matched its rule and not the others.

use std::sync::Arc;

use foldhash::fast::RandomState;
use hashbrown::HashSet;
use portcullis_model::HostPattern;

use crate::candidate::Candidate;
use crate::listener::Matched;
use crate::ranked::Ranked;
use crate::table::{Table, TablesByHost};
use crate::{Criterion, Entry, HeaderSource, ListenerTable, Mismatch, Request};

/// A lookup's result, with the outcome of every match for the request's host.
#[derive(Debug)]
pub struct Traced<'t, T> {
    /// The result of [`ListenerTable::lookup`].
    pub matched: Option<Matched<'t, T>>,
    /// Every match under a hostname that matches the request's host, in order of precedence. Matches of GRPCRoutes
    /// come first and are listed only for gRPC calls. If a route has several such hostnames, its matches are listed
    /// under the most specific.
    pub tried: Vec<Tried<'t, T>>,
}

/// A match and its outcome.
#[derive(Debug)]
pub struct Tried<'t, T> {
    /// The rule.
    pub entry: &'t Arc<Entry<T>>,
    /// The index of the match within the rule.
    pub match_index: usize,
    /// The route's hostname under which the match was tried.
    pub hostname: &'t HostPattern,
    /// The outcome.
    pub verdict: Verdict<'t>,
}

/// The outcome of a match.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Verdict<'t> {
    /// The match was selected.
    Won,
    /// The match accepts the request, but another has precedence by this criterion.
    Lost(Criterion),
    /// The match does not accept the request. Holds the first predicate that failed.
    Unmatched(Mismatch<'t>),
}

impl<T> ListenerTable<T> {
    /// Like [`lookup`](Self::lookup), but also gives the outcome of every match for the request's host. It evaluates all
    /// of those matches, so it is far slower.
    #[must_use]
    pub fn lookup_traced<'t, H: HeaderSource + ?Sized>(&'t self, request: &Request<'_, H>) -> Traced<'t, T> {
        let matched = self.lookup(request);
        let mut tried: Vec<Tried<'t, T>> = Vec::new();
        if let Some(calls) = self.calls_for(request) {
            try_all(calls, request, matched.as_ref(), &mut tried);
        }
        try_all(self.hosts(), request, matched.as_ref(), &mut tried);
        Traced { matched, tried }
    }
}

/// Evaluates all matches under the hostnames that match a request's host.
fn try_all<'t, P: Table, H: HeaderSource + ?Sized>(
    tables: &'t TablesByHost<P>,
    request: &Request<'_, H>,
    winner: Option<&Matched<'t, P::Compiled>>,
    tried: &mut Vec<Tried<'t, P::Compiled>>,
) {
    let mut listed: HashSet<_, RandomState> = HashSet::default();
    for table in tables.matching(request.host) {
        let mut candidates: Vec<_> = table.candidates().collect();
        candidates.sort_by(|one, other| one.rank().cmp(&other.rank()));
        for candidate in candidates {
            // A route with several matching hostnames is listed only under the most specific.
            if listed.insert((Arc::as_ptr(&candidate.entry), candidate.match_index)) {
                tried.push(evaluate(table.hostname(), candidate, request, winner));
            }
        }
    }
}

/// The outcome of one match, which was tried under `hostname`. `winner` is the result of the lookup.
fn evaluate<'t, T, H: HeaderSource + ?Sized>(
    hostname: &'t HostPattern,
    candidate: &'t Candidate<T>,
    request: &Request<'_, H>,
    winner: Option<&Matched<'t, T>>,
) -> Tried<'t, T> {
    let verdict = match (first_mismatch(candidate, request), winner) {
        (Some(mismatch), _) => Verdict::Unmatched(mismatch),
        (None, Some(winner)) => compare_with_winner(hostname, candidate, winner),
        // Cannot happen: the lookup finds a winner whenever some match accepts the request.
        (None, None) => Verdict::Won,
    };
    let match_index = candidate.match_index as usize;
    Tried { entry: &candidate.entry, match_index, hostname, verdict }
}

/// Whether a match that accepts the request is the winner, or else by which criterion it lost.
fn compare_with_winner<'t, T>(
    hostname: &HostPattern,
    candidate: &Candidate<T>,
    winner: &Matched<'t, T>,
) -> Verdict<'t> {
    if winner.candidate.specificity.is_call() != candidate.specificity.is_call() {
        return Verdict::Lost(Criterion::Kind);
    }
    if winner.hostname() != hostname {
        return Verdict::Lost(Criterion::Hostname);
    }
    // The smaller rank normally wins. The one exception is a catch-all, such as `/(.*)`, which is demoted against other
    // namespaces. So if this match has the smaller rank and still lost, that demotion is the reason.
    if candidate.rank() < winner.candidate.rank() {
        return Verdict::Lost(Criterion::CatchAll);
    }
    if std::ptr::eq(winner.candidate, candidate) {
        return Verdict::Won;
    }
    Verdict::Lost(winner.candidate.rank().deciding_criterion(&candidate.rank()))
}

/// The first predicate of a match that the request fails, starting with the path. `None` if the match accepts it.
fn first_mismatch<'t, T, H: HeaderSource + ?Sized>(
    candidate: &'t Candidate<T>,
    request: &Request<'_, H>,
) -> Option<Mismatch<'t>> {
    let path_matches = candidate.matched().is_some_and(|matched| matched.path.matches(request.path));
    if path_matches { candidate.failed_predicate(request) } else { Some(Mismatch::Path) }
}
