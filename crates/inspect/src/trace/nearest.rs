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

/// A near miss: how far it is from a match, and its description. Sorts closest first.
type Miss = (usize, String);

/// Describes the near misses, closest first: among the rules for the request's host, or if there are none, among
/// hostnames and ports.
pub(super) fn misses(model: &Model, query: &RequestQuery, explanation: &Explanation) -> Vec<String> {
    let mut misses: BTreeSet<Miss> =
        explanation.candidates.iter().filter_map(|candidate| by_rule(candidate, explanation)).collect();
    if explanation.candidates.is_empty() {
        misses.extend(by_host(model, query, &explanation.request.host));
    }
    misses.into_iter().take(MAX_MISSES).map(|(_, description)| description).collect()
}

/// Describes a rule for the request's host if it is a near miss: its path matches but another condition fails, or its
/// path almost matches.
fn by_rule(candidate: &Candidate, explanation: &Explanation) -> Option<Miss> {
    let route = &candidate.route;
    let rule = format!("{} {}/{} rule {}", route.kind, route.namespace, route.name, candidate.rule.index);
    if candidate.by != "path" {
        // The first element is the distance, by which misses are sorted. Only another condition fails here, so it is 0.
        return Some((0, format!("{rule} matches the path; {}", candidate.detail)));
    }

    let expected = candidate.matched.path.value.as_str();
    let actual = explanation.request.path.as_str();
    let difference = match candidate.matched.path.kind {
        "Exact" if expected.trim_end_matches('/') == actual.trim_end_matches('/') => {
            "a trailing slash differs"
        }
        "Exact" | "PathPrefix" if has_prefix_in_other_case(actual, expected) => "upper and lower case differ",
        "Exact" if is_typo(expected, actual) => "a letter or two differ",
        "PathPrefix" if actual.get(..expected.len()).is_some_and(|start| is_typo(expected, start)) => {
            "a letter or two differ"
        }
        _ => return None,
    };
    Some((1, format!("{rule} expects the path {expected}: {difference}")))
}

/// Whether `text` starts with `prefix` if case is ignored, but not otherwise.
fn has_prefix_in_other_case(text: &str, prefix: &str) -> bool {
    let start = text.get(..prefix.len());
    start.is_some_and(|start| start != prefix && start.eq_ignore_ascii_case(prefix))
}

/// Listeners and routes whose hostname almost matches, and listeners on other ports that do match.
fn by_host(model: &Model, query: &RequestQuery, host: &str) -> Vec<Miss> {
    let mut misses = Vec::new();
    for listener in model.ports.values().flat_map(|port| &port.listeners) {
        let view = ListenerView::new(listener);
        let name = format!("listener {} ({} port {})", listener.id, view.protocol, listener.port);
        let is_on_requested_port = Some(listener.port) == query.listener_port();
        if listener.hostname.matches(host) {
            if !is_on_requested_port {
                misses.push((1, format!("{name} matches the host {host}")));
            }
        } else if let Some(distance) = distance(&listener.hostname, host) {
            misses.push((1 + distance, format!("{name} matches {}, not {host}", listener.hostname)));
        }

        if !is_on_requested_port {
            continue;
        }
        for route in &listener.routes {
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
            // Compare the suffix with as many of the host's last labels as it has.
            let label_count = name.as_str().split('.').count();
            let mut last_labels: Vec<&str> = host.rsplit('.').take(label_count).collect();
            last_labels.reverse();
            let tail = last_labels.join(".");
            strsim::damerau_levenshtein(name.as_str(), &tail)
        }
    };
    (1..=MAX_TYPO_DISTANCE).contains(&distance).then_some(distance)
}

fn is_typo(expected: &str, actual: &str) -> bool {
    (1..=MAX_TYPO_DISTANCE).contains(&strsim::damerau_levenshtein(expected, actual))
}
