//! The metrics that show trouble: requests that wait, fail, are refused or match no rule.
//!
//! A *series* of a `TrafficReading` is the set of counts for one combination of Gateway, route and backend. It yields many
//! of Prometheus's *time series*, each of which is one value with its labels. The function `series` builds one of the latter.

use std::collections::BTreeMap;

use super::families::{gateway_label, labels, series_key_labels};
use super::{TrafficReading, UnmatchedCounts};
use crate::metrics::{Labels, MetricFamily, MetricValue, series};
use crate::{EndpointFault, OpenRequests, Outcome, OutcomeClass, OutcomeKey, OutcomeReport, Stage};

/// The names of gRPC statuses, by their numbers.
#[rustfmt::skip]
const GRPC_STATUSES: [&str; 17] = [
    "OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND", "ALREADY_EXISTS", "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED", "OUT_OF_RANGE", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE",
    "DATA_LOSS", "UNAUTHENTICATED",
];

impl TrafficReading {
    /// The metrics by Gateway, route and backend, and how many of the `limit` series are in use.
    #[must_use]
    pub fn families(&self, limit: usize) -> Vec<MetricFamily> {
        let traffic: Vec<_> = self.series.iter().map(|series| series.traffic.clone()).collect();
        let mut families = MetricFamily::of_traffic(&traffic, limit);
        families.extend(self.open_families());
        families.push(self.grpc_calls());
        families.push(MetricFamily::new(
            "http_failures",
            "Requests that failed other than by a backend's 5xx status, by reason.",
            self.faults(OutcomeClass::Failed),
        ));
        families.push(MetricFamily::new(
            "http_refusals",
            "Requests that a limit of the proxy refused, by reason.",
            self.faults(OutcomeClass::Refused),
        ));
        families
    }

    /// The gauges of the requests that have not ended.
    fn open_families(&self) -> [MetricFamily; 4] {
        let mut open: BTreeMap<Labels, OpenRequests> =
            self.series.iter().map(|series| (labels(&series.traffic.key), series.open)).collect();

        // Requests that are still in their filters have no backend yet, and so are not in any series.
        for (key, requests) in &self.filtering {
            open.entry(series_key_labels(key)).or_default().add(requests);
        }

        let gauge = |name, help, read: fn(&OpenRequests) -> u64| {
            let values = open.iter().map(|(labels, requests)| (labels.clone(), read(requests)));
            MetricFamily::new(name, help, MetricValue::Gauge(values.collect()))
        };
        [
            gauge("http_requests_in_flight", "Requests that have not ended.", |open| open.in_flight),
            gauge("http_requests_waiting", "Requests that wait for a response head.", |open| open.waiting),
            gauge("http_requests_overdue", "Requests that have waited for at least 5 s.", |open| {
                open.overdue
            }),
            gauge("http_longest_wait_seconds", "The longest wait of a waiting request.", |open| {
                open.longest_wait.as_secs()
            }),
        ]
    }

    fn grpc_calls(&self) -> MetricFamily {
        let mut calls: BTreeMap<Labels, u64> = BTreeMap::new();
        for series in &self.series {
            for (status, count) in &series.grpc_statuses {
                let name = GRPC_STATUSES.get(usize::from(*status)).copied().unwrap_or("UNKNOWN");
                let mut labels = labels(&series.traffic.key);
                labels.push(("grpc_status", name.into()));
                *calls.entry(labels).or_default() += count;
            }
        }

        let help = "gRPC calls by Gateway, route, backend and gRPC status.";
        MetricFamily::new("grpc_calls", help, MetricValue::Counter(calls.into_iter().collect()))
    }

    /// A counter of the requests with a fault of `class`, by series and reason.
    fn faults(&self, class: OutcomeClass) -> MetricValue {
        let mut counts = Vec::new();
        for series in &self.series {
            for (reason, count) in series.by_reason(class) {
                let mut labels = labels(&series.traffic.key);
                labels.push(("reason", reason.into()));
                counts.push((labels, count));
            }
        }
        MetricValue::Counter(counts)
    }
}

impl UnmatchedCounts {
    /// The counter of unmatched requests by Gateway. It has no label for the host, because clients choose the hosts.
    #[must_use]
    pub fn family(&self) -> MetricFamily {
        let totals = self.by_gateway().into_iter().map(|unmatched| {
            let gateway = gateway_label(unmatched.gateway.as_ref());
            series(&[("gateway", &gateway)], unmatched.requests)
        });
        MetricFamily::new(
            "http_unmatched_requests",
            "Requests that matched no rule, by Gateway.",
            MetricValue::Counter(totals.collect()),
        )
    }
}

impl OutcomeReport {
    /// The metrics of everything in the report except its `traffic`.
    #[must_use]
    pub fn families(&self) -> Vec<MetricFamily> {
        let counts = self.counts.iter().flat_map(|(key, counts)| outcome_series(key, counts));
        let stalled = self.stalled.iter().map(|(key, count)| (series_key_labels(key), *count));

        let mut slow = Vec::new();
        for (key, fault) in &self.endpoints {
            if matches!(fault, EndpointFault::Slow { .. }) {
                let mut labels = series_key_labels(key);
                labels.retain(|(name, _)| *name == "backend");
                slow.push((labels, 1));
            }
        }
        vec![
            MetricFamily::new(
                "outcomes",
                "Connections, rejected requests and failed calls, by stage, class and reason.",
                MetricValue::Counter(counts.collect()),
            ),
            MetricFamily::new(
                "http_responses_stalled",
                "Responses that are no streams, and whose backend has sent nothing for 5 s.",
                MetricValue::Gauge(stalled.collect()),
            ),
            MetricFamily::new(
                "upstream_slow_endpoint",
                "1 for each backend with an endpoint that is far slower than the others.",
                MetricValue::Gauge(slow),
            ),
        ]
    }
}

/// The time series of the `outcomes` metric for one key. `counts` is by outcome code; unknown codes are skipped.
fn outcome_series(key: &OutcomeKey, counts: &BTreeMap<String, u64>) -> Vec<(Labels, u64)> {
    let counts = counts.iter().filter_map(|(code, count)| Some((Outcome::from_code(code)?, *count)));
    // Handshakes are counted by host. A host is reported only if one of its handshakes has failed, because otherwise every
    // host would have a time series.
    if key.stage == Stage::Handshake
        && counts.clone().all(|(outcome, _)| outcome.class() != OutcomeClass::Failed)
    {
        return Vec::new();
    }

    let mut common = series_key_labels(&key.series);
    common.retain(|(name, _)| *name != "backend");
    common.push(("stage", key.stage.as_str().into()));
    if let Some(port) = key.port {
        common.push(("port", port.to_string().into()));
    }
    if let Some(host) = key.host.as_deref() {
        common.push(("host", host.into()));
    }

    let series = counts.map(|(outcome, count)| {
        let outcome_labels =
            [("class", outcome.class().as_str().into()), ("reason", outcome.as_str().into())];
        ([&common[..], &outcome_labels].concat(), count)
    });
    series.collect()
}
