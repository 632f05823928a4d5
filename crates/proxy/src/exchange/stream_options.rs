//! A request's state under its backend's options: stream timeouts and session persistence.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use portcullis_http1::RequestHead;

use super::ConnectionContext;
use super::deadlines::IdleTimeout;
use super::session::Session;
use crate::tables::BackendOptions;
use crate::tunnel::TunnelTimeouts;

/// Changes whenever data passes: the progress of the client, of the request, and of the response.
type Progress = (u64, (u64, usize), u64);

/// The state of a request whose backend has options.
pub(super) struct StreamOptions<'r> {
    idle_timeout: Option<Duration>,
    idle: RefCell<IdleTimeout<Option<Progress>>>,
    /// The end of the maximum stream duration.
    pub(super) deadline: Option<Instant>,
    pub(super) session: Option<Session<'r>>,
}

impl<'r> StreamOptions<'r> {
    pub(super) fn new(
        ctx: &ConnectionContext<'_>,
        config: &'r BackendOptions,
        request: &RequestHead,
        started: Instant,
    ) -> StreamOptions<'r> {
        let read = |session| Session::read(session, &request.fields, &ctx.worker.shared.session_keys.load());
        StreamOptions {
            idle_timeout: config.stream_idle_timeout,
            idle: RefCell::new(IdleTimeout::new(config.stream_idle_timeout.unwrap_or_default(), None)),
            deadline: config.max_stream_duration.and_then(|duration| started.checked_add(duration)),
            session: config.session.as_ref().map(read),
        }
    }

    /// Whether the stream idle timeout is set. It then replaces the process-wide timeouts for each side.
    pub(super) fn has_idle_timeout(&self) -> bool {
        self.idle_timeout.is_some()
    }

    /// When the stream idle timeout expires. Any change of `progress` restarts it; `None` stands for no connection yet.
    pub(super) fn idle_until(&self, progress: Option<Progress>) -> Option<Instant> {
        self.idle.borrow_mut().until(true, progress)
    }

    /// The timeouts that continue after an upgrade.
    pub(super) fn tunnel_timeouts(&self, ctx: &ConnectionContext<'_>) -> Box<TunnelTimeouts> {
        let idle = self.idle_timeout.unwrap_or_default();
        Box::new(TunnelTimeouts { timer: ctx.worker.timer(), idle, deadline: self.deadline })
    }
}
