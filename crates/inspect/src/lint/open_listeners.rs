//! Warns of TCP, TLS and UDP listeners that are open to everyone, while the same Gateway's HTTP listener has an IP
//! allow list. The user may believe that the allow list covers the whole Gateway.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath};
use portcullis_controller_core::object_key;
use portcullis_model::{AuthorizationAction, Filter, Listener, Port, Protections};

use super::rules::OPEN_BESIDE_ALLOW_LIST;

/// Warns of each L4 listener that is open to all clients, while an HTTP listener of the same owner has an allow list.
pub(crate) fn lint(ports: &[&Arc<Port>]) -> Vec<Diagnostic> {
    let listeners = || ports.iter().flat_map(|port| &port.listeners);
    let restricted = listeners().filter(|listener| has_allow_list(listener));
    let restricted_by_owner: BTreeMap<_, _> =
        restricted.map(|listener| (&listener.id.owner, &listener.id.name)).collect();

    let mut warnings = Vec::new();
    for open_listener in listeners().filter(|listener| is_open(listener)) {
        let Some(other) = restricted_by_owner.get(&open_listener.id.owner) else { continue };
        let Some(owner) = object_key(&open_listener.id.owner) else { continue };
        let message = format!(
            "the listener {} on port {} lacks the allow list of {other}",
            open_listener.id.name, open_listener.port
        );
        warnings.push(Diagnostic::new(&OPEN_BESIDE_ALLOW_LIST, FieldPath::ROOT, message).about(owner));
    }
    warnings
}

/// Whether the listener has an L4 route that any client may use.
fn is_open(listener: &Listener) -> bool {
    listener
        .protocol
        .l4_routes()
        .iter()
        .any(|route| !Protections::of_connection(listener, route).restricts_access())
}

/// Whether the listener has rules that forward requests, and each of them has an allow list.
fn has_allow_list(listener: &Listener) -> bool {
    let rules = listener.routes.iter().chain(&listener.grpc_routes).flat_map(|route| &route.rules);
    let mut forwarding = rules.filter(|rule| !rule.backends().is_empty()).peekable();
    forwarding.peek().is_some() && forwarding.all(|rule| rule.filters.iter().any(is_allow_list))
}

fn is_allow_list(filter: &Filter) -> bool {
    let Filter::Authorization(authorization) = filter else { return false };
    authorization.default_action == AuthorizationAction::Deny
        && authorization.rules.iter().all(|rule| rule.client_networks.is_some())
}
