//! One connection's limits under its listener's ClientTrafficPolicy. A reload does not change them.
//!
//! In mesh mode there is no such policy, and a connection lasts only as long as its frontend.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use portcullis_model::ClientOptions;

use crate::buffers::READ_BUFFER_BYTES;
use crate::limits::Limits;
use crate::listen::connection_counts::ListenerSlot;
use crate::reason::Reason;
use crate::tables::{ClientSettings, Frontend, PortClients, ServedPort};
use crate::timer::Timer;
use crate::worker::Worker;

/// A connection's limits, and how much of its lifetime is left. Empty on a port without client options.
#[derive(Clone, Default)]
pub(crate) struct ConnectionPolicy(Option<Rc<PolicyState>>);

#[derive(Default)]
struct PolicyState {
    settings: Option<Arc<ClientSettings>>,
    buffer_bytes: Option<usize>,
    /// When the connection reaches its maximum duration, and a timer for that instant.
    expiry: Option<(Instant, Timer)>,
    requests_left: Cell<Option<u32>>,
    _slot: Option<ListenerSlot>,
    frontend: Option<Rc<Frontend>>,
}

impl ConnectionPolicy {
    /// Admits a connection to the listener with these settings.
    ///
    /// Fails, after the listener's close delay, if it has reached its connection limit.
    pub(crate) async fn admit(
        worker: &Worker,
        port: &PortClients,
        settings: Option<&Arc<ClientSettings>>,
    ) -> Result<ConnectionPolicy, Reason> {
        if port.is_empty() {
            return Ok(ConnectionPolicy(None));
        }
        let limits = settings.map(|settings| settings.options.connection).unwrap_or_default();
        let limited = settings.zip(limits.max_connections);
        let slot =
            limited.map(|(settings, limit)| worker.shared.connection_counts.admit(&settings.listener, limit));
        if let Some(None) = slot {
            Box::pin(tokio::time::sleep(limits.close_delay.unwrap_or_default())).await;
            return Err(Reason::ConnectionLimit);
        }
        let max_duration = limits.max_duration.filter(|duration| !duration.is_zero()).map(|duration| {
            limits
                .max_duration_jitter_percent
                .map_or(duration, |percent| with_jitter(duration, percent, worker.random()))
        });
        let expiry = max_duration.and_then(|duration| Instant::now().checked_add(duration)).map(|at| {
            let timer = worker.timer();
            timer.set_at(at);
            (at, timer)
        });
        Ok(ConnectionPolicy(Some(Rc::new(PolicyState {
            settings: settings.cloned(),
            buffer_bytes: port.socket.buffer_bytes.map(|bytes| (bytes as usize).max(READ_BUFFER_BYTES)),
            expiry,
            requests_left: Cell::new(limits.max_requests.filter(|requests| *requests > 0)),
            _slot: slot.flatten(),
            frontend: None,
        }))))
    }

    /// The policy of a client pod's HTTP connection.
    pub(crate) fn of_frontend(frontend: Rc<Frontend>) -> ConnectionPolicy {
        ConnectionPolicy(Some(Rc::new(PolicyState { frontend: Some(frontend), ..PolicyState::default() })))
    }

    /// The port that serves the connection while it drains, if its frontend was retired.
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
        if let Some(state) = &self.0 {
            state.requests_left.update(|left| left.map(|left| left.saturating_sub(1)));
        }
    }

    /// Whether the connection has reached its maximum duration or number of requests, or its frontend was retired,
    /// and must be drained.
    pub(crate) fn must_drain(&self) -> bool {
        self.0.as_ref().is_some_and(|state| {
            state.requests_left.get() == Some(0)
                || self.retired_port().is_some()
                || state.expiry.as_ref().is_some_and(|(at, _)| *at <= Instant::now())
        })
    }

    /// Ready when the connection reaches its maximum duration.
    pub(crate) fn poll_expired(&self, cx: &mut Context<'_>) -> Poll<()> {
        let expiry = self.0.as_ref().and_then(|state| state.expiry.as_ref());
        expiry.map_or(Poll::Pending, |(_, timer)| timer.poll_expired(cx))
    }
}

/// Extends a duration by less than `percent` of it, chosen by `random`.
fn with_jitter(duration: Duration, percent: u32, random: u64) -> Duration {
    let span = duration.as_millis() * u128::from(percent) / 100;
    let jitter = u128::from(random).checked_rem(span).and_then(|millis| u64::try_from(millis).ok());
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
