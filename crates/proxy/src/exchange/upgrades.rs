//! Checks whether a rule allows a request's upgrade or CONNECT. Also responds to a CONNECT that the proxy *terminates*: the
//! proxy then sends the 200 itself, and the backend gets only the tunnel's bytes.
//!
//! Source: `BackendTrafficPolicy.spec.httpUpgrade`.

use std::future::poll_fn;
use std::task::ready;

use portcullis_filters::RouterStep;
use portcullis_http1::{Framing, Method, RequestHead, Version};
use portcullis_model::{FilterKind, Rule, Upgrade};

use super::response::HeadOptions;
use super::{Downstream, Exchange, RequestError};
use crate::error::{ProxyError, Stage};
use crate::reason::Reason;
use crate::timer::with_timeout;

/// The error for a CONNECT request that no rule accepts (501).
pub(super) const CONNECT_UNSUPPORTED: ProxyError =
    ProxyError::downstream(Stage::ReceiveHead, Reason::Unsupported);

const FORBIDDEN: RequestError =
    RequestError { status: 403, error: ProxyError::downstream(Stage::Route, Reason::Unsupported) };

/// Checks the value of a request's `Upgrade`, a list of protocols. The backend may choose any of them, so the rule must
/// allow them all.
#[cold]
pub(super) fn check_upgrade(rule: &Rule, protocols: &[u8]) -> Result<(), RequestError> {
    let is_allowed = match rule.options.as_ref().and_then(|options| options.upgrades.as_ref()) {
        Some(allowed) => protocols.split(|byte| *byte == b',').all(|protocol| is_listed(allowed, protocol)),
        // A rule that lists no upgrades allows every upgrade, unless it has a request buffer. A tunnel would bypass the
        // size limit of that buffer.
        None => !rule.filter_kinds().contains(FilterKind::RequestBuffer),
    };
    if is_allowed { Ok(()) } else { Err(FORBIDDEN) }
}

/// Whether a protocol from an `Upgrade` header is among a rule's allowed upgrades.
fn is_listed(allowed: &[Upgrade], protocol: &[u8]) -> bool {
    allowed.iter().any(|upgrade| match upgrade {
        Upgrade::Protocol(name) => name.as_bytes().eq_ignore_ascii_case(protocol.trim_ascii()),
        Upgrade::Connect { .. } => false,
    })
}

/// Checks a CONNECT request. Returns whether the proxy terminates it, instead of forwarding it.
#[cold]
pub(super) fn check_connect(rule: &Rule, request: &mut RequestHead) -> Result<bool, ProxyError> {
    let allowed =
        rule.options.as_ref().and_then(|options| options.upgrades.as_ref()).ok_or(CONNECT_UNSUPPORTED)?;
    let terminate = allowed.iter().find_map(|upgrade| match upgrade {
        Upgrade::Connect { terminate } => Some(*terminate),
        Upgrade::Protocol(_) => None,
    });
    let Some(terminate) = terminate else { return Err(CONNECT_UNSUPPORTED) };

    // An internal redirect can change the method of a CONNECT request. Its target is then still only an authority, which
    // has no path that another method could request.
    if request.method() != Method::Connect {
        return Err(CONNECT_UNSUPPORTED);
    }
    // A CONNECT request has no body (RFC 9110 §9.3.6).
    if request.version() <= Version::Http11 && request.framing() != Framing::None {
        return Err(ProxyError::downstream(Stage::ReceiveHead, Reason::BadRequest));
    }

    // In HTTP/2 and HTTP/3 the stream stays open, which looks like a body. That data belongs to the tunnel.
    request.remove_body();
    Ok(terminate)
}

impl<D: Downstream> Exchange<'_, D> {
    /// Responds to a terminated CONNECT request, once the endpoint has accepted the connection.
    pub(super) async fn accept_connect(
        &mut self,
        routers: [Option<&RouterStep>; 2],
    ) -> Result<(), ProxyError> {
        self.scratch.response.start(Version::Http11, 200);
        let mut options = HeadOptions {
            framing: Framing::Tunnel,
            routers: Some(routers),
            is_local: true,
            request_ended: true,
        };

        let timer = self.ctx.timer;
        timer.set(self.ctx.worker.shared.options.limits.body_timeout);
        let send = poll_fn(|cx| {
            if !self.down.response_started() {
                ready!(self.poll_send_head(cx, &mut options))?;
            }
            self.down.poll_flush(cx)
        });
        let sent = with_timeout(timer, send).await;
        timer.clear();
        sent.unwrap_or(Err(ProxyError::downstream(Stage::RelayResponse, Reason::ClientTimeout)))
    }
}
