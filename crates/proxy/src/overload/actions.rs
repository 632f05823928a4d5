//! Counts and logs the *overload actions*: what the proxy does when it runs short of memory or file descriptors, such as
//! rejecting a request or closing an idle connection. Taking such actions is called *shedding* load.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use portcullis_model::Origin;
use portcullis_telemetry::{OverloadAction, Resource};

use super::lock;

/// The most warnings that are logged in one period of load shedding.
const MAX_LOGGED: usize = 16;

/// The overload actions of all workers, counted by resource and action.
#[derive(Default)]
pub(super) struct ActionCounts {
    counts: [[AtomicU64; OverloadAction::ALL.len()]; Resource::ALL.len()],
    /// How often a request had to go on without something optional, such as its mirror or a large buffer.
    degraded: AtomicU64,
    /// The routes that were logged since shedding began. `None` stands for connections without a request.
    logged: Mutex<Vec<Option<Origin>>>,
}

impl ActionCounts {
    /// Counts an action against a route, or with `None` against a connection without a request. The first action
    /// against each route since shedding began is also logged, unless it only closes an idle connection.
    #[cold]
    pub(super) fn record(&self, resource: Resource, action: OverloadAction, route: Option<&Origin>) {
        let counter = self.counts.get(resource as usize).and_then(|actions| actions.get(action as usize));
        if let Some(counter) = counter {
            counter.fetch_add(1, Ordering::Relaxed);
        }

        // Closing an idle connection harms no request, so it is counted but never logged.
        if action == OverloadAction::CloseIdleConnection || !self.claim_log_entry(route) {
            return;
        }
        tracing::warn!(
            resource = resource.as_str(),
            action = action.as_str(),
            route = route.map(tracing::field::display),
            "near a limit of the process; shedding load"
        );
    }

    /// Whether to log an action against a route: none was logged for it since shedding began, and fewer than
    /// `MAX_LOGGED` were logged in all. If so, remembers the route.
    fn claim_log_entry(&self, route: Option<&Origin>) -> bool {
        let mut logged = lock(&self.logged);
        if logged.len() >= MAX_LOGGED || logged.iter().any(|earlier| earlier.as_ref() == route) {
            return false;
        }
        logged.push(route.cloned());
        true
    }

    /// Counts the refusal of something optional, such as a mirror. The request goes on without it.
    #[cold]
    pub(super) fn record_degraded(&self) {
        self.degraded.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn degraded(&self) -> u64 {
        self.degraded.load(Ordering::Relaxed)
    }

    /// The number of actions so far, indexed by resource and then by action.
    pub(super) fn counts(&self) -> [[u64; OverloadAction::ALL.len()]; Resource::ALL.len()] {
        self.counts.each_ref().map(|counts| counts.each_ref().map(|count| count.load(Ordering::Relaxed)))
    }

    /// Logs the end of shedding, if its start was logged.
    pub(super) fn end_shedding(&self) {
        let logged = std::mem::take(&mut *lock(&self.logged));
        if !logged.is_empty() {
            tracing::info!("load shedding has ended");
        }
    }
}
