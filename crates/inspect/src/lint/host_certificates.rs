//! Warns of route hostnames for which an HTTPS listener has no certificate. Clients of such a host get the listener's
//! default certificate, and reject it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath, Object, Rule};
use portcullis_controller_core::expiry::is_automatic;
use portcullis_controller_core::object_key;
use portcullis_model::{HostPattern, Listener, ListenerProtocol, Port, Route, TlsServer};
use portcullis_resolve::Resolved;
use portcullis_store::Store;

use super::hostnames::ListenersByHost;
use super::rules::{HOST_WITHOUT_CERTIFICATE, PLAINTEXT_HOST_WITHOUT_CERTIFICATE};
use crate::ingresses::is_passed_through;

/// The code of the warning that an Ingress's TLS Secret cannot be used.
const INGRESS_CERTIFICATE_UNUSABLE: &str = "PC0906";

/// One diagnostic for each listener and host.
pub(crate) fn lint(ports: &[&Arc<Port>], store: &Store, resolved: &Resolved) -> Vec<Diagnostic> {
    let listeners = ports.iter().flat_map(|port| &port.listeners);
    let plaintext_listeners =
        listeners.filter(|listener| matches!(listener.protocol, ListenerProtocol::Http));
    let plaintext_routes: BTreeSet<_> =
        plaintext_listeners.flat_map(|listener| &listener.routes).map(|route| route.key()).collect();

    let mut findings = Vec::new();
    for port in ports {
        let by_host = ListenersByHost::new(port);
        for listener in &port.listeners {
            for (host, routes) in hosts_without_certificate(listener) {
                let is_served_elsewhere = by_host.more_specific_than(listener, host).is_some();
                if is_served_elsewhere || routes.iter().any(|route| is_already_reported(route, resolved)) {
                    continue;
                }

                let route_for_tls = routes
                    .iter()
                    .find(|route| is_meant_for_tls(route, plaintext_routes.contains(&route.key()), store));
                findings.push(match route_for_tls {
                    Some(route) => diagnostic(&HOST_WITHOUT_CERTIFICATE, listener, host, Some(route)),
                    None => diagnostic(
                        &PLAINTEXT_HOST_WITHOUT_CERTIFICATE,
                        listener,
                        host,
                        routes.first().copied(),
                    ),
                });
            }
        }
    }
    findings
}

/// Whether the user intends the route to be served over HTTPS.
///
/// Every Ingress is attached to the HTTPS listeners automatically. So an Ingress that has no `tls` section, and is also
/// served in plaintext, may not be meant for HTTPS. Any other route is attached to an HTTPS listener on purpose.
fn is_meant_for_tls(route: &Route, is_served_in_plaintext: bool, store: &Store) -> bool {
    match object_key(&route.origin).and_then(|key| store.get(&key)) {
        Some(Object::Ingress(ingress)) => !ingress.tls.is_empty() || !is_served_in_plaintext,
        _ => true,
    }
}

/// Whether resolution has already warned that the route's certificate cannot be used.
fn is_already_reported(route: &Route, resolved: &Resolved) -> bool {
    let Some(diagnostics) = object_key(&route.origin).and_then(|key| resolved.diagnostics.get(&key)) else {
        return false;
    };
    diagnostics.iter().any(|diagnostic| diagnostic.rule.code == INGRESS_CERTIFICATE_UNUSABLE)
}

fn diagnostic(
    rule: &'static Rule,
    listener: &Listener,
    host: &HostPattern,
    route: Option<&Route>,
) -> Diagnostic {
    // An Ingress is translated to one route per host, and the key of such a route includes that host. An Ingress has
    // its hosts in `spec.rules`, while other routes have them in `spec.hostnames`.
    let is_from_ingress = route.is_some_and(|route| route.key().1.is_some());
    let field = if is_from_ingress { "rules" } else { "hostnames" };
    let message = format!("{} has no certificate for {host}, and presents another", listener.id);
    let object = route.and_then(|route| object_key(&route.origin));
    Diagnostic { object, ..Diagnostic::new(rule, FieldPath::of("spec").field(field), message) }
}

/// The exact hosts that none of a listener's certificates matches, each with the routes that name it. A listener with
/// an exact hostname is left to the lint in `certificates`.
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

/// Whether the hostnames of all certificates are known. They are unknown for an automatic (ACME) certificate, which may
/// not be ordered yet, and for the placeholder that stands in for a Secret that is missing from the files.
fn are_names_known(tls: &TlsServer) -> bool {
    !tls.certificates.is_empty()
        && tls
            .certificates
            .iter()
            .all(|certificate| !certificate.names().is_empty() && !is_automatic(certificate.origin()))
}
