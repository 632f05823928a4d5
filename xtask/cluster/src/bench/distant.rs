//! `cargo xtask bench distant`: Chromium on a distant, slow or lossy link, over HTTP/2 and HTTP/3.
//!
//! Read in this order: [`cases`] (what is measured), [`network`] (the namespaces and the link), [`proxies`],
//! [`browser`], [`testbed`] (one run) and [`report`].

mod browser;
mod cases;
mod network;
mod proxies;
mod report;
mod testbed;

use clap::{ValueEnum, value_parser};
use xtask::process::Failure;
use xtask::tools;

use super::harness::Harness;
use super::provenance::Provenance;
use super::record::{self, DISTANT_BLOCK};
use browser::{Browser, Protocol};
use cases::{CASES, Case};
use proxies::Contender;
use report::Column;
use testbed::Testbed;

/// Options of the benchmark of a distant browser.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Run only the cases whose name contains this text (repeatable).
    #[arg(long, value_name = "TEXT")]
    case: Vec<String>,
    /// Run only these proxies.
    #[arg(long, value_delimiter = ',')]
    peer: Vec<Contender>,
    /// Use only this protocol.
    #[arg(long, value_delimiter = ',')]
    protocol: Vec<Protocol>,
    /// Rounds, each with other random losses. The tables show the median.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u32).range(1..))]
    rounds: u32,
    /// Give up each timed run after this time, instead of its case's timeout.
    #[arg(long, value_name = "SECONDS", value_parser = value_parser!(u32).range(1..))]
    timeout: Option<u32>,
    /// The congestion control of the competing TCP flow, such as `cubic`, instead of the kernel's default.
    #[arg(long, value_name = "NAME")]
    competitor: Option<String>,
    /// Pass this argument to `portcullis run` (repeatable).
    #[arg(long, value_name = "ARGUMENT", allow_hyphen_values = true)]
    portcullis_arg: Vec<String>,
    /// Write the tables to docs/internals/measurements.md.
    #[arg(long, conflicts_with_all = ["case", "peer", "protocol"])]
    record: bool,
}

/// Measures the selected cases. Only a failed request of Portcullis is a failure.
pub(super) fn run(options: &Options) -> Result<(), Failure> {
    let cases = cases::select(CASES, &options.case)?;
    if options.record {
        record::require_measurement(DISTANT_BLOCK)?;
    }

    // The namespaces have no network, so everything is downloaded and built before they are entered.
    let mut columns = columns(options)?;
    let harness = Harness::new(false)?;
    if !network::is_inside() {
        tools::need(&[tools::CHROMIUM, tools::IP, tools::OPENSSL])?;
        return network::rerun(&harness);
    }

    let provenance = Provenance::of(&harness.portcullis)?;
    let mut testbed = Testbed::start(&harness, options)?;
    let mut browser_version = String::new();
    for &protocol in selected(&options.protocol) {
        let mut browser = testbed.start_browser(protocol)?;
        browser_version = browser.version()?;
        for round in 1..=options.rounds {
            measure_round(&mut testbed, &mut browser, &cases, &mut columns, round)?;
        }
    }

    let congestion = network::tcp_congestion_control()?;
    let tables = report::render(&cases, &columns);
    let text =
        format!("{provenance}\n\n{browser_version}. The kernel's TCP uses `{congestion}`.\n\n{tables}");
    println!("\n{text}");
    if options.record {
        record::replace_measurement(DISTANT_BLOCK, &text)?;
    }

    if columns.iter().any(|column| column.contender == Contender::Portcullis && column.has_failures()) {
        return Err(Failure::other("requests to Portcullis failed"));
    }
    Ok(())
}

/// The selected proxies, once for each selected protocol that they have. Installs them if needed.
fn columns(options: &Options) -> Result<Vec<Column>, Failure> {
    let mut columns = Vec::new();
    for &protocol in selected(&options.protocol) {
        for &contender in selected(&options.peer) {
            if contender.supports(protocol) {
                columns.push(Column::new(contender, contender.title()?, protocol));
            }
        }
    }
    if columns.is_empty() {
        return Err(Failure::other("nothing to measure: this build of nginx has no HTTP/3"));
    }
    Ok(columns)
}

/// The values of a repeatable option, or all possible ones if it was not given.
fn selected<Value: ValueEnum>(given: &[Value]) -> &[Value] {
    if given.is_empty() { Value::value_variants() } else { given }
}

/// Runs each case once for every column of the browser's protocol.
fn measure_round(
    testbed: &mut Testbed<'_>,
    browser: &mut Browser,
    cases: &[&Case],
    columns: &mut [Column],
    round: u32,
) -> Result<(), Failure> {
    let protocol = browser.protocol;
    for case in cases {
        for column in columns.iter_mut().filter(|column| column.protocol == protocol) {
            let run = testbed.measure(browser, case, column.contender, round)?;
            println!(
                "{}, {}, {}: {}",
                case.name,
                protocol.title(),
                column.title,
                report::describe(case, &run)
            );
            column.add(case, run);
        }
    }
    Ok(())
}
