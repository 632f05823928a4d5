//! A snapshot of all of a proxy's traffic counts, from which both its admin report and its metrics are made.
//!
//! The counts are kept in *series*, one for each combination of Gateway, route and backend. The number of series is limited,
//! and an *overflow* series counts the rest. *Open* requests are those that have not ended yet.

use std::collections::{BTreeMap, HashMap};

use super::faults::Fault;
use super::{SeriesId, Traffic, TrafficKey, TrafficRegistry};
use crate::{OpenRequests, OutcomeClass, OutcomeKey, OutcomeReport, SeriesKey, SeriesReport, Stage};

/// Where a request in flight is counted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum OpenKey {
    /// The request has a backend, and is counted in that backend's series.
    Series(SeriesId),
    /// The request is still in its filters, and has no backend yet. No series is created for it, since that series would
    /// count against the limit.
    Filtering(Box<SeriesKey>),
}

/// The series of a proxy, with their requests in flight.
#[derive(Debug)]
pub struct TrafficReading {
    pub(super) series: Vec<SeriesReading>,
    /// The requests that are still in their filters.
    pub(super) filtering: BTreeMap<SeriesKey, OpenRequests>,
}

/// The counts of one series.
#[derive(Debug)]
pub(super) struct SeriesReading {
    pub(super) id: SeriesId,
    pub(super) traffic: Traffic,
    /// The counts by fault (what went wrong with a request). The workers' lists are concatenated, so a fault may appear
    /// several times.
    pub(super) faults: Vec<(Fault, u64)>,
    /// The counts by gRPC status, in the same form as `faults`.
    pub(super) grpc_statuses: Vec<(u8, u64)>,
    pub(super) open: OpenRequests,
}

impl TrafficReading {
    /// Reads the registry, and adds the workers' counts of open requests. The open requests of a series that has been
    /// freed go to the overflow series.
    pub fn new(registry: &TrafficRegistry, open: impl IntoIterator<Item = (OpenKey, OpenRequests)>) -> Self {
        let mut by_series: HashMap<SeriesId, OpenRequests> = HashMap::new();
        let mut filtering: BTreeMap<SeriesKey, OpenRequests> = BTreeMap::new();
        for (key, requests) in open {
            match key {
                OpenKey::Series(id) => by_series.entry(id).or_default().add(&requests),
                OpenKey::Filtering(key) => filtering.entry(*key).or_default().add(&requests),
            }
        }

        let mut series = registry.read_all();
        for reading in &mut series {
            reading.open = by_series.remove(&reading.id).unwrap_or_default();
        }

        // What is left in `by_series` belongs to series that have been freed.
        if let Some(overflow) = series.iter_mut().rfind(|reading| reading.traffic.key == TrafficKey::Overflow)
        {
            for requests in by_series.values() {
                overflow.open.add(requests);
            }
        }

        series.retain(|reading| reading.traffic.totals.requests() > 0 || reading.open.in_flight > 0);
        TrafficReading { series, filtering }
    }

    /// Adds to `report` the faults that [`into_reports`](Self::into_reports) leaves out, by route: requests that the proxy
    /// rejected (except those of the overflow series), and requests that went on unchecked because a filter failed open.
    pub fn add_outcomes(&self, report: &mut OutcomeReport) {
        for series in &self.series {
            for (fault, count) in &series.faults {
                let stage = match fault.class {
                    OutcomeClass::Rejected if series.traffic.key != TrafficKey::Overflow => Stage::Request,
                    OutcomeClass::Unchecked => Stage::Call,
                    _ => continue,
                };
                let route_key = SeriesKey { backend: None, ..series.traffic.key.clone().into() };
                report.count(OutcomeKey::new(stage, route_key), fault.outcome, *count);
            }
        }
    }

    /// The series of a [`TrafficReport`](crate::TrafficReport).
    #[must_use]
    pub fn into_reports(self) -> Vec<SeriesReport> {
        let with_backend = self.series.into_iter().map(SeriesReading::into_report);
        let filtering = self.filtering.into_iter().map(|(key, open)| SeriesReport {
            key,
            open,
            ..SeriesReport::default()
        });
        SeriesReport::merge(with_backend.chain(filtering))
    }
}

impl SeriesReading {
    /// The counts of one class of fault by reason code.
    pub(super) fn by_reason(&self, class: OutcomeClass) -> BTreeMap<String, u64> {
        let mut sums = BTreeMap::new();
        for (fault, count) in self.faults.iter().filter(|(fault, _)| fault.class == class) {
            *sums.entry(fault.outcome.as_str().to_owned()).or_default() += count;
        }
        sums
    }

    /// The number of requests with a fault for which `is_counted` holds.
    fn count(&self, is_counted: impl Fn(&Fault) -> bool) -> u64 {
        self.faults.iter().filter(|(fault, _)| is_counted(fault)).map(|(_, count)| count).sum()
    }

    fn into_report(self) -> SeriesReport {
        let mut totals = self.traffic.totals.clone();
        // A report lists unmatched requests apart from the series, so their 404s are taken out of the 4xx count.
        // That count is at index 4.
        let unmatched = self.count(|fault| fault.class == OutcomeClass::Unmatched);
        totals.responses[4] = totals.responses[4].saturating_sub(unmatched);

        SeriesReport {
            totals,
            failures: self.by_reason(OutcomeClass::Failed),
            failures_without_5xx: self.count(|fault| fault.class == OutcomeClass::Failed && !fault.has_5xx),
            refusals: self.by_reason(OutcomeClass::Refused),
            // Only an engine that cannot say which requests are waiting counts these.
            response_heads: 0,
            refusals_with_5xx: self.count(|fault| fault.class == OutcomeClass::Refused && fault.has_5xx),
            open: self.open,
            key: self.traffic.key.into(),
        }
    }
}
