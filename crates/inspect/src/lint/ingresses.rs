//! Paths of Ingresses whose requests another rule takes: a repeated path, or a protected one that loses to an
//! unprotected rule, as when a conversion forgets an annotation.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath, Kind, ObjectKey};
use portcullis_model::{Action, HostPattern, Listener, Origin, PathMatch, PathSource, Port, Route};
use portcullis_routing::{Ordered, in_order};

use super::rules::{INGRESS_PATH_TAKEN, SHADOWED};

pub(super) fn lint(ports: &[&Arc<Port>]) -> Vec<Diagnostic> {
    let mut losses = Losses::default();
    for listener in ports.iter().flat_map(|port| &port.listeners) {
        for (host, routes) in routes_by_host(listener) {
            losses.check_host(host, in_order(listener.route_order, routes));
        }
    }
    let only_repeated = losses.repeated.difference(&losses.opened).map(|loss| (&SHADOWED, loss));
    let found = losses.opened.iter().map(|loss| (&INGRESS_PATH_TAKEN, loss)).chain(only_repeated);
    let diagnostics = found.map(|(rule, (ingress, message))| {
        let key = ObjectKey::new(Kind::Ingress, &ingress.namespace, Arc::clone(&ingress.name));
        Diagnostic::new(rule, FieldPath::of("spec").field("rules"), message.clone()).about(key)
    });
    diagnostics.collect()
}

/// The Ingresses that lose requests, each with a message.
#[derive(Default)]
struct Losses<'a> {
    /// From a protected path to an unprotected rule.
    opened: BTreeSet<(&'a Origin, String)>,
    /// To the same path of another Ingress, or to an expression of another namespace.
    repeated: BTreeSet<(&'a Origin, String)>,
}

impl<'a> Losses<'a> {
    fn check_host(&mut self, host: &HostPattern, matches: impl IntoIterator<Item = Ordered<'a>>) {
        let mut unprotected: Vec<Ordered<'_>> = Vec::new();
        let mut by_path: BTreeMap<&str, Vec<Ordered<'_>>> = BTreeMap::new();
        let mut expressions: Vec<Ordered<'_>> = Vec::new();
        for next in matches {
            let is_protected = next.rule.has_access_control();
            if let Some(PathSource::Path(Reverse(path))) = next.rule.path_rank().map(|rank| &rank.source) {
                let loss = |to: &Ordered<'_>| {
                    (&next.route.origin, format!("{} takes requests of {host}{path}", to.route.origin))
                };
                if is_protected {
                    self.opened.extend(unprotected.iter().find(|other| takes(other, &next, path)).map(loss));
                }
                let same_path = by_path.entry(path).or_default();
                let foreign = || expressions.iter().find(|other| is_foreign_match(other, &next, path));
                self.repeated
                    .extend(same_path.iter().find(|other| repeats(&next, other)).or_else(foreign).map(loss));
                same_path.push(next);
                expressions.extend(matches!(next.matched.path, PathMatch::Regex(_)).then_some(next));
            }
            if !is_protected && matches!(next.rule.action, Action::Forward(_)) {
                unprotected.push(next);
            }
        }
    }
}

/// All routes of each host that an Ingress names.
fn routes_by_host(listener: &Listener) -> BTreeMap<&HostPattern, Vec<&Arc<Route>>> {
    let hosts = listener.routes.iter().filter_map(|route| route.key().1);
    let mut by_host: BTreeMap<_, Vec<_>> = hosts.map(|host| (host, Vec::new())).collect();
    for route in &listener.routes {
        for host in &route.hostnames {
            by_host.get_mut(host).into_iter().for_each(|routes| routes.push(route));
        }
    }
    by_host
}

/// Whether another Ingress's earlier rule for the same path text leaves a rule no request.
fn repeats(later: &Ordered<'_>, earlier: &Ordered<'_>) -> bool {
    earlier.route.origin != later.route.origin && covers(earlier, later)
}

fn is_foreign_match(expression: &Ordered<'_>, later: &Ordered<'_>, path: &str) -> bool {
    expression.route.origin.namespace != later.route.origin.namespace && expression.matched.path.matches(path)
}

fn covers(earlier: &Ordered<'_>, later: &Ordered<'_>) -> bool {
    earlier.matched.path == PathMatch::Prefix(Arc::default()) || earlier.matched.path == later.matched.path
}

/// A longer path in another Ingress does not count: that is how a path is exempted.
fn takes(earlier: &Ordered<'_>, protected: &Ordered<'_>, path: &str) -> bool {
    match &earlier.matched.path {
        pattern @ PathMatch::Regex(_) if pattern.matches(path) => true,
        _ if earlier.rule.path_rank().is_some() => covers(earlier, protected),
        PathMatch::Exact(text) | PathMatch::Prefix(text) if protected.matched.path.matches(text) => true,
        other => other.matches(path),
    }
}
