//! The quiet and the noisy tenant, and one load from its start until the proxy has recovered.

use std::fs;
use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use clap::value_parser;
use serde::de::DeserializeOwned;
use xtask::process::{self, Failure};

use super::cgroup::Cgroup;
use super::loads::Load;
use super::outcome::{Baseline, Outcome, Usage};
use crate::bench::harness::{Core, Harness, source, write};
use crate::bench::server::{self, Server};
use crate::bench::template;
use crate::measure;

/// Of the quiet tenant alone, before the start is measured.
const WARM_UP: Duration = Duration::from_secs(2);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// A quiet request fails if it takes longer.
const QUIET_TIMEOUT: &str = "-patience=5s";
/// Longer than `body-timeout` and `upstream-h2-idle-timeout`.
const RECOVERY_SECONDS: u64 = 70;
/// The proxy frees all spare memory every 10 s, and its allocator then releases the pages.
const RELEASE_TIME: Duration = Duration::from_secs(12);

/// The phases of a case.
#[derive(Clone, Copy, clap::Args)]
pub(in crate::bench) struct Timing {
    /// The length of each overload.
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u64).range(4..))]
    seconds: u64,
    /// The longest wait for descriptors to return after an overload.
    #[arg(long, value_name = "SECONDS", default_value_t = RECOVERY_SECONDS)]
    recovery: u64,
}

/// The proxy under load.
pub(in crate::bench) struct Target<'a> {
    pub(in crate::bench) proxy: &'a mut Server,
    pub(in crate::bench) cgroup: &'a Cgroup,
    pub(in crate::bench) listener: SocketAddr,
    /// A peer has no admin endpoint.
    pub(in crate::bench) admin: Option<SocketAddr>,
}

/// Both tenants' backends and manifests, for one proxy.
pub(in crate::bench) struct Tenants<'a> {
    harness: &'a Harness,
    quiet_backend: Server,
    noisy_backend: Server,
    /// A peer has no manifests.
    quiet_route: Option<QuietRoute>,
    /// Set by the first load, and shared by all, so that small leaks add up.
    baseline: Option<Baseline>,
}

/// The manifest that is edited during each load.
struct QuietRoute {
    manifests: PathBuf,
    /// Read once, so that editing the sources does not affect a run.
    template: String,
    version: usize,
}

/// A verb of `testing/bench/load` that runs until its input ends, and then prints a report.
struct Client(Child);

