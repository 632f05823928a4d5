//! The state of a request whose backend has options: stream timeouts, session persistence or a `Host` rewrite. A *stream*
//! is one request with its response, as in Envoy. The state lasts across all attempts of the request.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use portcullis_filters::replace_host;
use portcullis_http1::{Known, RequestHead, ResponseHead};
use portcullis_model::{DynamicRewrite, IngressProxying};

use super::ConnectionContext;
use super::deadlines::IdleTimeout;
use super::relay::WaitingFor;
use super::session::Session;
use crate::tables::BackendOptions;
use crate::tunnel::TunnelTimeouts;
use crate::upstream::Target;

/// Counters that change whenever data passes. They are only compared for equality. In order: `Downstream::progress` (the
/// client), `Outgoing::progress` (the request), and `Endpoint::received` (the response).
type Progress = (u64, (u64, usize), u64);

/// The state of a request whose backend has options.
pub(super) struct StreamOptions<'r> {
    /// The configured stream idle timeout.
    idle_timeout: Option<Duration>,
    /// The running idle timeout. Its progress is `None` until the request has a connection.
    idle: RefCell<IdleTimeout<Option<Progress>>>,
    /// The nginx-style settings, if the backend is that of an Ingress.
    proxying: Option<&'r IngressProxying>,
    /// The end of the maximum stream duration.
    pub(super) deadline: Option<Instant>,
    pub(super) session: Option<Session<'r>>,
    /// The rewrite of the Host to the endpoint's hostname, and the request's original Host.
    host_rewrite: Option<(&'r DynamicRewrite, Vec<u8>)>,
}

impl<'r> StreamOptions<'r> {
    pub(super) fn new(
        ctx: &ConnectionContext<'_>,
        config: &'r BackendOptions,
        request: &RequestHead,
        started: Instant,
    ) -> StreamOptions<'r> {
        let read_session =
            |session| Session::read(session, &request.fields, &ctx.worker.shared.session_keys.load());
        let host_rewrite = config.host_rewrite.as_ref().and_then(|rewrite| {
            let original_host = request.fields.known_value(Known::Host)?;
            Some((rewrite, original_host.to_vec()))
        });
        StreamOptions {
            idle_timeout: config.stream_idle_timeout,
            idle: RefCell::new(IdleTimeout::new(config.stream_idle_timeout.unwrap_or_default(), None)),
            proxying: config.proxying.as_ref(),
            deadline: config.max_stream_duration.and_then(|duration| started.checked_add(duration)),
            session: config.session.as_ref().map(read_session),
            host_rewrite,
        }
    }

    /// Whether the Host depends on the endpoint.
    pub(super) fn rewrites_host(&self) -> bool {
        self.host_rewrite.is_some()
    }

    /// Sets the `Host` to the hostname of an attempt's endpoint. If the endpoint has no hostname, the `Host` stays as it is.
    pub(super) fn rewrite_host(&self, request: &mut RequestHead, target: &Target) {
        if let (Some((rewrite, _)), Some(hostname)) = (&self.host_rewrite, &target.hostname) {
            replace_host(request, hostname.as_str().as_bytes(), rewrite.append_forwarded_host);
        }
    }

    /// Undoes `rewrite_host` before the next endpoint is selected.
    pub(super) fn restore_host(&self, request: &mut RequestHead) {
        if let Some((_, original)) = &self.host_rewrite {
            let append_forwarded_host = false;
            replace_host(request, original, append_forwarded_host);
        }
    }

    /// Whether the stream idle timeout is set. It then replaces the process-wide timeouts for each side.
    pub(super) fn has_idle_timeout(&self) -> bool {
        self.idle_timeout.is_some()
    }

    /// When the stream idle timeout expires. Any change of `progress` restarts the timeout. Pass `None` as the progress while
    /// the request has no connection yet.
    pub(super) fn idle_until(&self, progress: Option<Progress>) -> Option<Instant> {
        let is_waiting = true; // the timeout covers every wait of the stream
        self.idle.borrow_mut().until(is_waiting, progress)
    }

    /// Selects the idle timeout for what the request now waits for. This matters only for the backend of an Ingress, which
    /// has separate timeouts for sending and reading, as nginx does.
    pub(super) fn select_idle_timeout(&self, waiting: WaitingFor) {
        let Some(proxying) = self.proxying else { return };
        let timeout = match waiting {
            WaitingFor::Client | WaitingFor::Batch => self.idle_timeout.unwrap_or_default(),
            WaitingFor::Endpoint => proxying.send_timeout,
            WaitingFor::Response => proxying.read_timeout,
        };
        self.idle.borrow_mut().set_timeout(timeout);
    }

    /// Restarts the idle timeout for a retry, if the backend is that of an Ingress. For an Ingress the timeout applies to
    /// each attempt. For other backends it runs on across attempts.
    pub(super) fn on_retry(&self) {
        if self.proxying.is_some() {
            self.idle.borrow_mut().restart();
        }
    }

    /// Whether the backend of an Ingress expects the proxy to serve another path in place of this response, as nginx
    /// does for `X-Accel-Redirect`.
    pub(super) fn is_accel_redirect(&self, response: &ResponseHead) -> bool {
        self.proxying.is_some()
            && response
                .fields
                .get(IngressProxying::ACCEL_REDIRECT.as_bytes())
                .is_some_and(|path| !path.is_empty())
    }

    /// The timeouts that continue after an upgrade.
    pub(super) fn tunnel_timeouts(&self, ctx: &ConnectionContext<'_>) -> Box<TunnelTimeouts> {
        let idle = self.idle_timeout.unwrap_or_default();
        Box::new(TunnelTimeouts { timer: ctx.worker.timer(), idle, deadline: self.deadline })
    }
}
