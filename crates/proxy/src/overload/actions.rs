//! Counts and logs what the proxy does for lack of a resource.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use portcullis_model::Origin;
use portcullis_telemetry::{OverloadAction, Resource};

/// The actions of all workers.
#[derive(Default)]
pub(super) struct ActionCounts {
    counts: [[AtomicU64; OverloadAction::ALL.len()]; Resource::ALL.len()],
    /// The optional permits that were refused.
    degraded: AtomicU64,
    /// The start of shedding has been logged, and its end has not.
    is_shedding: AtomicBool,
}

impl ActionCounts {
    /// Counts an action against a route, or against a connection without a request. The first one is logged.
    #[cold]
    pub(super) fn record(&self, resource: Resource, action: OverloadAction, route: Option<&Origin>) {
        let counter = self.counts.get(resource as usize).and_then(|actions| actions.get(action as usize));
        if let Some(counter) = counter {
            counter.fetch_add(1, Ordering::Relaxed);
        }
        // An idle connection that makes room for a new one is no fault, and must not hide a later one.
        if action == OverloadAction::CloseIdleConnection || self.is_shedding.swap(true, Ordering::Relaxed) {
            return;
        }
        tracing::warn!(
            resource = resource.as_str(),
            action = action.as_str(),
            route = route.map(tracing::field::display),
            "near a limit of the process; shedding load"
        );
    }

    #[cold]
    pub(super) fn record_degraded(&self) {
        self.degraded.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn degraded(&self) -> u64 {
        self.degraded.load(Ordering::Relaxed)
    }

    /// By resource and action.
    pub(super) fn counts(&self) -> [[u64; OverloadAction::ALL.len()]; Resource::ALL.len()] {
        self.counts.each_ref().map(|counts| counts.each_ref().map(|count| count.load(Ordering::Relaxed)))
    }

    /// Logs the end of shedding, if its start was logged.
    pub(super) fn end_shedding(&self) {
        if self.is_shedding.swap(false, Ordering::Relaxed) {
            tracing::info!("load shedding has ended");
        }
    }
}
