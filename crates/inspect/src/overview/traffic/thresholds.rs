//! The thresholds at which request statistics count as a problem. The Prometheus alerts in
//! `deploy/helm/monitoring/alerts.yaml` use the same percentages.
//!
//! A *subject* is what requests are counted for, such as a route or a backend.

use std::time::Duration;

/// How often a process's traffic should be read.
pub const READING_INTERVAL: Duration = Duration::from_secs(5);
/// A reading that follows the previous one sooner than this is ignored, which limits the number of intervals in a
/// history.
pub(super) const MIN_INTERVAL: Duration = Duration::from_secs(2);
/// The time over which requests are counted.
pub(super) const WINDOW: Duration = Duration::from_secs(60);
/// A problem ends before the window has passed, if no request was affected for this long and [`MIN_AFFECTED`] have gone
/// well since.
pub(super) const RECOVERY: Duration = Duration::from_secs(10);

/// The fewest consecutive failures that count as an outage. Restarting an application normally causes only one or two.
pub(super) const MIN_OUTAGE: u64 = 3;
/// How long an outage is still reported without any further request. It is longer for a subject whose requests are
/// rarer than that.
pub(super) const OUTAGE_LIFETIME: Duration = Duration::from_mins(15);
/// Failures that are further apart than this do not add up to an outage.
pub(super) const OUTAGE_MEMORY: Duration = Duration::from_hours(25);
/// How long after a host was removed its requests count as a problem. It must end, because bots keep asking for old
/// names for years.
pub(super) const CHANGED_HOST_MEMORY: Duration = Duration::from_hours(1);

/// The fewest affected requests in the window that make a problem. While other requests succeed, fewer could be chance.
pub(super) const MIN_AFFECTED: u64 = 10;
/// The percentage of failed requests from which they are a problem. The next percentages are such thresholds too.
pub(super) const ERROR_PERCENT: u64 = 5;
/// The percentage of connections that fail. It is higher, because some clients fail the handshake with any certificate.
pub(super) const CONNECTION_PERCENT: u64 = 20;
/// The percentage of requests that a limit refuses. It is higher, because a working rate limit refuses some requests.
pub(super) const REFUSAL_PERCENT: u64 = 20;
/// The percentage of requests that are slow, or whose clients leave before a response.
pub(super) const SLOW_PERCENT: u64 = 50;
/// The percentage of a host's requests that match no rule.
pub(super) const UNMATCHED_PERCENT: u64 = 5;
/// From this percentage on, the subject is failing rather than degraded.
pub(super) const FAILING_PERCENT: u64 = 50;

/// The percentage of rejected requests from which nearly all clients count as rejected. The served requests must also
/// have dropped by `SERVED_DECLINE`.
pub(super) const REJECTED_PERCENT: u64 = 90;
/// Rejections only count if the rate of served requests has also dropped by this factor. A scanner adds rejections, but
/// does not reduce the served requests.
pub(super) const SERVED_DECLINE: f64 = 5.0;
/// How long a change may take to show in the traffic.
pub(super) const CHANGE_DELAY: Duration = Duration::from_secs(30);

/// The time within which most long polls end.
pub(super) const LONG_POLL: Duration = Duration::from_secs(65);
/// The fewest requests that must be overdue, or stalled, at once to make a problem.
pub(super) const MIN_OVERDUE: u64 = 3;
/// Requests only count as hanging if the longest wait is this many times the longest recent successful request. That
/// keeps long polls from counting.
pub(super) const OVERDUE_FACTOR: f64 = 2.0;
/// Requests are slow if their median is this many times the usual one, and at least `MIN_SLOW`.
pub(super) const SLOW_FACTOR: f64 = 10.0;
/// The shortest median that can count as slow.
pub(super) const MIN_SLOW: Duration = Duration::from_secs(1);
/// After this long, a duration counts half as much towards what is usual.
pub(super) const HALF_LIFE: Duration = Duration::from_mins(30);

/// Whether `part` is at least `percent` of `whole`.
pub(super) fn reaches(part: u64, whole: u64, percent: u64) -> bool {
    u128::from(part) * 100 >= u128::from(whole) * u128::from(percent)
}
