//! A request whose listener forwards the connection without reading it.

use std::sync::Arc;

use portcullis_model::{Listener, Model, Reason};

use super::query::Scheme;
use super::{ConnectionQuery, Explanation as ConnectionExplanation, forwards_everything, trace_listener};
use crate::trace::explanation::{BackendView, Explanation, Outcome, Rejection, RuleView};
use crate::trace::{RequestQuery, l4_protected_by};

/// Records the route and the backends of the request's connection.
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
    let mut found = ConnectionExplanation::new(&connection);
    let traced = trace_listener(model, listener, &connection, &mut found);
    explanation.set_listener(listener);
    copy_route(&found, explanation);
    let protections = found.served_by.as_ref().map(|(_, route)| l4_protected_by(route));
    explanation.connection = Some(Box::new(found));
    explanation.client_address = query.peer;
    if traced.as_ref().is_err_and(|rejection| rejection.reason == Reason::AccessDenied) {
        explanation.protected_by.clone_from(&protections);
    }
    traced?;
    let serving = || explanation.backends.iter().filter(|backend| backend.weight > 0);
    if let Some(first) = serving().next()
        && serving().all(BackendView::is_invalid)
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

fn copy_route(found: &ConnectionExplanation, explanation: &mut Explanation) {
    explanation.tls.clone_from(&found.tls);
    explanation.route.clone_from(&found.route);
    explanation.policies.clone_from(&found.policies);
    // Only the first rule of an L4 route is served.
    explanation.rule = found.route.as_ref().map(|_| RuleView { index: 0, name: None });
    let request = &explanation.request;
    let backends = found.backends.iter().cloned().map(|backend| BackendView {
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
