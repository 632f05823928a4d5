//! HTTP traffic by Gateway, route and backend.
//!
//! A *series* here is the set of all counters for one such combination. The number of series is limited.
//!
//! - `registry` creates, caps and frees the series.
//! - `counters` is what a worker writes, and `faults` counts the requests that went wrong.
//! - `unmatched` counts the requests that belong to no series.
//! - `reading` takes a snapshot, which includes the requests in flight.
//! - `families` and `health_families` turn a snapshot into metrics.

mod counters;
mod families;
mod faults;
mod health_families;
mod reading;
mod registry;
mod unmatched;

use std::sync::Arc;

use portcullis_model::Origin;

use super::histogram::{Durations, combine};
pub use counters::{Decision, Decisions, RequestOutcome, TrafficCounters};
pub use faults::Fault;
pub use reading::{OpenKey, TrafficReading};
pub(super) use registry::has_share;
pub use registry::{SeriesSlot, TrafficRegistry, TrafficSeries};
pub use unmatched::UnmatchedCounts;

/// Identifies a series within its registry. It is cheaper to keep than a [`TrafficKey`]. After a series is freed, its ID is
/// never given to another series.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct SeriesId(u64);

/// Which requests a series counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TrafficKey {
    /// One backend of a route, as attached to one Gateway.
    Route {
        /// The Gateway, even if the listener belongs to one of its ListenerSets. In mesh mode, the route's parent Service.
        gateway: Origin,
        /// The HTTPRoute or GRPCRoute.
        route: Origin,
        /// The object and port that the `backendRef` names. `None` for requests that ended before a backend was
        /// selected, such as those that were redirected or denied.
        backend: Option<(Origin, Option<u16>)>,
        /// The namespace of the client pods. Only in mesh mode.
        client_namespace: Option<Arc<str>>,
    },
    /// All requests that got no series of their own, because the limit on series was reached.
    Overflow,
}

impl TrafficKey {
    /// The namespace that the series belongs to. Each namespace has a share of the limit on series. `None` for the overflow
    /// series.
    fn namespace(&self) -> Option<&str> {
        match self {
            TrafficKey::Route { route, .. } => Some(&route.namespace),
            TrafficKey::Overflow => None,
        }
    }
}

/// A reading of a series.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Traffic {
    /// Which requests the series counts.
    pub key: TrafficKey,
    /// The counts since the series' first request.
    pub totals: TrafficTotals,
}

/// The counts of a series, summed over the workers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrafficTotals {
    /// Requests by the first digit of their status; index 0 is those without a response.
    pub responses: [u64; 6],
    /// The time from each request's head to the end of its response.
    pub durations: Durations,
    /// Request body bytes.
    pub received_bytes: u64,
    /// Response body bytes.
    pub sent_bytes: u64,
    /// Attempts that followed a failed one.
    pub retries: u64,
    /// Decisions of authentication and authorization, in the order of [`Decision::ALL`].
    pub auth: [u64; Decision::ALL.len()],
    /// Decisions of rate limits, in the same order.
    pub rate_limit: [u64; Decision::ALL.len()],
}

impl TrafficTotals {
    /// The number of finished requests.
    #[must_use]
    pub fn requests(&self) -> u64 {
        self.responses.iter().sum()
    }

    /// The number of responses with a 5xx status.
    #[must_use]
    pub fn errors(&self) -> u64 {
        self.responses[5]
    }

    /// Adds the counts of another series or worker.
    pub fn add(&mut self, other: &TrafficTotals) {
        *self = self.combine(other, u64::wrapping_add);
    }

    /// The increase since an earlier reading; never negative.
    #[must_use]
    pub fn since(&self, earlier: &TrafficTotals) -> TrafficTotals {
        self.combine(earlier, u64::saturating_sub)
    }

    fn combine(&self, other: &TrafficTotals, operation: fn(u64, u64) -> u64) -> TrafficTotals {
        TrafficTotals {
            responses: combine(self.responses, other.responses, operation),
            durations: self.durations.combine(&other.durations, operation),
            received_bytes: operation(self.received_bytes, other.received_bytes),
            sent_bytes: operation(self.sent_bytes, other.sent_bytes),
            retries: operation(self.retries, other.retries),
            auth: combine(self.auth, other.auth, operation),
            rate_limit: combine(self.rate_limit, other.rate_limit, operation),
        }
    }
}
