//! Traces a TCP or TLS connection, or a UDP datagram, to its listener, route and endpoints.
//!
//! The listener and the route are looked up in the proxy's own tables, so that the result agrees with what the proxy
//! does.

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
use crate::fallbacks::{SKIPPED_BACKEND, can_fall_back};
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
    let listener = select_listener(port, query, explanation)?;
    trace_listener(model, listener, query, explanation)
}

/// Follows the steps from the listener on: TLS handshake, route, authorization and backends.
fn trace_listener(
    model: &Model,
    listener: &Arc<Listener>,
    query: &ConnectionQuery,
    explanation: &mut Explanation,
) -> Result<(), Rejection> {
    explanation.set_listener(listener);
    if matches!(listener.protocol, ListenerProtocol::Https(_) | ListenerProtocol::Http3(_)) {
        let name = &query.host;
        let number = query.port;
        explanation.outcome = Outcome::Respond;
        explanation.message = Some(format!(
            "the listener serves HTTP: explain a request instead, such as https://{name}:{number}/"
        ));
        return Ok(());
    }

    let server_name = query.server_name();
    if query.scheme == Scheme::Tls {
        record_handshake(listener, server_name, explanation)?;
    }

    let table = L4Table::build(listener.protocol.l4_routes(), None, |_| ());
    // TCP and UDP listeners do not read the SNI, so all their routes match.
    let sni = if forwards_everything(listener) { None } else { server_name };
    let winner = table.lookup(sni).map(|entry| &entry.route);
    let losers = table.routes().filter(|route| winner.is_none_or(|winner| !Arc::ptr_eq(winner, route)));
    explanation.losers = losers.map(|route| losing_route(route, winner.map(Arc::as_ref), sni)).collect();

    let route = winner.ok_or_else(|| no_route(listener))?;
    explanation.route = Some(Object::from_origin(&route.origin));
    explanation.served_by = Some((Arc::clone(listener), Arc::clone(route)));
    explanation.policies.extend(route.effective_policies().map(|policy| PolicyView::new(policy)));
    explanation.authorization = route.authorization.as_deref().map(security_filters::authorization);

    if let Some(client) = query.peer
        && !route.allows(client)
    {
        let message = format!("the authorization rules deny {client}");
        return Err(Rejection::closed(Reason::AccessDenied, message));
    }
    explanation.outcome = Outcome::Forward;
    record_backends(model, route, &query.locality, explanation)
}

/// Finds the port that the client reaches, by its number, its transport and, if the URL has one, its IP address. If
/// several ports qualify, the first that has a listener for the query is preferred.
fn reached_port<'m>(model: &'m Model, query: &ConnectionQuery) -> Result<(SocketAddr, &'m Port), Rejection> {
    let mut first_reached = None;
    for (bind, port) in &model.ports {
        let is_reached = Some(bind.port) == query.listener_port()
            && bind.transport == query.scheme.transport()
            && query.server_address().is_none_or(|ip| binds(bind.ip, ip));
        if !is_reached {
            continue;
        }

        let reached = (SocketAddr::new(bind.ip, bind.port), &**port);
        if find_listener(port, query).is_some() {
            return Ok(reached);
        }
        first_reached.get_or_insert(reached);
    }

    first_reached.ok_or_else(|| {
        let transport = query.scheme.transport_name();
        let message = format!("no listener is bound to {transport} port {}", query.port);
        Rejection::closed(Reason::NoListener, message)
    })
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

/// Whether a listener forwards all traffic on its port, whatever the server name, as TCP and UDP listeners do.
pub(super) fn forwards_everything(listener: &Listener) -> bool {
    matches!(listener.protocol, ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_))
}

/// Like `find_listener`, but also records the less specific listeners that lost, and says why if none matches.
fn select_listener<'p>(
    port: &'p Port,
    query: &ConnectionQuery,
    explanation: &mut Explanation,
) -> Result<&'p Arc<Listener>, Rejection> {
    let winner = find_listener(port, query);
    explanation.rival_listeners = match winner {
        Some(winner) => rival_listeners(port, winner, query.server_name()),
        None => Vec::new(),
    };
    winner.ok_or_else(|| no_listener(port, query))
}

/// The other listeners of a port that would take a TLS connection with this server name.
fn rival_listeners(port: &Port, winner: &Listener, server_name: Option<&str>) -> Vec<LosingListener> {
    let mut rivals = Vec::new();
    for listener in &port.listeners {
        let matches_host = server_name.is_some_and(|name| listener.hostname.matches(name))
            || listener.hostname == HostPattern::Any;
        let speaks_tls = !matches!(listener.protocol, ListenerProtocol::Http);

        if matches_host && speaks_tls && listener.id != winner.id {
            let lost = format!("{} is less specific than {}", listener.hostname, winner.hostname);
            rivals.push(LosingListener { listener: ListenerView::new(listener), lost });
        }
    }
    rivals
}

