//! Measures a quiet tenant, which is the case's site, beside a noisy one.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

use xtask::process::{self, Failure};

use super::PreparedWorkload;
use super::client::ClientReport;
use super::testbed::Testbed;
use crate::bench::case::ProxyUnderTest;
use crate::bench::harness::{Harness, write};
use crate::bench::manifests;
use crate::bench::metric::{Metric, Sample};
use crate::bench::server::{Server, get};
use crate::measure;

/// A run with more steal time is repeated, whatever its latency: one pause of a virtual machine decides the p99.
const MAX_STEAL_TIME: Duration = Duration::from_millis(50);
const MAX_REPEATS: usize = 2;
const QUIET_LOAD: [&str; 4] = ["-rate=500", "-connections=32", "-patience=2s", "-announce"];

/// A noisy tenant.
pub(in crate::bench) struct Tenant {
    pub(in crate::bench) name: &'static str,
    pub(in crate::bench) manifests: fn() -> String,
    /// The flags of `load noisy`.
    pub(in crate::bench) load: &'static str,
    /// What shows that the load happened: part of the name of the proxy's metrics or the load's events, and their
    /// lowest sum.
    pub(in crate::bench) evidence: &'static [(&'static str, u64)],
    /// Its runs are this many times as long as those of other scenarios.
    pub(in crate::bench) length_factor: u32,
    /// Further options of the proxy.
    pub(in crate::bench) options: &'static [&'static str],
}

impl Tenant {
    fn render(&self, backend: u16) -> String {
        (self.manifests)().replace("@PORT@", &backend.to_string())
    }

    fn require_accepted(&self, harness: &Harness, under_test: &ProxyUnderTest) -> Result<(), Failure> {
        let (slot, backend) = (harness.slot()?, harness.port()?);
        let text = manifests::render(&under_test.site, slot.port, backend) + &self.render(backend);
        let mut check = Command::new(under_test.build(harness));
        check.arg("check").arg(write(slot.folder.join("tenants.yaml"), text)?);
        process::output(harness.log_command(&mut check)).map(drop)
    }

    /// `counters` has a name and a number on each line.
    fn require_evidence(&self, counters: &str) -> Result<(), Failure> {
        for &(name, least) in self.evidence {
            let lines = counters.lines().filter(|line| line.contains(name));
            let sum: u64 = lines.filter_map(|line| line.rsplit_once(' ')?.1.parse::<u64>().ok()).sum();
            if sum < least {
                return Err(Failure::Other(format!(
                    "too little noisy load: `{name}` is {sum}, below {least}"
                )));
            }
        }
        Ok(())
    }
}

/// Each run has a new proxy, because a tenant may do most harm before its budgets are used up.
pub(super) fn prepare<'a>(
    harness: &'a Harness,
    under_test: &'a ProxyUnderTest,
    tenant: &'a Tenant,
    time: Duration,
) -> Result<PreparedWorkload<'a>, Failure> {
    tenant.require_accepted(harness, under_test)?;
    let attempt = move || {
        let noisy = start_load(harness, under_test, "noisy", tenant.load)?;
        let testbed = start_testbed(harness, under_test, &tenant.render(noisy.slot.port))?;
        let before = measure::steal_time();
        let sample = run_once(&testbed, tenant, &noisy, time * tenant.length_factor);
        let stolen = measure::steal_time().saturating_sub(before);
        // The noisy tenant's requests would never drain.
        testbed.proxy.kill();
        sample.map(|sample| (sample, stolen))
    };
    Ok(PreparedWorkload::new(move || {
        for _ in 0..MAX_REPEATS {
            let (sample, stolen) = attempt()?;
            let has_failures = sample.get(&Metric::Incorrect).is_some_and(|count| *count > 0.0);
            if has_failures || stolen <= MAX_STEAL_TIME {
                return Ok(sample);
            }
        }
        Ok(attempt()?.0)
    }))
}

fn start_load(
    harness: &Harness,
    under_test: &ProxyUnderTest,
    verb: &str,
    flags: &str,
) -> Result<Server, Failure> {
    let slot = harness.slot()?;
    let mut command = harness.load(verb, &under_test.site, slot.address());
    Server::start(harness.log_command(command.args(flags.split_whitespace())), slot, None)
}

/// Does not wait until the proxy is idle, which health checks and key fetches prevent.
fn start_testbed<'a>(
    harness: &'a Harness,
    under_test: &'a ProxyUnderTest,
    noisy_manifests: &str,
) -> Result<Testbed<'a>, Failure> {
    let (backend, slot) = (start_load(harness, under_test, "serve", "")?, harness.slot()?);
    let folder = slot.folder.join("manifests");
    fs::create_dir(&folder).map_err(Failure::file(&folder))?;
    write(folder.join("noisy.yaml"), noisy_manifests)?;
    let requests = write(slot.folder.join("requests"), under_test.site.requests())?;
    let proxy = Server::portcullis(harness, under_test, slot, backend.slot.port)?;
    Ok(Testbed { harness, site: &under_test.site, proxy, backend, requests, response_size: 0 })
}

fn run_once(
    testbed: &Testbed<'_>,
    tenant: &Tenant,
    noisy: &Server,
    time: Duration,
) -> Result<Sample, Failure> {
    let fetch = |port, path: &str| get(port, "localhost", path).map_err(Failure::other);
    let start_noise = || fetch(noisy.slot.port, &format!("/start/{}", testbed.proxy.slot.port)).map(drop);
    let report = run_quiet_client(testbed, time, start_noise)?;
    let peak = measure::peak_resident(testbed.proxy.pid());
    // A proxy that stalled or aborted has missed the target, and may have no evidence to give.
    if report.wrong == 0 {
        let admin = testbed.proxy.admin.ok_or_else(|| Failure::other("the proxy has no admin port"))?;
        tenant.require_evidence(&(fetch(noisy.slot.port, "/events")? + &fetch(admin, "/metrics")?))?;
    }
    Ok(Sample::from([
        (Metric::P99, report.p99),
        (Metric::Longest, report.max),
        (Metric::Peak, peak),
        (Metric::Incorrect, report.wrong.into()),
    ]))
}

/// Calls `on_start` once the client is measuring.
fn run_quiet_client(
    testbed: &Testbed<'_>,
    time: Duration,
    on_start: impl FnOnce() -> Result<(), Failure>,
) -> Result<ClientReport, Failure> {
    let mut command = testbed.client("ask", time);
    command.args(QUIET_LOAD).stdout(Stdio::piped());
    let mut client = process::spawn(testbed.harness.log_command(&mut command))?;
    let output = client.stdout.take().into_iter();
    let mut lines = output.flat_map(|output| BufReader::new(output).lines().map_while(Result::ok));
    let started = lines.next().map(|_| on_start());
    let report = lines.next().unwrap_or_default();
    process::wait(client, &command)?;
    started.transpose()?;
    serde_json::from_str(&report).map_err(Failure::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_needs_all_of_its_evidence() {
        let evidence = &[("status 200", 1), ("lua_", 3)];
        let tenant =
            Tenant { name: "", manifests: String::new, load: "", evidence, length_factor: 1, options: &[] };
        let counters = ["status 200 1\nlua_a 1\nlua_b 2", "status 200 1\nlua_a 2", "status 500 9\nlua_a 3"];
        assert_eq!(counters.map(|it| tenant.require_evidence(it).is_ok()), [true, false, false]);
    }
}
