//! The ExternalAuth filter: a request passes only if an authorization service allows it.

mod grpc;
mod http;
mod query;

use std::convert::Infallible;

use bytes::Bytes;
use portcullis_http1::{Fields, Framing, RequestHead};
use portcullis_model::{AuthProtocol, ExternalAuth, HeaderName, HeaderValue, Reason, canonical_path};

use self::query::QueryChanges;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, LocalReply, Next, Stop};
use crate::header_edits::{HeaderAction, HeaderEdits};
use crate::host::{Host, ServiceId, Subrequest};

/// A compiled ExternalAuth filter.
#[derive(Debug)]
pub(crate) struct ExternalAuthFilter {
    service: ServiceId,
    protocol: AuthProtocol,
    request_headers: Vec<HeaderName>,
    /// In bytes; 0 if the body is not sent to the service.
    body_limit: usize,
}

/// The service's decision.
enum Decision {
    Allow(Mutations),
    Deny(LocalReply),
}

/// The changes to an allowed request and to its response.
#[derive(Debug, Default)]
struct Mutations {
    removed_headers: Vec<HeaderName>,
    request_headers: Vec<HeaderChange>,
    query: QueryChanges,
    /// They apply to local replies too.
    response_headers: Vec<HeaderChange>,
}

#[derive(Debug)]
struct HeaderChange {
    name: HeaderName,
    value: HeaderValue,
    action: HeaderAction,
}

impl HttpFilter for ExternalAuthFilter {
    type Config = ExternalAuth;
    type State = Infallible;

    fn compile(config: &ExternalAuth, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let mut protocol = config.protocol.clone();
        if let AuthProtocol::Http { path_prefix, .. } = &mut protocol
            && !path_prefix.is_empty()
        {
            *path_prefix = canonical_path(path_prefix)?.trim_end_matches('/').into();
        }
        Ok(ExternalAuthFilter {
            service: context.services.add(&config.cluster),
            protocol,
            request_headers: config.request_headers.clone(),
            body_limit: config.body_limit as usize,
        })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        response_edits: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        if self.body_limit > 0 && host.request().framing() != Framing::None {
            return Ok(Next::BufferBody(self.body_limit));
        }
        self.check(host, response_edits, Bytes::new()).await.map(|()| Next::Continue)
    }

    async fn on_request_body(
        &self,
        host: &mut impl Host,
        response_edits: &mut HeaderEdits,
        body: Bytes,
    ) -> Result<Option<Infallible>, Stop> {
        self.check(host, response_edits, body).await.map(|()| None)
    }
}

impl ExternalAuthFilter {
    /// Sends the check request and applies the decision.
    async fn check(
        &self,
        host: &mut impl Host,
        response_edits: &mut HeaderEdits,
        body: Bytes,
    ) -> Result<(), Stop> {
        let client = host.client_address();
        let (request, allowed) = (&*host.request(), &self.request_headers);
        let built = match &self.protocol {
            AuthProtocol::Http { path_prefix, .. } => {
                http::check_request(request, path_prefix, allowed, body.len()).map(|head| (head, body))
            }
            AuthProtocol::Grpc => grpc::check_request(request, client, allowed, &body),
        };
        let (head, body) = built.map_err(|_| Stop::Error { status: 400, reason: Reason::BadRequest })?;
        let subrequest = Subrequest {
            service: self.service,
            head,
            body,
            timeout: None,
            failure_reason: Reason::AuthFailed,
        };
        let response = host.send(subrequest).await?;
        let decision = match &self.protocol {
            AuthProtocol::Http { response_headers, .. } => Some(http::decision(response, response_headers)),
            AuthProtocol::Grpc => grpc::decision(&response),
        };
        match decision.ok_or(Stop::Error { status: 503, reason: Reason::AuthFailed })? {
            Decision::Allow(mutations) => {
                mutations.apply(host.request(), response_edits);
                Ok(())
            }
            Decision::Deny(reply) => Err(reply.into()),
        }
    }
}

impl Decision {
    /// A status below 300 becomes 403, so that a denial never looks like success.
    fn deny(status: u16, headers: Fields, body: Bytes) -> Decision {
        let status = if status < 300 { 403 } else { status };
        Decision::Deny(LocalReply { status, reason: Reason::AuthDenied, headers, body })
    }
}

impl Mutations {
    fn apply(&self, request: &mut RequestHead, response_edits: &mut HeaderEdits) {
        for name in &self.removed_headers {
            request.fields.remove(name.as_str().as_bytes());
        }
        for change in &self.request_headers {
            change.apply(&mut request.fields);
        }
        self.query.apply(request);
        for HeaderChange { name, value, action } in &self.response_headers {
            response_edits.push(*action, name.as_str().as_bytes(), value.as_bytes());
        }
    }
}

impl HeaderChange {
    fn apply(&self, fields: &mut Fields) {
        self.action.apply(fields, self.name.as_str().as_bytes(), self.value.as_bytes());
    }
}
