//! One run: a new proxy and a new tab, on a case's link.

use std::fs;
use std::time::Duration;

use serde::Deserialize;
use xtask::process::Failure;

use super::Options;
use super::browser::{Browser, BrowserError, PageReport, Protocol, Tab};
use super::cases::{Case, Workload};
use super::network::{self, LinkCounts, LoadProcess, Relay, SERVER_IP};
use super::proxies::{Contender, DistantSite};
use crate::bench::certificate;
use crate::bench::harness::{Core, Harness, write};
use crate::bench::server::Server;
use crate::bench::site::{HOST, Key};
use crate::measure::CpuSnapshot;

/// The size of the competing flow's response, which no run reaches.
const COMPETING_DOWNLOAD: &str = "-download=1000000000";
/// Lets the competing flow finish its slow start.
const COMPETITOR_HEAD_START: Duration = Duration::from_millis(1500);
/// How much of a proxy's log is shown when requests have failed.
const LOG_LINES: usize = 10;

/// What outlasts the runs.
pub(super) struct Testbed<'a> {
    harness: &'a Harness,
    options: &'a Options,
    site: DistantSite,
    relay: Relay,
}

#[derive(Clone, Default)]
pub(super) struct Run {
    pub(super) page: PageReport,
    /// The proxy's, from the page's first bytes until the workload's end.
    pub(super) cpu: Duration,
    /// Set if a TCP flow competed for the link.
    pub(super) competitor: Option<Throughput>,
    pub(super) packets: LinkCounts,
}

#[derive(Clone, Copy, Deserialize)]
pub(super) struct Throughput {
    pub(super) bytes_per_second: f64,
}

impl<'a> Testbed<'a> {
    pub(super) fn start(harness: &'a Harness, options: &'a Options) -> Result<Testbed<'a>, Failure> {
        let relay = Relay::start(harness)?;

        // On all addresses, because the competing flow comes over the link.
        let slot = harness.slot()?;
        let mut command = Core::Load.command(&harness.load);
        command.args(["distant-backend", COMPETING_DOWNLOAD]).arg(format!("-address=0.0.0.0:{}", slot.port));
        if let Some(congestion) = &options.competitor {
            command.arg(format!("-congestion={congestion}"));
        }
        let backend = Server::start(&mut command, slot, None)?;

        let site = DistantSite { backend, certificate: certificate::self_signed(HOST, Key::P256) };
        Ok(Testbed { harness, options, site, relay })
    }

    pub(super) fn start_browser(&self, protocol: Protocol) -> Result<Browser, Failure> {
        Browser::start(protocol, &self.site.certificate, self.harness.slot()?)
    }

    /// The round is the seed of the link's losses.
    pub(super) fn measure(
        &mut self,
        browser: &mut Browser,
        case: &Case,
        contender: Contender,
        round: u32,
    ) -> Result<Run, Failure> {
        let tab = browser.open_tab()?;
        let proxy = contender.start(self.harness, &self.site, &self.options.portcullis_arg)?;
        self.relay.reset(case.link, round)?;

        let mut run = match browser.navigate(&tab, case.workload) {
            Ok(()) => self.run_workload(browser, &tab, case, &proxy)?,
            Err(error @ (BrowserError::Navigation(_) | BrowserError::Timeout { .. })) => {
                let page = PageReport { failures: vec![error.to_string()], ..PageReport::default() };
                Run { page, ..Run::default() }
            }
            Err(error) => return Err(error.into()),
        };
        run.packets = self.relay.reset(case.link, round)?;

        if !run.page.failures.is_empty() {
            print_log(&proxy);
        }
        browser.close_tab(&tab)?;
        proxy.kill();
        Ok(run)
    }

    fn run_workload(
        &self,
        browser: &mut Browser,
        tab: &Tab,
        case: &Case,
        proxy: &Server,
    ) -> Result<Run, Failure> {
        let mut competitor = None;
        let mut timeout_seconds = case.timeout_seconds;
        if matches!(case.workload, Workload::EndlessDownload) {
            competitor = Some(self.start_competitor()?);
        } else if let Some(seconds) = self.options.timeout {
            timeout_seconds = seconds;
        }

        let cpu_before = CpuSnapshot::of(proxy.pid());
        let page = browser.measure(tab, case.workload, timeout_seconds)?;
        let cpu = CpuSnapshot::of(proxy.pid()).since(&cpu_before).total;

        let competitor = competitor.map(LoadProcess::finish).transpose()?;
        Ok(Run { page, cpu, competitor, packets: LinkCounts::default() })
    }

    /// Starts a download directly from the backend. Its bytes count from when this returns.
    fn start_competitor(&self) -> Result<LoadProcess, Failure> {
        let backend = &self.site.backend.slot;
        let requests = write(backend.folder.join("requests"), format!("{HOST} /body\n"))?;
        let mut command = network::client_command(&self.harness.load);
        command.args(["downloads", "-connections=1", "-patience=1h", COMPETING_DOWNLOAD]);
        command.arg(format!("-address={SERVER_IP}:{}", backend.port)).arg("-requests").arg(requests);

        let mut competitor = LoadProcess::start(&mut command)?;
        std::thread::sleep(COMPETITOR_HEAD_START);
        competitor.send("")?;
        Ok(competitor)
    }
}

fn print_log(proxy: &Server) {
    let log = fs::read_to_string(proxy.slot.folder.join("log")).unwrap_or_default();
    for line in log.lines().skip(log.lines().count().saturating_sub(LOG_LINES)) {
        println!("  log: {line}");
    }
}
