//! Traces an HTTP request that arrives at a TCP or TLS listener, which forwards the connection without reading requests.

use std::sync::Arc;

use portcullis_model::{Listener, Model, Reason};

use super::query::Scheme;
use super::{ConnectionQuery, Explanation as ConnectionExplanation, forwards_everything, trace_listener};
use crate::trace::explanation::{BackendView, Explanation, Outcome, Rejection, RuleView};
use crate::trace::{RequestQuery, l4_protected_by};

/// Traces the request's connection, and records its route and backends in the request's explanation.
pub(crate) fn trace_request(
    model: &Model,
    listener: &Arc<Listener>,
    query: &RequestQuery,
    explanation: &mut Explanation,
) -> Result<(), Rejection> {
    let connection = ConnectionQuery {
        scheme: if forwards_everything(listener) { Scheme::Tcp } else { Scheme::Tls },
        host: query.server.clone(),
        port: query.port,
        port_offset: query.port_offset,
        locality: query.locality.clone(),
        client: None,
        peer: query.peer,
    };

    let mut connection_explanation = ConnectionExplanation::new(&connection);
    let traced = trace_listener(model, listener, &connection, &mut connection_explanation);
    explanation.set_listener(listener);
    copy_route(&connection_explanation, explanation);
    let protections = connection_explanation.served_by.as_ref().map(|(_, route)| l4_protected_by(route));
    explanation.connection = Some(Box::new(connection_explanation));

    explanation.client_address = query.peer;

    // A denied connection ends at the `?` below, so record here which policies denied it.
    if traced.as_ref().is_err_and(|rejection| rejection.reason == Reason::AccessDenied) {
        explanation.protected_by.clone_from(&protections);
    }
    traced?;

    // If all backends with a weight are invalid, the connection fails. Report the reason of the first, and leave the
    // outcome as `Reject`.
    let weighted = || explanation.backends.iter().filter(|backend| backend.weight > 0);
    if let Some(first) = weighted().next()
        && weighted().all(BackendView::is_invalid)
    {
        explanation.reason = first.reason;
        explanation.message = first.message.clone();
        return Ok(());
    }

    explanation.outcome = Outcome::Forward;
    explanation.protected_by = protections;
    explanation.message = Some("the listener does not read requests, so no filter applies".to_owned());
    Ok(())
}

/// Copies the TLS details, route, policies and backends of a connection's explanation to that of a request.
fn copy_route(connection: &ConnectionExplanation, explanation: &mut Explanation) {
    explanation.tls.clone_from(&connection.tls);
    explanation.route.clone_from(&connection.route);
    explanation.policies.clone_from(&connection.policies);
    // Only the first rule of an L4 route is served.
    explanation.rule = connection.route.as_ref().map(|_| RuleView { index: 0, name: None });

    let request = &explanation.request;
    let backends = connection.backends.iter().cloned().map(|backend| BackendView {
        object: backend.object,
        port: backend.port,
        weight: backend.weight,
        fallback: backend.fallback,
        fallback_level: 0,
        share: backend.share,
        filters: Vec::new(),
        host: request.host.clone(),
        path: request.path.clone(),
        endpoints: backend.endpoints,
        status: None,
        reason: backend.reason,
        message: backend.message,
    });
    explanation.backends = backends.collect();
}
