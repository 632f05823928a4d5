//! Lint: configuration that is valid but probably a mistake.

mod certificates;
mod client_ip;
mod ingresses;
mod namespace_budgets;
mod rules;
mod shadowed;
mod unused;

use std::sync::Arc;

use portcullis_api::Diagnostic;
use portcullis_model::Port;
use portcullis_resolve::{Resolved, mesh_fleet};
use portcullis_store::Store;

pub(crate) use certificates::listeners_without_valid_certificate;
pub(crate) use client_ip::peer_address_on_envoy;
pub(crate) use namespace_budgets::unlimited_on_envoy;
pub(crate) use portcullis_controller_core::expiry::{EXPIRY_WARNING_SECONDS, is_automatic};
pub(crate) use rules::{
    BACKEND_DEGRADED, BACKEND_DOWN, CERTIFICATE_EXPIRED, CERTIFICATE_EXPIRES_SOON, EXTERNAL_OBJECT,
    NO_ENDPOINTS, OBJECT_PROBABLY_MISSING, RULES,
};

/// Lints a resolved configuration. `now` is in seconds since the Unix epoch.
pub(crate) fn lint(store: &Store, resolved: &Resolved, now: i64) -> Vec<Diagnostic> {
    let frontends = resolved.model.fleets.get(&mesh_fleet()).into_iter().flat_map(|ports| ports.values());
    let mut found = lint_ports(&resolved.model.ports.values().chain(frontends).collect::<Vec<_>>(), now);
    found.extend(unused::lint(store, resolved));
    found
}

/// The warnings about what these ports serve.
pub(crate) fn lint_ports(ports: &[&Arc<Port>], now: i64) -> Vec<Diagnostic> {
    let mut found = certificates::lint(ports, now);
    found.extend(shadowed::lint(ports));
    found.extend(ingresses::lint(ports));
    found
}

#[cfg(test)]
mod tests;
