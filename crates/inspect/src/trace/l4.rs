//! Traces a TCP or TLS connection, or a UDP datagram, to its listener, route and endpoints.
//!
//! As for requests, the proxy's own tables decide.

mod explanation;
mod query;
mod request;

use std::net::SocketAddr;
use std::sync::Arc;

use portcullis_model::{
    Failure, HostPattern, L4Route, Listener, ListenerProtocol, Locality, Model, Port, Reason, Target,
    WeightedBackend,
};
use portcullis_routing::{L4Table, PortTable};

use super::action::endpoint_views;
use super::explanation::{ListenerView, LosingListener, Object, Outcome, Rejection, Tls};
use super::listeners::{binds, certificate};
use super::security_filters;
use crate::effective_policies::PolicyView;
use explanation::LosingRoute;
pub(crate) use explanation::{BackendView, Explanation, TlsMode};
pub use query::ConnectionQuery;
use query::Scheme;
pub(super) use request::trace_request;

/// Explains what happens to a connection or datagram.
pub(crate) fn explain(model: &Model, query: &ConnectionQuery) -> Explanation {
    let mut explanation = Explanation::new(query);
    if let Err(rejection) = trace(model, query, &mut explanation) {
        explanation.reject(&rejection);
    }
    explanation
}

/// Follows the proxy's steps (port, listener, TLS handshake, route, backends) and records each in `explanation`.
fn trace(model: &Model, query: &ConnectionQuery, explanation: &mut Explanation) -> Result<(), Rejection> {
    let (address, port) = reached_port(model, query)?;
    explanation.address = Some(address.to_string());
    let listener = listener(port, query, explanation)?;
    trace_listener(model, listener, query, explanation)
}

fn trace_listener(
    model: &Model,
    listener: &Arc<Listener>,
    query: &ConnectionQuery,
    explanation: &mut Explanation,
) -> Result<(), Rejection> {
    explanation.set_listener(listener);
    if matches!(listener.protocol, ListenerProtocol::Https(_) | ListenerProtocol::Http3(_)) {
        let (name, number) = (&query.host, query.port);
        explanation.outcome = Outcome::Respond;
        explanation.message = Some(format!(
            "the listener serves HTTP: explain a request instead, such as https://{name}:{number}/"
        ));
        return Ok(());
    }
    let server_name = query.server_name();
    if query.scheme == Scheme::Tls {
        handshake(listener, server_name, explanation)?;
    }
    let table = L4Table::build(listener.protocol.l4_routes(), None, |_| ());
    // TCP and UDP listeners do not read the SNI, so all their routes match.
    let sni = server_name.filter(|_| !forwards_everything(listener));
    let route = table.lookup(sni).map(|entry| &entry.route);
    explanation.losers = table
        .routes()
        .filter(|other| route.is_none_or(|route| !Arc::ptr_eq(route, other)))
        .map(|other| LosingRoute {
            route: Object::of(&other.origin),
            detail: loss_reason(other, route.map(|it| &**it), sni),
        })
        .collect();
    let route = route.ok_or_else(|| no_route(listener))?;
    explanation.route = Some(Object::of(&route.origin));
    explanation.served_by = Some((Arc::clone(listener), Arc::clone(route)));
    explanation.policies.extend(route.effective_policies().map(|policy| PolicyView::new(policy)));
    explanation.authorization = route.authorization.as_deref().map(security_filters::authorization);
    if let Some(client) = query.peer.filter(|client| !route.allows(*client)) {
        return Err(Rejection::closed(
            Reason::AccessDenied,
            format!("the authorization rules deny {client}"),
        ));
    }
    explanation.outcome = Outcome::Forward;
    record_backends(model, route, &query.locality, explanation)
}

/// Finds the port by number, transport and, if the URL has one, IP address. Prefers one with a matching listener.
fn reached_port<'m>(model: &'m Model, query: &ConnectionQuery) -> Result<(SocketAddr, &'m Port), Rejection> {
    let reached = model.ports.iter().filter(|(bind, _)| {
        Some(bind.port) == query.listener_port()
            && bind.transport == query.scheme.transport()
            && query.server_address().is_none_or(|ip| binds(bind.ip, ip))
    });
    let mut reached = reached.map(|(bind, port)| (SocketAddr::new(bind.ip, bind.port), &**port));
    let has_listener = |(_, port): &(SocketAddr, &Port)| find_listener(port, query).is_some();
    let first = reached.next().ok_or_else(|| {
        let what = query.scheme.transport_name();
        let message = format!("no listener is bound to {what} port {}", query.port);
        Rejection::closed(Reason::NoListener, message)
    })?;
    if has_listener(&first) { Ok(first) } else { Ok(reached.find(has_listener).unwrap_or(first)) }
}

/// The listener that handles a connection or datagram.
fn find_listener<'p>(port: &'p Port, query: &ConnectionQuery) -> Option<&'p Arc<Listener>> {
    if let Some(catch_all) = port.listeners.iter().find(|listener| forwards_everything(listener)) {
        return Some(catch_all);
    }
    if query.scheme != Scheme::Tls {
        return None;
    }
    let table = PortTable::build(port, |_, _, _| ());
    let id = &table.listener_for_sni(query.server_name())?.listener().id;
    port.listeners.iter().find(|listener| listener.id == *id)
}

/// Whether a listener forwards all traffic on its port.
pub(super) fn forwards_everything(listener: &Listener) -> bool {
    matches!(listener.protocol, ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_))
}

