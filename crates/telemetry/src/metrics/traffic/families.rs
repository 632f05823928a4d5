//! The metrics of the series: `portcullis_http_…{gateway,route,backend}`.

use std::sync::Arc;

use portcullis_model::Origin;

use super::{Decision, Traffic, TrafficKey, TrafficTotals};
use crate::SeriesKey;
use crate::metrics::route::STATUS_CLASSES;
use crate::metrics::{Labels, MetricFamily, MetricValue};

const LABELS: [&str; 3] = ["gateway", "route", "backend"];
const NONE: &str = "none";

impl MetricFamily {
    /// The metrics by Gateway, route and backend, and how many of the `limit` series are in use.
    #[must_use]
    pub fn of_traffic(traffic: &[Traffic], limit: usize) -> Vec<MetricFamily> {
        let all = Readings(traffic.iter().map(|one| (labels(&one.key), &one.totals)).collect());
        let decisions = ("decision", Decision::ALL.map(Decision::as_str));
        let in_use = traffic.iter().filter(|one| one.key != TrafficKey::Overflow).count();
        vec![
            MetricFamily::new(
                "http_requests",
                "Requests by Gateway, route, backend and status class.",
                all.counter_by(("class", STATUS_CLASSES), |totals| totals.responses),
            ),
            MetricFamily::new(
                "http_request_duration_seconds",
                "Time from the request head to the end of the response, by Gateway, route and backend.",
                all.durations(),
            ),
            MetricFamily::new(
                "http_request_body_bytes",
                "Bytes of request bodies by Gateway, route and backend.",
                all.counter(|totals| totals.received_bytes),
            ),
            MetricFamily::new(
                "http_response_body_bytes",
                "Bytes of response bodies by Gateway, route and backend.",
                all.counter(|totals| totals.sent_bytes),
            ),
            MetricFamily::new(
                "http_retries",
                "Attempts that followed a failed one, by Gateway, route and backend.",
                all.counter(|totals| totals.retries),
            ),
            MetricFamily::new(
                "http_auth_decisions",
                "Requests by what authentication and authorization decided.",
                all.counter_by(decisions, |totals| totals.auth),
            ),
            MetricFamily::new(
                "http_rate_limit_decisions",
                "Requests by what rate limits decided.",
                all.counter_by(decisions, |totals| totals.rate_limit),
            ),
            MetricFamily::gauge(
                "http_series",
                "Combinations of Gateway, route and backend that are counted.",
                in_use as u64,
            ),
            MetricFamily::gauge("http_series_limit", "The limit metric-series.", limit as u64),
        ]
    }
}

/// The labels and counts of each series.
struct Readings<'t>(Vec<(Labels, &'t TrafficTotals)>);

impl Readings<'_> {
    fn counter(&self, read: fn(&TrafficTotals) -> u64) -> MetricValue {
        MetricValue::Counter(self.0.iter().map(|(labels, totals)| (labels.clone(), read(totals))).collect())
    }

    /// A counter with one more label, for those of its values that have occurred.
    fn counter_by<const N: usize>(
        &self,
        (label, values): (&'static str, [&str; N]),
        read: fn(&TrafficTotals) -> [u64; N],
    ) -> MetricValue {
        let series = self.0.iter().flat_map(|(labels, totals)| {
            let occurred = values.into_iter().zip(read(totals)).filter(|(_, count)| *count > 0);
            occurred.map(move |(value, count)| ([labels, &[(label, value.into())][..]].concat(), count))
        });
        MetricValue::Counter(series.collect())
    }

    fn durations(&self) -> MetricValue {
        MetricValue::Durations(
            self.0.iter().map(|(labels, totals)| (labels.clone(), totals.durations.clone())).collect(),
        )
    }
}

/// Objects are written as in the logs. Each has a slash, so none can be mistaken for `none` or `overflow`.
pub(super) fn labels(key: &TrafficKey) -> Labels {
    let TrafficKey::Route { client_namespace, .. } = key else {
        return LABELS.into_iter().map(|name| (name, "overflow".into())).collect();
    };
    let mut labels = labels_of(&key.clone().into());
    if let Some(namespace) = client_namespace {
        labels.push(("client_namespace", Arc::clone(namespace)));
    }
    labels
}

pub(super) fn labels_of(key: &SeriesKey) -> Labels {
    let route = key.route.as_ref().map_or_else(|| NONE.to_owned(), Origin::to_string);
    let backend = match &key.backend {
        Some((object, Some(port))) => format!("{object}:{port}"),
        Some((object, None)) => object.to_string(),
        None => NONE.to_owned(),
    };
    let values = [gateway_label(key.gateway.as_ref()), route, backend];
    LABELS.into_iter().zip(values.map(Into::into)).collect()
}

pub(super) fn gateway_label(gateway: Option<&Origin>) -> String {
    gateway.map_or_else(|| NONE.to_owned(), |gateway| format!("{}/{}", gateway.namespace, gateway.name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encode_prometheus;

    #[test]
    fn a_name_cannot_break_out_of_its_label() {
        let origin =
            |kind: &str, name: &str| Origin { kind: kind.into(), namespace: "n".into(), name: name.into() };
        let key = TrafficKey::Route {
            gateway: origin("Gateway", "g"),
            route: origin("HTTPRoute", "r"),
            backend: Some((origin("Service", "a\"} 1\nb\\"), None)),
            client_namespace: None,
        };
        let totals = TrafficTotals { responses: [0, 0, 0, 0, 0, 7], ..TrafficTotals::default() };
        let page = encode_prometheus(&MetricFamily::of_traffic(&[Traffic { key, totals }], 1));
        let lines: Vec<&str> =
            page.lines().filter(|line| line.starts_with("portcullis_http_requests")).collect();
        let expected = r#"portcullis_http_requests_total{gateway="n/g",route="HTTPRoute/n/r",backend="Service/n/a\"} 1\nb\\",class="5xx"} 7"#;
        assert_eq!(lines, [expected]);
    }
}
