//! `cargo xtask bench edge`: each proxy at the size of production, with uneven traffic, open streams, a change each second
//! and an endpoint that hangs.
//!
//! [`site`] says what is served, and [`report`] renders the results. Each other module configures one proxy, and
//! changes it in its cheapest way.

mod envoy;
mod haproxy;
mod nginx;
mod portcullis;
pub(super) mod report;
mod site;

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::{Duration, Instant};

use clap::{ValueEnum, value_parser};
use serde::{Deserialize, Serialize};
use xtask::process::{self, Failure};
use xtask::tools;

use super::builds;
use super::case::{self, Proxy};
use super::harness::{Core, Harness};
use super::metric::{Metric, Sample};
use super::provenance::Provenance;
use super::record;
use super::server::{self, Server};
use crate::measure;
use report::{EdgeRun, ProxyRuns};
use site::EdgeSite;

/// After this a request has failed.
const CLIENT_TIMEOUT: &str = "2s";

/// Options of the edge benchmark.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Run only this proxy (repeatable).
    #[arg(long)]
    proxy: Vec<Contender>,
    /// Rounds, in each of which every proxy starts anew.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u32).range(1..))]
    runs: u32,
    /// Seconds of each run, after 10 of warm-up.
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u32).range(1..))]
    seconds: u32,
    /// Requests per second.
    #[arg(long, default_value_t = 500, value_parser = value_parser!(u32).range(1..))]
    rate: u32,
    /// The worker threads or processes of each proxy.
    #[arg(long, default_value_t = 16, value_parser = value_parser!(u32).range(1..=64))]
    workers: u32,
    /// Replace testing/bench/edge.json, and its figures in the README and docs/internals/measurements.md.
    #[arg(long, conflicts_with = "proxy")]
    record: bool,
    /// Print every command and keep the configurations, to repeat a run by hand.
    #[arg(long)]
    keep: bool,
}

#[derive(Clone, Copy, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Contender {
    Portcullis,
    Nginx,
    /// Without changes, whose reloads hide all of its other costs.
    NginxUnchanged,
    Haproxy,
    Envoy,
}

impl Contender {
    /// The peer's name, or `None` for Portcullis.
    fn peer(self) -> Option<&'static str> {
        match self {
            Contender::Portcullis => None,
            Contender::Nginx | Contender::NginxUnchanged => Some(case::NGINX),
            Contender::Haproxy => Some(case::HAPROXY),
            Contender::Envoy => Some(case::ENVOY),
        }
    }

    fn title(self) -> Result<String, Failure> {
        let with_version =
            |name, proxy| Ok(format!("{name} {}", builds::version(&proxy)?.unwrap_or_default()));
        match self {
            Contender::Portcullis => Ok("Portcullis".to_owned()),
            Contender::Nginx => with_version(case::NGINX, Proxy::NginxMainline),
            Contender::NginxUnchanged => Ok("nginx without changes".to_owned()),
            Contender::Haproxy => with_version(case::HAPROXY, Proxy::Haproxy),
            Contender::Envoy => with_version(case::ENVOY, Proxy::Envoy),
        }
    }

    fn start(self, harness: &Harness, site: &EdgeSite) -> Result<Server, Failure> {
        match self {
            Contender::Portcullis => portcullis::start(harness, site),
            Contender::Nginx | Contender::NginxUnchanged => nginx::start(harness, site),
            Contender::Haproxy => haproxy::start(harness, site),
            Contender::Envoy => envoy::start(harness, site),
        }
    }

    /// Makes the changing route respond with this version in a header.
    fn change(self, proxy: &Server, version: u32) -> Result<(), Failure> {
        match self {
            Contender::Portcullis => portcullis::write_changing_route(&proxy.slot, version),
            Contender::Nginx => nginx::reload(proxy, version),
            Contender::NginxUnchanged => Ok(()),
            Contender::Haproxy => haproxy::set_version(&proxy.slot, version),
            Contender::Envoy => envoy::write_changing_route(&proxy.slot, version),
        }
    }
}

/// The output of `load edge`.
#[derive(Deserialize)]
struct LoadReport {
    responses: f64,
    wrong: f64,
    changes: f64,
    /// In milliseconds.
    p99: f64,
}

pub(super) fn run(options: &Options) -> Result<(), Failure> {
    tools::need(&[tools::HAPROXY])?;
    let harness = Harness::new(options.keep)?;
    let provenance = Provenance::of(&harness.portcullis)?;
    let site = EdgeSite::start(&harness, options.workers)?;

    let contenders = if options.proxy.is_empty() { Contender::value_variants() } else { &options.proxy };
    let mut samples = vec![Vec::new(); contenders.len()];
    for _ in 0..options.runs {
        for (contender, samples) in contenders.iter().zip(&mut samples) {
            let sample = run_once(&harness, &site, *contender, options)?;
            println!("{}: {sample:.1?}", contender.title()?);
            samples.push(sample);
        }
    }

    let mut proxies = Vec::new();
    for (&contender, samples) in contenders.iter().zip(samples) {
        proxies.push(ProxyRuns { contender, title: contender.title()?, samples });
    }
    let run = EdgeRun { provenance, proxies };
    println!("\n{}", run.render());
    if options.record { record::replace_edge(&run) } else { Ok(()) }
}

fn run_once(
    harness: &Harness,
    site: &EdgeSite,
    contender: Contender,
    options: &Options,
) -> Result<Sample, Failure> {
    let proxy = contender.start(harness, site)?;
    proxy.wait_until_idle()?;
    let mut command = Core::Both.command(&harness.load);
    command.args(["edge", &format!("-address={}", proxy.slot.address()), "-patience", CLIENT_TIMEOUT]);
    command.args([format!("-rate={}", options.rate), format!("-duration={}s", options.seconds)]);
    let mut client = process::spawn(harness.log_command(command.stdout(Stdio::piped())))?;
    let mut lines = client.stdout.take().into_iter().flat_map(|output| BufReader::new(output).lines());
    let _end_of_warm_up = lines.next();

    let start = Instant::now();
    let cpu_before = measure::cumulative_cpu(proxy.pid());
    let connections_before = backend_connections(site)?;
    let mut memory = 0.0;
    for second in 1..=options.seconds {
        // While the client's connections and streams are still open.
        if second == options.seconds {
            memory = measure::anonymous_proportional(proxy.pid());
        }
        contender.change(&proxy, second)?;
        std::thread::sleep(Duration::from_secs(second.into()).saturating_sub(start.elapsed()));
    }
    let cpu = measure::cumulative_cpu(proxy.pid()).saturating_sub(cpu_before);
    let connections = backend_connections(site)? - connections_before;

    let output = lines.next().and_then(Result::ok).unwrap_or_default();
    process::wait(client, &command)?;
    let report: LoadReport = serde_json::from_str(&output).map_err(Failure::other)?;
    Ok(Sample::from([
        (Metric::Cpu, cpu.as_secs_f64() * 1e6 / (report.responses + report.wrong)),
        (Metric::Anonymous, memory),
        (Metric::BackendConnections, connections),
        (Metric::Failed, report.wrong),
        (Metric::P99, report.p99),
        (Metric::Changes, report.changes),
    ]))
}

/// How many connections the endpoints have accepted so far.
fn backend_connections(site: &EdgeSite) -> Result<f64, Failure> {
    let count = server::get(site.backend_port(), "localhost", "/").map_err(Failure::other)?;
    count.parse().map_err(Failure::other)
}
