//! Learns how long the requests of one *subject* (such as a route or a backend) usually take, and recognizes when they
//! take far longer.
//!
//! No fixed threshold would work, since one second is an outage for some applications and normal for others.

use std::time::Duration;

use portcullis_telemetry::OpenRequests;

use super::intervals::{Counts, Period};
use super::thresholds::{HALF_LIFE, MIN_AFFECTED, MIN_OVERDUE, MIN_SLOW, OVERDUE_FACTOR, SLOW_FACTOR};

/// A subject's usual latency, which is learned from the intervals in which most requests went well.
#[derive(Default)]
pub(super) struct UsualLatency {
    /// The moving average of the logarithm of each interval's median, in seconds. Averaging logarithms keeps one very
    /// slow interval from outweighing many fast ones.
    log_median: f64,
    /// The weight of that average: the sum of the intervals' seconds, which fades with `HALF_LIFE`.
    weight: f64,
    /// How many requests the average has learned from.
    requests: u64,
    /// The duration of the longest successful request, in seconds. It fades with `HALF_LIFE`.
    longest: f64,
}

impl UsualLatency {
    /// Updates what is usual with one interval.
    pub(super) fn learn(&mut self, period: Period, counts: &Counts) {
        let fading = 0.5_f64.powf(period.length.as_secs_f64() / HALF_LIFE.as_secs_f64());
        self.weight *= fading;
        self.longest *= fading;

        let durations = &counts.finished.durations;
        let Some(median) = durations.quantile(0.5) else { return };

        // The histogram includes failed requests, and the longest of all may be timeouts. So assume that the successful
        // requests are the fastest ones, and take the duration of the last of those. Subtracting 0.01 keeps rounding
        // from selecting the request after it.
        let successful = durations.count().saturating_sub(counts.unsuccessful());
        if successful > 0
            && let Some(longest) = durations.quantile((successful as f64 - 0.01) / durations.count() as f64)
        {
            self.longest = self.longest.max(longest.as_secs_f64());
        }

        let has_mostly_failed = counts.unsuccessful() > counts.finished.requests() / 2;
        // Do not learn from an interval that mostly failed. Skip a median of zero too, because it has no logarithm.
        if has_mostly_failed || median.is_zero() {
            return;
        }
        // With little history, the average has little weight, and slow requests would become "usual" at once. Raise the
        // weight, so that this takes about one half-life.
        if self.is_slow(median) {
            self.weight = self.weight.max(HALF_LIFE.as_secs_f64());
        }

        self.weight += period.length.as_secs_f64();
        let share = period.length.as_secs_f64() / self.weight;
        self.log_median += share * (median.as_secs_f64().ln() - self.log_median);
        self.requests = self.requests.saturating_add(counts.finished.requests());
    }

    /// The usual median. `None` until enough requests have been seen.
    pub(super) fn median(&self) -> Option<Duration> {
        if self.requests < MIN_AFFECTED {
            return None;
        }
        Duration::try_from_secs_f64(self.log_median.exp()).ok()
    }

    /// Whether an interval's median is long, and far above the usual one.
    pub(super) fn is_slow(&self, median: Duration) -> bool {
        let Some(usual) = self.median() else { return false };
        median >= MIN_SLOW && median.as_secs_f64() >= SLOW_FACTOR * usual.as_secs_f64()
    }

    /// Whether enough requests are overdue, and the oldest has waited far longer than any recent success took.
    pub(super) fn is_hanging(&self, open: OpenRequests) -> bool {
        open.overdue >= MIN_OVERDUE && open.longest_wait.as_secs_f64() >= OVERDUE_FACTOR * self.longest
    }
}

/// Estimates how many requests are waiting for a response, for a proxy (Envoy) that only reports how many are in
/// flight.
///
/// The requests in flight also include streams, whose responses have begun and which are not a problem. So the estimate
/// is cautious: a request only becomes overdue after a time in which the subject has had no response at all.
#[derive(Default)]
pub(super) struct WaitEstimate {
    /// The requests in flight at the last reading.
    in_flight: u64,
    /// The estimate at the last reading.
    waiting: u64,
    /// The time since the last response, while any request was waiting.
    silence: Duration,
}

impl WaitEstimate {
    /// If an interval has more than this many responses for each additional request in flight, the responses are mostly
    /// ordinary short ones. The additional requests are then taken to be waiting, and not to be streams.
    const STREAM_FACTOR: u64 = 10;

    /// The estimate at the end of an interval.
    pub(super) fn next(&mut self, period: Period, counts: &Counts) -> OpenRequests {
        let in_flight = counts.open.in_flight;
        let growth = in_flight.saturating_sub(self.in_flight);
        let responses = counts.finished.requests().max(counts.response_heads);

        // Any response in this interval may have gone to a request that was waiting. So the earlier waiting requests
        // are only known to be still waiting if there was no response at all.
        let still_waiting = if responses == 0 { self.waiting.min(in_flight) } else { 0 };
        self.silence = if still_waiting > 0 { self.silence + period.length } else { Duration::ZERO };
        self.waiting = if responses > Self::STREAM_FACTOR.saturating_mul(growth) {
            growth
        } else {
            // Each response may have turned one of the new requests into a stream.
            still_waiting + growth.saturating_sub(responses)
        };
        self.in_flight = in_flight;

        let overdue = if self.silence >= OpenRequests::OVERDUE_AFTER { still_waiting } else { 0 };
        OpenRequests { in_flight, waiting: self.waiting, overdue, longest_wait: self.silence }
    }
}
