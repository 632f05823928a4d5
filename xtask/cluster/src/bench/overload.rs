//! `cargo xtask bench overload`: one tenant sends ten times what fits into a small proxy, and another must not notice.
//!
//! Read in this order: [`loads`] (what the noisy tenant does), [`limits`] and [`cgroup`] (what the proxy gets),
//! [`tenants`] (one load from start to recovery), [`outcome`] (what must hold), [`peers`], [`report`]. The soak test runs
//! the loads for [`Limits::SMALL`](limits::Limits::SMALL).

pub(super) mod cgroup;
pub(super) mod limits;
pub(super) mod loads;
pub(super) mod outcome;
mod peers;
pub(super) mod report;
pub(super) mod tenants;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use clap::builder::RangedU64ValueParser;
use xtask::process::{self, Failure};

use super::harness::{Core, Harness, ServerSlot, local, write};
use super::server::Server;
use super::{baselines, record, suite};
use cgroup::OwnedCgroup;
use loads::Load;
use outcome::{FIRST_ROUND, Outcome};
use peers::{InstalledPeer, Peer, WORKERS};
use report::{InapplicableCase, PeerResults, Results};
use tenants::{Target, Tenants, Timing};

const GATEWAY: &str = "overload";

/// Options of the overload benchmark.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Run only the cases whose name contains this text (repeatable).
    #[arg(long, value_name = "TEXT")]
    case: Vec<String>,
    /// Print the names of the cases, and run none.
    #[arg(long)]
    list: bool,
    /// How often each case runs on its proxy. Memory is judged from the second round on.
    #[arg(long, default_value_t = 2, value_parser = RangedU64ValueParser::<usize>::new().range(1..))]
    rounds: usize,
    #[command(flatten)]
    timing: Timing,
    /// Also run each case with `portcullis run --envoy`. Its verdicts do not affect the exit code.
    #[arg(long)]
    envoy: bool,
    /// Also run each case with these proxies, under the same limits. Their verdicts do not affect the exit code.
    #[arg(long, value_delimiter = ',')]
    peer: Vec<Peer>,
    /// The folder for the proxy's logs (default: target/overload).
    #[arg(long, value_name = "FOLDER")]
    output: Option<PathBuf>,
    /// Replace testing/bench/overload.json, and write the performance page.
    #[arg(long, conflicts_with_all = ["case", "list", "recovery", "rounds"])]
    record: bool,
    /// Print every command and keep the configurations, to repeat a case by hand.
    #[arg(long)]
    keep: bool,
}

/// Runs every selected case, then fails if the native proxy did not pass one.
pub(super) fn run(options: &Options) -> Result<(), Failure> {
    let loads = loads::select(&options.case)?;
    if options.list {
        loads.iter().for_each(|load| println!("{}", load.name));
        return Ok(());
    }
    let harness = Harness::new(options.keep)?;
    let envoy = options.envoy.then(portcullis_envoy::program).transpose().map_err(Failure::other)?;
    let peers = options.peer.iter().map(|peer| peer.install()).collect::<Result<Vec<_>, _>>()?;
    let output = options.output.clone().unwrap_or_else(|| process::target_directory().join("overload"));
    fs::create_dir_all(&output).map_err(Failure::file(&output))?;
    let mut results = Results {
        date: suite::today()?,
        machine: baselines::machine(),
        command: suite::command_line(),
        peers: peers.iter().map(|peer| PeerResults::new(&peer.title)).collect(),
        ..Results::default()
    };

    let run = Run { harness: &harness, rounds: options.rounds, timing: options.timing, output: &output };
    for load in loads {
        results.native.extend(run.measure(load, None)?);
        if let Some(envoy) = &envoy {
            results.envoy.extend(run.measure(load, Some(envoy))?);
        }
        for (peer, results) in peers.iter().zip(&mut results.peers) {
            match peer.peer.missing_feature(load) {
                Some(feature) => results.inapplicable.push(InapplicableCase {
                    name: load.name.to_owned(),
                    missing_feature: feature.to_owned(),
                }),
                None => results.outcomes.extend(run.measure_peer(load, peer)?),
            }
        }
    }

    println!("{}\nThe proxy's logs are in {}.", results.tables(), output.display());
    if options.record {
        record::replace_overload(&results)?;
    }
    match results.native.iter().filter(|outcome| !outcome.problems().is_empty()).count() {
        0 => Ok(()),
        rounds => Err(Failure::Other(format!("rounds that failed: {rounds}"))),
    }
}

