//! A line for each run, and a table for each protocol.

use std::collections::BTreeMap;

use clap::ValueEnum;

use super::browser::Protocol;
use super::cases::{Case, CpuUnit, Workload};
use super::network::PacketCounts;
use super::proxies::Contender;
use super::testbed::Run;
use crate::bench::statistics::Summary;
use crate::bench::table::{number, table};

/// The runs of one proxy over one protocol.
pub(super) struct Column {
    pub(super) contender: Contender,
    pub(super) title: String,
    pub(super) protocol: Protocol,
    /// By the name of their case.
    runs: BTreeMap<&'static str, Vec<Run>>,
}

impl Column {
    pub(super) fn new(contender: Contender, title: String, protocol: Protocol) -> Column {
        Column { contender, title, protocol, runs: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, case: &Case, run: Run) {
        self.runs.entry(case.name).or_default().push(run);
    }

    pub(super) fn has_failures(&self) -> bool {
        self.runs.values().flatten().any(|run| !run.page.failures.is_empty())
    }

    fn runs(&self, case: &Case) -> &[Run] {
        self.runs.get(case.name).map_or(&[], Vec::as_slice)
    }
}

/// A run's figure, and the details that the tables leave out.
pub(super) fn describe(case: &Case, run: &Run) -> String {
    let packets = |PacketCounts { delivered, lost, overflowed }| {
        format!("{delivered} delivered, {lost} lost, {overflowed} overflowed")
    };
    let mut line = format!(
        "{} ({} MB down, {} ms of CPU; packets down: {}; up: {})",
        result_cell(case, std::slice::from_ref(run)),
        number(run.page.bytes / 1e6),
        number(run.cpu.as_secs_f64() * 1e3),
        packets(run.packets.down),
        packets(run.packets.up),
    );
    if let Some(first) = run.page.failures.first() {
        line += &format!("\n  first failure: {first}");
    }
    line
}

pub(super) fn render(cases: &[&Case], columns: &[Column]) -> String {
    let mut tables = Vec::new();
    for &protocol in Protocol::value_variants() {
        let columns: Vec<&Column> = columns.iter().filter(|column| column.protocol == protocol).collect();
        if !columns.is_empty() {
            tables.push(protocol_table(protocol, cases, &columns));
        }
    }
    tables.join("\n")
}

fn protocol_table(protocol: Protocol, cases: &[&Case], columns: &[&Column]) -> String {
    let row = |heading: String, cell: &dyn Fn(&Column) -> String| -> Vec<String> {
        [heading].into_iter().chain(columns.iter().map(|column| cell(column))).collect()
    };

    let mut rows = vec![row(protocol.title().to_owned(), &|column| column.title.clone())];
    for case in cases {
        let unit = match case.workload {
            Workload::EndlessDownload => "% of the link, browser : flow",
            _ => "s",
        };
        rows.push(row(format!("{} ({unit})", case.name), &|column| result_cell(case, column.runs(case))));
        if case.shows_pause {
            rows.push(row("their longest pause (s)".to_owned(), &|column| pause_cell(column.runs(case))));
        }
    }

    for case in cases {
        let Some(unit) = case.cpu_unit else { continue };
        let heading = match unit {
            CpuUnit::Megabyte => "CPU for a megabyte (ms)",
            CpuUnit::Requests(_) => "CPU for a request (µs)",
        };
        rows.push(row(heading.to_owned(), &|column| cpu_cell(unit, column.runs(case))));
    }
    table(&rows, 1)
}

/// The median of the runs, and the failed requests of all of them.
fn result_cell(case: &Case, runs: &[Run]) -> String {
    let figure = match case.workload {
        Workload::EndlessDownload => shares(case, runs),
        _ => seconds(runs),
    };
    match runs.iter().map(|run| run.page.failures.len()).sum::<usize>() {
        0 => figure,
        failures => format!("{figure}, {failures} failed"),
    }
}

/// A run that timed out or had a failure counts as slower than all others, because it did not do the whole work.
fn seconds(runs: &[Run]) -> String {
    let time = |run: &Run| if is_complete(run) { run.page.seconds } else { f64::INFINITY };
    let mut times: Vec<f64> = runs.iter().map(time).collect();
    times.sort_by(f64::total_cmp);

    // Only the one or two in the middle decide the median.
    let outer = times.len().saturating_sub(1) / 2;
    match times.get(outer..times.len() - outer).and_then(Summary::of) {
        Some(summary) => number(summary.median),
        None if runs.iter().any(|run| run.page.timed_out) => "timeout".to_owned(),
        None => "incomplete".to_owned(),
    }
}

fn shares(case: &Case, runs: &[Run]) -> String {
    let percent = |bytes_per_second: f64| 100.0 * bytes_per_second / f64::from(case.link.bytes_per_second());
    let browser = median(runs.iter().map(|run| percent(run.page.bytes / run.page.seconds)));
    let flow =
        median(runs.iter().filter_map(|run| run.competitor).map(|flow| percent(flow.bytes_per_second)));
    match (browser, flow) {
        (Some(browser), Some(flow)) => format!("{browser:.0} : {flow:.0}"),
        _ => "incomplete".to_owned(),
    }
}

fn pause_cell(runs: &[Run]) -> String {
    median(runs.iter().map(|run| run.page.longest_pause_seconds)).map_or_default(number)
}

fn cpu_cell(unit: CpuUnit, runs: &[Run]) -> String {
    let cpu = |run: &Run| match unit {
        CpuUnit::Megabyte => run.cpu.as_secs_f64() * 1e3 / (run.page.bytes / 1e6),
        CpuUnit::Requests(count) => run.cpu.as_secs_f64() * 1e6 / f64::from(count),
    };
    median(runs.iter().filter(|run| is_complete(run)).map(cpu)).map_or_else(|| "n/a".to_owned(), number)
}

fn is_complete(run: &Run) -> bool {
    !run.page.timed_out && run.page.failures.is_empty()
}

fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    Summary::of(&values.collect::<Vec<_>>()).map(|summary| summary.median)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::browser::PageReport;
    use super::super::cases::{CASES, select};
    use super::super::testbed::Throughput;
    use super::*;

