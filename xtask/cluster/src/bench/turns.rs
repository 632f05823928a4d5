//! `cargo xtask bench turns`: how long a small request waits while its worker is busy with downloads or TLS handshakes.
//!
//! [`proxies`] configures the proxies, and [`workloads`] measures them.

mod proxies;
mod workloads;

use clap::{ValueEnum, value_parser};
use xtask::process::Failure;
use xtask::tools;

use super::harness::Harness;
use super::statistics::Summary;
use super::table::{number, table};
use proxies::{Contender, TurnsSite};
use workloads::{BesideDownloads, BesideHandshakes};

/// Options of the benchmark of turns on a worker.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Run only this proxy (repeatable).
    #[arg(long)]
    proxy: Vec<Contender>,
    /// Rounds, in each of which every proxy starts anew.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u32).range(1..))]
    runs: u32,
    /// Seconds of downloads in each run.
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u32).range(1..))]
    seconds: u32,
    /// Print every command and keep the configurations, to repeat a run by hand.
    #[arg(long)]
    keep: bool,
}

/// The runs of one proxy.
struct ProxyRuns {
    contender: Contender,
    title: String,
    downloads: Vec<BesideDownloads>,
    handshakes: Vec<BesideHandshakes>,
}

/// A column's heading, and its figure of one run.
type Column<Run> = (&'static str, fn(&Run) -> f64);

const DOWNLOAD_COLUMNS: &[Column<BesideDownloads>] = &[
    ("median, ms", |run| run.proxied.p50),
    ("p99, ms", |run| run.proxied.p99),
    ("downloads, MB/s", |run| run.bytes_per_second / 1e6),
    ("proxy's CPU, %", |run| run.cpu_share * 100.0),
    ("p99 without the proxy, ms", |run| run.direct.p99),
];
const HANDSHAKE_COLUMNS: &[Column<BesideHandshakes>] =
    &[("longest wait, ms", |run| run.established.max), ("all handshakes, ms", |run| run.seconds * 1e3)];

/// Measures every selected proxy. Only a wrong response or a failed handshake is a failure.
pub(super) fn run(options: &Options) -> Result<(), Failure> {
    tools::need(&[tools::NGINX, tools::HAPROXY, tools::OPENSSL])?;
    let harness = Harness::new(options.keep)?;
    let site = TurnsSite::start(&harness)?;

    let contenders = if options.proxy.is_empty() { Contender::value_variants() } else { &options.proxy };
    let mut proxies = Vec::new();
    for &contender in contenders {
        let title = contender.title()?;
        proxies.push(ProxyRuns { contender, title, downloads: Vec::new(), handshakes: Vec::new() });
    }

    for _ in 0..options.runs {
        for runs in &mut proxies {
            let proxy = runs.contender.start(&harness, &site)?;
            proxy.server.wait_until_idle()?;
            let handshakes = workloads::beside_handshakes(&harness, &proxy)?;
            let downloads = workloads::beside_downloads(&harness, &site, &proxy, options.seconds)?;
            println!("{}: {downloads:.2?}, {handshakes:.2?}", runs.title);
            runs.downloads.push(downloads);
            runs.handshakes.push(handshakes);
        }
    }

    println!("\nA small request beside {} downloads:\n", workloads::DOWNLOADS);
    println!("{}", render(&proxies, |runs| &runs.downloads, DOWNLOAD_COLUMNS));
    println!("An established connection beside {} RSA-4096 handshakes:\n", workloads::HANDSHAKES);
    println!("{}", render(&proxies, |runs| &runs.handshakes, HANDSHAKE_COLUMNS));
    Ok(())
}

/// A table with a row for each proxy.
fn render<Run>(proxies: &[ProxyRuns], runs: fn(&ProxyRuns) -> &[Run], columns: &[Column<Run>]) -> String {
    let mut header = vec!["proxy".to_owned()];
    header.extend(columns.iter().map(|(heading, _)| (*heading).to_owned()));

    let mut rows = vec![header];
    for proxy in proxies {
        let mut row = vec![proxy.title.clone()];
        for (_, figure) in columns {
            row.push(cell(&runs(proxy).iter().map(figure).collect::<Vec<_>>()));
        }
        rows.push(row);
    }
    table(&rows, 1)
}

/// The median of the runs, with their range if there are several.
fn cell(values: &[f64]) -> String {
    let Some(Summary { median, low, high, .. }) = Summary::of(values) else { return String::new() };
    if values.len() == 1 {
        return number(median);
    }
    format!("{} ({} to {})", number(median), number(low), number(high))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_shows_the_range_of_several_runs() {
        assert_eq!(cell(&[240.0]), "240");
        assert_eq!(cell(&[240.0, 110.0, 150.0]), "150 (110 to 240)");
    }
}
