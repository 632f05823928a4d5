//! Near misses for a request that nothing matches.

use std::collections::BTreeSet;

use portcullis_model::{HostPattern, Model};

use super::candidates::Candidate;
use super::explanation::{Answer, ListenerView};
use super::query::Question;

/// The most near misses that are listed.
const TOLD: usize = 5;
/// The largest edit distance that counts as a typo.
const SLIP: usize = 2;

/// A distance and a description. Sorts closest first.
type Miss = (usize, String);

/// The near misses, closest first.
pub(super) fn misses(model: &Model, question: &Question, answer: &Answer) -> Vec<String> {
    let mut misses: BTreeSet<Miss> =
        answer.candidates.iter().filter_map(|one| by_rule(one, answer)).collect();
    if answer.candidates.is_empty() {
        misses.extend(by_host(model, question, &answer.request.host));
    }
    misses.into_iter().take(TOLD).map(|(_, told)| told).collect()
}

/// A rule for the host that almost matches.
fn by_rule(candidate: &Candidate, answer: &Answer) -> Option<Miss> {
    let (route, rule) = (&candidate.route, candidate.rule.index);
    let rule = format!("{} {}/{} rule {rule}", route.kind, route.namespace, route.name);
    if candidate.by != "path" {
        return Some((0, format!("{rule} has the path; {}", candidate.detail)));
    }
    let (want, got) = (candidate.matched.path.value.as_str(), answer.request.path.as_str());
    let near = match candidate.matched.path.kind {
        "Exact" if want.trim_end_matches('/') == got.trim_end_matches('/') => "a trailing slash differs",
        "Exact" | "PathPrefix" if starts_with_ignoring_case(got, want) => "upper and lower case differ",
        "Exact" if slip(want, got) => "a letter or two differ",
        "PathPrefix" if got.get(..want.len()).is_some_and(|head| slip(want, head)) => {
            "a letter or two differ"
        }
        _ => return None,
    };
    Some((1, format!("{rule} wants the path {want}: {near}")))
}

fn starts_with_ignoring_case(text: &str, prefix: &str) -> bool {
    let head = text.get(..prefix.len());
    head.is_some_and(|head| head != prefix && head.eq_ignore_ascii_case(prefix))
}

/// Listeners and routes whose hostname almost matches, and listeners on other ports that do match.
fn by_host(model: &Model, question: &Question, host: &str) -> Vec<Miss> {
    let mut misses = Vec::new();
    for listener in model.ports.values().flat_map(|port| &port.listeners) {
        let view = ListenerView::of(listener);
        let name = format!("listener {} ({} port {})", listener.id, view.protocol, listener.port);
        if listener.hostname.matches(host) {
            if Some(listener.port) != question.listener_port() {
                misses.push((1, format!("{name} takes the host {host}")));
            }
        } else if let Some(distance) = distance(&listener.hostname, host) {
            misses.push((1 + distance, format!("{name} takes {}, not {host}", listener.hostname)));
        }
        for route in listener.routes.iter().filter(|_| Some(listener.port) == question.listener_port()) {
            for hostname in &route.hostnames {
                if let Some(distance) = distance(hostname, host) {
                    misses.push((1 + distance, format!("{} takes {hostname}, not {host}", route.origin)));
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
    (1..=SLIP).contains(&distance).then_some(distance)
}

fn slip(want: &str, got: &str) -> bool {
    (1..=SLIP).contains(&strsim::damerau_levenshtein(want, got))
}