/// Why no listener of a port takes a connection or datagram.
fn no_listener(port: &Port, query: &ConnectionQuery) -> Rejection {
    match (query.scheme, query.server_name()) {
        (Scheme::Tls, Some(name)) => {
            let message = format!("no listener matches the server name {name}: the connection is closed");
            Rejection::closed(Reason::UnknownServerName, message)
        }
        (Scheme::Tls, None) => {
            let message = "a connection without a server name only matches a listener without a hostname";
            Rejection::closed(Reason::UnknownServerName, message.to_owned())
        }
        (scheme, _) => {
            let names: Vec<&str> = port.listeners.iter().map(|listener| listener.protocol.as_str()).collect();
            let protocols = names.join(", ");
            let transport = scheme.transport_name();
            let message = format!("port {} serves {protocols} and has no {transport} listener", query.port);
            Rejection::closed(Reason::NoListener, message)
        }
    }
}

/// Records the listener's TLS mode and certificate. Fails if the listener terminates TLS but has no usable certificate.
fn record_handshake(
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
        listener: Some(ListenerView::new(listener)),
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

/// Describes a route of the listener that does not serve the connection, and why.
fn losing_route(route: &L4Route, winner: Option<&L4Route>, server_name: Option<&str>) -> LosingRoute {
    let hostname = best_hostname(route, server_name);
    let winner_hostname = winner.and_then(|winner| best_hostname(winner, server_name));

    let detail = match (hostname, winner_hostname) {
        (None, _) => "none of its hostnames matches the server name".to_owned(),
        (Some(hostname), Some(winner_hostname)) if hostname != winner_hostname => {
            format!("{hostname} is less specific than {winner_hostname}")
        }
        _ => "only one route can serve, and this one is newer or sorts later by name".to_owned(),
    };
    LosingRoute { route: Object::from_origin(&route.origin), detail }
}

/// The most specific hostname of a route that matches the server name. Without a name, only `*` matches.
fn best_hostname<'r>(route: &'r L4Route, server_name: Option<&str>) -> Option<&'r HostPattern> {
    let matching = route.hostnames.iter().filter(|hostname| match server_name {
        Some(name) => hostname.matches(name),
        None => **hostname == HostPattern::Any,
    });
    matching.max_by_key(|hostname| hostname.rank())
}

/// Records the backends of a route. Fails if none of them gets any connection.
fn record_backends(
    model: &Model,
    route: &L4Route,
    locality: &Locality,
    explanation: &mut Explanation,
) -> Result<(), Rejection> {
    let primaries = route.backends.iter().filter(|backend| !backend.is_fallback);
    let total_weight: u64 = primaries.map(|backend| u64::from(backend.weight)).sum();
    let has_fallback = can_fall_back(model, &route.backends);
    let view = |backend| backend_view(model, backend, total_weight, has_fallback, locality);
    explanation.backends = route.backends.iter().map(view).collect();

    if route.backends.is_empty() {
        return Err(Rejection::closed(Reason::NoBackends, "the route has no backends".to_owned()));
    }
    if total_weight == 0 {
        let message = "no backend of the route has a weight above 0".to_owned();
        return Err(Rejection::closed(Reason::ZeroWeight, message));
    }
    Ok(())
}

/// Describes one backend: its share of `total_weight`, its endpoints, and why it cannot serve, if so.
/// `has_fallback` says whether the route has a fallback that can serve.
fn backend_view(
    model: &Model,
    backend: &WeightedBackend,
    total_weight: u64,
    has_fallback: bool,
    locality: &Locality,
) -> BackendView {
    let endpoints = match &backend.target {
        Target::Cluster(key) => model.endpoints.get(&key.endpoints).map(|all| endpoint_views(all, locality)),
        Target::Fail(_) => None,
    };
    let endpoints = endpoints.unwrap_or_default();

    let (reason, message) = match &backend.target {
        Target::Fail(Failure { reason, message, .. }) => {
            (Some(reason.as_str()), Some(message.as_ref().to_owned()))
        }
        Target::Cluster(_) if endpoints.iter().any(|endpoint| endpoint.used) => (None, None),
        Target::Cluster(_) if has_fallback => (None, Some(SKIPPED_BACKEND.to_owned())),
        Target::Cluster(_) => {
            (Some(Reason::NoEndpoint.as_str()), Some("it has no available endpoint".to_owned()))
        }
    };

    BackendView {
        object: Object::from_origin(&backend.origin),
        port: backend.port,
        weight: backend.weight,
        fallback: backend.is_fallback,
        share: if backend.is_fallback {
            0.0
        } else {
            f64::from(backend.weight) * 100.0 / (total_weight.max(1) as f64)
        },
        endpoints,
        reason,
        message,
    }
}
