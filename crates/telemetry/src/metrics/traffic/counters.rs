//! One worker's counters for one *series* (a combination of Gateway, route and backend), and what a request adds to them.

use std::time::Duration;

use portcullis_model::{FilterKind, ProtectionKind, Reason};

use super::faults::SparseCounts;
use super::{Fault, SeriesId, TrafficTotals};
use crate::metrics::Counter;
use crate::metrics::counters::count;
use crate::metrics::histogram::DurationHistogram;
use crate::metrics::sharded::Shard;
use crate::{Outcome, OutcomeClass};

/// What authentication, authorization or a rate limit decided about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The request went on.
    Allowed,
    /// The request was rejected.
    Denied,
    /// The request was rejected because no decision was possible, as when a service is down.
    Error,
}

impl Decision {
    /// Every decision.
    pub const ALL: [Decision; 3] = [Decision::Allowed, Decision::Denied, Decision::Error];

    /// The value of the `decision` label.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Decision::Allowed => "allowed",
            Decision::Denied => "denied",
            Decision::Error => "error",
        }
    }

    /// The decision of a filter that ended a request for this reason. `None` if it made none.
    fn for_ending(reason: Reason) -> Option<Decision> {
        let class = Outcome::from(reason).class();
        match reason {
            // A redirect to log in or out is no verdict, and nor is a client that left.
            Reason::OidcLogin | Reason::OidcLogout | Reason::ClientClosed => None,
            // The proxy had no capacity to check the request.
            Reason::BasicAuthOverflow | Reason::CpuLimit => Some(Decision::Error),
            _ if class == OutcomeClass::Failed => Some(Decision::Error),
            _ => Some(Decision::Denied),
        }
    }
}

/// The decisions about one request. If several filters of one category have run, the last one's decision counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Decisions {
    /// Authentication and authorization.
    pub auth: Option<Decision>,
    /// Local and global rate limits.
    pub rate_limit: Option<Decision>,
}

impl Decisions {
    /// Records a filter's decision about the request. `ending` is the reason with which the filter ended the request, or
    /// `None` if it let the request go on.
    #[inline]
    pub fn record(&mut self, filter: FilterKind, ending: Option<Reason>) {
        if let Some(decision) = self.category_mut(filter) {
            *decision = match ending {
                Some(reason) => Decision::for_ending(reason),
                None => Some(Decision::Allowed),
            };
        }
    }

    /// Records that a filter has failed open: it let the request go on without checking it. That is no real decision, so a
    /// recorded `Allowed` is withdrawn.
    pub fn record_skipped(&mut self, filter: FilterKind) {
        if let Some(decision) = self.category_mut(filter)
            && *decision == Some(Decision::Allowed)
        {
            *decision = None;
        }
    }

    /// The field that holds the decisions of `filter`. `None` if the filter is neither for auth nor a rate limit.
    #[inline]
    fn category_mut(&mut self, filter: FilterKind) -> Option<&mut Option<Decision>> {
        match filter.protection()? {
            ProtectionKind::Auth => Some(&mut self.auth),
            ProtectionKind::RateLimit => Some(&mut self.rate_limit),
            ProtectionKind::RequestCheck | ProtectionKind::Extension => None,
        }
    }
}

/// What a series counts of a finished request.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequestOutcome {
    /// The response status; 0 if there was no response.
    pub status: u16,
    /// The time from the request's head to the end of the response.
    pub elapsed: Duration,
    /// Request body bytes.
    pub received: u64,
    /// Response body bytes.
    pub sent: u64,
    /// Attempts that followed a failed one.
    pub retries: u32,
    /// What the filters of the request's rule decided.
    pub decisions: Decisions,
}

