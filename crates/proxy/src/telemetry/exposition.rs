//! The metrics in Prometheus' text form.

use std::fmt::Write as _;

use super::families::{self, Durations, Family, Reading, Series};
use crate::shared::Shared;

/// Everything, summed over the workers.
pub(crate) fn render(shared: &Shared) -> String {
    let mut page = String::new();
    for Family { name, help, reading } in families::read(shared) {
        let (kind, lines) = match &reading {
            Reading::Counter(series) => ("counter", series.iter().map(of_series).collect()),
            Reading::Gauge(series) => ("gauge", series.iter().map(of_series).collect()),
            Reading::Durations(durations) => ("histogram", of_durations(durations)),
        };
        // Writing into memory does not fail.
        let _ = writeln!(page, "# HELP {name} {help}\n# TYPE {name} {kind}");
        let _ = lines.iter().try_for_each(|line| writeln!(page, "{name}{line}"));
    }
    page
}

/// What follows the name in the line of a series.
fn of_series((labels, value): &Series) -> String {
    let labels: Vec<String> = labels.iter().map(|(name, value)| format!("{name}=\"{value}\"")).collect();
    if labels.is_empty() { format!(" {value}") } else { format!("{{{}}} {value}", labels.join(",")) }
}

fn of_durations(durations: &Durations) -> Vec<String> {
    let ends = Durations::bounds().map(|end| end.to_string()).chain(["+Inf".to_owned()]);
    let (mut lines, mut total) = (Vec::new(), 0);
    for (end, count) in ends.zip(&durations.buckets) {
        total += count;
        lines.push(format!("_bucket{{le=\"{end}\"}} {total}"));
    }
    lines.extend([format!("_sum {}", durations.seconds()), format!("_count {total}")]);
    lines
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use portcullis_http1::Version;

    use super::*;
    use crate::limits::Limits;
    use crate::options::ProxyOptions;
    use crate::reason::Reason;
    use crate::telemetry::Logs;

    #[test]
    fn counters_are_summed_over_the_workers() {
        let shared = Shared::new(
            ProxyOptions { workers: 2, ..ProxyOptions::default() },
            None,
            Logs::new(&Limits::default()),
        );
        for metrics in &shared.metrics {
            metrics.connection_opened();
            metrics.request(503, Version::Http11, Reason::NoEndpoint, Duration::from_millis(3));
        }
        let page = render(&shared);
        for line in [
            "portcullis_connections_total 2",
            "portcullis_connections_open 2",
            "portcullis_requests_total{reason=\"no_endpoint\"} 2",
            "portcullis_responses_total{class=\"5xx\"} 2",
            "portcullis_request_duration_seconds_bucket{le=\"0.002\"} 0",
            "portcullis_request_duration_seconds_bucket{le=\"0.005\"} 2",
            "portcullis_request_duration_seconds_count 2",
        ] {
            assert!(page.lines().any(|found| found == line), "{line} is missing in\n{page}");
        }
    }

    /// Who has no controller counts nothing of one.
    #[test]
    fn what_a_controller_gives_is_counted() {
        let shared = Shared::new(
            ProxyOptions { workers: 1, ..ProxyOptions::default() },
            None,
            Logs::new(&Limits::default()),
        );
        assert!(!render(&shared).contains("portcullis_configuration"));
        shared.taken.add(300, 2, 0);
        shared.taken.add(40, 1, 1);
        let page = render(&shared);
        let told: Vec<&str> =
            page.lines().filter(|line| line.starts_with("portcullis_configuration")).collect();
        let expected = [
            "portcullis_configuration_messages_total 2",
            "portcullis_configuration_bytes_total 340",
            "portcullis_configuration_resources_total 3",
            "portcullis_configuration_refused_resources_total 1",
        ];
        assert_eq!(told, expected);
    }
}
