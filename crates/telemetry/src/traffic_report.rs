//! A report on the HTTP traffic of one proxy or of several. It has the same form for both *engines*, the native proxy
//! and Envoy, so that the code that displays traffic need not know which one counted it.
//!
//! Requests are counted in *series*: one for each combination of Gateway, route and backend.

mod json;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use portcullis_model::{Origin, Reason};

use crate::{OutcomeReport, TrafficKey, TrafficTotals};

/// Counts since the start, which never decrease while their series exists, and the requests in flight now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrafficReport {
    /// The series that have had a request, finished or not. No two have the same key.
    pub series: Vec<SeriesReport>,
    /// The requests that matched no rule. They are in no series.
    pub unmatched: Vec<UnmatchedRequests>,
    /// What the figures include.
    pub coverage: TrafficCoverage,
}

/// Identifies a series. A field is `None` if the engine does not count by it. The number of series is limited, and the
/// requests that would need further series share one key in which all fields are `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SeriesKey {
    /// The Gateway. In mesh mode, the parent Service.
    pub gateway: Option<Origin>,
    /// The HTTPRoute, GRPCRoute or Ingress.
    pub route: Option<Origin>,
    /// The object and port that the `backendRef` names. Also absent for requests that have not got as far as a backend.
    pub backend: Option<(Origin, Option<u16>)>,
}

impl From<TrafficKey> for SeriesKey {
    fn from(key: TrafficKey) -> SeriesKey {
        match key {
            TrafficKey::Route { gateway, route, backend, .. } => {
                SeriesKey { gateway: Some(gateway), route: Some(route), backend }
            }
            TrafficKey::Overflow => SeriesKey::default(),
        }
    }
}

/// The figures of one series.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SeriesReport {
    /// What the series counts the requests of.
    pub key: SeriesKey,
    /// The counts of the finished requests.
    pub totals: TrafficTotals,
    /// The requests that the proxy responded to with a 5xx status, could not authorize or cut short, by reason code.
    /// 5xx responses of the backend are not among them.
    pub failures: BTreeMap<String, u64>,
    /// How many of the `failures` had no 5xx status: responses that were cut short, and gRPC errors.
    pub failures_without_5xx: u64,
    /// The requests that a limit of the proxy refused, such as a rate limit or a circuit breaker, by reason code. They
    /// are not among the `failures`, whatever their status.
    pub refusals: BTreeMap<String, u64>,
    /// How many of the `refusals` had a 5xx status.
    pub refusals_with_5xx: u64,
    /// The responses that have begun, finished or not. They are counted only by an engine that cannot say which
    /// requests are waiting, and so reports [`MissingFigure::Waits`]. With this count, a view can still tell whether
    /// requests in flight are long streamed responses, or have had no response at all.
    pub response_heads: u64,
    /// The unfinished requests.
    pub open: OpenRequests,
}

impl SeriesReport {
    /// Adds the figures of another series or proxy. The key stays.
    pub fn add(&mut self, other: &SeriesReport) {
        self.totals.add(&other.totals);
        add_by_reason(&mut self.failures, &other.failures);
        self.failures_without_5xx = self.failures_without_5xx.saturating_add(other.failures_without_5xx);
        add_by_reason(&mut self.refusals, &other.refusals);
        self.refusals_with_5xx = self.refusals_with_5xx.saturating_add(other.refusals_with_5xx);
        self.response_heads = self.response_heads.saturating_add(other.response_heads);
        self.open.add(&other.open);
    }

    /// The errors by reason code. These are the `failures`, except for streams that the idle timeout ended, plus the
    /// 5xx responses that the backend sent itself. Those have the reason `ok`, as in the access log.
    #[must_use]
    pub fn errors_by_reason(&self) -> BTreeMap<String, u64> {
        let mut errors = self.failures.clone();

        // The backend's 5xx responses are not counted separately. They are what remains of all 5xx responses
        // (`totals.errors()`) without those that the proxy sent itself, for a failure or a refusal.
        let failures = errors.values().copied().fold(0, u64::saturating_add);
        let failures_with_5xx = failures.saturating_sub(self.failures_without_5xx);
        let proxy_5xx = failures_with_5xx.saturating_add(self.refusals_with_5xx);
        errors.insert(Reason::Ok.as_str().to_owned(), self.totals.errors().saturating_sub(proxy_5xx));
        if let Some(idle) = errors.get_mut(Reason::Idle.as_str()) {
            *idle -= self.idle_streams();
        }
        errors.retain(|_, count| *count > 0);
        errors
    }

    /// The requests that got a 5xx status, or failed without one. Streams that the idle timeout ended are not counted.
    #[must_use]
    pub fn failed_requests(&self) -> u64 {
        self.totals.errors().saturating_add(self.failures_without_5xx - self.idle_streams())
    }

