//! Limits on floods of frames that cost a peer next to nothing and this end much more. Examples are resetting streams
//! (CVE-2023-44487 Rapid Reset, CVE-2025-8671 MadeYouReset) and sending PING frames (CVE-2019-9512).
//!
//! Legitimate clients cancel requests too, so a client earns allowances for cancelling. A *free* cancellation is not
//! counted, and an *excused* one is counted against a much higher limit. `ResetLimit` has the rules.

use std::time::{Duration, Instant};

/// The period in which events are counted.
const PERIOD: Duration = Duration::from_secs(10);

/// A cancellation is *early* if the request has been open for less than this time. Later ones are never counted: a
/// client that keeps each stream open this long is held to a modest rate by its limit on concurrent streams.
const EARLY_CANCEL_TIME: Duration = Duration::from_millis(250);
/// How many excused cancellations a client earns with each request that is forwarded to a backend. It is more than one
/// because a browser that aborts its fetches also starts, and at once cancels, the fetches that it had queued.
const EXCUSED_PER_REQUEST: usize = 10;
/// The most free cancellations, and the most excused ones, that a client can save up, as a multiple of the limit.
const MAX_SAVED_FACTOR: usize = 10;
/// The most excused cancellations in a period, as a multiple of the limit.
const MAX_EXCUSED_FACTOR: usize = 50;

/// Counts events in periods of ten seconds. The first event after the end of a period starts the next period.
#[derive(Debug)]
pub struct FloodCounter {
    limit: usize,
    /// When the current period started. `None` before the first event.
    period_start: Option<Instant>,
    count: usize,
}

impl FloodCounter {
    /// Allows `limit` events in a period.
    #[must_use]
    pub fn new(limit: usize) -> FloodCounter {
        FloodCounter { limit, period_start: None, count: 0 }
    }

    /// Counts an event.
    pub fn count(&mut self, now: Instant) {
        let starts_period =
            self.period_start.is_none_or(|period_start| now.saturating_duration_since(period_start) > PERIOD);
        if starts_period {
            self.period_start = Some(now);
            self.count = 0;
        }
        self.count += 1;
    }

    /// Whether the latest period has more events than the limit.
    #[must_use]
    pub fn is_exceeded(&self) -> bool {
        self.count > self.limit
    }

    /// Whether the latest period has more than 1.5 times the limit. This shows that the peer kept going after it had
    /// exceeded the limit.
    #[must_use]
    pub fn is_far_exceeded(&self) -> bool {
        self.count > self.limit.saturating_add(self.limit / 2)
    }
}

/// Limits how many streams a client may cancel early, or have reset for its violations of the protocol.
///
/// Browsers and gRPC clients cancel many requests in normal use. An attack differs in that it cancels nearly all of
/// them, at once, and at a rate that no limit on concurrent streams would allow.
///
/// An early cancellation is therefore one of three kinds:
/// - *free*, and not counted. Each successful response earns one of these.
/// - *excused*, and counted against a much higher limit. Each request that is forwarded earns several of these.
/// - *unexcused*, and counted against the limit itself.
#[derive(Debug)]
pub struct ResetLimit {
    unexcused: FloodCounter,
    excused: FloodCounter,
    /// The free cancellations that the client has earned and not used.
    free_left: usize,
    /// The excused cancellations that the client has earned and not used.
    excused_left: usize,
    /// No more cancellations of a kind are earned once this many are saved up.
    max_saved: usize,
}

impl ResetLimit {
    /// Allows `limit` resets in ten seconds to a client that does nothing else.
    #[must_use]
    pub fn new(limit: usize) -> ResetLimit {
        ResetLimit {
            unexcused: FloodCounter::new(limit),
            excused: FloodCounter::new(limit.saturating_mul(MAX_EXCUSED_FACTOR)),
            free_left: 0,
            excused_left: 0,
            max_saved: limit.saturating_mul(MAX_SAVED_FACTOR),
        }
    }

    /// Notes that a request is being sent to a backend, which earns the client some excused cancellations.
    #[inline]
    pub fn note_forwarded(&mut self) {
        if self.excused_left < self.max_saved {
            self.excused_left += EXCUSED_PER_REQUEST;
        }
    }

    /// Notes a response head. A successful response earns the client one free cancellation. The client may cancel the
    /// rest of that response, or a duplicate of the request that it sent in parallel (gRPC calls this hedging).
    #[inline]
    pub fn note_response(&mut self, status: u16) {
        if self.free_left < self.max_saved && (200..400).contains(&status) {
            self.free_left += 1;
        }
    }

    /// Counts a stream that the client cancels before its response has ended.
    pub fn count_cancel(&mut self, opened_at: Instant, now: Instant) {
        if now.saturating_duration_since(opened_at) >= EARLY_CANCEL_TIME {
            return;
        }

        if self.free_left > 0 {
            self.free_left -= 1;
        } else if self.excused_left > 0 {
            self.excused_left -= 1;
            self.excused.count(now);
        } else {
            self.unexcused.count(now);
        }
    }

    /// Counts a stream that is reset for the client's violation of the protocol. Nothing excuses that.
    pub fn count_violation(&mut self, now: Instant) {
        self.unexcused.count(now);
    }

    /// Whether the client has exceeded the limit.
    #[must_use]
    pub fn is_exceeded(&self) -> bool {
        self.unexcused.is_exceeded() || self.excused.is_exceeded()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_counted_per_period() {
        let (mut counter, start) = (FloodCounter::new(2), Instant::now());
        let exceeded = [0, 1, 10, 11, 12, 13].map(|seconds| {
            counter.count(start + Duration::from_secs(seconds));
            counter.is_exceeded()
        });
        assert_eq!(exceeded, [false, false, true, false, false, true]);
    }
}
