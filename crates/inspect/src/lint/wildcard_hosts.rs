//! Warns when one namespace takes a host away from another namespace's wildcard.
//!
//! If namespace A has a route for `*.example.com`, namespace B can add a route for `shop.example.com`. The more
//! specific hostname wins, so B gets that host's traffic.
//!
//! Only *tenants* are checked, which are the namespaces other than the Gateway's. The Gateway's own namespace is
//! trusted to take hosts, and its wildcards are meant as defaults that tenants override.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath};
use portcullis_controller_core::object_key;
use portcullis_model::{HostPattern, Listener, Origin, Port};

use super::rules::WILDCARD_HOST_TAKEN;

/// The first message for each route that loses hosts, and each namespace that takes them.
type Takings<'m> = BTreeMap<(&'m Origin, &'m str), String>;

/// One warning for each route and each namespace that takes hosts from it.
pub(super) fn lint(ports: &[&Arc<Port>]) -> Vec<Diagnostic> {
    let mut takings = Takings::new();
    for port in ports {
        add_takings(port, &mut takings);
    }

    let mut warnings = Vec::new();
    for ((route, _), message) in takings {
        if let Some(route) = object_key(route) {
            warnings.push(Diagnostic::new(&WILDCARD_HOST_TAKEN, FieldPath::of("spec"), message).about(route));
        }
    }
    warnings
}

fn add_takings<'m>(port: &'m Port, takings: &mut Takings<'m>) {
    // A Gateway can list the namespaces that own a host. No warning is needed for such a host, because the list already
    // decides who may serve it. Each listed host has a generated listener of its own.
    let hosts_with_owners: BTreeSet<&HostPattern> = port
        .listeners
        .iter()
        .filter(|listener| listener.id.listed_host().is_some())
        .map(|listener| &listener.hostname)
        .collect();

    // Each hostname that a tenant serves on this port, with its route.
    let claims: Vec<_> = port.listeners.iter().flat_map(|listener| tenant_hosts(listener)).collect();

    // For each wildcard, the first route of each namespace that serves it.
    let mut wildcards: BTreeMap<HostPattern, BTreeMap<&str, &Origin>> = BTreeMap::new();
    for (hosts, route) in claims.iter().filter(|(hosts, _)| matches!(hosts, HostPattern::Suffix(_))) {
        wildcards.entry((*hosts).clone()).or_default().entry(&route.namespace).or_insert(route);
    }

    for (hosts, taker) in claims {
        // `covering` yields `hosts` itself and then ever broader wildcards, so skip the first.
        let nearest_wildcard = hosts.covering().skip(1).find_map(|wider| wildcards.get_key_value(&wider));
        let Some((wildcard, routes)) = nearest_wildcard else { continue };

        let serves_wildcard_too = routes.contains_key(&*taker.namespace);
        if serves_wildcard_too || hosts.covering().any(|name| hosts_with_owners.contains(&name)) {
            continue;
        }
        for route in routes.values() {
            let message =
                || format!("{taker} takes {hosts} from {wildcard} of namespace {}", route.namespace);
            takings.entry((*route, &*taker.namespace)).or_insert_with(message);
        }
    }
}

/// The hosts that tenants serve on a listener, each with its route.
fn tenant_hosts(listener: &Listener) -> Vec<(&HostPattern, &Origin)> {
    let http =
        listener.routes.iter().chain(&listener.grpc_routes).map(|route| (&route.hostnames, &route.origin));
    let l4 = listener.protocol.l4_routes().iter().map(|route| (&route.hostnames, &route.origin));

    let mut claims = Vec::new();
    for (hostnames, route) in http.chain(l4) {
        if route.namespace == listener.id.gateway.namespace {
            continue;
        }
        for hosts in hostnames.iter().filter_map(|hostname| hostname.meet(&listener.hostname)) {
            claims.push((hosts, route));
        }
    }
    claims
}
