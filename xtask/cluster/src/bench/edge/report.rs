//! A run of the edge benchmark, as a table of its own and as rows of the README's.

use serde::{Deserialize, Serialize};

use super::Contender;
use crate::bench::headlines::PEERS;
use crate::bench::metric::{Metric, Sample};
use crate::bench::provenance::Provenance;
use crate::bench::statistics::Summary;
use crate::bench::table::{number, table, thousands};

const METRICS: [Metric; 6] = [
    Metric::Cpu,
    Metric::Anonymous,
    Metric::BackendConnections,
    Metric::Failed,
    Metric::P99,
    Metric::Changes,
];

#[derive(Serialize, Deserialize)]
pub(in crate::bench) struct EdgeRun {
    pub(in crate::bench) provenance: Provenance,
    pub(super) proxies: Vec<ProxyRuns>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct ProxyRuns {
    pub(super) contender: Contender,
    pub(super) title: String,
    pub(super) samples: Vec<Sample>,
}

impl EdgeRun {
    pub(in crate::bench) fn render(&self) -> String {
        let mut rows = vec![row("proxy".to_owned(), |metric| metric.title().to_owned())];
        for proxy in &self.proxies {
            rows.push(row(proxy.title.clone(), |metric| proxy.summary(metric).map_or_default(cell)));
        }
        format!("{}\n\n{}", self.provenance, table(&rows, 1))
    }

    /// Rows with the columns of the headline table. They link to the full table on `page`.
    pub(in crate::bench) fn headline_rows(&self, page: &str) -> Vec<Vec<String>> {
        let mut rows = Vec::new();
        for (metric, cost, unit) in [(Metric::Cpu, "CPU", "µs"), (Metric::Anonymous, "memory", "MB")] {
            let Some(own) = self.lowest_median(None, metric) else { continue };
            let title = format!("[Edge: 1,000 hosts, 5,000 routes]({page}#edge)");
            let mut row = vec![title, cost.to_owned(), format!("{} {unit}", number(own))];
            row.extend(PEERS.map(|peer| match self.lowest_median(Some(peer), metric) {
                Some(theirs) => number(own / theirs),
                None => "–".to_owned(),
            }));
            rows.push(row);
        }
        rows
    }

    /// nginx runs with and without changes, and its better result counts.
    fn lowest_median(&self, peer: Option<&str>, metric: Metric) -> Option<f64> {
        let proxies = self.proxies.iter().filter(|proxy| proxy.contender.peer() == peer);
        proxies.filter_map(|proxy| Some(proxy.summary(metric)?.median)).min_by(f64::total_cmp)
    }
}

impl ProxyRuns {
    fn summary(&self, metric: Metric) -> Option<Summary> {
        let values: Vec<f64> =
            self.samples.iter().filter_map(|sample| sample.get(&metric).copied()).collect();
        Summary::of(&values)
    }
}

fn row(title: String, cell: impl Fn(Metric) -> String) -> Vec<String> {
    std::iter::once(title).chain(METRICS.map(cell)).collect()
}

/// The median of the runs, and their range.
fn cell(summary: Summary) -> String {
    let text = |value: f64| if value.fract() == 0.0 { thousands(value as i64) } else { number(value) };
    let [median, low, high] = [summary.median, summary.low, summary.high].map(text);
    if low == high { median } else { format!("{median} ({low} to {high})") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_headline_is_divided_by_each_peers_better_result() {
        let costs = [
            (Contender::Portcullis, 10.0),
            (Contender::Nginx, 100.0),
            (Contender::NginxUnchanged, 20.0),
            (Contender::Haproxy, 8.0),
        ];
        let proxies = costs.map(|(contender, cpu)| ProxyRuns {
            contender,
            title: String::new(),
            samples: vec![Sample::from([(Metric::Cpu, cpu)])],
        });
        let run = EdgeRun { provenance: Provenance::default(), proxies: proxies.into() };
        assert_eq!(run.headline_rows("a.md")[0][1..], ["CPU", "10.0 µs", "0.50", "1.25", "–", "–", "–"]);
    }
}
