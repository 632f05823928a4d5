//! Starts the processes of a run, drives the changes and outages, and samples the proxy.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use xtask::process::{self, Failure};

use super::changes::Changes;
use super::journal::{self, Interval, Journal};
use super::outages::{Dependencies, OutageRecord, PAGE_SIZE};
use super::trend::{self, Series};
use super::{Options, isolation, probes};
use crate::bench::guards::{self, AUDIENCE, ISSUER};
use crate::bench::harness::{Core, Harness, ServerSlot, local, write};
use crate::bench::overload::cgroup::Cgroup;
use crate::bench::overload::limits::Limits;
use crate::bench::overload::outcome::{FIRST_ROUND, Outcome};
use crate::bench::overload::report;
use crate::bench::overload::tenants::{Target, Tenants};
use crate::bench::server::{self, Server};
use crate::measure;

// As in `testing/bench/soak`.
const GATEWAY: &str = "soak";
const HTTP_PORT: u16 = 80;

const ADMIN_PORT: u16 = 9975;
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
/// A minute's worth.
const SAMPLES_PER_PROGRESS_LINE: usize = 12;
const RELOADS: &str = "portcullis_reconcile_duration_seconds_count ";
const TOKENS: usize = 200;
/// A year, which is longer than any run.
const TOKEN_SECONDS: i64 = 365 * 24 * 3600;

/// Everything that was observed.
#[derive(Default)]
pub(super) struct Recording {
    /// In Unix seconds.
    pub(super) started: f64,
    /// Before the overloads.
    pub(super) seconds: f64,
    pub(super) journal: Journal,
    pub(super) outages: OutageRecord,
    pub(super) series: Vec<Series>,
    pub(super) overloads: Vec<Outcome>,
}

/// Of Portcullis together with its Envoy.
struct Sample {
    second: f64,
    megabytes: f64,
    descriptors: f64,
    /// Only the native engine counts them.
    reloads: Option<f64>,
}

/// Leaves the client's journal and the proxy's log in `output`.
pub(super) fn record(
    harness: &Harness,
    options: &Options,
    envoy: Option<&Path>,
    output: &Path,
) -> Result<Recording, Failure> {
    let (mut dependencies, slot) = (Dependencies::start(harness)?, harness.slot()?);
    let values = vec![
        ("ISSUER", ISSUER.to_owned()),
        ("AUDIENCE", AUDIENCE.to_owned()),
        ("HEALTHY_JWKS", dependencies.healthy_jwks.uri()),
        ("FAILING_JWKS", dependencies.failing_jwks.uri()),
    ];
    let mut changes = Changes::start(slot.folder.join("manifests"), values)?;
    let journal = output.join("traffic.jsonl");
    let mut command = client(harness, options, &changes)?;
    command.stdin(Stdio::piped()).stdout(File::create(&journal).map_err(Failure::file(&journal))?);
    let mut tenants = Tenants::start(harness)?;
    tenants.add_routes(&changes.folder, GATEWAY)?;
    let cgroup = isolation::cgroup();
    // The slot's own folder ends with the namespaces.
    slot.keep_log_in(&output.join("proxy.log"))?;
    let mut proxy = proxy(harness, options, slot, &changes.folder, envoy, cgroup.as_ref())?;

    let (mut client, started, clock) = (process::spawn(&mut command)?, journal::now(), Instant::now());
    let mut advance = || {
        changes.advance(clock.elapsed())?;
        dependencies.advance(clock.elapsed())?;
        std::thread::sleep(Duration::from_secs(1) / options.changes);
        Ok(())
    };
    let mut samples = Vec::new();
    while clock.elapsed() < options.duration() && matches!(client.try_wait(), Ok(None)) {
        if clock.elapsed() >= SAMPLE_INTERVAL * samples.len() as u32 {
            let sample = Sample::of(&proxy, clock.elapsed())?;
            if samples.len() % SAMPLES_PER_PROGRESS_LINE == 0 {
                sample.print();
            }
            samples.push(sample);
        }
        advance()?;
    }
    let mut overloads = Vec::new();
    if let Some(cgroup) = &cgroup {
        announce_overloads(&mut client)?;
        let mut target =
            Target { proxy: &mut proxy, cgroup, listener: local(HTTP_PORT), admin: Some(local(ADMIN_PORT)) };
        overloads = while_repeating(advance, || overload(options, &mut tenants, &mut target))?;
    }
    let outages = dependencies.finish()?;
    // That closes the client's input, which ends it.
    process::wait(client, &command)?;
    let journal = Journal::read(&journal)?;
    let seconds = options.duration().as_secs_f64();
    let series = series(&samples, &journal, started, seconds);
    Ok(Recording { started, seconds, journal, outages, series, overloads })
}

/// From then on, the client accepts that its idle connections are closed.
fn announce_overloads(client: &mut Child) -> Result<(), Failure> {
    let input = client.stdin.as_mut().ok_or_else(|| Failure::Other("the client has no input".to_owned()))?;
    writeln!(input, "overloads").map_err(Failure::other)
}

