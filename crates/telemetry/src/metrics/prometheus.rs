//! Prometheus exposition. It uses text format 0.0.4 rather than OpenMetrics, which spells `le` labels and the `TYPE`
//! lines of counters differently.
//!
//! We write the text ourselves. Most of a page is histograms, each of which has 15 lines with the same labels. The crate
//! `prometheus-client` encodes the labels again for each line, which is too slow for thousands of routes. The tests check
//! our output against that crate's.

use super::{Durations, Labels, MetricFamily, MetricValue};

/// The body of `/metrics`.
#[must_use]
pub fn encode_prometheus(families: &[MetricFamily]) -> String {
    let mut page = Page::default();
    for family in families {
        page.family(family);
    }
    page.text
}

/// A page of Prometheus text that is being written.
#[derive(Default)]
pub(super) struct Page {
    pub(super) text: String,
    /// The labels of the current series, encoded, without the braces.
    labels: String,
}

impl Page {
    /// Writes a metric: its header and all its series.
    fn family(&mut self, family: &MetricFamily) {
        let name = family.full_name();
        let kind = match family.value {
            MetricValue::Counter(_) => "counter",
            MetricValue::Gauge(_) => "gauge",
            MetricValue::Durations(_) => "histogram",
        };
        self.header(&name, kind, family.help);

        match &family.value {
            MetricValue::Counter(series) | MetricValue::Gauge(series) => {
                for (labels, value) in series {
                    self.set_labels(labels);
                    self.sample(&name, "", itoa::Buffer::new().format(*value));
                }
            }
            MetricValue::Durations(series) => self.histograms(&name, series),
        }
    }

    /// Writes the `HELP` and `TYPE` lines of a metric.
    pub(super) fn header(&mut self, name: &str, kind: &str, help: &str) {
        let help = help.replace('\\', r"\\").replace('\n', r"\n");
        self.text.extend(["# HELP ", name, " ", &help, "\n# TYPE ", name, " ", kind, "\n"]);
    }

    /// Writes the buckets, the sum and the count of each series.
    fn histograms(&mut self, name: &str, series: &[(Labels, Durations)]) {
        let [bucket_name, sum_name, count_name] =
            ["bucket", "sum", "count"].map(|suffix| format!("{name}_{suffix}"));
        let bounds = Durations::bounds().map(|bound| bound.to_string()).chain(["+Inf".to_owned()]);
        let bound_labels: Vec<String> = bounds.map(|bound| format!("le=\"{bound}\"")).collect();

        for (labels, durations) in series {
            self.set_labels(labels);
            let mut cumulative = 0;
            for (bound_label, observations) in bound_labels.iter().zip(durations.exported_buckets()) {
                cumulative += observations;
                self.sample(&bucket_name, bound_label, itoa::Buffer::new().format(cumulative));
            }
            self.sample(&sum_name, "", &durations.seconds().to_string());
            self.sample(&count_name, "", itoa::Buffer::new().format(cumulative));
        }
    }

    /// Starts a series: encodes its labels once, for all samples that follow.
    pub(super) fn set_labels(&mut self, labels: &Labels) {
        self.labels.clear();
        for (name, value) in labels {
            let separator = if self.labels.is_empty() { "" } else { "," };
            self.labels.extend([separator, name, "=\""]);
            push_escaped(&mut self.labels, value);
            self.labels.push('"');
        }
    }

    /// Writes a line of the current series. `extra_label` is an encoded label such as `le="1"`, or empty.
    pub(super) fn sample(&mut self, name: &str, extra_label: &str, value: &str) {
        let has_labels = !self.labels.is_empty();
        let has_extra_label = !extra_label.is_empty();
        let (open, close) = if has_labels || has_extra_label { ("{", "} ") } else { ("", " ") };
        let separator = if has_labels && has_extra_label { "," } else { "" };
        self.text.extend([name, open, &self.labels, separator, extra_label, close, value, "\n"]);
    }
}

/// Appends a label value, with backslashes, quotes and line breaks escaped.
fn push_escaped(text: &mut String, value: &str) {
    // This uses `fold` and not `any`, because the compiler vectorizes a loop that has no early exit.
    let needs_escaping =
        value.bytes().fold(false, |found, byte| found | matches!(byte, b'\\' | b'"' | b'\n'));
    if !needs_escaping {
        text.push_str(value);
        return;
    }
    for character in value.chars() {
        match character {
            '\n' => text.push_str(r"\n"),
            '\\' | '"' => text.extend(['\\', character]),
            _ => text.push(character),
        }
    }
}

#[cfg(test)]
mod oracle;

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
        encode_prometheus(&sources.collect())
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
