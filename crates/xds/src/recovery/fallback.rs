//! Replacements for listeners and route tables that Envoy rejects as a whole.
//!
//! After a rejection, Envoy keeps the previous version. That is fine unless the rejected version *protects* more traffic,
//! for example by adding authentication or client certificate validation. The previous version would serve that traffic
//! unprotected. So Envoy is then sent the previous version with the affected Gateway listeners *closed*: they refuse their
//! connections, or respond 500.
//!
//! Source: `docs/reference/semantics.md`, on failing closed.

use std::collections::HashMap;
use std::sync::Arc;

use portcullis_ads::Resource;
use portcullis_ads::recovery::{Fallback, ListenerRecovery};
use portcullis_model::{
    AccessLog, Action, ClientMode, Failure, FailureReason, Listener, ListenerFilters, ListenerProtocol, Rule,
    Target, TlsOptions, TlsServer,
};

use crate::listeners::ListenerSource;
use crate::names::tls_listener;
use crate::routes::TableSource;

impl ListenerRecovery for ListenerSource {
    /// Removes the log file that Envoy cannot open. If the message names none, removes all access logs, because a
    /// format or a condition may be at fault.
    fn without_logs(&self, nack_message: &str) -> Option<Arc<Resource>> {
        self.rebuild_with(|listener| without_named_log_files(listener, nack_message))
            .or_else(|| self.rebuild_with(without_any_logs))
    }

    /// What to serve when this Envoy listener is rejected. The result is the `accepted` version, in which each Gateway
    /// listener is closed if the rejected version makes it stricter.
    ///
    /// If the accepted version is unknown, there is nothing to compare with. The Envoy listener is then removed if the
    /// rejected TLS settings are stricter than the defaults.
    fn fallback(&self, accepted: Option<&Resource>) -> Fallback {
        let Some(last_good) = accepted.and_then(Resource::listener_recovery::<ListenerSource>) else {
            return if has_stricter_tls_than_default(self) { Fallback::Removed } else { Fallback::LastGood };
        };

        // The two versions of a Gateway listener are paired by hostname and protocol.
        let rejected_protocols: HashMap<_, _> = self
            .port
            .listeners
            .iter()
            .map(|listener| ((&listener.hostname, listener.protocol.as_str()), &listener.protocol))
            .collect();
        let closed = last_good.rebuild_with(|listener| {
            let rejected_protocol =
                rejected_protocols.get(&(&listener.hostname, listener.protocol.as_str()))?;
            if !rejects_more_connections(rejected_protocol, &listener.protocol) {
                return None;
            }
            Some(Listener { protocol: without_connections(&listener.protocol), ..listener.clone() })
        });
        closed.map_or(Fallback::LastGood, Fallback::Closed)
    }
}

/// A listener without the log files that a NACK's message names. `None` if it has none of them.
fn without_named_log_files(listener: &Listener, nack_message: &str) -> Option<Listener> {
    let is_named = |file: &Arc<str>| nack_message.contains(&format!("file '{file}'"));
    if !listener.access_logs.iter().any(|log| log.files.iter().any(is_named)) {
        return None;
    }

    let access_logs = listener.access_logs.iter().map(|log| AccessLog {
        files: log.files.iter().filter(|file| !is_named(file)).cloned().collect(),
        ..log.clone()
    });
    Some(Listener { access_logs: access_logs.collect(), ..listener.clone() })
}

/// A listener without its access logs. `None` if it has none.
fn without_any_logs(listener: &Listener) -> Option<Listener> {
    if listener.access_logs.is_empty() {
        return None;
    }
    Some(Listener { access_logs: Arc::default(), ..listener.clone() })
}

/// Whether any Gateway listener of an Envoy listener may reject clients that the default TLS settings accept.
fn has_stricter_tls_than_default(source: &ListenerSource) -> bool {
    let default_tls = TlsServer {
        by_host: Arc::default(),
        certificates: Vec::new(),
        options: TlsOptions::default(),
        clients: None,
    };
    let mut servers = source.port.listeners.iter().filter_map(|listener| listener.protocol.tls());
    servers.any(|server| is_stricter(server, &default_tls))
}

/// Whether a listener may close connections that its earlier version serves. That is so if its TLS settings are stricter, or
/// if a new or changed TCP, TLS or UDP route has authorization rules or no valid backend.
fn rejects_more_connections(protocol: &ListenerProtocol, earlier: &ListenerProtocol) -> bool {
    // A listener that has lost its certificates rejects every connection.
    if let Some(earlier_server) = earlier.tls()
        && protocol.tls().is_none_or(|server| is_stricter(server, earlier_server))
    {
        return true;
    }

    let mut changed_routes = protocol.l4_routes().iter().filter(|route| !earlier.l4_routes().contains(route));
    changed_routes.any(|route| {
        route.authorization.is_some()
            || route.backends.iter().all(|backend| matches!(backend.target, Target::Fail(_)))
    })
}