/// Runs all loads in each round, until the proxy ends.
fn overload(
    options: &Options,
    tenants: &mut Tenants<'_>,
    target: &mut Target<'_>,
) -> Result<Vec<Outcome>, Failure> {
    let mut outcomes = Vec::new();
    for round in FIRST_ROUND..=options.overloads {
        for load in options.loads()? {
            let outcome = tenants.overload(target, load, round, options.timing)?;
            println!("{}", report::details(&outcome));
            let has_ended = outcome.exit.is_some();
            outcomes.push(outcome);
            if has_ended {
                return Ok(outcomes);
            }
        }
    }
    Ok(outcomes)
}

/// Runs `work` in a thread, and repeats `step` until that has ended.
fn while_repeating<T: Send>(
    mut step: impl FnMut() -> Result<(), Failure>,
    work: impl FnOnce() -> Result<T, Failure> + Send,
) -> Result<T, Failure> {
    std::thread::scope(|scope| {
        let thread = scope.spawn(work);
        while !thread.is_finished() {
            step()?;
        }
        thread.join().map_err(|_| Failure::other("a thread panicked"))?
    })
}

fn proxy(
    harness: &Harness,
    options: &Options,
    slot: ServerSlot,
    manifests: &Path,
    envoy: Option<&Path>,
    cgroup: Option<&Cgroup>,
) -> Result<Server, Failure> {
    let mut command = match cgroup {
        Some(cgroup) => cgroup.confine(Core::Both, &harness.portcullis, Limits::SMALL),
        None => Command::new(&harness.portcullis),
    };
    command.arg("run").arg(manifests).args(["--bind=127.0.0.1", "--drain-timeout=1s"]);
    command.arg(format!("--workers={}", options.workers));
    command.arg(format!("--admin={}", local(ADMIN_PORT))).stdin(Stdio::null()).stdout(Stdio::null());
    match envoy {
        Some(envoy) => command.arg("--envoy").arg(envoy),
        None => command.arg("--access-log=json"),
    };
    Server::start(&mut command, slot, Some(ADMIN_PORT))
}

fn client(harness: &Harness, options: &Options, changes: &Changes) -> Result<Command, Failure> {
    let tokens: Vec<String> = (0..TOKENS).map(|user| guards::valid_token(user, TOKEN_SECONDS)).collect();
    let plan =
        serde_json::json!({"ca": changes.ca.pem(), "tokens": tokens, "probes": probes::all(options.engine)});
    let mut command = Command::new(&harness.load);
    command.args(["soak", PAGE_SIZE, &format!("-rate={}", options.rate)]);
    command.arg("-plan").arg(write(changes.folder.with_file_name("plan.json"), plan.to_string())?);
    Ok(command)
}

impl Sample {
    fn of(proxy: &Server, elapsed: Duration) -> Result<Sample, Failure> {
        let metrics = server::get(ADMIN_PORT, "localhost", "/metrics").map_err(|cause| {
            Failure::Other(format!("the proxy serves no metrics, see proxy.log: {cause}"))
        })?;
        let reloads = metrics.lines().find_map(|line| line.strip_prefix(RELOADS)?.parse().ok());
        Ok(Sample {
            second: elapsed.as_secs_f64(),
            megabytes: measure::anonymous_resident(proxy.pid()),
            descriptors: measure::open_files(proxy.pid()) as f64,
            reloads,
        })
    }

    fn print(&self) {
        let Sample { second, megabytes, descriptors, .. } = self;
        println!("{:.0} min: {megabytes:.1} MB, {descriptors} file descriptors", second / 60.0);
    }
}

/// The figures of the first `seconds`, before the overloads.
fn series(samples: &[Sample], journal: &Journal, started: f64, seconds: f64) -> Vec<Series> {
    let sampled = |value: fn(&Sample) -> f64| samples.iter().map(|it| (it.second, value(it))).collect();
    let reported = |value: fn(&Interval) -> Option<f64>| {
        let intervals = journal.intervals.iter().filter(|it| it.ended - started <= seconds);
        intervals.filter_map(|it| Some((it.ended - started, value(it)?))).collect()
    };
    let reloads = samples.iter().filter_map(|it| Some((it.second, it.reloads?))).collect();
    let all = [
        Series { title: "anonymous RSS, MB", points: sampled(|it| it.megabytes), limit: Some(trend::MEMORY) },
        Series {
            title: "file descriptors",
            points: sampled(|it| it.descriptors),
            limit: Some(trend::DESCRIPTORS),
        },
        Series { title: "p50 latency, ms", points: reported(|it| it.p50), limit: Some(trend::LATENCY) },
        Series { title: "p99 latency, ms", points: reported(|it| it.p99), limit: None },
        Series { title: "reloads so far", points: reloads, limit: None },
    ];
    all.into_iter().filter(|it| it.limit.is_some() || !it.points.is_empty()).collect()
}
