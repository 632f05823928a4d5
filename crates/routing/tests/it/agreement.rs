//! Compares a table's results with the oracle's.

use portcullis_model::{HeaderName, HeaderValue, RuleId};
use portcullis_routing::{Criterion, ListenerTable, Matched, Request, Traced, Tried, Verdict};

use super::build::headers;
use super::oracle::{self, Id, Rank, TestRequest};

/// The lookup's result and every verdict of the trace agree with the oracle.
pub(crate) fn assert_agreement(table: &ListenerTable<()>, requested: &TestRequest) {
    let ranked = oracle::ranked(table.listener(), requested);
    let expected = ranked.iter().find(|(_, fits)| *fits).map(|(rank, _)| rank.id());
    assert_eq!(lookup(table, requested), expected, "{requested:?}");
    assert_eq!(verdicts(table, requested), (expected, expected_verdicts(&ranked)), "{requested:?}");
}

/// A verdict without the failed predicate, which the oracle does not report.
#[derive(Debug, PartialEq)]
pub(crate) enum VerdictKind {
    Won,
    Lost(Criterion),
    Unmatched,
}

/// The verdicts that follow from the oracle's list: all matches, best first, each with whether the request fits it.
fn expected_verdicts(ranked: &[(Rank, bool)]) -> Vec<(Id, VerdictKind)> {
    let winner = ranked.iter().find(|(_, fits)| *fits).map(|(rank, _)| rank);
    let kind = |rank: &Rank, fits: bool| match winner {
        Some(winner) if fits && winner != rank => VerdictKind::Lost(first_difference(winner, rank)),
        _ if fits => VerdictKind::Won,
        _ => VerdictKind::Unmatched,
    };
    ranked.iter().map(|(rank, fits)| (rank.id(), kind(rank, *fits))).collect()
}

fn first_difference(one: &Rank, two: &Rank) -> Criterion {
    use oracle::PathRank::{Exact, Pattern, Prefix};
    let same_kind =
        matches!((one.path, two.path), (Exact, Exact) | (Pattern(_), Pattern(_)) | (Prefix(_), Prefix(_)));
    match () {
        () if one.host != two.host => Criterion::Hostname,
        () if !same_kind => Criterion::PathKind,
        () if one.path != two.path => Criterion::PathLength,
        () if one.method != two.method => Criterion::Method,
        () if one.headers != two.headers => Criterion::Headers,
        () if one.cookies != two.cookies => Criterion::Cookies,
        () if one.query != two.query => Criterion::Query,
        () if one.age != two.age => Criterion::Age,
        () if one.name != two.name => Criterion::Name,
        () if one.rule != two.rule => Criterion::RuleOrder,
        () => Criterion::MatchOrder,
    }
}

pub(crate) fn with_request<R>(
    requested: &TestRequest,
    act: impl FnOnce(&Request<'_, [(HeaderName, HeaderValue)]>) -> R,
) -> R {
    let fields: Vec<_> =
        requested.headers.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    act(&Request::new(
        &requested.host,
        &requested.path,
        &requested.query,
        &requested.method,
        &headers(&fields)[..],
    ))
}

pub(crate) fn lookup(table: &ListenerTable<()>, requested: &TestRequest) -> Option<Id> {
    with_request(requested, |request| table.lookup(request).as_ref().map(matched_id))
}

/// The winner of the table's trace, and its verdict on every match.
pub(crate) fn verdicts(
    table: &ListenerTable<()>,
    requested: &TestRequest,
) -> (Option<Id>, Vec<(Id, VerdictKind)>) {
    let kind = |tried: &Tried<'_, ()>| match tried.verdict {
        Verdict::Won => VerdictKind::Won,
        Verdict::Lost(criterion) => VerdictKind::Lost(criterion),
        Verdict::Unmatched(_) => VerdictKind::Unmatched,
    };
    let id = |tried: &Tried<'_, ()>| id(&tried.entry.rule().id, tried.match_index);
    let read = |traced: Traced<'_, ()>| {
        let verdicts = traced.tried.iter().map(|tried| (id(tried), kind(tried))).collect();
        (traced.matched.as_ref().map(matched_id), verdicts)
    };
    with_request(requested, |request| read(table.lookup_traced(request)))
}

fn matched_id(matched: &Matched<'_, ()>) -> Id {
    id(&matched.entry().rule().id, matched.match_index())
}

fn id(rule: &RuleId, match_index: usize) -> Id {
    ((rule.route.namespace.to_string(), rule.route.name.to_string()), rule.index, match_index)
}
