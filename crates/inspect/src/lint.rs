//! The lints of `portcullis check`: warnings about configuration that is valid, but probably a mistake.
//!
//! The lints run after *resolution*, the step that turns Kubernetes objects into the proxy's configuration (the
//! *model*). Each submodule looks for one kind of mistake, and `rules` defines the diagnostic codes.

pub(crate) mod acknowledgements;
mod auth_prefixes;
mod certificates;
mod client_ip;
mod fleets;
mod foreign_addresses;
mod health_checks;
mod host_certificates;
mod hostnames;
mod namespace_budgets;
mod open_listeners;
pub(crate) mod path_aliases;
mod request_buffers;
mod route_annotations;
mod rules;
mod shadowed;
mod taken_requests;
mod unused;
mod wildcard_hosts;

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::Diagnostic;
use portcullis_model::{Model, Port};
use portcullis_resolve::Resolved;
use portcullis_store::Store;

pub(crate) use certificates::{lint as lint_certificates, listeners_without_valid_certificate};
pub(crate) use client_ip::peer_address_on_envoy;
pub(crate) use fleets::lint as lint_fleets;
pub(crate) use host_certificates::lint as lint_host_certificates;
pub(crate) use namespace_budgets::unlimited_on_envoy;
pub(crate) use open_listeners::lint as lint_open_listeners;
pub(crate) use portcullis_controller_core::expiry::is_automatic;
pub(crate) use rules::{
    BACKEND_DEGRADED, BACKEND_DOWN, BACKEND_UNKNOWN, CERTIFICATE_EXPIRED, CERTIFICATE_EXPIRES_SOON,
    CERTIFICATE_HOSTNAME_MISMATCH, CHECK_FAILS_ALONE, CONNECTIONS_FAIL, ENDPOINT_SLOW, EXTERNAL_OBJECT,
    HOST_WITHOUT_CERTIFICATE, IN_MAINTENANCE, NO_ENDPOINTS, NO_OBJECTS, OBJECT_PROBABLY_MISSING, RULES,
    TRAFFIC_ERRORS, TRAFFIC_REFUSED, TRAFFIC_REJECTED, TRAFFIC_UNCHECKED, TRAFFIC_UNMATCHED, TRAFFIC_WAITING,
};
pub(crate) use unused::NO_MEMBERS_HINT;

/// Lints a resolved configuration. `now` is in seconds since the Unix epoch. See [`lint_ports`] for `existing`.
pub(crate) fn lint(
    store: &Store,
    resolved: &Resolved,
    now: i64,
    existing: &mut Vec<Diagnostic>,
) -> Vec<Diagnostic> {
    let ports = distinct_ports(&resolved.model);
    let mut findings = lint_ports(&ports, store, now, existing);
    findings.extend(lint_tenants(&ports, &resolved.model, store));
    findings.extend(host_certificates::lint(&ports, store, resolved));
    findings.extend(health_checks::lint(&resolved.model));
    findings.extend(route_annotations::lint(store));
    findings.extend(unused::lint(store, resolved));
    findings
}

/// The warnings about namespaces that reach each other's backends or take each other's hosts, on these
/// [distinct ports](distinct_ports).
pub(crate) fn lint_tenants(ports: &[&Arc<Port>], model: &Model, store: &Store) -> Vec<Diagnostic> {
    [foreign_addresses::lint(ports, model, store), wildcard_hosts::lint(ports)].concat()
}

/// The warnings that apply only to the native proxy.
pub(crate) fn lint_for_native(model: &Model) -> Vec<Diagnostic> {
    request_buffers::lint(&distinct_ports(model))
}

/// The warnings about what these [distinct ports](distinct_ports) serve.
///
/// `existing` has the diagnostics that resolution reported, so that no problem is reported twice. Where a lint and such
/// a diagnostic cover the same problem, either the lint stays silent or, if its warning says more, the diagnostic is
/// removed from `existing`.
pub(crate) fn lint_ports(
    ports: &[&Arc<Port>],
    store: &Store,
    now: i64,
    existing: &mut Vec<Diagnostic>,
) -> Vec<Diagnostic> {
    // A *taking* is a case of one rule getting requests that another rule also matches.
    let takings = taken_requests::find(ports);
    let mut findings = certificates::lint(ports, now);
    findings.extend(shadowed::lint(ports, existing));
    findings.extend(open_listeners::lint(ports));
    findings.extend(auth_prefixes::lint(ports));
    findings.extend(takings.diagnostics());
    takings.remove_superseded(existing, store);
    findings
}

/// All ports of a model, including those of its fleets (the groups of proxies deployed for Gateways). A port that
/// appears several times with the same listeners, at other addresses or for HTTP/3, is listed once to avoid duplicate
/// warnings.
pub(crate) fn distinct_ports(model: &Model) -> Vec<&Arc<Port>> {
    let mut ports: Vec<_> = model.ports.values().collect();
    ports.extend(model.fleets.values().flat_map(|ports| ports.values()));

    let mut seen = BTreeSet::new();
    ports.retain(|&port| {
        let listeners: Vec<_> = port.listeners.iter().map(|listener| (&listener.id, listener.port)).collect();
        seen.insert(listeners)
    });
    ports
}

#[cfg(test)]
mod overlap_tests;
#[cfg(test)]
mod tenant_tests;
#[cfg(test)]
mod tests;
