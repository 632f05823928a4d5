//! External authorization: a request passes only if a service allows it.
//!
//! This serves both the Gateway API's ExternalAuth filter and a SecurityPolicy's `extAuth`. Only `extAuth` has `options`, which
//! among other things decide what happens when the *check*, the request to the service, fails.

mod grpc;
mod http;
mod query;

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use envoy_types::pb::google::protobuf::Struct;
use portcullis_http1::{Fields, Framing, RequestHead};
use portcullis_model::{
    AuthProtocol, ExtAuthOptions, ExternalAuth, FilterKind, HeaderName, HeaderValue, Reason, canonical_path,
};

use self::http::{Convention, ReturnedHeaders};
use self::query::QueryChanges;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, LocalReply, Next, Stop};
use crate::header_edits::{HeaderAction, HeaderEdits};
use crate::host::{Host, ServiceId, Subrequest};
use crate::outcome::fail_open;
use crate::request_values::set_trusted_header;

/// The namespace of the dynamic metadata that a gRPC service returns.
const METADATA_NAMESPACE: &str = "envoy.filters.http.ext_authz";
/// The status when the check of an ExternalAuth filter fails.
const STATUS_ON_ERROR: u16 = 503;

#[derive(Debug)]
pub(crate) struct ExternalAuthFilter {
    service: ServiceId,
    protocol: AuthProtocol,
    convention: Convention,
    /// The request's headers that the service is sent.
    request_headers: Vec<HeaderName>,
    /// The largest body that is sent to the service, in bytes. 0 if the body is not sent.
    body_limit: usize,
    /// Whether no header that an HTTP service returns is copied to the request. The request's own headers of those names are
    /// removed instead, so that the client cannot pass them off as the service's.
    removes_returned_headers: bool,
    /// The options of a SecurityPolicy. `None` for the ExternalAuth filter.
    options: Option<Arc<ExtAuthOptions>>,
}

/// The service's decision.
enum Decision {
    Allow(Mutations),
    Deny(LocalReply),
    /// The service could not decide, which counts as a failed check.
    Error(ServiceError),
}

/// The response that a gRPC service asks for when it cannot decide: its `error_response`.
struct ServiceError {
    status: Option<u16>,
    headers: Fields,
    body: Bytes,
}

/// The changes to an allowed request and to its response.
#[derive(Debug, Default)]
struct Mutations {
    removed_headers: Vec<HeaderName>,
    request_headers: Vec<HeaderChange>,
    query: QueryChanges,
    /// The changes to the response's headers. They apply to local replies too.
    response_headers: Vec<HeaderChange>,
    metadata: Option<Struct>,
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
            && config.options.is_none()
        {
            *path_prefix = canonical_path(path_prefix)?.into();
        }

