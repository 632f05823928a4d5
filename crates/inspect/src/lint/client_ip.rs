//! Warns that Envoy gives gRPC authorization services the wrong client address behind a load balancer.
//!
//! A listener can be configured to read the client's address from a header such as `X-Forwarded-For`. The native proxy
//! sends that address to the authorization service. Envoy sends the address of its TCP peer, which is the load
//! balancer.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath, Kind, ObjectKey};
use portcullis_model::{AuthProtocol, ClientIpSource, ExternalAuth, Listener, ListenerFilters, Model};

use super::rules::PEER_ADDRESS_ON_ENVOY;

/// One warning for each pair of a Gateway that reads the client's address from a header, and a gRPC authorization
/// service that it calls.
pub(crate) fn peer_address_on_envoy(model: &Model) -> Vec<Diagnostic> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let mut services = BTreeSet::new();
    for listener in listeners.filter(|listener| listener.client.client_ip.source != ClientIpSource::Peer) {
        let over_grpc = auths(listener).filter(|auth| auth.protocol == AuthProtocol::Grpc);
        services.extend(over_grpc.map(|auth| (&listener.id.gateway, &auth.origin)));
    }

    let diagnostics = services.into_iter().map(|(gateway, service)| {
        let key = ObjectKey::new(Kind::Gateway, &gateway.namespace, Arc::clone(&gateway.name));
        let message = format!("Envoy sends {service} the load balancer's address as source.address");
        Diagnostic::new(&PEER_ADDRESS_ON_ENVOY, FieldPath::ROOT, message).about(key)
    });
    diagnostics.collect()
}

/// The external authorization services of a listener and of its rules.
fn auths(listener: &Listener) -> impl Iterator<Item = &ExternalAuth> {
    let before_routing = match &listener.filters {
        ListenerFilters::Ask(auths) => auths.as_slice(),
        ListenerFilters::Fail(_) => &[],
    };
    let routes = listener.routes.iter().chain(&listener.grpc_routes);
    before_routing.iter().chain(routes.flat_map(|route| &route.rules).flat_map(|rule| rule.auths()))
}
