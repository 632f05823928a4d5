//! When traffic makes a problem. The alerts in `deploy/helm/monitoring/alerts.yaml` have the same shares.

use std::time::Duration;

/// How often a process's traffic should be read.
pub const READING_INTERVAL: Duration = Duration::from_secs(5);
/// A reading that comes sooner after the one before is ignored, so that a history stays short.
pub(super) const MIN_INTERVAL: Duration = Duration::from_secs(2);
/// The time over which requests are counted.
pub(super) const WINDOW: Duration = Duration::from_secs(60);
/// A problem ends early once [`MIN_AFFECTED`] requests have gone well over this long, and none badly.
pub(super) const RECOVERY: Duration = Duration::from_secs(10);

/// The fewest failures without a success between them that are an outage. A restart of an application causes one or two.
pub(super) const MIN_OUTAGE: u64 = 3;
/// How long an outage lasts without a further request, unless its requests have been further apart.
pub(super) const OUTAGE_LIFETIME: Duration = Duration::from_mins(15);
/// Failures that are further apart than this do not add up to an outage.
pub(super) const OUTAGE_MEMORY: Duration = Duration::from_hours(25);
/// How long requests for a host that a change has removed are a problem. Bots ask for old names for years.
pub(super) const CHANGED_HOST_MEMORY: Duration = Duration::from_hours(1);

/// The fewest affected requests in the window. Fewer are chance, as long as others succeed.
pub(super) const MIN_AFFECTED: u64 = 10;
/// The percentage of requests that fail.
pub(super) const ERROR_PERCENT: u64 = 5;
/// The percentage of connections that fail. Some clients trust no certificate that is in use.
pub(super) const CONNECTION_PERCENT: u64 = 20;
/// The percentage of refusals. A rate limit that works refuses some requests.
pub(super) const REFUSAL_PERCENT: u64 = 20;
/// The percentage of requests that are slow, or whose clients leave before a response.
pub(super) const SLOW_PERCENT: u64 = 50;
/// The percentage of a host's requests that match no rule.
pub(super) const UNMATCHED_PERCENT: u64 = 5;
/// From this percentage on, the subject is failing rather than degraded.
pub(super) const FAILING_PERCENT: u64 = 50;

/// The percentage of rejected requests from which nearly all clients count as rejected. `SERVED_DECLINE` must hold too.
pub(super) const REJECTED_PERCENT: u64 = 90;
/// How many times fewer requests must be served than before, for rejections to count. A scanner only adds rejections.
pub(super) const SERVED_DECLINE: f64 = 5.0;
/// How long a change may take to show in the traffic.
pub(super) const CHANGE_DELAY: Duration = Duration::from_secs(30);

/// The time within which most long polls end.
pub(super) const LONG_POLL: Duration = Duration::from_secs(65);
/// The fewest requests that are overdue at once.
pub(super) const MIN_OVERDUE: u64 = 3;
/// The longest wait must be this many times the longest recent request that went well, as long polls do.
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
