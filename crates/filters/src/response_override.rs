//! The response override filter: replaces a response by a fixed one, or by that of another URL.
//!
//! Source: the behaviour of Envoy's custom response filter. Unlike there, the replacement keeps the headers that do not
//! describe the body, such as `WWW-Authenticate`.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use portcullis_http1::{Fields, Framing, Known, KnownSet, Method, RequestHead, ResponseHead};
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

/// The headers that describe a body, and so are replaced with it.
const BODY_HEADERS: [&str; 15] = [
    "accept-ranges",
    "content-digest",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-length",
    "content-location",
    "content-md5",
    "content-range",
    "content-type",
    "digest",
    "etag",
    "last-modified",
    "repr-digest",
    "trailer",
];

#[derive(Debug)]
pub(crate) struct ResponseOverrideFilter {
    rules: Arc<[CompiledOverride]>,
    /// The namespace whose CPU budget pays for matching the rules. `None` if they have no conditions on headers.
    metered_namespace: Option<Arc<str>>,
}

/// The filter's state for a request.
pub(crate) struct PendingOverride {
    rules: Arc<[CompiledOverride]>,
    /// The CPU time that matching may use. `None` without conditions on headers.
    cpu: Option<Box<CpuShare>>,
}

#[derive(Debug)]
struct CompiledOverride {
    statuses: Vec<RangeInclusive<u16>>,
    headers: Vec<(HeaderName, StringMatch)>,
    request_headers: Vec<(HeaderName, StringMatch)>,
    source: ResponseSource,
    replacement: Replacement,
}

#[derive(Debug)]
enum Replacement {
    Respond(CompiledResponse),
    Redirect(Redirect),
}

/// A redirect that the proxy follows itself, by routing a second request. The client sees only the second response.
#[derive(Debug)]
pub struct InternalRedirect {
    target: Redirect,
    original_status: u16,
    kept_headers: Fields,
}

impl HttpFilter for ResponseOverrideFilter {
    type Config = ResponseOverride;
    type State = PendingOverride;

    fn compile(config: &ResponseOverride, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let matches_headers =
            config.rules.iter().any(|rule| !rule.headers.is_empty() || !rule.request_headers.is_empty());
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
        // The response to an internal redirect is never replaced, so that redirects cannot loop. Nor is one that opens
        // a tunnel.
        let is_eligible = !response.follows_redirect && response.framing() != Framing::Tunnel;
        let find = || self.rules.iter().find(|rule| is_eligible && rule.matches(response));
        let matching_rule = match &mut self.cpu {
            Some(cpu) => {
                ready!(cpu.poll_ready(cx));
                cpu.run_limited(find).ok_or(Stop::Error { status: 500, reason: Reason::CpuLimit })?
            }
            None => find(),
        };
        let Some(rule) = matching_rule else { return Poll::Ready(Ok(())) };

        let kept_headers = kept_headers(&response.head.fields);
        let replacement = match &rule.replacement {
            Replacement::Respond(custom) => {
                let context = &response.context;
                custom.reply(response.head, kept_headers, context.reason, context.formatter).into()
            }
            Replacement::Redirect(target) => Stop::Redirect(Box::new(InternalRedirect {
                target: target.clone(),
                original_status: response.head.status(),
                kept_headers,
            })),
        };
        Poll::Ready(Err(replacement))
    }
}

/// The headers of a replaced response that its replacement keeps.
pub(crate) fn kept_headers(original: &Fields) -> Fields {
    let mut kept = Fields::new();
    for (name, value, known) in original.iter() {
        let is_dropped = known
            .is_some_and(|known| known == Known::Date || KnownSet::NOT_FORWARDED.contains(known))
            || original.list_has(Known::Connection, name)
            || BODY_HEADERS.iter().any(|listed| name.eq_ignore_ascii_case(listed.as_bytes()));
        if !is_dropped {
            kept.push(name, value);
        }
    }
    kept
}

impl CompiledOverride {
    fn new(rule: &OverrideRule) -> Result<CompiledOverride, CompileError> {
        let replacement = match &rule.action {
            OverrideAction::Respond(response) => Replacement::Respond(CompiledResponse::compile(response)?),
            OverrideAction::Redirect(redirect) => Replacement::Redirect(redirect.clone()),
        };
        Ok(CompiledOverride {
            statuses: rule.statuses.clone(),
            headers: rule.headers.clone(),
            request_headers: rule.request_headers.clone(),
            source: rule.source,
            replacement,
        })
    }

    fn matches(&self, response: &Response<'_>) -> bool {
        let source_matches = match self.source {
            ResponseSource::All => true,
            ResponseSource::Local => response.context.is_local,
            ResponseSource::Backend => !response.context.is_local,
        };
        let status = response.head.status();
        source_matches
            && (self.statuses.is_empty() || self.statuses.iter().any(|range| range.contains(&status)))
            && all_headers_match(&self.headers, &response.head.fields)
            && all_headers_match(&self.request_headers, response.context.request_headers)
    }
}

/// Whether each header is present and matches its condition. The values of a repeated header are joined by commas.
fn all_headers_match(conditions: &[(HeaderName, StringMatch)], headers: &Fields) -> bool {
    conditions.iter().all(|(name, expected)| {
        let values: Vec<&[u8]> = headers.get_all(name.as_str().as_bytes()).collect();
        !values.is_empty() && expected.matches(&values.join(&b','))
    })
}

impl InternalRedirect {
    /// Turns the client's request into a GET for the target, without a body or conditional headers. A HEAD stays a
    /// HEAD, and the query is kept.
    pub(crate) fn rewrite(&self, request: &mut RequestHead) {
        let Redirect { scheme, hostname, port, path, .. } = &self.target;
        if request.method() != Method::Head {
            request.set_method(b"GET");
        }
        request.remove_body();
        for name in OverrideAction::CONDITIONAL_HEADERS {
            request.fields.remove(name.as_bytes());
        }

        if let Some(change) = path {
            let path = rewritten(change, str::from_utf8(request.path()).unwrap_or("/"), None).into_owned();
            request.set_path(path.as_bytes());
        }

        let original_host = String::from_utf8_lossy(request.host().unwrap_or_default());
        let host = hostname.as_ref().map_or(&*original_host, |hostname| hostname.as_str());
        // The port in the client's Host is only meaningful with the client's scheme and host. So it is dropped if the
        // redirect changes either.
        let keeps_origin = scheme.is_none() && hostname.is_none();
        let client_port = if keeps_origin { request.port() } else { None };
        let port = port.or(client_port);
        let authority = port.map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"));
        let _ = request.set_authority(authority.as_bytes()); // a request without a host stays without one
    }

    /// Gives the second response its status, and the kept headers of the replaced response. Those replace its own
    /// headers of the same names, except for Set-Cookie.
    ///
    /// `has_failed` says whether the proxy itself failed the second request. The status is then the original one.
    pub(crate) fn finish(&self, head: &mut ResponseHead, has_failed: bool) {
        // The default status, 302, is useless to the client without a `Location`. The original status is kept then.
        let keeps_status = self.target.status == OverrideAction::DEFAULT_REDIRECT_STATUS
            && !head.fields.has(Known::Location);
        head.set_status(if has_failed || keeps_status { self.original_status } else { self.target.status });

        for (name, ..) in self.kept_headers.iter().filter(|(.., known)| *known != Some(Known::SetCookie)) {
            head.fields.remove(name);
        }
        for (name, value, _) in self.kept_headers.iter() {
            head.fields.push(name, value);
        }
    }
}