impl<'a> Tenants<'a> {
    /// Starts the backends.
    pub(in crate::bench) fn start(harness: &'a Harness) -> Result<Tenants<'a>, Failure> {
        Ok(Tenants {
            harness,
            quiet_backend: backend(harness, "serve")?,
            noisy_backend: backend(harness, "overload-backend")?,
            quiet_route: None,
            baseline: None,
        })
    }

    /// The backends' ports, as values for a configuration.
    pub(super) fn ports(&self) -> Vec<(&'static str, String)> {
        vec![
            ("QUIET_PORT", self.quiet_backend.slot.port.to_string()),
            ("NOISY_PORT", self.noisy_backend.slot.port.to_string()),
        ]
    }

    /// Adds routes for the listener `http` of a Gateway to a folder of manifests.
    pub(in crate::bench) fn add_routes(&mut self, manifests: &Path, gateway: &str) -> Result<(), Failure> {
        let mut values = self.ports();
        values.push(("GATEWAY", gateway.to_owned()));
        write(manifests.join("noisy.yaml"), configuration("noisy.yaml", &[], &values)?)?;

        let template = configuration("quiet.yaml", &[], &values)?;
        self.quiet_route.insert(QuietRoute { manifests: manifests.to_owned(), template, version: 0 }).edit()
    }

    /// Runs a load, edits the quiet tenant's route halfway through, and waits for the proxy to recover.
    pub(in crate::bench) fn overload(
        &mut self,
        target: &mut Target<'_>,
        load: &Load,
        round: usize,
        timing: Timing,
    ) -> Result<Outcome, Failure> {
        let oom_kills_before = target.cgroup.oom_kills()?;
        let forwarded_before = self.forwarded()?;
        let mut quiet_flags = vec![QUIET_TIMEOUT.to_owned()];
        if let Some(admin) = target.admin {
            quiet_flags.push(format!("-admin={admin}"));
        }
        let mut quiet = self.client("quiet", target, &quiet_flags)?;
        std::thread::sleep(WARM_UP);
        let mut peak = target.usage()?;
        let mut baseline = self.baseline.unwrap_or(Baseline::new(peak));

        let half = Duration::from_secs(timing.seconds) / 2;
        quiet.announce("load")?;
        let noisy = self.client("overload", target, &load.flags())?;
        target.watch(half, &mut peak, |_| false)?;
        if let Some(route) = &mut self.quiet_route {
            quiet.announce(&format!("edit {}", route.version + 1))?;
            route.edit()?;
        }
        target.watch(half, &mut peak, |_| false)?;
        quiet.announce("recovery")?;
        let noisy = noisy.finish()?;

        // Open connections hold memory, so its time begins when they are closed. Every round gets the same time.
        let clock = Instant::now();
        let recovery = Duration::from_secs(timing.recovery);
        let recovered =
            target.watch(recovery, &mut peak, |usage| baseline.descriptors_have_returned(usage))?;
        let mut end = target.watch(RELEASE_TIME, &mut peak, |usage| {
            baseline.descriptors_have_returned(usage) && baseline.has_settled(round, usage)
        })?;
        // A leaked descriptor is in every sample. The soak's other traffic opens and closes dozens between two samples.
        end.descriptors = end.descriptors.min(recovered.descriptors);
        let recovery_seconds = clock.elapsed().as_secs_f64();
        baseline.record(round, &end);
        self.baseline = Some(baseline);

        Ok(Outcome {
            name: load.name.to_owned(),
            round,
            requests: load.requests(),
            is_peer: self.quiet_route.is_none(),
            needs_compression: load.encoding.is_some(),
            quiet: quiet.finish()?,
            exit: target.proxy.exit_status().map(|status| status.to_string()),
            oom_kills: target.cgroup.oom_kills()? - oom_kills_before,
            noisy,
            forwarded: if load.reaches_backend() { Some(self.forwarded()? - forwarded_before) } else { None },
            baseline,
            peak,
            end,
            recovery_seconds,
        })
    }

    /// How many requests the noisy tenant's backends and authorizers have got.
    fn forwarded(&self) -> Result<u64, Failure> {
        let count = server::get(self.noisy_backend.slot.port, "localhost", "/requests");
        count.map_err(Failure::other)?.parse().map_err(Failure::other)
    }

    fn client(&self, verb: &str, target: &Target<'_>, flags: &[String]) -> Result<Client, Failure> {
        let mut command = Core::Both.command(&self.harness.load);
        command.arg(verb).arg(format!("-address={}", target.listener)).args(flags);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        process::spawn(self.harness.log_command(&mut command)).map(Client)
    }
}

impl QuietRoute {
    /// Writes the next version of the route.
    fn edit(&mut self) -> Result<(), Failure> {
        self.version += 1;
        let text = template::fill(&self.template, &[], &[("VERSION", self.version.to_string())]);
        let next = write(self.manifests.with_file_name("quiet.next"), text)?;
        let path = self.manifests.join("quiet.yaml");
        fs::rename(next, &path).map_err(Failure::file(&path))
    }
}

impl Target<'_> {
    /// Samples until the time is over, the proxy has ended or a sample `is_final`. Returns the last sample.
    fn watch(
        &mut self,
        time: Duration,
        peak: &mut Usage,
        is_final: impl Fn(&Usage) -> bool,
    ) -> Result<Usage, Failure> {
        let clock = Instant::now();
        loop {
            let usage = self.usage()?;
            *peak = peak.highest(&usage);
            if clock.elapsed() >= time || self.proxy.exit_status().is_some() || is_final(&usage) {
                return Ok(usage);
            }
            std::thread::sleep(SAMPLE_INTERVAL);
        }
    }

    fn usage(&self) -> Result<Usage, Failure> {
        let memory = self.cgroup.memory()?;
        Ok(Usage {
            resident: measure::anonymous_resident(self.proxy.pid()),
            cgroup: memory.total as f64 / 1e6,
            sockets: memory.sockets as f64 / 1e6,
            descriptors: measure::open_files(self.proxy.pid()),
        })
    }
}

impl Client {
    fn announce(&mut self, phase: &str) -> Result<(), Failure> {
        let input = self.0.stdin.as_mut().ok_or_else(|| Failure::other("the client has no input"))?;
        writeln!(input, "{phase}").map_err(|cause| Failure::Other(format!("the client has ended: {cause}")))
    }

    fn finish<Report: DeserializeOwned>(self) -> Result<Report, Failure> {
        let output = self.0.wait_with_output().map_err(Failure::other)?;
        serde_json::from_slice(&output.stdout)
            .map_err(|cause| Failure::Other(format!("a client gave no report ({}): {cause}", output.status)))
    }
}

fn backend(harness: &Harness, verb: &str) -> Result<Server, Failure> {
    let slot = harness.slot()?;
    let mut command = Core::Both.command(&harness.load);
    command.arg(verb).arg(format!("-address={}", slot.address()));
    Server::start(harness.log_command(&mut command), slot, None)
}

/// A file of `testing/bench/overload`, with these flags and values.
pub(super) fn configuration(
    name: &str,
    flags: &[&str],
    values: &[(&str, String)],
) -> Result<String, Failure> {
    let path = source("overload").join(name);
    let text = fs::read_to_string(&path).map_err(Failure::file(&path))?;
    Ok(template::fill(&text, flags, values))
}