        let retry = config.options.as_ref().and_then(|options| options.retry.as_ref());
        let is_forward_auth = context.extras.is_forward_auth(config);
        Ok(ExternalAuthFilter {
            convention: if is_forward_auth { Convention::ForwardAuth } else { Convention::ExtAuthz },
            service: context.services.add_with_retry(&config.cluster, retry),
            protocol,
            request_headers: config.request_headers.clone(),
            body_limit: config.body_limit as usize,
            removes_returned_headers: config.removes_returned_headers(),
            options: config.options.clone(),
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
        let subrequest = self.check_request(host, body)?;
        let decision = self.decide(host, subrequest).await;
        let mutations = self.enforce(decision, host)?;

        if let AuthProtocol::Http { response_headers, .. } = &self.protocol {
            // The client's values of the listed headers are removed even if the service sets none, because rules and
            // backends trust these headers to come from the service.
            for name in response_headers.iter().filter(|name| http::is_copyable(name)) {
                set_trusted_header(host.request(), name, None);
                host.trusted_headers().note([name]);
            }
        }
        mutations.apply(host.request(), response_edits);
        let changed = mutations.request_headers.iter().map(|change| &change.name);
        host.trusted_headers().note(changed.chain(&mutations.removed_headers));

        if let Some(metadata) = &mutations.metadata {
            host.metadata().merge(METADATA_NAMESPACE, metadata);
        }
        if self.options.as_ref().is_some_and(|options| options.recompute_route) {
            host.recompute_route();
        }
        Ok(())
    }

    /// Turns the result of a check into the changes to an allowed request, or the `Stop` that ends the request.
    fn enforce(&self, decision: Result<Decision, Stop>, host: &mut impl Host) -> Result<Mutations, Stop> {
        let has_failed = matches!(decision, Ok(Decision::Error(_)) | Err(Stop::Error { .. }));
        if has_failed && self.options.as_ref().is_some_and(|options| options.fail_open) {
            fail_open(host, FilterKind::Auth);
            return Ok(Mutations::default());
        }

        match decision {
            Ok(Decision::Allow(mutations)) => Ok(mutations),
            Ok(Decision::Deny(reply)) => Err(reply.into()),
            Ok(Decision::Error(ServiceError { status, headers, body })) => {
                let on_error =
                    self.options.as_ref().map_or(STATUS_ON_ERROR, |options| options.status_on_error);
                let status = status.unwrap_or(on_error);
                Err(LocalReply { status, reason: Reason::AuthFailed, headers, body }.into())
            }
            // A failed check gets the policy's `statusOnError`. Without a policy, the error is passed on as it is. So is any
            // other `Stop`, such as a disconnected client.
            Err(stop) => match (&stop, &self.options) {
                (Stop::Error { .. }, Some(options)) => {
                    Err(failed_check_reply(host.request(), options).into())
                }
                _ => Err(stop),
            },
        }
    }

    /// Builds the request to the service, in its protocol.
    fn check_request(&self, host: &mut impl Host, body: Bytes) -> Result<Subrequest, Stop> {
        let allowed_headers = &self.request_headers;
        let options = self.options.as_deref();
        let built = match &self.protocol {
            AuthProtocol::Http { path_prefix, .. } => {
                let client = host.client_address().ip();
                let request = &*host.request();
                let target = match options.and_then(|options| options.path_override.as_ref()) {
                    Some(target) => target.as_bytes().to_vec(),
                    None => [path_prefix.as_bytes(), &request.path_and_query()].concat(),
                };
                http::check_request(request, self.convention, client, &target, allowed_headers, body.len())
                    .map(|head| (head, body))
            }
            AuthProtocol::Grpc => grpc::check_request(host, allowed_headers, &body, options),
        };

        let (head, body) = built.map_err(|_| Stop::Error { status: 400, reason: Reason::BadRequest })?;
        let timeout = options.map(|options| options.timeout);
        Ok(Subrequest { service: self.service, head, body, timeout, failure_reason: Reason::AuthFailed })
    }

    /// The service's decision. [`Stop::Error`] means that the check failed.
    async fn decide(&self, host: &mut impl Host, subrequest: Subrequest) -> Result<Decision, Stop> {
        let response = host.send(subrequest).await?;
        let decision = match &self.protocol {
            // With a SecurityPolicy, a 5xx means that the check has failed, as in Envoy. For the ExternalAuth filter it is a
            // denial like any other, and is passed to the client.
            AuthProtocol::Http { .. } if self.options.is_some() && response.head.status() >= 500 => None,
            AuthProtocol::Http { response_headers, .. } => {
                let returned = if self.removes_returned_headers {
                    ReturnedHeaders::Remove
                } else {
                    ReturnedHeaders::Copy(response_headers)
                };
                Some(http::decision(response, self.convention, returned))
            }
            AuthProtocol::Grpc => grpc::decision(&response),
        };
        decision.ok_or(Stop::Error { status: STATUS_ON_ERROR, reason: Reason::AuthFailed })
    }
}

/// The empty response to a request whose check failed.
fn failed_check_reply(request: &RequestHead, options: &ExtAuthOptions) -> LocalReply {
    let (_, grpc_status) = crate::grpc::error_status(options.status_on_error);
    LocalReply::trailers_only(request, grpc_status.into(), Reason::AuthFailed, "")
        .unwrap_or_else(|| LocalReply::new(options.status_on_error, Reason::AuthFailed))
}

impl Decision {
    /// A denial with this response. A status below 300 becomes 403, so that a denial never looks like success.
    fn deny(status: u16, headers: Fields, body: Bytes) -> Decision {
        let status = if status < 300 { 403 } else { status };
        Decision::Deny(LocalReply { status, reason: Reason::AuthDenied, headers, body })
    }
}

impl Mutations {
    /// Changes the request, and notes the changes for its response.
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
