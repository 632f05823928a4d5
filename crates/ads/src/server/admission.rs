//! [`Admission`]: which proxies a server admits while its configuration may be outdated.
//!
//! A controller builds its snapshots from a *source*, such as the Kubernetes API. If it loses contact with the source,
//! its snapshots may lack a recent *protection*, such as authentication on a route. Sending such a snapshot to a proxy
//! that already has the protection would take the protection away.
//!
//! Proxies reach all controllers at one address, and try again until a controller admits them. A controller cannot know
//! whether another controller is better informed. So a controller that may be outdated turns proxies away. A proxy that
//! keeps coming back has evidently found no other controller, and may be admitted as a *last resort*.

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::time::{Instant, sleep};

use super::event::Node;
use crate::limits::{CATCH_UP_DELAY, LAST_RESORT_DELAY, MAX_RETRY_GAP, STALENESS_INTERVAL};

/// How far the published snapshots can be trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SourceState {
    /// The snapshots are up to date. Every proxy is admitted.
    Current,
    /// The snapshots may be outdated, but lack no protection. A proxy is admitted if it finds no other controller.
    Partial,
    /// The snapshots may lack a protection that a proxy has. A proxy is admitted only if it has no configuration and
    /// finds no other controller.
    Outdated,
}

/// Where a server's snapshots come from.
pub trait Source: Send + Sync {
    /// Actively checks whether the source is current. Called when a proxy has connected.
    fn confirm(&self) -> Pin<Box<dyn Future<Output = SourceState> + Send + '_>>;

    /// The state of the source, as far as it is known without a check.
    fn state(&self) -> SourceState;

    /// Whether the source has been unavailable for so long that the connected proxies should look for another
    /// controller.
    fn is_lost(&self) -> bool;
}

/// Decides which streams one server admits, and when it ends them.
pub(crate) struct Admission {
    source: Arc<dyn Source>,
    /// The proxies that were recently turned away.
    attempts: Mutex<HashMap<ProxyId, Attempts>>,
}

/// A proxy's `node.cluster` and `node.id`.
type ProxyId = (Arc<str>, Arc<str>);

/// Consecutive attempts of one proxy, while the source was in one state.
#[derive(Clone, Copy)]
struct Attempts {
    state: SourceState,
    first: Instant,
    last: Instant,
}

impl Admission {
    pub(crate) fn new(source: Arc<dyn Source>) -> Self {
        Self { source, attempts: Mutex::default() }
    }

    /// Checks the state of the source for a new stream. The check may itself fetch changes. So if the source is current,
    /// this gives those changes time to be published, and then reads the state again.
    pub(crate) async fn confirm(&self) -> SourceState {
        let confirmed = self.source.confirm().await;
        if confirmed != SourceState::Current {
            return confirmed;
        }
        sleep(CATCH_UP_DELAY).await;
        self.source.state()
    }

    /// Records a proxy's attempt while the source is not current. Returns whether the proxy is admitted anyway, because
    /// it has been coming back for `LAST_RESORT_DELAY`.
    pub(crate) fn is_last_resort(&self, state: SourceState, node: &Node, has_configuration: bool) -> bool {
        // Outdated snapshots could remove a protection that the proxy has, so the proxy is better off as it is.
        if state == SourceState::Outdated && has_configuration {
            return false;
        }

        let now = Instant::now();
        let mut attempts_by_proxy = self.attempts.lock().unwrap_or_else(PoisonError::into_inner);
        // A proxy's wait starts anew if the source changed its state, or if the proxy stayed away for a while.
        attempts_by_proxy
            .retain(|_, attempts| attempts.state == state && now < attempts.last + MAX_RETRY_GAP);

        let proxy_id = (Arc::clone(&node.cluster), Arc::clone(&node.id));
        let attempts = attempts_by_proxy.entry(proxy_id).or_insert(Attempts { state, first: now, last: now });
        attempts.last = now;
        attempts.first + LAST_RESORT_DELAY <= now
    }

    /// Completes when a newly admitted stream has to end, because the source is lost. If the stream was admitted as a
    /// last resort, the source may be lost already, so the proxy is first given time to get its configuration.
    pub(crate) async fn eviction(&self, is_last_resort: bool) {
        if is_last_resort {
            sleep(LAST_RESORT_DELAY).await;
        }
        while !self.source.is_lost() {
            sleep(STALENESS_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::SourceState::{Outdated, Partial};
    use super::*;

    struct Unused;

    impl Source for Unused {
        fn confirm(&self) -> Pin<Box<dyn Future<Output = SourceState> + Send + '_>> {
            Box::pin(async { Outdated })
        }

        fn state(&self) -> SourceState {
            Outdated
        }

        fn is_lost(&self) -> bool {
            true
        }
    }

    /// The verdicts on attempts, each after a pause in seconds.
    async fn verdicts(has_configuration: bool, attempts: &[(u64, SourceState)]) -> Vec<bool> {
        let admission = Admission::new(Arc::new(Unused));
        let node = Node { id: "a".into(), cluster: "web".into(), version: "".into() };
        let mut verdicts = Vec::new();
        for (pause, state) in attempts {
            sleep(Duration::from_secs(*pause)).await;
            verdicts.push(admission.is_last_resort(*state, &node, has_configuration));
        }
        verdicts
    }

    #[tokio::test(start_paused = true)]
    async fn a_proxy_is_taken_after_15_seconds_of_attempts_unless_it_could_lose_a_protection() {
        for (has_configuration, attempts, expected) in [
            (false, [(0, Outdated), (14, Outdated), (1, Outdated)], [false, false, true]),
            (true, [(0, Outdated), (14, Outdated), (1, Outdated)], [false; 3]),
            (true, [(0, Partial), (14, Partial), (1, Partial)], [false, false, true]),
            (false, [(0, Outdated), (14, Outdated), (1, Partial)], [false; 3]),
            (false, [(0, Outdated), (30, Outdated), (14, Outdated)], [false; 3]),
        ] {
            assert_eq!(verdicts(has_configuration, &attempts).await, expected, "{attempts:?}");
        }
    }
}
