//! Paths of Ingresses that lose their requests to the same path of another Ingress, or to an expression of another namespace.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath};
use portcullis_controller_core::object_key;
use portcullis_model::{
    HeaderName, HeaderValue, HostPattern, Listener, Origin, PathMatch, PathSource, Port, Route,
};
use portcullis_routing::{Entry, ListenerTable, Ordered, PortTable, Request, in_order};

use super::rules::SHADOWED;

/// A path of an Ingress whose requests another route takes.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LostPath<'m> {
    pub(super) ingress: &'m Origin,
    pub(super) host: &'m HostPattern,
    pub(super) path: &'m str,
    pub(super) taker: &'m Origin,
}

/// `reported` have a warning about their protections, which says more.
pub(super) fn lint(ports: &[&Arc<Port>], reported: &BTreeSet<LostPath<'_>>) -> Vec<Diagnostic> {
    let has_ingress = |listener: &Arc<Listener>| listener.routes.iter().any(|route| route.key().1.is_some());
    let with_ingresses = ports.iter().filter(|port| port.listeners.iter().any(has_ingress));
    let tables: Vec<PortTable<()>> =
        with_ingresses.map(|port| PortTable::build(port, |_, _, _| ())).collect();
    let mut lost = BTreeSet::new();
    for table in tables.iter().flat_map(PortTable::listeners) {
        for (host, routes) in routes_by_host(table.listener()) {
            lost.extend(lost_paths(table, host, routes));
        }
    }
    let diagnostics = lost.difference(reported).map(|LostPath { ingress, host, path, taker }| {
        let message = format!("{taker} takes requests of {host}{path}");
        let field = FieldPath::of("spec").field("rules");
        Diagnostic { object: object_key(ingress), ..Diagnostic::new(&SHADOWED, field, message) }
    });
    diagnostics.collect()
}

fn lost_paths<'t>(
    table: &'t ListenerTable<()>,
    host: &'t HostPattern,
    routes: Vec<&'t Arc<Route>>,
) -> Vec<LostPath<'t>> {
    let mut lost = Vec::new();
    let mut by_path: BTreeMap<&str, Vec<Ordered<'_>>> = BTreeMap::new();
    let mut earlier_expressions = HashSet::new();
    for next in in_order(table.listener().route_order, routes) {
        let Some(PathSource::Path(Reverse(path))) = next.rule.path_rank().map(|rank| &rank.source) else {
            continue;
        };
        let ingress = &next.route.origin;
        let same_path = by_path.entry(path).or_default();
        let repeated = same_path.iter().find(|earlier| repeats(&next, earlier)).map(|earlier| earlier.route);
        let foreign_expression = || {
            let winner = winner(table, host, path)?;
            let is_foreign = winner.route().origin.namespace != ingress.namespace;
            (is_foreign && earlier_expressions.contains(&Arc::as_ptr(winner.rule()))).then(|| winner.route())
        };
        if let Some(taker) = repeated.or_else(foreign_expression) {
            lost.push(LostPath { ingress, host, path, taker: &taker.origin });
        }
        same_path.push(next);
        if matches!(next.matched.path, PathMatch::Regex(_)) {
            earlier_expressions.insert(Arc::as_ptr(next.rule));
        }
    }
    lost
}

/// The rule that gets a request for the path as it is written.
fn winner<'t>(table: &'t ListenerTable<()>, host: &HostPattern, path: &str) -> Option<&'t Arc<Entry<()>>> {
    let host = host.to_string().replace('*', "any");
    let headers = [(HeaderName::new("host")?, HeaderValue::new(host.as_bytes())?)];
    Some(table.lookup(&Request::new(&host, path, "", "GET", headers.as_slice()))?.entry())
}

/// All routes of each host that an Ingress names.
fn routes_by_host(listener: &Listener) -> BTreeMap<&HostPattern, Vec<&Arc<Route>>> {
    let hosts = listener.routes.iter().filter_map(|route| route.key().1);
    let mut by_host: BTreeMap<_, Vec<_>> = hosts.map(|host| (host, Vec::new())).collect();
    for route in &listener.routes {
        for host in &route.hostnames {
            if let Some(routes) = by_host.get_mut(host) {
                routes.push(route);
            }
        }
    }
    by_host
}

/// Whether another Ingress's earlier rule for the same path text leaves a rule no request.
fn repeats(later: &Ordered<'_>, earlier: &Ordered<'_>) -> bool {
    let matches_all = earlier.matched.path == PathMatch::Prefix(Arc::default());
    earlier.route.origin != later.route.origin && (matches_all || earlier.matched.path == later.matched.path)
}
