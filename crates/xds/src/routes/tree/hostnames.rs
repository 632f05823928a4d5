//! Selects routes by hostname inside the match tree of a virtual host that serves several hostnames.
//!
//! Envoy's match maps cannot look up hostnames, because they compare `:authority` literally, including its letter case, port
//! and trailing dot. So each hostname is tested by a regular expression. To avoid testing them all, they are grouped in a
//! radix tree by their common suffixes.

use portcullis_model::HostPattern;

use super::predicate::{self, Predicate};
use super::radix::{self, Node};
use super::{HostMatches, Step, first_of};
use crate::routes::matching::regex_escape;
use crate::routes::proto::OnMatch;

/// A hostname spelled backwards, as its key in the radix tree. A wildcard's key is then a prefix of the keys of all the
/// hostnames that it covers: `*.a.io` is `oi.a.`, and `b.a.io` is `oi.a.b`.
pub(in crate::routes) fn reversed(hostname: &HostPattern) -> String {
    match hostname {
        HostPattern::Any => String::new(),
        HostPattern::Suffix(name) => name.as_str().chars().rev().chain(['.']).collect(),
        HostPattern::Exact(name) => name.as_str().chars().rev().collect(),
    }
}

/// A regular expression for the `:authority` values that match a hostname.
pub(in crate::routes) fn authority_regex(hostname: &HostPattern) -> String {
    match hostname {
        HostPattern::Any => ".*".to_owned(),
        HostPattern::Suffix(name) => expression(r"[^:]+\.", name.as_str()),
        HostPattern::Exact(name) => expression("", name.as_str()),
    }
}

/// A regular expression for `:authority` values that have `before`, which is an expression, and then `name`. It allows
/// any case, a trailing dot and a port.
fn expression(before: &str, name: &str) -> String {
    format!(r"(?i){before}{}\.?(?::[0-9]*)?", regex_escape(name))
}

fn matches_hostname(hostname: &HostPattern) -> Predicate {
    predicate::matching(":authority", authority_regex(hostname))
}

/// A predicate for the hosts whose reversed name begins with `reversed_suffix`.
fn ends_with(reversed_suffix: &str) -> Predicate {
    let suffix: String = reversed_suffix.chars().rev().collect();
    predicate::matching(":authority", expression("[^:]*", &suffix))
}

/// Steps that try the result of `matcher_for` for each hostname that matches a request, most specific first.
/// `matcher_for` returns `None` for a hostname that has nothing to try.
pub(super) fn steps<'r>(
    hosts: &[HostMatches<'r>],
    matcher_for: impl Fn(&HostMatches<'r>) -> Option<OnMatch>,
) -> Vec<Step> {
    let mut by_reversed_name = Vec::new();
    for host in hosts.iter().filter(|host| !host.covers_all) {
        if let Some(then) = matcher_for(host) {
            by_reversed_name.push((reversed(host.hostname), (host.hostname, then)));
        }
    }
    let mut steps = radix_steps(radix::build(by_reversed_name));

    // A hostname that covers the whole virtual host needs no test, and is broader than the others.
    steps.extend(hosts.iter().filter(|host| host.covers_all).filter_map(&matcher_for).map(Step::always));
    steps
}

/// The nodes of a radix tree as steps. A leaf tests its hostname, and a branch the suffix that its hostnames share.
fn radix_steps(nodes: Vec<Node<(&HostPattern, OnMatch)>>) -> Vec<Step> {
    let steps = nodes.into_iter().filter_map(|node| match node {
        Node::Leaf((hostname, then)) => Some(Step { when: Some(matches_hostname(hostname)), then }),
        Node::Branch(key, children) => {
            Some(Step { when: Some(ends_with(&key)), then: first_of(radix_steps(children))? })
        }
    });
    steps.collect()
}

/// A predicate that holds if the request matches one of the hostnames, and that hostname's own predicate holds. `None`
/// if there are no hostnames.
pub(super) fn any<'h>(hosts: impl Iterator<Item = (&'h HostPattern, Predicate)>) -> Option<Predicate> {
    let mut by_reversed_name = Vec::new();
    for (hostname, holds) in hosts {
        if let Some(both) = predicate::all(vec![matches_hostname(hostname), holds]) {
            by_reversed_name.push((reversed(hostname), both));
        }
    }
    predicate::any_in(radix::build(by_reversed_name), &ends_with)
}
