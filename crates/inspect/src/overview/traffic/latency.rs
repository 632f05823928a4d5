//! How long a subject's requests usually take, and how many of them wait far longer.

use std::time::Duration;

use portcullis_telemetry::OpenRequests;

use super::intervals::{Counts, Period};
use super::thresholds::{HALF_LIFE, MIN_AFFECTED, MIN_OVERDUE, MIN_SLOW, OVERDUE_FACTOR, SLOW_FACTOR};

/// It is learned from the intervals in which most requests went well.
#[derive(Default)]
pub(super) struct UsualLatency {
    /// The moving average of the logarithm of the median, in seconds. A logarithm keeps one slow interval from outweighing
    /// many fast ones.
    log_median: f64,
    /// What that average rests on: the seconds of the intervals, which fade.
    weight: f64,
    requests: u64,
    /// The longest request, in seconds. It fades.
    longest: f64,
}

impl UsualLatency {
    pub(super) fn learn(&mut self, period: Period, counts: &Counts) {
        let fading = 0.5_f64.powf(period.length.as_secs_f64() / HALF_LIFE.as_secs_f64());
        self.weight *= fading;
        self.longest *= fading;
        let durations = &counts.finished.durations;
        let Some(median) = durations.quantile(0.5) else { return };
        // The longest may have been those that timed out. The rank stays below theirs despite rounding.
        let successful = durations.count().saturating_sub(counts.unsuccessful());
        if successful > 0
            && let Some(longest) = durations.quantile((successful as f64 - 0.01) / durations.count() as f64)
        {
            self.longest = self.longest.max(longest.as_secs_f64());
        }
        if counts.unsuccessful() > counts.finished.requests() / 2 || median.is_zero() {
            return;
        }
        // Slow requests become the usual ones only after about the half-life, however little has been seen before.
        if self.is_slow(median) {
            self.weight = self.weight.max(HALF_LIFE.as_secs_f64());
        }
        self.weight += period.length.as_secs_f64();
        let share = period.length.as_secs_f64() / self.weight;
        self.log_median += share * (median.as_secs_f64().ln() - self.log_median);
        self.requests = self.requests.saturating_add(counts.finished.requests());
    }

    /// `None` until enough requests have been seen.
    pub(super) fn median(&self) -> Option<Duration> {
        Duration::try_from_secs_f64(self.log_median.exp()).ok().filter(|_| self.requests >= MIN_AFFECTED)
    }

    pub(super) fn is_slow(&self, median: Duration) -> bool {
        let is_far_above = |usual: Duration| median.as_secs_f64() >= SLOW_FACTOR * usual.as_secs_f64();
        median >= MIN_SLOW && self.median().is_some_and(is_far_above)
    }

    pub(super) fn is_hanging(&self, open: OpenRequests) -> bool {
        open.overdue >= MIN_OVERDUE && open.longest_wait.as_secs_f64() >= OVERDUE_FACTOR * self.longest
    }
}

/// For an engine that counts only the requests in flight, which include streams: those that have certainly had no response.
#[derive(Default)]
pub(super) struct WaitEstimate {
    in_flight: u64,
    waiting: u64,
    /// The time since the last response, while any was waiting.
    silence: Duration,
}

impl WaitEstimate {
    /// If an interval has this many times more responses than new requests in flight, those are not the responses' streams.
    const STREAM_FACTOR: u64 = 10;

    pub(super) fn next(&mut self, period: Period, counts: &Counts) -> OpenRequests {
        let in_flight = counts.open.in_flight;
        let growth = in_flight.saturating_sub(self.in_flight);
        let responses = counts.finished.requests().max(counts.response_heads);
        let overdue = if responses == 0 { self.waiting.min(in_flight) } else { 0 };
        self.silence = if overdue > 0 { self.silence + period.length } else { Duration::ZERO };
        self.waiting = if responses > Self::STREAM_FACTOR.saturating_mul(growth) {
            growth
        } else {
            overdue + growth.saturating_sub(responses)
        };
        self.in_flight = in_flight;
        let overdue = if self.silence >= OpenRequests::OVERDUE_AFTER { overdue } else { 0 };
        OpenRequests { in_flight, waiting: self.waiting, overdue, longest_wait: self.silence }
    }
}
