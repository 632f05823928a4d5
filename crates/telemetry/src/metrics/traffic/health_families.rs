//! The metrics that show trouble: requests that wait, fail, are refused or match no rule.

use std::collections::BTreeMap;

use super::families::{gateway_label, labels, labels_of};
use super::faults::FaultKind;
use super::{TrafficReading, UnmatchedCounts};
use crate::OpenRequests;
use crate::metrics::{Labels, MetricFamily, MetricValue, series};

impl TrafficReading {
    /// The metrics by Gateway, route and backend, and how many of the `limit` series are in use.
    #[must_use]
    pub fn families(&self, limit: usize) -> Vec<MetricFamily> {
        let traffic: Vec<_> = self.series.iter().map(|one| one.traffic.clone()).collect();
        let mut families = MetricFamily::of_traffic(&traffic, limit);
        families.extend(self.open_families());
        families.push(MetricFamily::new(
            "http_failures",
            "Requests that the proxy failed with a server error or cut short, by reason.",
            self.faults(FaultKind::Failure),
        ));
        families.push(MetricFamily::new(
            "http_refusals",
            "Requests that a limit of the proxy refused, by reason.",
            self.faults(FaultKind::Refusal),
        ));
        families
    }

    fn open_families(&self) -> [MetricFamily; 4] {
        let mut open: BTreeMap<Labels, OpenRequests> =
            self.series.iter().map(|one| (labels(&one.traffic.key), one.open)).collect();
        for (key, requests) in &self.filtering {
            open.entry(labels_of(key)).or_default().add(requests);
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

    fn faults(&self, kind: FaultKind) -> MetricValue {
        let mut all = Vec::new();
        for one in &self.series {
            for (reason, count) in one.by_reason(kind) {
                let mut labels = labels(&one.traffic.key);
                labels.push(("reason", reason.into()));
                all.push((labels, count));
            }
        }
        MetricValue::Counter(all)
    }
}

impl UnmatchedCounts {
    /// The metric by Gateway. It has no host, because clients choose those.
    #[must_use]
    pub fn family(&self) -> MetricFamily {
        let totals = self.by_gateway().into_iter();
        let totals =
            totals.map(|one| series(&[("gateway", &gateway_label(one.gateway.as_ref()))], one.requests));
        MetricFamily::new(
            "http_unmatched_requests",
            "Requests that matched no rule, by Gateway.",
            MetricValue::Counter(totals.collect()),
        )
    }
}
