//! L4 listeners that the allow list of their Gateway's HTTP listeners does not cover.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath};
use portcullis_controller_core::object_key;
use portcullis_model::{AuthorizationAction, Filter, Listener, Port, Protections};

use super::rules::OPEN_BESIDE_ALLOW_LIST;

pub(crate) fn lint(ports: &[&Arc<Port>]) -> Vec<Diagnostic> {
    let listeners = || ports.iter().flat_map(|port| &port.listeners);
    let restricted = listeners().filter(|listener| has_allow_list(listener));
    let by_owner: BTreeMap<_, _> =
        restricted.map(|listener| (&listener.id.owner, &listener.id.name)).collect();

    let found = listeners().filter(|listener| is_open(listener)).filter_map(|open| {
        let other = by_owner.get(&open.id.owner)?;
        let message =
            format!("the listener {} on port {} lacks the allow list of {other}", open.id.name, open.port);
        Some(
            Diagnostic::new(&OPEN_BESIDE_ALLOW_LIST, FieldPath::ROOT, message)
                .about(object_key(&open.id.owner)?),
        )
    });
    found.collect()
}

fn is_open(listener: &Listener) -> bool {
    listener
        .protocol
        .l4_routes()
        .iter()
        .any(|route| !Protections::of_connection(listener, route).restricts_access())
}

/// Whether it forwards requests, and only for some networks.
fn has_allow_list(listener: &Listener) -> bool {
    let rules = listener.routes.iter().chain(&listener.grpc_routes).flat_map(|route| &route.rules);
    let mut forwarding = rules.filter(|rule| !rule.backends().is_empty()).peekable();
    forwarding.peek().is_some() && forwarding.all(|rule| rule.filters.iter().any(is_allow_list))
}

fn is_allow_list(filter: &Filter) -> bool {
    let Filter::Authorization(access) = filter else { return false };
    access.default_action == AuthorizationAction::Deny
        && access.rules.iter().all(|rule| rule.client_networks.is_some())
}
