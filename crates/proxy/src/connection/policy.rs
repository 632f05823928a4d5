//! One connection's limits under its listener's ClientTrafficPolicy, such as its maximum duration and number of requests.
//! They are fixed when the connection is accepted, and a reload does not change them.
//!
//! In mesh mode there is no such policy. A connection then lasts only as long as its *frontend*, the Service address and
//! port that the client pod connected to. When a new configuration *retires* the frontend, the connection is drained.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use portcullis_model::ClientOptions;

use crate::buffers::READ_BUFFER_BYTES;
use crate::events::Cause;
use crate::limits::Limits;
use crate::listen::connection_counts::ListenerSlot;
use crate::reason::Reason;
use crate::tables::{ClientSettings, Frontend, PortClients, ServedPort};
use crate::timer::Timer;
use crate::worker::Worker;

/// A connection's limits, and how much of its lifetime is left. Empty if no listener of the port has client options,
/// except in mesh mode, where it holds the frontend.
#[derive(Clone, Default)]
pub(crate) struct ConnectionPolicy(Option<Rc<PolicyState>>);

#[derive(Default)]
struct PolicyState {
    settings: Option<Arc<ClientSettings>>,
    buffer_bytes: Option<usize>,
    /// When the connection reaches its maximum duration, and a timer for that instant.
    expiry: Option<(Instant, Timer)>,
    /// `None` if the number of requests is not limited.
    requests_left: Cell<Option<u32>>,
    /// Counts the connection towards its listener's connection limit.
    _slot: Option<ListenerSlot>,
    frontend: Option<Rc<Frontend>>,
}

impl ConnectionPolicy {
    /// Admits a connection to the listener with these settings.
    ///
    /// Fails, after the listener's close delay, if the listener has reached its connection limit.
    pub(crate) async fn admit(
        worker: &Worker,
        port_clients: &PortClients,
        settings: Option<&Arc<ClientSettings>>,
    ) -> Result<ConnectionPolicy, Reason> {
        // No listener of the port has options, so the connection needs no state.
        if port_clients.is_empty() {
            return Ok(ConnectionPolicy(None));
        }

        let limits = settings.map_or_default(|settings| settings.options.connection);
        let mut slot = None;
        if let (Some(settings), Some(limit)) = (settings, limits.max_connections) {
            slot = worker.shared.connection_counts.admit(&settings.listener, limit);
            if slot.is_none() {
                Box::pin(tokio::time::sleep(limits.close_delay.unwrap_or_default())).await;
                return Err(Reason::ConnectionLimit);
            }
        }

        Ok(ConnectionPolicy(Some(Rc::new(PolicyState {
            settings: settings.cloned(),
            buffer_bytes: port_clients
                .socket
                .buffer_bytes
                .map(|bytes| (bytes as usize).max(READ_BUFFER_BYTES)),
            expiry: start_expiry(worker, limits.max_duration, limits.max_duration_jitter_percent),
            requests_left: Cell::new(limits.max_requests.filter(|requests| *requests > 0)),
            _slot: slot,
            frontend: None,
        }))))
    }

    /// The policy of a client pod's HTTP connection in mesh mode.
    pub(crate) fn for_frontend(frontend: Rc<Frontend>) -> ConnectionPolicy {
        ConnectionPolicy(Some(Rc::new(PolicyState { frontend: Some(frontend), ..PolicyState::default() })))
    }

    /// If the connection's frontend was retired, the last configuration of the frontend's port. The requests that still
    /// arrive while the connection drains are served with that configuration.
    #[inline]
    pub(crate) fn retired_port(&self) -> Option<&Arc<ServedPort>> {
        self.0.as_ref()?.frontend.as_ref()?.last_port()
    }

    fn settings(&self) -> Option<&ClientSettings> {
        self.0.as_ref()?.settings.as_deref()
    }

    /// The listener's options, if it has any.
    pub(crate) fn options(&self) -> Option<&ClientOptions> {
        self.settings().map(|settings| &*settings.options)
    }

    /// The listener's limits, which by default are those of the process.
    pub(crate) fn limits<'a>(&'a self, worker: &'a Worker) -> &'a Limits {
        self.settings().map_or(&worker.shared.options.limits, |settings| &settings.limits)
    }

    /// How many response bytes may wait for the client, if the port sets that.
    pub(crate) fn buffer_bytes(&self) -> Option<usize> {
        self.0.as_ref()?.buffer_bytes
    }

    /// Counts a request towards the connection's maximum.
    pub(crate) fn count_request(&self) {
        if let Some(state) = &self.0
            && let Some(left) = state.requests_left.get()
        {
            state.requests_left.set(Some(left.saturating_sub(1)));
        }
    }

    /// Whether the connection has reached its maximum duration or number of requests, or its frontend was retired,
    /// and must be drained.
    pub(crate) fn must_drain(&self) -> bool {
        let Some(state) = &self.0 else { return false };
        state.requests_left.get() == Some(0)
            || self.retired_port().is_some()
            || state.expiry.as_ref().is_some_and(|(expires_at, _)| *expires_at <= Instant::now())
    }

    /// Which of the conditions of `must_drain` holds, if any.
    #[cold]
    pub(crate) fn drain_cause(&self) -> Option<Cause> {
        if !self.must_drain() {
            return None;
        }
        if self.retired_port().is_some() {
            return Some(Cause::ConfigurationChanged);
        }
        let has_requests_left = self.0.as_ref()?.requests_left.get() != Some(0);
        Some(if has_requests_left { Cause::MaxDuration } else { Cause::MaxRequests })
    }

    /// Ready when the connection reaches its maximum duration.
    pub(crate) fn poll_expired(&self, cx: &mut Context<'_>) -> Poll<()> {
        let expiry = self.0.as_ref().and_then(|state| state.expiry.as_ref());
        expiry.map_or(Poll::Pending, |(_, timer)| timer.poll_expired(cx))
    }
}

/// When a new connection reaches its maximum duration, and a timer for that instant. `None` if it has no maximum.
fn start_expiry(
    worker: &Worker,
    max_duration: Option<Duration>,
    jitter_percent: Option<u32>,
) -> Option<(Instant, Timer)> {
    let max_duration = max_duration.filter(|duration| !duration.is_zero())?;
    let lifetime = match jitter_percent {
        Some(percent) => with_jitter(max_duration, percent, worker.random()),
        None => max_duration,
    };

    let expires_at = Instant::now().checked_add(lifetime)?;
    let timer = worker.timer();
    timer.set_at(expires_at);
    Some((expires_at, timer))
}

/// Extends a duration by a random amount below `percent` of it, so that connections that were opened together do not all
/// expire together. `random` is any random number.
fn with_jitter(duration: Duration, percent: u32, random: u64) -> Duration {
    let max_jitter_millis = duration.as_millis() * u128::from(percent) / 100;
    let jitter =
        u128::from(random).checked_rem(max_jitter_millis).and_then(|millis| u64::try_from(millis).ok());
    duration.saturating_add(Duration::from_millis(jitter.unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jitter_extends_a_duration_by_less_than_its_percentage() {
        for (percent, random, millis) in
            [(0, 7, 1000), (10, 0, 1000), (10, 99, 1099), (10, 100, 1000), (100, 999, 1999)]
        {
            assert_eq!(with_jitter(Duration::from_secs(1), percent, random), Duration::from_millis(millis));
        }
    }
}
