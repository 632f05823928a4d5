//! The part of `explain` that suggests near misses for a request that nothing matches.

use std::collections::BTreeSet;

use portcullis_model::{HostPattern, Model};

use super::candidates::Candidate;
use super::explanation::{Explanation, ListenerView};
use super::query::RequestQuery;

/// The most near misses that are listed.
const MAX_MISSES: usize = 5;
/// The largest edit distance that counts as a typo.
const MAX_TYPO_DISTANCE: usize = 2;

/// A distance and a description. Sorts closest first.
type Miss = (usize, String);

/// The near misses, closest first.
pub(super) fn misses(model: &Model, query: &RequestQuery, explanation: &Explanation) -> Vec<String> {
    let mut misses: BTreeSet<Miss> =
        explanation.candidates.iter().filter_map(|one| by_rule(one, explanation)).collect();
    if explanation.candidates.is_empty() {
        misses.extend(by_host(model, query, &explanation.request.host));
    }
    misses.into_iter().take(MAX_MISSES).map(|(_, description)| description).collect()
}

/// A rule for the host that almost matches.
fn by_rule(candidate: &Candidate, explanation: &Explanation) -> Option<Miss> {
    let (route, rule) = (&candidate.route, candidate.rule.index);
    let rule = format!("{} {}/{} rule {rule}", route.kind, route.namespace, route.name);
    if candidate.by != "path" {
        return Some((0, format!("{rule} matches the path; {}", candidate.detail)));
    }
    let (want, got) = (candidate.matched.path.value.as_str(), explanation.request.path.as_str());
    let near = match candidate.matched.path.kind {
        "Exact" if want.trim_end_matches('/') == got.trim_end_matches('/') => "a trailing slash differs",
        "Exact" | "PathPrefix" if starts_with_ignoring_case(got, want) => "upper and lower case differ",
        "Exact" if is_typo(want, got) => "a letter or two differ",
        "PathPrefix" if got.get(..want.len()).is_some_and(|head| is_typo(want, head)) => {
            "a letter or two differ"
        }
        _ => return None,
    };
    Some((1, format!("{rule} expects the path {want}: {near}")))
}

fn starts_with_ignoring_case(text: &str, prefix: &str) -> bool {
    let head = text.get(..prefix.len());
    head.is_some_and(|head| head != prefix && head.eq_ignore_ascii_case(prefix))
}

/// Listeners and routes whose hostname almost matches, and listeners on other ports that do match.
fn by_host(model: &Model, query: &RequestQuery, host: &str) -> Vec<Miss> {
    let mut misses = Vec::new();
    for listener in model.ports.values().flat_map(|port| &port.listeners) {
        let view = ListenerView::new(listener);
        let name = format!("listener {} ({} port {})", listener.id, view.protocol, listener.port);
        if listener.hostname.matches(host) {
            if Some(listener.port) != query.listener_port() {
                misses.push((1, format!("{name} matches the host {host}")));
            }
        } else if let Some(distance) = distance(&listener.hostname, host) {
            misses.push((1 + distance, format!("{name} matches {}, not {host}", listener.hostname)));
        }
        for route in listener.routes.iter().filter(|_| Some(listener.port) == query.listener_port()) {
            for hostname in &route.hostnames {
                if let Some(distance) = distance(hostname, host) {
                    misses.push((1 + distance, format!("{} matches {hostname}, not {host}", route.origin)));
                }
            }
        }
    }
    misses
}

/// The edit distance between a host and a pattern, if it is small enough for a typo.
fn distance(pattern: &HostPattern, host: &str) -> Option<usize> {
    let distance = match pattern {
        HostPattern::Any => return None,
        HostPattern::Exact(name) => strsim::damerau_levenshtein(name.as_str(), host),
        HostPattern::Suffix(name) if name.as_str() == host => 1, // `*.e.com` does not match `e.com`
        HostPattern::Suffix(name) => {
            let labels = name.as_str().split('.').count();
            let tail: Vec<&str> = host.rsplit('.').take(labels).collect();
            let tail = tail.into_iter().rev().collect::<Vec<_>>().join(".");
            strsim::damerau_levenshtein(name.as_str(), &tail)
        }
    };
    (1..=MAX_TYPO_DISTANCE).contains(&distance).then_some(distance)
}

fn is_typo(want: &str, got: &str) -> bool {
    (1..=MAX_TYPO_DISTANCE).contains(&strsim::damerau_levenshtein(want, got))
}