/// Whether a TLS server may reject clients that an earlier one accepts, by certificate or TLS version.
fn is_stricter(server: &TlsServer, earlier: &TlsServer) -> bool {
    let enforces_validation =
        server.clients.as_ref().is_some_and(|clients| clients.mode != ClientMode::AllowInsecureFallback);
    let has_new_validation = enforces_validation && server.clients != earlier.clients;
    has_new_validation || server.options.min_version > earlier.options.min_version
}

/// The same protocol without TLS settings or L4 routes, so that it serves no connection. Plain HTTP is unchanged.
fn without_connections(protocol: &ListenerProtocol) -> ListenerProtocol {
    match protocol {
        // Plaintext HTTP has no protection on the connection. Its route table protects its requests.
        ListenerProtocol::Http => ListenerProtocol::Http,
        ListenerProtocol::Https(_) => ListenerProtocol::Https(None),
        ListenerProtocol::Http3(_) => ListenerProtocol::Http3(None),
        ListenerProtocol::TlsTerminate(..) => ListenerProtocol::TlsTerminate(None, Vec::new()),
        ListenerProtocol::TlsPassthrough(_) => ListenerProtocol::TlsPassthrough(Vec::new()),
        ListenerProtocol::Tcp(_) => ListenerProtocol::Tcp(Vec::new()),
        ListenerProtocol::Udp(_) => ListenerProtocol::Udp(Vec::new()),
    }
}

/// The replacement for a route table that Envoy rejected as a whole. `None` if Envoy can keep its `last_good` table.
///
/// The replacement is the `last_good` table with these changes:
///
/// - A listener responds 500 to every request if the rejected table adds protection to it: access control, or a rule that
///   fails closed.
/// - The port's hostnames and each listener's client validation are those of the rejected table. They decide which
///   requests get 421 (Misdirected Request), and so must agree with the Envoy listener.
pub(crate) fn table(rejected: &TableSource, last_good: Option<&TableSource>) -> Option<TableSource> {
    let mut earlier_by_hostname = HashMap::new();
    if let Some(last_good) = last_good {
        earlier_by_hostname.extend(last_good.listeners.iter().map(|listener| (&listener.hostname, listener)));
    }

    let mut differs_from_last_good =
        last_good.is_some_and(|last_good| last_good.port_hostnames != rejected.port_hostnames);
    let mut listeners = Vec::new();
    for listener in &rejected.listeners {
        let earlier = earlier_by_hostname.get(&listener.hostname).copied();
        if listener_protects_more(listener, earlier.map(Arc::as_ref)) {
            differs_from_last_good = true;
            listeners.push(Arc::new(failing_listener(listener)));
            continue;
        }

        // A new listener that protects nothing is left out.
        let Some(earlier) = earlier else { continue };
        if has_changed_connection_identity(listener, earlier) {
            // The routes stay, but only for connections that the current client validation accepted.
            differs_from_last_good = true;
            let protocol = listener.protocol.clone();
            listeners.push(Arc::new(Listener { protocol, ..Listener::clone(earlier) }));
        } else {
            listeners.push(Arc::clone(earlier));
        }
    }

    if !differs_from_last_good {
        return None;
    }
    Some(TableSource {
        listeners,
        port_hostnames: Arc::clone(&rejected.port_hostnames),
        scheme: rejected.scheme,
        upstream_scope: rejected.upstream_scope.clone(),
        clusters: last_good.map_or_default(|last_good| last_good.clusters.clone()),
    })
}

/// Whether a listener's client validation has changed, as shown by `tls_listener`: the value that marks each of its
/// connections, and includes the requirements on client certificates. Requests on connections that were accepted under the
/// earlier validation must then get 421.
fn has_changed_connection_identity(listener: &Listener, earlier: &Listener) -> bool {
    listener.id == earlier.id && tls_listener(listener) != tls_listener(earlier)
}

/// A copy of a listener that has no routes, and responds 500 to every request.
fn failing_listener(listener: &Listener) -> Listener {
    let failure = Failure { status: 500, reason: FailureReason::FilterUnresolved, message: Arc::default() };
    let (routes, grpc_routes) = Default::default();
    Listener { filters: ListenerFilters::Fail(failure), routes, grpc_routes, ..listener.clone() }
}

