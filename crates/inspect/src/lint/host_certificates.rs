//! Hosts for which an HTTPS listener has no certificate, so that clients get its default one and reject it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath, Object};
use portcullis_controller_core::expiry::is_automatic;
use portcullis_controller_core::object_key;
use portcullis_model::{HostPattern, Listener, ListenerProtocol, Port, Route, TlsServer};
use portcullis_resolve::Resolved;
use portcullis_store::Store;

use super::hostnames::ListenersByHost;
use super::rules::{HOST_WITHOUT_CERTIFICATE, PLAINTEXT_HOST_WITHOUT_CERTIFICATE};
use crate::ingresses::is_passed_through;

/// Resolution's warning about a Secret of an Ingress that cannot be used.
const INGRESS_CERTIFICATE_UNUSABLE: &str = "PC0906";

/// One diagnostic for each listener and host.
pub(crate) fn lint(ports: &[&Arc<Port>], store: &Store, resolved: &Resolved) -> Vec<Diagnostic> {
    let listeners = ports.iter().flat_map(|port| &port.listeners);
    let plaintext = listeners.filter(|listener| matches!(listener.protocol, ListenerProtocol::Http));
    let plaintext: BTreeSet<_> = plaintext.flat_map(|it| &it.routes).map(|route| route.key()).collect();
    // Every Ingress is attached to the HTTPS listeners, whether or not it is meant for them.
    let needs_tls = |route: &Route| match object_key(&route.origin).and_then(|key| store.get(&key)) {
        Some(Object::Ingress(ingress)) => !ingress.tls.is_empty() || !plaintext.contains(&route.key()),
        _ => true,
    };
    let is_reported = |route: &&Route| {
        let found = object_key(&route.origin).and_then(|key| resolved.diagnostics.get(&key));
        found.is_some_and(|found| found.iter().any(|one| one.rule.code == INGRESS_CERTIFICATE_UNUSABLE))
    };
    let mut found = Vec::new();
    for port in ports {
        let by_host = ListenersByHost::of(port);
        for listener in &port.listeners {
            for (host, routes) in hosts_without_certificate(listener) {
                if by_host.instead_of(listener, host).is_some() || routes.iter().any(is_reported) {
                    continue;
                }
                let (rule, route) = match routes.iter().find(|route| needs_tls(route)) {
                    Some(route) => (&HOST_WITHOUT_CERTIFICATE, Some(route)),
                    None => (&PLAINTEXT_HOST_WITHOUT_CERTIFICATE, routes.first()),
                };
                let field =
                    if route.is_some_and(|route| route.key().1.is_some()) { "rules" } else { "hostnames" };
                let message = format!("{} has no certificate for {host}, and presents another", listener.id);
                let object = route.and_then(|route| object_key(&route.origin));
                found.push(Diagnostic {
                    object,
                    ..Diagnostic::new(rule, FieldPath::of("spec").field(field), message)
                });
            }
        }
    }
    found
}

/// With the routes that name them. The exact hostname of a listener is left to `certificates`.
fn hosts_without_certificate(listener: &Listener) -> BTreeMap<&HostPattern, Vec<&Route>> {
    let mut by_host: BTreeMap<_, Vec<&Route>> = BTreeMap::new();
    let ListenerProtocol::Https(Some(tls)) = &listener.protocol else { return by_host };
    if matches!(listener.hostname, HostPattern::Exact(_)) || !are_names_known(tls) {
        return by_host;
    }
    let routes = listener.routes.iter().chain(&listener.grpc_routes);
    for route in routes.filter(|route| !route.rules.iter().any(|rule| is_passed_through(rule))) {
        for host in route.hostnames.iter().filter(|host| host.intersects(&listener.hostname)) {
            let HostPattern::Exact(name) = host else { continue };
            let mut certificates = tls.host_certificate(host).into_iter().chain(&tls.certificates);
            if !certificates.any(|certificate| certificate.rank_for(name.as_str()).is_some()) {
                by_host.entry(host).or_default().push(route);
            }
        }
    }
    by_host
}

/// An automatic certificate may not be ordered yet, and the placeholder for a cluster's Secret has no names.
fn are_names_known(tls: &TlsServer) -> bool {
    !tls.certificates.is_empty()
        && tls.certificates.iter().all(|it| !it.names().is_empty() && !is_automatic(it.origin()))
}
