//! Decides when rejected requests (4xx) are a problem for a *subject*, such as a route.
//!
//! Rejections are normally harmless noise from scanners and wrong passwords. They only count in two cases: nearly all
//! clients have been rejected since a change to the configuration, or steady successes have turned into nothing but
//! 404s.

use std::time::Duration;

use jiff::Timestamp;
use portcullis_telemetry::Outcome;

use super::intervals::{Counts, Period, total};
use super::thresholds::{CHANGE_DELAY, MIN_AFFECTED, REJECTED_PERCENT, SERVED_DECLINE, WINDOW, reaches};

/// Decides whether a subject's rejections are a symptom, or only the usual noise of scanners and wrong passwords.
#[derive(Default)]
pub(super) struct RejectionWatch {
    /// The total number of requests served in normal intervals. With too few, there is no baseline to compare with.
    served_total: u64,
    last_served: Option<ServedInterval>,
    /// Whether the rejections since `last_served` began with a change to the configuration.
    /// `None` without such rejections.
    follows_change: Option<bool>,
    not_found: NotFoundWatch,
}

/// The last interval in which clients were served as usual.
#[derive(Clone, Copy)]
struct ServedInterval {
    start: Timestamp,
    /// Served requests per second.
    rate: f64,
}

/// Detects that 404s have replaced successes. A scanner also gets only 404s, so they only count if they directly follow
/// a steady period of successes, which a scan is unlikely to do by chance.
#[derive(Default)]
struct NotFoundWatch {
    /// How long every interval has had a success.
    served_for: Duration,
    /// How long every interval since then has had 404s, and no success.
    not_found_for: Duration,
}

impl NotFoundWatch {
    /// Adds an interval. Returns whether 404s have replaced successes.
    fn next(&mut self, period: Period, served: u64, not_found: u64) -> bool {
        if served > 0 {
            // A success after 404s starts a new period of successes.
            if !self.not_found_for.is_zero() {
                *self = NotFoundWatch::default();
            }
            self.served_for += period.length;
        } else if not_found > 0 {
            self.not_found_for += period.length;
        } else {
            *self = NotFoundWatch::default();
        }
        self.served_for >= WINDOW && self.not_found_for >= WINDOW
    }
}

impl RejectionWatch {
    /// Adds an interval. Returns whether its rejections count as a symptom.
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

        let rejects_nearly_all = reaches(rejected, rejected.saturating_add(served), REJECTED_PERCENT);
        if let Some(last_served) = self.last_served
            && rejects_nearly_all
            && rate * SERVED_DECLINE < last_served.rate
        {
            if self.served_total < MIN_AFFECTED {
                return false;
            }
            // The first interval of rejections decides, so that a later change does not alter the verdict.
            return *self.follows_change.get_or_insert(began_with_change(last_served.start, period));
        }

        self.served_total = self.served_total.saturating_add(served);
        self.last_served = Some(ServedInterval { start: period.start, rate });
        self.follows_change = None;
        false
    }
}

/// Whether the last change to the configuration can be the cause of rejections that begin in `period`.
///
/// Two conditions must hold:
///
/// - Clients were last served before the change, or within `CHANGE_DELAY` after it. If they were served for longer, the
///   change is not the cause.
/// - The change is at most `WINDOW` old. On a quiet site, an old change has nothing to do with the next scanner that
///   comes by.
fn began_with_change(last_served_start: Timestamp, period: Period) -> bool {
    let Some(change) = period.last_change else { return false };
    last_served_start.duration_since(change).as_secs_f64() <= CHANGE_DELAY.as_secs_f64()
        && period.start.duration_since(change).as_secs_f64() <= WINDOW.as_secs_f64()
}