    /// The number of responses that the idle timeout has cut short. They do not count as errors, because that is how a
    /// forgotten stream ends. It is never more than `failures_without_5xx`, from which it is subtracted.
    fn idle_streams(&self) -> u64 {
        self.failures.get(Reason::Idle.as_str()).map_or(0, |idle| self.failures_without_5xx.min(*idle))
    }

    /// Adds up the series that have the same key, and sorts them by it.
    pub fn merge(all: impl IntoIterator<Item = SeriesReport>) -> Vec<SeriesReport> {
        let mut merged: BTreeMap<SeriesKey, SeriesReport> = BTreeMap::new();
        for series in all {
            match merged.entry(series.key.clone()) {
                Entry::Occupied(mut sum) => sum.get_mut().add(&series),
                Entry::Vacant(vacant) => {
                    vacant.insert(series);
                }
            }
        }
        merged.into_values().collect()
    }
}

/// Adds counts by reason code to `sums`, without overflow.
pub fn add_by_reason(sums: &mut BTreeMap<String, u64>, counts: &BTreeMap<String, u64>) {
    for (reason, count) in counts {
        let sum = sums.entry(reason.clone()).or_default();
        *sum = sum.saturating_add(*count);
    }
}

/// The requests that are in flight at the moment of a reading.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenRequests {
    /// All unfinished requests, including streamed responses and upgraded connections.
    pub in_flight: u64,
    /// The requests that have been received whole and have no response head yet.
    pub waiting: u64,
    /// The requests that have been waiting for at least [`Self::OVERDUE_AFTER`].
    pub overdue: u64,
    /// The longest wait. Zero if none is waiting.
    pub longest_wait: Duration,
}

impl OpenRequests {
    /// The wait from which a request counts as overdue.
    pub const OVERDUE_AFTER: Duration = Duration::from_secs(5);

    /// Adds the open requests of another series, worker or proxy.
    pub fn add(&mut self, other: &OpenRequests) {
        self.in_flight = self.in_flight.saturating_add(other.in_flight);
        self.waiting = self.waiting.saturating_add(other.waiting);
        self.overdue = self.overdue.saturating_add(other.overdue);
        self.longest_wait = self.longest_wait.max(other.longest_wait);
    }
}

/// The requests for one host of a Gateway that matched no rule, and so got 404.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnmatchedRequests {
    /// The Gateway. Absent if the engine does not count by Gateway.
    pub gateway: Option<Origin>,
    /// The host that clients asked for, in lower case and without a port. Absent for the hosts beyond the limit, and if
    /// the engine does not count by host.
    pub host: Option<String>,
    /// The number of requests. A host that has been idle for a minute may be dropped, and then starts again at zero.
    pub requests: u64,
}

/// The proxies and the kinds of figures that a report includes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrafficCoverage {
    /// The number of proxies whose current figures the report has.
    pub proxies: usize,
    /// The proxies whose figures could not be read.
    pub unread: Vec<UnreadProxy>,
    /// What the engine of at least one proxy does not count.
    pub missing: BTreeSet<MissingFigure>,
}

/// A proxy whose figures could not be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnreadProxy {
    /// The Gateway that the proxy serves, if it serves only one.
    pub gateway: Option<Origin>,
    /// The name of the proxy's pod, or `Envoy` for a local Envoy.
    pub name: String,
    /// Why the figures could not be read, in words.
    pub reason: String,
}

/// A kind of figure that an engine does not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MissingFigure {
    /// Traffic by route.
    Routes,
    /// Durations.
    Latency,
    /// The reason codes of some failures and refusals.
    Reasons,
    /// Which requests in flight are waiting, and for how long.
    Waits,
    /// The hosts of unmatched requests.
    UnmatchedHosts,
}

/// Reads a process's [`TrafficReport`].
#[derive(Clone)]
pub struct TrafficReportReader(Arc<dyn Fn() -> OutcomeReport + Send + Sync>);

impl TrafficReportReader {
    /// A reader that calls `read`, which must not keep a proxy alive.
    pub fn new(read: impl Fn() -> TrafficReport + Send + Sync + 'static) -> Self {
        Self::of_outcomes(move || read().into())
    }

    /// A reader that calls `read` for a report with all outcomes. `read` must not keep a proxy alive.
    pub fn of_outcomes(read: impl Fn() -> OutcomeReport + Send + Sync + 'static) -> Self {
        Self(Arc::new(read))
    }

    /// Reads the report. This may block for about a second, so it must not be called on an async runtime's own threads.
    #[must_use]
    pub fn read(&self) -> TrafficReport {
        self.read_outcomes().traffic
    }

    /// Like [`read`](Self::read), with all outcomes.
    #[must_use]
    pub fn read_outcomes(&self) -> OutcomeReport {
        self.0()
    }
}

impl fmt::Debug for TrafficReportReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TrafficReportReader").finish_non_exhaustive()
    }
}
