//! Outlier detection as a traffic policy configures it: ejects an endpoint, for a while, after too many errors. It replaces
//! the default detection, which counts only failed connects and connections that end without a response, and ignores
//! response statuses.
//!
//! Source: Envoy's outlier detection. Envoy evaluates all endpoints at the end of each interval. We compute the same
//! interval boundaries from the clock when a response arrives, so nothing has to run while there are no requests.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use portcullis_model::OutlierDetection;

use super::Health;
use crate::clock::millis;

/// The requests that an endpoint must have had in an interval for its failure percentage to count. The same as Envoy's.
const MIN_REQUEST_VOLUME: u32 = 50;

/// The recent results of an endpoint's requests.
#[derive(Debug, Default)]
pub(super) struct OutlierCounters {
    consecutive_5xx: AtomicU32,
    consecutive_gateway_errors: AtomicU32,
    /// Which interval `requests` and `failures` belong to: the clock's time divided by the interval's length.
    interval: AtomicU64,
    requests: AtomicU32,
    failures: AtomicU32,
}

impl Health {
    /// Records the status of a response.
    pub(in crate::upstream) fn record_response(&self, config: &OutlierDetection, status: u16) {
        let counters = &self.outliers;
        let is_error = status >= 500;
        let is_gateway_error = matches!(status, 502..=504);

        // Each of the three checks also counts the response, so none may be skipped by short-circuiting.
        let has_too_many_5xx = reaches_threshold(&counters.consecutive_5xx, is_error, config.consecutive_5xx);
        let has_too_many_gateway_errors = reaches_threshold(
            &counters.consecutive_gateway_errors,
            is_gateway_error,
            config.consecutive_gateway_errors,
        );
        let exceeds_percentage = self.exceeds_failure_percentage(config, is_error);

        if has_too_many_5xx || has_too_many_gateway_errors || exceeds_percentage {
            counters.consecutive_5xx.store(0, Ordering::Relaxed);
            counters.consecutive_gateway_errors.store(0, Ordering::Relaxed);
            self.eject();
        }
    }

    /// Records a *local* failure, one without a response: a failed connection, a reset or a timeout.
    pub(super) fn record_local_failure(&self, config: &OutlierDetection) {
        // Without a threshold of their own, local failures count as 503 responses.
        let Some(threshold) = config.consecutive_local_failures else {
            return self.record_response(config, 503);
        };
        let is_failure = true;
        if reaches_threshold(&self.failures, is_failure, threshold) {
            self.eject();
        }
    }

    /// Counts a response towards the current interval. If it is the first of a new interval, the previous interval is
    /// evaluated. Returns true if that interval's percentage of failures calls for an ejection.
    fn exceeds_failure_percentage(&self, config: &OutlierDetection, is_error: bool) -> bool {
        let Some(percentage) = config.failure_percentage else { return false };
        let Some(set) = self.set.upgrade() else { return false };
        let counters = &self.outliers;
        let interval = set.now() / millis(config.interval).max(1);
        let mut is_exceeded = false;
        if counters.interval.swap(interval, Ordering::Relaxed) != interval {
            let requests = counters.requests.swap(0, Ordering::Relaxed);
            let failures = u64::from(counters.failures.swap(0, Ordering::Relaxed));
            is_exceeded = requests >= MIN_REQUEST_VOLUME
                && failures * 100 >= u64::from(requests) * u64::from(percentage);
        }

        counters.requests.fetch_add(1, Ordering::Relaxed);
        counters.failures.fetch_add(u32::from(is_error), Ordering::Relaxed);
        is_exceeded
    }
}

/// Counts a result in `count`, the number of consecutive failures. Returns true if this failure reaches the threshold, and
/// then resets the count. A threshold of zero disables the check.
fn reaches_threshold(count: &AtomicU32, is_failure: bool, threshold: u32) -> bool {
    if !is_failure {
        // Reading first keeps successful requests from writing to memory that all workers share.
        if count.load(Ordering::Relaxed) != 0 {
            count.store(0, Ordering::Relaxed);
        }
        return false;
    }
    if threshold == 0 {
        return false;
    }

    let is_reached = count.fetch_add(1, Ordering::Relaxed) >= threshold - 1;
    if is_reached {
        count.store(0, Ordering::Relaxed);
    }
    is_reached
}

/// How many of a backend's `endpoints` may be ejected at once.
pub(super) fn max_ejected(config: &OutlierDetection, endpoints: usize) -> usize {
    let by_percentage = endpoints * usize::from(config.max_ejection_percent) / 100;
    by_percentage.max(usize::from(config.always_eject_one))
}

/// An endpoint's ejection. The default stands for an endpoint that has never been ejected.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Ejection {
    /// The number of recent ejections, including this one. It makes repeated ejections longer.
    pub(super) count: u32,
    /// When the ejection ends or ended, in the clock's milliseconds.
    pub(super) until: u64,
}

/// The ejection that starts now, after the `previous` one. Times are in milliseconds.
///
/// An ejection lasts the base time multiplied by its count, but at most `max_time`. Its end is rounded up to the end of an
/// interval, which is when Envoy would end it. The count rises by one with each ejection, and falls by one for each
/// interval that has passed since the previous ejection ended.
pub(super) fn next_ejection(
    config: &OutlierDetection,
    previous: Ejection,
    max_time: u64,
    now: u64,
) -> Ejection {
    let base = millis(config.base_ejection_time);
    let interval = millis(config.interval).max(1);

    let healthy_intervals = u32::try_from(now.saturating_sub(previous.until) / interval).unwrap_or(u32::MAX);
    let max_count = u32::try_from(max_time.div_ceil(base.max(1))).unwrap_or(u32::MAX).max(1);
    let count = previous.count.saturating_sub(healthy_intervals).saturating_add(1).min(max_count);

    let time = base.saturating_mul(u64::from(count)).min(max_time.max(base));
    let until = now.saturating_add(time).div_ceil(interval).saturating_mul(interval);
    Ejection { count, until }
}