/// Whether a listener has new or changed filters, or a rule that protects more than its `earlier` version.
fn listener_protects_more(listener: &Listener, earlier: Option<&Listener>) -> bool {
    if !listener.filters.is_empty() && earlier.is_none_or(|earlier| earlier.filters != listener.filters) {
        return true;
    }

    let mut earlier_routes = HashMap::new();
    if let Some(earlier) = earlier {
        earlier_routes
            .extend(earlier.routes.iter().chain(&earlier.grpc_routes).map(|route| (route.key(), route)));
    }

    for route in listener.routes.iter().chain(&listener.grpc_routes) {
        // With other hostnames, the earlier route's rules protected other requests.
        let earlier_route =
            earlier_routes.get(&route.key()).filter(|candidate| candidate.hostnames == route.hostnames);
        for rule in &route.rules {
            let earlier_rule =
                earlier_route.and_then(|earlier| earlier.rules.iter().find(|earlier| earlier.id == rule.id));
            if protects_more(rule, earlier_rule.map(Arc::as_ref)) {
                return true;
            }
        }
    }
    false
}

/// Whether a rule has access control, and its earlier version may let requests through that the rule would stop. A rule
/// has access control if one of its filters enforces it, or if the rule fails closed.
///
/// Rate limits do not count. A limit on a Gateway applies to all its rules, so after such a limit is added, one rejected rule
/// would close all the others.
pub(crate) fn protects_more(rule: &Rule, earlier: Option<&Rule>) -> bool {
    if !rule.has_access_control() {
        return false;
    }
    let Some(earlier) = earlier else { return true };
    if earlier.matches != rule.matches {
        return true;
    }

    // An earlier version that fails lets no request through.
    if matches!(earlier.action, Action::Fail(_)) {
        return false;
    }
    !earlier.conditional_access_controls().eq(rule.conditional_access_controls())
}

#[cfg(test)]
mod tests {
    use portcullis_model::ClientMode::{AllowInsecureFallback, AllowValidOnly, RequireAny, VerifyIfGiven};
    use portcullis_model::{CaSet, CertificateChecks, ClientValidation};
    use portcullis_testkit::ListenerBuilder;
    use portcullis_testkit::model::origin;

    use super::*;
    use crate::routes::Scheme;

    /// HTTPS with this client validation, which may pin a certificate.
    fn https(mode: Option<ClientMode>, is_pinned: bool) -> ListenerProtocol {
        let certificate_hashes = is_pinned.then_some([1; 32]).into_iter().collect();
        let checks = Arc::new(CertificateChecks { certificate_hashes, ..CertificateChecks::default() });
        let clients = mode
            .map(|mode| Arc::new(ClientValidation { mode, authorities: Arc::new(CaSet::empty()), checks }));
        let server = TlsServer {
            by_host: Arc::default(),
            certificates: Vec::new(),
            options: TlsOptions::default(),
            clients,
        };
        ListenerProtocol::Https(Some(Arc::new(server)))
    }

    #[test]
    fn a_rejected_listener_is_closed_if_it_would_reject_more_certificates() {
        for (earlier, mode, is_pinned, is_closed) in [
            (None, VerifyIfGiven, false, true),
            (None, RequireAny, false, true),
            (None, AllowInsecureFallback, true, false),
            (Some(AllowValidOnly), AllowValidOnly, true, true),
            (Some(AllowValidOnly), AllowValidOnly, false, false),
        ] {
            let rejects_more =
                rejects_more_connections(&https(Some(mode), is_pinned), &https(earlier, false));
            assert_eq!(rejects_more, is_closed, "{earlier:?} to {mode:?}, pinned: {is_pinned}");
        }
    }

    #[test]
    fn the_replacement_of_a_rejected_table_has_the_current_client_validation() {
        let [last_good, rejected] = [false, true].map(|is_pinned| {
            let listener = ListenerBuilder::new(origin("Gateway", "web"), "web");
            TableSource {
                listeners: vec![listener.protocol(https(Some(AllowValidOnly), is_pinned)).build()],
                port_hostnames: Arc::default(),
                scheme: Scheme { tls: true, port_offset: 0 },
                upstream_scope: portcullis_model::UpstreamScope::default(),
                clusters: Vec::new(),
            }
        });
        assert_eq!(table(&rejected, Some(&last_good)).unwrap().listeners, rejected.listeners);
        assert!(table(&last_good, Some(&last_good)).is_none());
    }
}
