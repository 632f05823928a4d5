//! Retry budgets (GEP-3388): the retries to a backend are limited to a share of its recent requests, so that retries cannot
//! multiply the load on a backend that is already failing. A minimum rate of retries is always allowed, for backends with
//! little traffic.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use hashbrown::HashMap;
use portcullis_model::{Origin, RetryBudget};

use super::window::SlidingCount;

/// The `RetryWindow` of each backend that has a budget.
#[derive(Default)]
pub(crate) struct RetryWindows {
    by_backend: HashMap<Origin, Weak<RetryWindow>, foldhash::fast::RandomState>,
    /// The number of entries left after unused ones were last removed. That is done again at twice as many entries, so
    /// that it costs a constant amount per entry.
    len_after_sweep: usize,
}

/// Counts the recent requests and retries to one backend, over all its ports and clusters.
#[derive(Debug, Default)]
pub(super) struct RetryWindow(Mutex<RecentAttempts>);

#[derive(Debug, Default)]
struct RecentAttempts {
    requests: SlidingCount,
    retries: SlidingCount,
    /// The same retries, counted over `min_interval` instead of `interval`, for checking the minimum rate.
    retries_in_min_interval: SlidingCount,
}

impl RetryWindows {
    /// The window of a backend, which is created if no cluster holds one.
    pub(super) fn for_backend(&mut self, backend: &Origin) -> Arc<RetryWindow> {
        if self.by_backend.len() > 2 * self.len_after_sweep {
            self.by_backend.retain(|_, window| window.strong_count() > 0);
            self.len_after_sweep = self.by_backend.len();
        }

        let slot = self.by_backend.entry(backend.clone()).or_default();
        let window = slot.upgrade().unwrap_or_default();
        *slot = Arc::downgrade(&window);
        window
    }
}

impl RetryWindow {
    fn recent(&self) -> MutexGuard<'_, RecentAttempts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn count_request(&self, budget: &RetryBudget, now: u64) {
        self.recent().requests.add(now, budget.interval);
    }

    /// Counts a retry and returns true if the budget allows it. It does if, with this one, retries are within their
    /// percentage of all attempts. It also does while retries are below the minimum rate.
    pub(super) fn try_retry(&self, budget: &RetryBudget, now: u64) -> bool {
        let mut recent = self.recent();
        let retries = recent.retries.get(now, budget.interval) + 1;
        let attempts = recent.requests.get(now, budget.interval) + retries;
        let is_within_percentage = retries * 100 <= attempts * u64::from(budget.percent);
        let is_allowed = is_within_percentage
            || recent.retries_in_min_interval.get(now, budget.min_interval) < u64::from(budget.min_count);
        if is_allowed {
            recent.retries.add(now, budget.interval);
            recent.retries_in_min_interval.add(now, budget.min_interval);
        }
        is_allowed
    }
}
