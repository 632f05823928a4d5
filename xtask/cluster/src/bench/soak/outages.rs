//! The proxy's dependencies, and their periodic outages.

use std::net::Ipv4Addr;
use std::ops::Range;
use std::process::Command;
use std::time::Duration;

use portcullis_testkit::dns::{DnsServer, Fault};
use portcullis_testkit::jwt::JwksServer;
use xtask::process::{self, Failure};

use super::journal;
use crate::bench::guards;
use crate::bench::harness::Harness;
use crate::bench::server::Server;

/// A prime, so that each changing file gets all of them in turn.
pub(super) const HEALTHY_ENDPOINTS: usize = 199;
/// The size of all pages. Backends and clients must agree on it.
pub(super) const PAGE_SIZE: &str = "-download=8000";
// As in `testing/bench/soak`.
const FIRST_HEALTHY_ENDPOINT: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);
const FAILING_ENDPOINT: Ipv4Addr = Ipv4Addr::new(127, 0, 2, 1);
const BACKEND_PORT: u16 = 8000;
const BACKEND_NAME: &str = "backend.soak.test";

const PERIOD_SECONDS: u64 = 40;
/// The seconds of each period in which all three dependencies are down.
const OUTAGE: Range<u64> = 10..20;
/// The second at which the backend, stopped until then, is killed.
const CRASH: u64 = 15;
const DNS_TTL_SECONDS: u32 = 2;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Dependency {
    Backend,
    Jwks,
    Dns,
}

/// What the outages of a run amounted to.
#[derive(Default)]
pub(super) struct OutageRecord {
    /// In Unix seconds.
    pub(super) windows: Vec<Range<f64>>,
    pub(super) failed_jwks_fetches: usize,
    pub(super) failed_dns_queries: usize,
}

pub(super) struct Dependencies<'a> {
    harness: &'a Harness,
    _healthy_backend: Server,
    failing_backend: Option<Server>,
    pub(super) healthy_jwks: JwksServer,
    pub(super) failing_jwks: JwksServer,
    dns: DnsServer,
    outage: Option<OutageStart>,
    record: OutageRecord,
}

/// The time and the counters at the start of an outage.
struct OutageStart {
    time: f64,
    jwks_fetches: usize,
    dns_queries: usize,
}

impl<'a> Dependencies<'a> {
    pub(super) fn start(harness: &'a Harness) -> Result<Dependencies<'a>, Failure> {
        let dns = DnsServer::start((Ipv4Addr::LOCALHOST, 53).into(), DNS_TTL_SECONDS);
        dns.set(BACKEND_NAME, &[&FIRST_HEALTHY_ENDPOINT.to_string()]);
        Ok(Dependencies {
            harness,
            _healthy_backend: backend(harness, FIRST_HEALTHY_ENDPOINT, HEALTHY_ENDPOINTS)?,
            failing_backend: Some(backend(harness, FAILING_ENDPOINT, 1)?),
            healthy_jwks: JwksServer::start(&guards::jwks()),
            failing_jwks: JwksServer::start(&guards::jwks()),
            dns,
            outage: None,
            record: OutageRecord::default(),
        })
    }

    /// Begins or ends an outage, if that is due.
    pub(super) fn advance(&mut self, elapsed: Duration) -> Result<(), Failure> {
        let second = elapsed.as_secs() % PERIOD_SECONDS;
        if !OUTAGE.contains(&second) {
            return self.recover();
        }
        if self.outage.is_none() {
            self.fail()?;
        }
        if let Some(backend) = self.failing_backend.take_if(|_| second >= CRASH) {
            backend.kill();
        }
        Ok(())
    }

    /// Successive outages fail in different ways.
    fn fail(&mut self) -> Result<(), Failure> {
        let (jwks_fetches, dns_queries) = (self.failing_jwks.fetches(), self.dns.queries().len());
        self.outage = Some(OutageStart { time: journal::now(), jwks_fetches, dns_queries });
        let number = self.record.windows.len();
        match number % 2 {
            0 => self.failing_jwks.fail(),
            _ => self.failing_jwks.hang(),
        }
        let dns_faults = [Fault::ServerFailure, Fault::NameError, Fault::Silent];
        self.dns.fail(BACKEND_NAME, dns_faults.get(number % dns_faults.len()).copied());
        let stop = |backend: &Server| {
            process::run(&mut process::command("kill", &["-STOP", &backend.pid().to_string()]))
        };
        self.failing_backend.as_ref().map_or(Ok(()), stop)
    }

    fn recover(&mut self) -> Result<(), Failure> {
        let Some(start) = self.outage.take() else { return Ok(()) };
        self.record.failed_jwks_fetches += self.failing_jwks.fetches() - start.jwks_fetches;
        self.record.failed_dns_queries += self.dns.queries().len() - start.dns_queries;
        self.failing_jwks.publish(&guards::jwks());
        self.dns.set(
            BACKEND_NAME,
            &[&healthy_endpoint(self.record.windows.len() % HEALTHY_ENDPOINTS).to_string()],
        );
        self.dns.fail(BACKEND_NAME, None);
        if let Some(stopped) = self.failing_backend.take() {
            stopped.kill();
        }
        self.failing_backend = Some(backend(self.harness, FAILING_ENDPOINT, 1)?);
        self.record.windows.push(start.time..journal::now());
        Ok(())
    }

    /// Ends an outage that is in progress.
    pub(super) fn finish(&mut self) -> Result<OutageRecord, Failure> {
        self.recover()?;
        Ok(std::mem::take(&mut self.record))
    }
}

pub(super) fn healthy_endpoint(number: usize) -> Ipv4Addr {
    Ipv4Addr::from_bits(FIRST_HEALTHY_ENDPOINT.to_bits() + number as u32)
}

fn backend(harness: &Harness, first: Ipv4Addr, endpoints: usize) -> Result<Server, Failure> {
    let mut slot = harness.slot()?;
    (slot.ip, slot.port) = (first, BACKEND_PORT);
    let mut command = Command::new(&harness.load);
    command.args([
        "soak-backend",
        PAGE_SIZE,
        &format!("-address={}", slot.address()),
        &format!("-endpoints={endpoints}"),
    ]);
    Server::start(&mut command, slot, None)
}
