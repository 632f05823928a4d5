//! Namespaces that take hosts from another's wildcard. The Gateway's own namespace may do so, and its wildcards are meant to be overridden.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath};
use portcullis_controller_core::object_key;
use portcullis_model::{HostPattern, Listener, Origin, Port};

use super::rules::WILDCARD_HOST_TAKEN;

/// One warning for each route and each namespace that takes hosts from it.
pub(super) fn lint(ports: &[&Arc<Port>]) -> Vec<Diagnostic> {
    let mut found = BTreeMap::new();
    for port in ports {
        let listed: BTreeSet<&HostPattern> = port
            .listeners
            .iter()
            .filter(|listener| listener.id.listed_host().is_some())
            .map(|listener| &listener.hostname)
            .collect();
        let claims: Vec<_> = port.listeners.iter().flat_map(|listener| tenants_hosts(listener)).collect();
        let mut wildcards: BTreeMap<HostPattern, BTreeMap<&str, &Origin>> = BTreeMap::new();
        for (hosts, route) in claims.iter().filter(|(hosts, _)| matches!(hosts, HostPattern::Suffix(_))) {
            wildcards.entry((*hosts).clone()).or_default().entry(&route.namespace).or_insert(route);
        }

        for (hosts, taker) in claims {
            let Some((wildcard, routes)) =
                hosts.covering().skip(1).find_map(|wider| wildcards.get_key_value(&wider))
            else {
                continue;
            };
            if routes.contains_key(&*taker.namespace) || hosts.covering().any(|name| listed.contains(&name)) {
                continue;
            }
            for route in routes.values() {
                let message =
                    || format!("{taker} takes {hosts} from {wildcard} of namespace {}", route.namespace);
                found.entry((*route, &taker.namespace)).or_insert_with(message);
            }
        }
    }
    let warning = |((route, _), message): ((&Origin, _), String)| {
        Some(Diagnostic::new(&WILDCARD_HOST_TAKEN, FieldPath::of("spec"), message).about(object_key(route)?))
    };
    found.into_iter().filter_map(warning).collect()
}

/// The hosts that each route of another namespace than the Gateway's serves on a listener.
fn tenants_hosts(listener: &Listener) -> impl Iterator<Item = (&HostPattern, &Origin)> {
    let http =
        listener.routes.iter().chain(&listener.grpc_routes).map(|route| (&route.hostnames, &route.origin));
    let l4 = listener.protocol.l4_routes().iter().map(|route| (&route.hostnames, &route.origin));
    let of_tenants = http.chain(l4).filter(|(_, route)| route.namespace != listener.id.gateway.namespace);
    of_tenants.flat_map(move |(hostnames, route)| {
        hostnames.iter().filter_map(move |own| Some((own.meet(&listener.hostname)?, route)))
    })
}
