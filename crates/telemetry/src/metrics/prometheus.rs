//! Prometheus exposition. It uses text format 0.0.4 rather than OpenMetrics, which spells `le` labels and the `TYPE`
//! lines of counters differently.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

use super::{Durations, MetricFamily, MetricValue};

/// The body of `/metrics`.
#[must_use]
pub fn encode_prometheus(families: Vec<MetricFamily>) -> String {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(Snapshot(families)));
    let mut page = String::new();
    let _ = prometheus_text::encode(&mut page, &registry); // writing to a String does not fail
    page
}

#[derive(Debug)]
struct Snapshot(Vec<MetricFamily>);

impl Collector for Snapshot {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|family| encode_family(family, &mut encoder))
    }
}

fn encode_family(family: &MetricFamily, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let MetricFamily { name, help, value } = family;
    match value {
        MetricValue::Counter(series) => {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
            series.iter().try_for_each(|(labels, count)| {
                metric.encode_family(labels)?.encode_counter::<NoLabelSet, _, u64>(count, None)
            })
        }
        MetricValue::Gauge(series) => {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            series.iter().try_for_each(|(labels, value)| metric.encode_family(labels)?.encode_gauge(value))
        }
        MetricValue::Durations(series) => {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Histogram)?;
            series.iter().try_for_each(|(labels, durations)| {
                let bounds = Durations::bounds().chain([f64::INFINITY]);
                let buckets: Vec<(f64, u64)> = bounds.zip(durations.buckets).collect();
                let (sum, count) = (durations.seconds(), durations.count());
                metric.encode_family(labels)?.encode_histogram::<NoLabelSet>(sum, count, &buckets, None)
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use portcullis_http1::Version;
    use portcullis_model::Reason;

    use super::*;
    use crate::{MetricSources, WorkerMetrics, XdsMetrics};

    fn render(workers: &[Arc<WorkerMetrics>], xds: &XdsMetrics) -> String {
        let sources = MetricSources {
            workers,
            xds,
            access_log_lost: None,
            ejections: 0,
            ejections_spared: 0,
            ejected: Vec::new(),
            certificate_expiries: Default::default(),
        };
        encode_prometheus(sources.collect())
    }

    #[test]
    fn counters_are_summed_over_the_workers() {
        let workers: [Arc<WorkerMetrics>; 2] = Default::default();
        for metrics in &workers {
            metrics.connection_opened();
            metrics.request(503, Version::Http11, Reason::NoEndpoint, Duration::from_millis(3));
        }
        let page = render(&workers, &XdsMetrics::default());
        for line in [
            "# TYPE portcullis_connections_total counter",
            "portcullis_connections_total 2",
            "# TYPE portcullis_connections_open gauge",
            "portcullis_connections_open 2",
            "portcullis_requests_total{reason=\"no_endpoint\"} 2",
            "portcullis_responses_total{class=\"5xx\"} 2",
            "# TYPE portcullis_request_duration_seconds histogram",
            "portcullis_request_duration_seconds_bucket{le=\"0.002\"} 0",
            "portcullis_request_duration_seconds_bucket{le=\"0.005\"} 2",
            "portcullis_request_duration_seconds_bucket{le=\"1\"} 2",
            "portcullis_request_duration_seconds_bucket{le=\"+Inf\"} 2",
            "portcullis_request_duration_seconds_sum 0.006",
            "portcullis_request_duration_seconds_count 2",
        ] {
            assert!(page.lines().any(|found| found == line), "{line} is missing in\n{page}");
        }
    }

    #[test]
    fn configuration_metrics_appear_with_the_first_message_from_a_controller() {
        let xds = XdsMetrics::default();
        assert!(!render(&[], &xds).contains("portcullis_configuration"));
        xds.add(300, 2, 0);
        xds.add(40, 1, 1);
        let page = render(&[], &xds);
        let lines: Vec<&str> =
            page.lines().filter(|line| line.starts_with("portcullis_configuration")).collect();
        let expected = [
            "portcullis_configuration_messages_total 2",
            "portcullis_configuration_bytes_total 340",
            "portcullis_configuration_resources_total 3",
            "portcullis_configuration_refused_resources_total 1",
        ];
        assert_eq!(lines, expected);
    }
}
