//! CSRF protection: a mutating request must come from the host that it is sent to, or from an allowed origin.

use std::convert::Infallible;
use std::sync::Arc;

use portcullis_http1::{Known, RequestHead};
use portcullis_model::{CsrfProtection, Reason};

use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, LocalReply, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use crate::outcome::Verdict;

/// The body that Envoy sends.
const MESSAGE: &str = "Invalid origin";

#[derive(Debug)]
pub(crate) struct CsrfFilter(Arc<CsrfProtection>);

impl HttpFilter for CsrfFilter {
    type Config = Arc<CsrfProtection>;
    type State = Infallible;

    fn compile(config: &Arc<CsrfProtection>, _: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(CsrfFilter(Arc::clone(config)))
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        if self.allows(host.request()) {
            return Ok(Next::Continue);
        }

        // In shadow mode, a configured share of the offending requests is only reported, and not denied.
        if self.0.shadow_share.samples(host.random()) {
            let origin = String::from_utf8_lossy(source_host(host.request()).unwrap_or_default());
            tracing::debug!(?origin, "a request from an invalid origin passes in CSRF shadow mode");
            Verdict::ShadowDenied.report(host);
            return Ok(Next::Continue);
        }
        Err(LocalReply::error(host.request(), 403, Reason::CsrfDenied, MESSAGE).into())
    }
}

impl CsrfFilter {
    /// Whether a request is harmless, or comes from its own host or an allowed origin.
    fn allows(&self, request: &RequestHead) -> bool {
        let is_mutating = matches!(request.method_name(), b"POST" | b"PUT" | b"DELETE" | b"PATCH");
        if !is_mutating {
            return true;
        }

        let Some(source) = source_host(request) else { return false };
        Some(source) == request.authority()
            || self.0.additional_origins.iter().any(|glob| glob.matches(source))
    }
}

/// The host and port of the request's Origin, or else of its Referer. `None` if it has neither, or several origins.
pub(crate) fn source_host(request: &RequestHead) -> Option<&[u8]> {
    let mut origins = request.fields.known_values(Known::Origin);
    let origin = origins.next().filter(|origin| !origin.is_empty());
    if origins.next().is_some() {
        return None;
    }

    let url = origin.or_else(|| request.fields.get(b"referer"))?;
    let host = host_and_port(url);
    if host.is_empty() { None } else { Some(host) }
}

/// The host and port of a URL, without any user name. As in Envoy, a text that is not a URL, such as the origin `null`, is
/// returned whole.
fn host_and_port(url: &[u8]) -> &[u8] {
    let after_scheme = url.splitn(2, |byte| *byte == b':').nth(1);
    let Some(rest) = after_scheme.and_then(|rest| rest.strip_prefix(b"//")) else { return url };

    let authority = rest.split(|byte| matches!(byte, b'/' | b'?' | b'#' | b'\\')).next().unwrap_or_default();
    authority.rsplit(|byte| *byte == b'@').next().unwrap_or_default()
}
