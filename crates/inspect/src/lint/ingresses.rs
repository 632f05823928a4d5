//! Protected paths of Ingresses whose requests an unprotected rule takes, as when a conversion forgets an annotation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath, Kind, ObjectKey};
use portcullis_model::{Action, HostPattern, PathMatch, PathSource, Port, Route};
use portcullis_routing::{Ordered, in_order};

use super::rules::INGRESS_PATH_TAKEN;

pub(super) fn lint(ports: &[&Arc<Port>]) -> Vec<Diagnostic> {
    let mut found = BTreeSet::new();
    for listener in ports.iter().flat_map(|port| &port.listeners) {
        let hosts = listener.routes.iter().filter_map(|route| route.key().1);
        let mut by_host: BTreeMap<&HostPattern, Vec<&Arc<Route>>> =
            hosts.map(|host| (host, Vec::new())).collect();
        for route in &listener.routes {
            route
                .hostnames
                .iter()
                .for_each(|host| by_host.get_mut(host).into_iter().for_each(|routes| routes.push(route)));
        }
        for (host, routes) in by_host {
            let mut unprotected: Vec<Ordered<'_>> = Vec::new();
            for next in in_order(listener.route_order, routes) {
                if !next.rule.has_access_control() {
                    unprotected.extend(matches!(next.rule.action, Action::Forward(_)).then_some(next));
                } else if let Some(PathSource::Path(path)) = next.rule.path_rank().map(|rank| &rank.source)
                    && let Some(other) = unprotected.iter().find(|other| takes(other, &next, &path.0))
                {
                    found.insert((
                        &next.route.origin,
                        format!("{} takes requests of {host}{}", other.route.origin, path.0),
                    ));
                }
            }
        }
    }
    let diagnostics = found.into_iter().map(|(ingress, message)| {
        let key = ObjectKey::new(Kind::Ingress, &ingress.namespace, Arc::clone(&ingress.name));
        Diagnostic::new(&INGRESS_PATH_TAKEN, FieldPath::of("spec").field("rules"), message).about(key)
    });
    diagnostics.collect()
}

/// A longer path in another Ingress does not count: that is how a path is exempted.
fn takes(earlier: &Ordered<'_>, protected: &Ordered<'_>, path: &str) -> bool {
    match &earlier.matched.path {
        pattern @ PathMatch::Regex(_) if pattern.matches(path) => true,
        same if earlier.rule.path_rank().is_some() => *same == protected.matched.path,
        PathMatch::Exact(text) | PathMatch::Prefix(text) if protected.matched.path.matches(text) => true,
        other => other.matches(path),
    }
}
