//! The response override filter: replaces a response by a fixed one, or by that of another URL.
//!
//! Source: the behaviour of Envoy's custom response filter. The replaced response's headers and body are dropped.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use portcullis_http1::{Framing, Method, RequestHead};
use portcullis_model::{
    HeaderName, OverrideAction, OverrideRule, Reason, Redirect, ResponseOverride, ResponseSource, StringMatch,
};

use crate::budget::CpuShare;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::custom_response::CompiledResponse;
use crate::filter::{HttpFilter, Next, Response, ResponseHooks, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use crate::router::rewritten;

#[derive(Debug)]
pub(crate) struct ResponseOverrideFilter {
    rules: Arc<[CompiledOverride]>,
    /// The namespace that the time of matching counts against. `None` without conditions on headers.
    metered_namespace: Option<Arc<str>>,
}

/// The filter's state for a request.
pub(crate) struct PendingOverride {
    rules: Arc<[CompiledOverride]>,
    cpu: Option<Box<CpuShare>>,
}

#[derive(Debug)]
struct CompiledOverride {
    statuses: Vec<RangeInclusive<u16>>,
    headers: Vec<(HeaderName, StringMatch)>,
    source: ResponseSource,
    replacement: Replacement,
}

#[derive(Debug)]
enum Replacement {
    Respond(CompiledResponse),
    Redirect(Redirect),
}

/// A redirect that the proxy follows itself, by routing a second request. The client sees only its response.
#[derive(Debug)]
pub struct InternalRedirect {
    target: Redirect,
    original_status: u16,
}

impl HttpFilter for ResponseOverrideFilter {
    type Config = ResponseOverride;
    type State = PendingOverride;

    fn compile(config: &ResponseOverride, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let matches_headers = config.rules.iter().any(|rule| !rule.headers.is_empty());
        Ok(ResponseOverrideFilter {
            rules: config.rules.iter().map(CompiledOverride::new).collect::<Result<_, _>>()?,
            metered_namespace: matches_headers.then(|| context.scope.namespace()),
        })
    }

    fn redirects_internally(&self) -> bool {
        self.rules.iter().any(|rule| matches!(rule.replacement, Replacement::Redirect(_)))
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<PendingOverride>, Stop> {
        let cpu =
            self.metered_namespace.as_ref().map(|namespace| Box::new(host.budgets().cpu.share(namespace)));
        Ok(Next::ContinueWith(PendingOverride { rules: Arc::clone(&self.rules), cpu }))
    }
}

impl ResponseHooks for PendingOverride {
    fn poll_response_head(
        &mut self,
        cx: &mut Context<'_>,
        response: &mut Response<'_>,
    ) -> Poll<Result<(), Stop>> {
        // The result of a redirect is final, so that redirects cannot loop.
        let is_eligible = !response.follows_redirect && response.framing() != Framing::Tunnel;
        let find = || self.rules.iter().find(|rule| is_eligible && rule.matches(response));
        let found = match &mut self.cpu {
            Some(cpu) => {
                ready!(cpu.poll_ready(cx));
                cpu.run_limited(find).ok_or(Stop::Error { status: 500, reason: Reason::CpuLimit })?
            }
            None => find(),
        };
        let Some(rule) = found else { return Poll::Ready(Ok(())) };
        Poll::Ready(Err(match &rule.replacement {
            Replacement::Respond(custom) => {
                custom.reply(response.head, response.context.reason, response.context.formatter).into()
            }
            Replacement::Redirect(target) => Stop::Redirect(Box::new(InternalRedirect {
                target: target.clone(),
                original_status: response.head.status(),
            })),
        }))
    }
}

impl CompiledOverride {
    fn new(rule: &OverrideRule) -> Result<CompiledOverride, CompileError> {
        let replacement = match &rule.action {
            OverrideAction::Respond(response) => Replacement::Respond(CompiledResponse::compile(response)?),
            OverrideAction::Redirect(redirect) => Replacement::Redirect(redirect.clone()),
        };
        let (statuses, headers) = (rule.statuses.clone(), rule.headers.clone());
        Ok(CompiledOverride { statuses, headers, source: rule.source, replacement })
    }

    fn matches(&self, response: &Response<'_>) -> bool {
        let is_source = match self.source {
            ResponseSource::All => true,
            ResponseSource::Local => response.context.is_local,
            ResponseSource::Backend => !response.context.is_local,
        };
        let has_header = |(name, expected): &(HeaderName, StringMatch)| {
            let values: Vec<&[u8]> = response.head.fields.get_all(name.as_str().as_bytes()).collect();
            !values.is_empty() && expected.matches(&values.join(&b','))
        };
        let status = response.head.status();
        is_source
            && (self.statuses.is_empty() || self.statuses.iter().any(|range| range.contains(&status)))
            && self.headers.iter().all(has_header)
    }
}

impl InternalRedirect {
    /// Turns the client's request into a GET for the target, without a body. Its headers and query are kept.
    pub(crate) fn rewrite(&self, request: &mut RequestHead) {
        let Redirect { scheme, hostname, port, path, .. } = &self.target;
        if request.method() != Method::Head {
            request.set_method(b"GET");
        }
        request.remove_body();
        if let Some(change) = path {
            let path = rewritten(change, str::from_utf8(request.path()).unwrap_or("/"), None).into_owned();
            request.set_path(path.as_bytes());
        }
        let original_host = String::from_utf8_lossy(request.host().unwrap_or_default());
        let host = hostname.as_ref().map_or(&*original_host, |hostname| hostname.as_str());
        // The client's port belongs to its scheme and host.
        let port = port.or(request.port().filter(|_| scheme.is_none() && hostname.is_none()));
        let authority = port.map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"));
        let _ = request.set_authority(authority.as_bytes()); // a request without a host stays without one
    }

    /// The status for the client. If the proxy itself fails the second request, it is that of the replaced response.
    pub(crate) fn status(&self, has_failed: bool) -> u16 {
        if has_failed { self.original_status } else { self.target.status }
    }
}
