//! A running proxy with its backend, and the measurement of its CPU cost.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use xtask::process::{self, Failure};

use super::client::{self, Connections};
use super::{Workload, access_log};
use crate::bench::case::ProxyUnderTest;
use crate::bench::guards;
use crate::bench::harness::{Harness, source, write};
use crate::bench::metric::{Metric, Sample};
use crate::bench::server::Server;
use crate::bench::site::{HOST, Policy, Routes, Site};
use crate::measure::{self, CpuSnapshot};

/// Enough to fill pools and caches. None of the proxies has a JIT.
pub(super) const WARM_UP: Duration = Duration::from_millis(300);

pub(in crate::bench) struct Testbed<'a> {
    pub(super) harness: &'a Harness,
    pub(super) site: &'a Site,
    pub(super) proxy: Server,
    pub(super) backend: Server,
    /// The file that lists the requests.
    pub(super) requests: PathBuf,
    /// The size of a verified response in bytes, for load generators that only count bytes.
    pub(super) response_size: u64,
}

/// The work that a load generator completed.
#[derive(Debug, PartialEq)]
pub(super) struct Work {
    /// Requests, or whatever else the case counts.
    pub(super) count: u64,
    pub(super) seconds: f64,
    /// The load generator's own measurements.
    pub(super) figures: Sample,
}

impl<'a> Testbed<'a> {
    /// Starts both, and checks that the site's guards are enforced.
    pub(super) fn start(
        harness: &'a Harness,
        under_test: &'a ProxyUnderTest,
    ) -> Result<Testbed<'a>, Failure> {
        let backend = Server::backend(harness, &under_test.site)?;
        let proxy = Server::proxy(harness, under_test, backend.slot.port)?;
        proxy.wait_until_idle()?;
        let requested = if under_test.workload.changes_a_route() {
            format!("{HOST} /changing\n")
        } else {
            under_test.site.requests()
        };
        let requests = write(proxy.slot.folder.join("requests"), requested)?;
        if under_test.site.policy == Some(Policy::Guards) {
            guards::check_rejections(proxy.slot.port)?;
        }
        if matches!(under_test.site.policy, Some(Policy::Guards | Policy::RateLimit)) {
            guards::check_rate_limit(proxy.slot.port)?;
        }
        Ok(Testbed { harness, site: &under_test.site, proxy, backend, requests, response_size: 0 })
    }

    /// Starts both, and warms them up with the client that compares every byte.
    pub(in crate::bench) fn warm(
        harness: &'a Harness,
        under_test: &'a ProxyUnderTest,
    ) -> Result<Testbed<'a>, Failure> {
        let mut testbed = Testbed::start(harness, under_test)?;
        let connections = if let Workload::Client(connections) = under_test.workload {
            connections
        } else {
            Connections::KeepAlive
        };
        let report = client::run(&testbed, testbed.client("ask", WARM_UP).args(connections.flags()))?
            .require_correct()?;
        testbed.response_size = report.size;
        testbed.check_log(report.responses)?;
        Ok(testbed)
    }

    /// A command for the load generator in `testing/bench/load`. `verb` is `ask` (send requests), `follow` (time
    /// each route change), `hold` (keep connections idle) or `transfer` (time one large body).
    pub(super) fn client(&self, verb: &str, time: Duration) -> Command {
        let mut command = self.harness.load(verb, self.site, self.proxy.slot.address());
        command.arg("-requests").arg(&self.requests).arg(format!("-duration={}ms", time.as_millis()));
        command.args(self.headers().map(|path| format!("-headers={}", path.display())));
        command
    }

    /// The file of the headers that every request has.
    pub(super) fn headers(&self) -> Option<PathBuf> {
        self.site.browser.then(|| source("browser-headers.txt"))
    }

    /// Waits until the access log, if there is one, has this many new lines.
    fn check_log(&self, requests: u64) -> Result<(), Failure> {
        if !self.site.access_log {
            return Ok(());
        }
        access_log::drain(&self.proxy.slot.access_log(), self.site.path(), requests)
    }

    pub(super) fn url(&self) -> String {
        let scheme = if self.site.client_uses_tls() { "https" } else { "http" };
        format!("{scheme}://{}{}", self.proxy.slot.address(), self.site.path())
    }

    pub(super) fn output(&self, command: &mut Command) -> Result<String, Failure> {
        process::output(self.harness.log_command(command))
    }

    /// Runs `work`, and returns [its cost](Self::cost_since).
    pub(super) fn cost(&self, work: impl FnOnce() -> Result<Work, Failure>) -> Result<Sample, Failure> {
        let before = CpuSnapshot::of(self.proxy.pid());
        self.cost_since(before, work()?)
    }

    /// Like [`cost`], until the access log is written. Adds the startup time for sites with ListenerSets.
    pub(super) fn cost_since(&self, before: CpuSnapshot, work: Work) -> Result<Sample, Failure> {
        self.check_log(work.count)?;
        let mut sample = cost_since(&[self.proxy.pid()], &[before], work)?;
        if matches!(self.site.routes, Routes::ListenerSets(_)) {
            sample.insert(Metric::Start, self.proxy.start.as_secs_f64());
        }
        Ok(sample)
    }
}

/// Runs `work` and returns its cost per unit in the proxy's processes.
pub(super) fn cost(pids: &[u32], work: impl FnOnce() -> Result<Work, Failure>) -> Result<Sample, Failure> {
    let before: Vec<CpuSnapshot> = pids.iter().copied().map(CpuSnapshot::of).collect();
    cost_since(pids, &before, work()?)
}

fn cost_since(pids: &[u32], before: &[CpuSnapshot], work: Work) -> Result<Sample, Failure> {
    let Work { count, seconds, mut figures } = work;
    let (mut total, mut user) = (0.0, 0.0);
    for (&pid, before) in pids.iter().zip(before) {
        let used = CpuSnapshot::of(pid).since(before);
        total += used.total.as_secs_f64();
        user += used.total.as_secs_f64() * used.user_share;
    }
    if count == 0 || total == 0.0 {
        return Err(Failure::other("no request completed, or the kernel counts no CPU time"));
    }
    let per_unit = |time: f64| time * 1e6 / count as f64;
    figures.extend([
        (Metric::Cpu, per_unit(total)),
        (Metric::User, per_unit(user)),
        (Metric::System, per_unit(total - user)),
        (Metric::Rate, count as f64 / seconds),
        (Metric::Busy, total / seconds * 100.0),
        (Metric::Resident, pids.iter().copied().map(measure::resident).sum()),
        (Metric::Anonymous, pids.iter().copied().map(measure::anonymous_resident).sum()),
    ]);
    Ok(figures)
}
