//! A proxy with its backend, and what work costs it.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use super::Trial;
use super::client::{self, Connections};
use crate::bench::case::Contestant;
use crate::bench::metric::{Metric, Sample};
use crate::bench::rig::{Rig, write};
use crate::bench::server::Server;
use crate::bench::site::{HOST, Routes, Site};
use crate::measure::{self, Reading};
use crate::process::{self, Failure};

/// Enough to fill pools and caches: none of the contestants compiles as it runs.
const WARM_UP: Duration = Duration::from_millis(300);

pub(super) struct Stand<'a> {
    pub(super) rig: &'a Rig,
    pub(super) site: &'a Site,
    pub(super) proxy: Server,
    pub(super) backend: Server,
    /// The file of what is asked.
    pub(super) requests: PathBuf,
    /// Bytes of an answer that was compared and right, for loads that only count bytes.
    pub(super) answer_size: u64,
}

/// What a load has got done.
#[derive(Debug, PartialEq)]
pub(super) struct Work {
    /// Requests, or whatever else the case counts.
    pub(super) count: u64,
    pub(super) seconds: f64,
    /// What the load itself has measured.
    pub(super) figures: Sample,
}

impl<'a> Stand<'a> {
    /// Starts both, and warms them up with the client that compares every byte.
    pub(super) fn warm(rig: &'a Rig, who: &'a Contestant) -> Result<Stand<'a>, Failure> {
        let backend = Server::backend(rig, &who.site)?;
        let proxy = Server::proxy(rig, who, backend.place.port)?;
        proxy.settle()?;
        let asked =
            if who.trial.changes_a_route() { format!("{HOST} /changing\n") } else { who.site.requests() };
        let requests = write(proxy.place.folder.join("requests"), asked)?;
        let mut stand = Stand { rig, site: &who.site, proxy, backend, requests, answer_size: 0 };
        let how = if let Trial::Client(how) = who.trial { how } else { Connections::Kept };
        stand.answer_size =
            client::run(&stand, stand.client("ask", WARM_UP).args(how.flags()))?.all_right()?.size;
        Ok(stand)
    }

    /// A command of our own client.
    pub(super) fn client(&self, verb: &str, time: Duration) -> Command {
        let mut command = self.rig.load(verb, self.site, &self.proxy.place);
        command.arg("-requests").arg(&self.requests).arg(format!("-duration={}ms", time.as_millis()));
        command
    }

    pub(super) fn url(&self) -> String {
        let scheme = if self.site.is_asked_over_tls() { "https" } else { "http" };
        format!("{scheme}://{}{}", self.proxy.place.address(), self.site.path())
    }

    pub(super) fn output(&self, command: &mut Command) -> Result<String, Failure> {
        process::output(self.rig.shown(command))
    }

    /// As [`cost`]; and where there are thousands of ListenerSets to read, how long the start took.
    pub(super) fn cost(&self, work: impl FnOnce() -> Result<Work, Failure>) -> Result<Sample, Failure> {
        let mut sample = cost(&self.proxy, work)?;
        if matches!(self.site.routes, Routes::ListenerSets(_)) {
            sample.insert(Metric::Start, self.proxy.start.as_secs_f64());
        }
        Ok(sample)
    }
}

/// Has work done, and says what each piece of it cost the proxy.
pub(super) fn cost(proxy: &Server, work: impl FnOnce() -> Result<Work, Failure>) -> Result<Sample, Failure> {
    let before = Reading::of(proxy.pid());
    let Work { count, seconds, mut figures } = work()?;
    let used = Reading::of(proxy.pid()).since(&before);
    if count == 0 || used.total.is_zero() {
        return Err(Failure::other("nothing was answered, or the kernel counts no CPU time"));
    }
    let each = used.total.as_secs_f64() * 1e6 / count as f64;
    figures.extend([
        (Metric::Cpu, each),
        (Metric::User, each * used.user_share),
        (Metric::System, each * (1.0 - used.user_share)),
        (Metric::Rate, count as f64 / seconds),
        (Metric::Busy, used.total.as_secs_f64() / seconds * 100.0),
        (Metric::Resident, measure::resident(proxy.pid())),
    ]);
    Ok(figures)
}