/// Like `find_listener`, but also records the less specific listeners that lost, and says why if none matches.
fn listener<'p>(
    port: &'p Port,
    query: &ConnectionQuery,
    explanation: &mut Explanation,
) -> Result<&'p Arc<Listener>, Rejection> {
    let found = find_listener(port, query);
    let name = query.server_name();
    let other_listeners = port.listeners.iter().filter(|other_listener| {
        let matches_host = name.is_some_and(|name| other_listener.hostname.matches(name))
            || other_listener.hostname == HostPattern::Any;
        let speaks_tls = !matches!(other_listener.protocol, ListenerProtocol::Http);
        matches_host && speaks_tls && found.is_some_and(|found| found.id != other_listener.id)
    });
    explanation.rival_listeners = other_listeners
        .map(|other_listener| {
            let winner = found.map(|found| found.hostname.to_string()).unwrap_or_default();
            let lost = format!("{} is less specific than {winner}", other_listener.hostname);
            LosingListener { listener: ListenerView::of(other_listener), lost }
        })
        .collect();
    found.ok_or_else(|| match (query.scheme, name) {
        (Scheme::Tls, Some(name)) => {
            let message = format!("no listener matches the server name {name}: the connection is closed");
            Rejection::closed(Reason::UnknownServerName, message)
        }
        (Scheme::Tls, None) => {
            let message = "a connection without a server name only matches a listener without a hostname";
            Rejection::closed(Reason::UnknownServerName, message.to_owned())
        }
        (scheme, _) => {
            let protocols: Vec<&str> = port.listeners.iter().map(|one| one.protocol.as_str()).collect();
            let (protocols, transport) = (protocols.join(", "), scheme.transport_name());
            let message = format!("port {} serves {protocols} and has no {transport} listener", query.port);
            Rejection::closed(Reason::NoListener, message)
        }
    })
}

/// Records the listener's TLS mode and certificate.
fn handshake(
    listener: &Listener,
    server_name: Option<&str>,
    explanation: &mut Explanation,
) -> Result<(), Rejection> {
    explanation.tls_mode = Some(match &listener.protocol {
        ListenerProtocol::TlsTerminate(..) => TlsMode::Terminate,
        _ => TlsMode::Passthrough,
    });
    explanation.tls = Some(Tls {
        server_name: server_name.map(str::to_owned),
        listener: Some(ListenerView::of(listener)),
        certificate: certificate(listener, server_name),
        acme_error: None,
    });
    if explanation.tls_mode == Some(TlsMode::Terminate) && listener.protocol.tls().is_none() {
        let message = format!("listener {} has no usable certificate: the handshake fails", listener.id);
        return Err(Rejection::closed(Reason::NoCertificate, message));
    }
    Ok(())
}

fn no_route(listener: &Listener) -> Rejection {
    let message = match listener.protocol.l4_routes().len() {
        0 => format!("no route is attached to listener {}", listener.id),
        _ => format!("no route of listener {} has a hostname that matches the server name", listener.id),
    };
    Rejection::closed(Reason::NoRule, message)
}

/// Why a route lost.
fn loss_reason(route: &L4Route, winner: Option<&L4Route>, server_name: Option<&str>) -> String {
    let best = |route: &L4Route| {
        let matching = route
            .hostnames
            .iter()
            .filter(|host| server_name.map_or(**host == HostPattern::Any, |name| host.matches(name)));
        matching.max_by_key(|host| host.rank()).cloned()
    };
    // The most specific matching hostname of this route, and that of the winner.
    match (best(route), winner.and_then(best)) {
        (None, _) => "none of its hostnames matches the server name".to_owned(),
        (Some(hostname), Some(other)) if hostname != other => {
            format!("{hostname} is less specific than {other}")
        }
        _ => "only one route can serve, and this one is newer or sorts later by name".to_owned(),
    }
}

/// Records the backends of a route.
fn record_backends(
    model: &Model,
    route: &L4Route,
    locality: &Locality,
    explanation: &mut Explanation,
) -> Result<(), Rejection> {
    let primaries = route.backends.iter().filter(|backend| !backend.is_fallback);
    let total: u64 = primaries.map(|backend| u64::from(backend.weight)).sum();
    explanation.backends =
        route.backends.iter().map(|backend| view(model, backend, total, locality)).collect();
    match (route.backends.len(), total) {
        (0, _) => Err(Rejection::closed(Reason::NoBackends, "the route has no backends".to_owned())),
        (_, 0) => {
            let message = "no backend of the route has a weight above 0".to_owned();
            Err(Rejection::closed(Reason::ZeroWeight, message))
        }
        _ => Ok(()),
    }
}

fn view(model: &Model, backend: &WeightedBackend, total: u64, locality: &Locality) -> BackendView {
    let endpoints = match &backend.target {
        Target::Cluster(key) => model.endpoints.get(&key.endpoints).map(|all| endpoint_views(all, locality)),
        Target::Fail(_) => None,
    };
    let endpoints = endpoints.unwrap_or_default();
    let (reason, message) = match &backend.target {
        Target::Fail(Failure { reason, message, .. }) => {
            (Some(reason.as_str()), Some(message.as_ref().to_owned()))
        }
        Target::Cluster(_) if !endpoints.iter().any(|endpoint| endpoint.used) => {
            (Some(Reason::NoEndpoint.as_str()), Some("it has no available endpoint".to_owned()))
        }
        Target::Cluster(_) => (None, None),
    };
    BackendView {
        object: Object::of(&backend.origin),
        port: backend.port,
        weight: backend.weight,
        fallback: backend.is_fallback,
        share: if backend.is_fallback {
            0.0
        } else {
            f64::from(backend.weight) * 100.0 / (total.max(1) as f64)
        },
        endpoints,
        reason,
        message,
    }
}
