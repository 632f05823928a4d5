//! Turns the traffic counts into the metrics `portcullis_http_…`, with the labels `gateway`, `route` and `backend`. A
//! *series* here is the set of counts for one combination of those labels.

use std::sync::Arc;

use portcullis_model::Origin;

use super::{Decision, Traffic, TrafficKey, TrafficTotals};
use crate::SeriesKey;
use crate::metrics::route::STATUS_CLASSES;
use crate::metrics::{Labels, MetricFamily, MetricValue};

const LABELS: [&str; 3] = ["gateway", "route", "backend"];
/// The value of a label for which a series has no Gateway, route or backend.
const NONE: &str = "none";

impl MetricFamily {
    /// The metrics by Gateway, route and backend, and how many of the `limit` series are in use.
    #[must_use]
    pub fn of_traffic(traffic: &[Traffic], limit: usize) -> Vec<MetricFamily> {
        let readings = Readings(traffic.iter().map(|series| (labels(&series.key), &series.totals)).collect());
        let decisions = ("decision", Decision::ALL.map(Decision::as_str));
        let in_use = traffic.iter().filter(|series| series.key != TrafficKey::Overflow).count();
        vec![
            MetricFamily::new(
                "http_requests",
                "Requests by Gateway, route, backend and status class.",
                readings.counter_by(("class", STATUS_CLASSES), |totals| totals.responses),
            ),
            MetricFamily::new(
                "http_request_duration_seconds",
                "Time from the request head to the end of the response, by Gateway, route and backend.",
                readings.durations(),
            ),
            MetricFamily::new(
                "http_request_body_bytes",
                "Bytes of request bodies by Gateway, route and backend.",
                readings.counter(|totals| totals.received_bytes),
            ),
            MetricFamily::new(
                "http_response_body_bytes",
                "Bytes of response bodies by Gateway, route and backend.",
                readings.counter(|totals| totals.sent_bytes),
            ),
            MetricFamily::new(
                "http_retries",
                "Attempts that followed a failed one, by Gateway, route and backend.",
                readings.counter(|totals| totals.retries),
            ),
            MetricFamily::new(
                "http_auth_decisions",
                "Requests by what authentication and authorization decided.",
                readings.counter_by(decisions, |totals| totals.auth),
            ),
            MetricFamily::new(
                "http_rate_limit_decisions",
                "Requests by what rate limits decided.",
                readings.counter_by(decisions, |totals| totals.rate_limit),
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

    /// A counter that splits each series by one more label. `read` gives the count for each of the label's `values`.
    /// Values that have not occurred are left out.
    fn counter_by<const N: usize>(
        &self,
        (label, values): (&'static str, [&str; N]),
        read: fn(&TrafficTotals) -> [u64; N],
    ) -> MetricValue {
        let mut series = Vec::new();
        for (labels, totals) in &self.0 {
            for (value, count) in values.into_iter().zip(read(totals)) {
                if count > 0 {
                    let extra_label = [(label, value.into())];
                    series.push(([labels.as_slice(), &extra_label].concat(), count));
                }
            }
        }
        MetricValue::Counter(series)
    }

    fn durations(&self) -> MetricValue {
        MetricValue::Durations(
            self.0.iter().map(|(labels, totals)| (labels.clone(), totals.durations.clone())).collect(),
        )
    }
}

/// The labels of a series, including the client's namespace in mesh mode.
///
/// Kubernetes objects are written as in the logs, and so always contain a slash. Therefore no object can be mistaken for the
/// special values `none` and `overflow`.
pub(super) fn labels(key: &TrafficKey) -> Labels {
    let TrafficKey::Route { client_namespace, .. } = key else {
        return LABELS.into_iter().map(|name| (name, "overflow".into())).collect();
    };
    let mut labels = series_key_labels(&key.clone().into());
    if let Some(namespace) = client_namespace {
        labels.push(("client_namespace", Arc::clone(namespace)));
    }
    labels
}

/// The labels `gateway`, `route` and `backend`, with `none` for what the key lacks.
pub(super) fn series_key_labels(key: &SeriesKey) -> Labels {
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