struct Run<'a> {
    harness: &'a Harness,
    rounds: usize,
    timing: Timing,
    output: &'a Path,
}

impl Run<'_> {
    /// Each case has a new proxy in a new cgroup, for all of its rounds.
    fn measure(&self, load: &Load, envoy: Option<&Path>) -> Result<Vec<Outcome>, Failure> {
        let cgroup = OwnedCgroup::create(load.limits)?;
        let engine = if envoy.is_some() { "envoy" } else { "native" };
        let slot = self.slot(load, engine)?;
        let admin = self.harness.port()?;

        let manifests = slot.folder.join("manifests");
        fs::create_dir(&manifests).map_err(Failure::file(&manifests))?;
        let gateway = tenants::configuration("gateway.yaml", &[], &[("PORT", slot.port.to_string())])?;
        write(manifests.join("gateway.yaml"), gateway)?;
        let mut tenants = Tenants::start(self.harness)?;
        tenants.add_routes(&manifests, GATEWAY)?;

        let mut command = cgroup.confine(Core::Both, &self.harness.portcullis, load.limits);
        command.arg("run").arg(&manifests).args(["--bind=127.0.0.1", "--drain-timeout=1s"]);
        command.args([format!("--workers={WORKERS}"), format!("--admin={}", local(admin))]);
        if let Some(connections) = load.limits.connections_per_port {
            command.arg(format!("--limit=connections-per-port={connections}"));
        }
        if let Some(envoy) = envoy {
            command.arg("--envoy").arg(envoy);
        }

        let listener = slot.address();
        let mut proxy =
            Server::start(self.harness.log_command(command.stdout(Stdio::null())), slot, Some(admin))?;
        let mut target = Target { proxy: &mut proxy, cgroup: &cgroup, listener, admin: Some(local(admin)) };
        self.run_rounds(engine, &mut tenants, &mut target, load)
    }

    fn measure_peer(&self, load: &Load, peer: &InstalledPeer) -> Result<Vec<Outcome>, Failure> {
        let cgroup = OwnedCgroup::create(load.limits)?;
        let slot = self.slot(load, &format!("peer-{}", peer.peer.name().to_lowercase()))?;
        let mut tenants = Tenants::start(self.harness)?;
        let mut command = peer.command(&cgroup, load, &slot, &tenants)?;

        let listener = slot.address();
        let mut proxy = Server::start(self.harness.log_command(command.stdout(Stdio::null())), slot, None)?;
        let mut target = Target { proxy: &mut proxy, cgroup: &cgroup, listener, admin: None };
        self.run_rounds(&peer.title, &mut tenants, &mut target, load)
    }

    /// A slot whose log stays in the output folder.
    fn slot(&self, load: &Load, proxy: &str) -> Result<ServerSlot, Failure> {
        let slot = self.harness.slot()?;
        slot.keep_log_in(&self.output.join(format!("{}.{proxy}.log", load.file_name())))?;
        Ok(slot)
    }

    /// Repeats a load until the rounds are over or the proxy has ended.
    fn run_rounds(
        &self,
        title: &str,
        tenants: &mut Tenants<'_>,
        target: &mut Target<'_>,
        load: &Load,
    ) -> Result<Vec<Outcome>, Failure> {
        let mut outcomes = Vec::new();
        for round in FIRST_ROUND..=self.rounds {
            let outcome = tenants.overload(target, load, round, self.timing)?;
            println!("{title}: {}", report::details(&outcome));
            outcomes.push(outcome);
            if target.proxy.exit_status().is_some() {
                break;
            }
        }
        Ok(outcomes)
    }
}