/// One worker's counters of a series. They are aligned so that no two workers write to the same cache line.
#[derive(Debug, Default)]
// `repr(C)` keeps the fields in this order, so that those that every request writes share few cache lines.
#[repr(C, align(128))]
pub struct TrafficCounters {
    /// The series that these counters belong to.
    series: SeriesId,
    /// Requests by status class. Indexes 1 to 5 count the statuses 1xx to 5xx, and index 0 the requests that got no
    /// response.
    responses: [Counter; 6],
    received_bytes: Counter,
    sent_bytes: Counter,
    durations: DurationHistogram,
    retries: Counter,
    /// The decisions of authentication and authorization, indexed by `Decision`.
    auth: [Counter; Decision::ALL.len()],
    /// The decisions of rate limits, indexed by `Decision`.
    rate_limit: [Counter; Decision::ALL.len()],
    /// How often each fault, such as a timeout or a denial, has occurred.
    pub(super) faults: SparseCounts<Fault>,
    /// gRPC calls by the number of their gRPC status.
    pub(super) grpc_statuses: SparseCounts<u8>,
}

impl Shard for TrafficCounters {
    fn sibling(&self) -> TrafficCounters {
        TrafficCounters::new(self.series)
    }
}

impl TrafficCounters {
    pub(super) fn new(series: SeriesId) -> TrafficCounters {
        TrafficCounters { series, ..TrafficCounters::default() }
    }

    /// The series that these counters belong to.
    #[inline]
    #[must_use]
    pub fn series(&self) -> SeriesId {
        self.series
    }

    /// Counts what went wrong with a request, in addition to [`count`](Self::count).
    pub fn count_fault(&self, fault: Fault) {
        self.faults.count(fault);
    }

    /// Counts a request. Only one worker at a time may call this.
    #[inline]
    pub fn count(&self, request: &RequestOutcome) {
        // The index is the first digit of the status. RFC 9110 §15: a status above 599 is to be treated as a server
        // error.
        count(&self.responses, usize::from(request.status / 100).min(5), 1);
        self.received_bytes.add(request.received);
        self.sent_bytes.add(request.sent);
        self.durations.observe(request.elapsed);
        self.retries.add(request.retries.into());
        if let Some(decision) = request.decisions.auth {
            count(&self.auth, decision as usize, 1);
        }
        if let Some(decision) = request.decisions.rate_limit {
            count(&self.rate_limit, decision as usize, 1);
        }
    }

    pub(super) fn read(&self) -> TrafficTotals {
        TrafficTotals {
            responses: self.responses.each_ref().map(Counter::get),
            durations: self.durations.read(),
            received_bytes: self.received_bytes.get(),
            sent_bytes: self.sent_bytes.get(),
            retries: self.retries.get(),
            auth: self.auth.each_ref().map(Counter::get),
            rate_limit: self.rate_limit.each_ref().map(Counter::get),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The manual states this size.
    #[test]
    fn a_busy_series_takes_896_bytes_per_worker() {
        assert_eq!(size_of::<TrafficCounters>(), 896);
    }

    #[test]
    fn the_last_filter_of_a_category_decides() {
        use {Decision::*, FilterKind::*};
        let cases = [
            (vec![(Cors, Some(Reason::Preflight))], None, None),
            (vec![(Jwt, None), (Authorization, Some(Reason::AccessDenied))], Some(Denied), None),
            (vec![(Jwt, None), (LocalRateLimit, Some(Reason::RateLimited))], Some(Allowed), Some(Denied)),
            (
                vec![(LocalRateLimit, None), (GlobalRateLimit, Some(Reason::RateLimitFailed))],
                None,
                Some(Error),
            ),
            (vec![(Auth, Some(Reason::AuthFailed))], Some(Error), None),
            (vec![(Oidc, Some(Reason::OidcLoginRequired))], Some(Denied), None),
            (vec![(Oidc, Some(Reason::OidcLogout))], None, None),
            (vec![(Jwt, None), (Auth, Some(Reason::ClientClosed))], None, None),
        ];
        for (results, auth, rate_limit) in cases {
            let mut decisions = Decisions::default();
            results.iter().for_each(|(filter, ending)| decisions.record(*filter, *ending));
            assert_eq!(decisions, Decisions { auth, rate_limit }, "{results:?}");
        }
    }
}
