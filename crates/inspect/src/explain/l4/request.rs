//! A request whose listener forwards the connection without reading it.

use std::sync::Arc;

use portcullis_model::{Listener, Model};
use portcullis_routing::Scheme as RequestScheme;

use super::query::Scheme;
use super::{ConnectionQuery, Explanation as ConnectionExplanation, trace_listener};
use crate::explain::RequestQuery;
use crate::explain::explanation::{BackendView, Explanation, Outcome, Rejection};

/// Records the route and the backends of the request's connection.
pub(in crate::explain) fn trace_request(
    model: &Model,
    listener: &Arc<Listener>,
    query: &RequestQuery,
    explanation: &mut Explanation,
) -> Result<(), Rejection> {
    let is_tls = query.scheme == RequestScheme::Https && !super::forwards_everything(listener);
    let connection = ConnectionQuery {
        scheme: if is_tls { Scheme::Tls } else { Scheme::Tcp },
        host: query.server.clone(),
        port: query.port,
        port_offset: query.port_offset,
        locality: query.locality.clone(),
        client: None,
    };
    let mut found = ConnectionExplanation::new(&connection);
    let traced = trace_listener(model, listener, &connection, &mut found);
    explanation.set_listener(listener);
    (explanation.tls, explanation.route, explanation.policies) = (found.tls, found.route, found.policies);
    let request = &explanation.request;
    let backends = found.backends.into_iter().map(|backend| BackendView {
        object: backend.object,
        port: backend.port,
        weight: backend.weight,
        fallback: backend.fallback,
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
    traced?;
    explanation.guards = found.served_by.map(|(_, route)| crate::explain::l4_guards(&route));
    explanation.outcome = Outcome::Forward;
    explanation.message =
        Some("the listener does not read requests, so no rule or filter applies".to_owned());
    Ok(())
}