    fn cell(case: &str, runs: &[Run]) -> String {
        result_cell(select(CASES, &[case.to_owned()]).unwrap()[0], runs)
    }

    fn complete(seconds: f64) -> Run {
        let page = PageReport { seconds, bytes: 20e6, ..PageReport::default() };
        Run { page, cpu: Duration::from_millis(90), ..Run::default() }
    }

    fn timed_out() -> Run {
        let mut run = complete(15.0);
        run.page.timed_out = true;
        run
    }

    fn failed(requests: usize) -> Run {
        let mut run = complete(0.1);
        run.page.failures = vec!["status 502".to_owned(); requests];
        run
    }

    #[test]
    fn a_timeout_is_the_slowest_run() {
        assert_eq!(cell("shallow", &[complete(4.0), complete(3.0)]), "3.50");
        assert_eq!(cell("shallow", &[timed_out(), complete(4.0), complete(3.0)]), "4.00");
        assert_eq!(cell("shallow", &[timed_out(), complete(4.0)]), "timeout");
    }

    #[test]
    fn a_quick_failure_is_no_good_time() {
        assert_eq!(cell("parallel", &[failed(4)]), "incomplete, 4 failed");
        assert_eq!(cell("parallel", &[failed(1), complete(4.0), complete(5.0)]), "5.00, 1 failed");
    }

    #[test]
    fn shares_are_of_the_rate_of_the_link() {
        let run = Run { competitor: Some(Throughput { bytes_per_second: 8.75e6 }), ..complete(8.0) };
        assert_eq!(cell("TCP flow", &[run]), "20 : 70");
    }

    #[test]
    fn cpu_time_is_that_of_complete_runs() {
        assert_eq!(cpu_cell(CpuUnit::Megabyte, &[complete(2.0)]), "4.50");
        assert_eq!(cpu_cell(CpuUnit::Requests(900), &[complete(2.0)]), "100");
        assert_eq!(cpu_cell(CpuUnit::Megabyte, &[timed_out()]), "n/a");
    }
}
