//! Whether a subject that used to serve its clients has rejected nearly all of them since a change, or has only 404s left.

use std::time::Duration;

use jiff::Timestamp;
use portcullis_telemetry::Outcome;

use super::intervals::{Counts, Period, total};
use super::thresholds::{CHANGE_DELAY, MIN_AFFECTED, REJECTED_PERCENT, SERVED_DECLINE, WINDOW, reaches};

#[derive(Default)]
pub(super) struct RejectionWatch {
    served: u64,
    /// The last interval in which clients were served: its start, and how many in a second.
    last_served: Option<(Timestamp, f64)>,
    /// Whether the rejections since then began with a change. `None` without any.
    follows_change: Option<bool>,
    not_found: NotFoundWatch,
}

/// A scanner gets only 404s too, but a scan does not begin just as steady successes end.
#[derive(Default)]
struct NotFoundWatch {
    /// How long every interval has had a success.
    served_for: Duration,
    /// How long every interval since then has had 404s, and no success.
    missing_for: Duration,
}

impl NotFoundWatch {
    /// Whether 404s have taken the place of successes.
    fn next(&mut self, period: Period, served: u64, not_found: u64) -> bool {
        if served > 0 {
            if !self.missing_for.is_zero() {
                *self = NotFoundWatch::default();
            }
            self.served_for += period.length;
        } else if not_found > 0 {
            self.missing_for += period.length;
        } else {
            *self = NotFoundWatch::default();
        }
        self.served_for >= WINDOW && self.missing_for >= WINDOW
    }
}

impl RejectionWatch {
    /// Whether the rejections of this interval count.
    pub(super) fn next(&mut self, period: Period, counts: &Counts) -> bool {
        let rejected = total(&counts.rejections);
        let served = counts.requests().saturating_sub(rejected).saturating_sub(counts.unsuccessful());
        let rate = served as f64 / period.length.as_secs_f64();
        if self.not_found.next(period, served, counts.rejected_with(Outcome::BackendNotFound)) {
            return true;
        }
        if served == 0 && rejected == 0 {
            return false;
        }

        let earlier = self.last_served.filter(|(_, usual)| rate * SERVED_DECLINE < *usual);
        let Some((start, _)) =
            earlier.filter(|_| reaches(rejected, rejected.saturating_add(served), REJECTED_PERCENT))
        else {
            self.served = self.served.saturating_add(served);
            self.last_served = Some((period.start, rate));
            self.follows_change = None;
            return false;
        };

        // After a long silence, a change and the next scanner have nothing to do with each other.
        let is_cause = |change: Timestamp| {
            start.duration_since(change).as_secs_f64() <= CHANGE_DELAY.as_secs_f64()
                && period.start.duration_since(change).as_secs_f64() <= WINDOW.as_secs_f64()
        };
        self.served >= MIN_AFFECTED
            && *self.follows_change.get_or_insert(period.last_change.is_some_and(is_cause))
    }
}
