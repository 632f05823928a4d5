//! The kinds of load that a benchmark case puts on a proxy, and how each is prepared and run.

mod access_log;
mod churn;
mod client;
mod cold;
mod datagrams;
mod destination;
mod h2load;
mod idle;
mod rest;
mod scrape;
mod tenants;
mod testbed;
mod time_slices;
mod transfer;
mod udp;
mod wrk;

use std::time::Duration;

pub(super) use client::Connections;
pub(super) use datagrams::UdpPattern;
pub(super) use destination::Destination;
pub(super) use tenants::Tenant;
pub(super) use testbed::Testbed;
pub(super) use wrk::run_round as run_wrk_round;

use xtask::process::Failure;

use super::case::ProxyUnderTest;
use super::harness::Harness;
use super::metric::{Metric, Sample};

#[derive(Clone, Copy)]
pub(super) enum Workload {
    /// Saturation by wrk.
    Wrk,
    /// Saturation by h2load, with this many streams on each connection.
    H2load {
        connections: u32,
        streams: u32,
    },
    /// Saturation by our own client.
    Client(Connections),
    /// A fixed rate: this fraction of what wrk gets from the case's slowest proxy.
    Paced(f64),
    /// A fixed rate, in requests per second.
    Fixed(f64),
    /// One upload or download at this round-trip time.
    Transfer(Duration),
    /// A scrape of the metrics.
    Scrape,
    Datagrams(UdpPattern),
    /// This many connections that stay idle after their first request.
    Idle(usize),
    /// The start of the process.
    Cold,
    /// Changes of one route, each timed until it is served.
    Changes,
    /// A route that changes every 5 ms at saturation.
    Churn,
    /// A minute of churn at a fixed request rate, with objects being created and deleted.
    Endurance,
    /// An idle cluster with this many routes.
    IdleCluster(usize),
    /// A fixed rate beside a noisy tenant.
    Beside(&'static Tenant),
}

impl Workload {
    pub(super) fn changes_a_route(self) -> bool {
        matches!(self, Workload::Changes | Workload::Churn | Workload::Endurance)
    }
}

/// A proxy that is ready to be measured. Its servers are terminated on drop.
pub(super) struct PreparedWorkload<'a> {
    /// Its maximum requests per second, if the workload needs that.
    pub(super) saturation: f64,
    /// Performs one run, given the lowest saturation rate in the case.
    pub(super) run_once: Box<dyn FnMut(f64) -> Result<Sample, Failure> + 'a>,
}

impl<'a> PreparedWorkload<'a> {
    fn new(mut run_once: impl FnMut() -> Result<Sample, Failure> + 'a) -> PreparedWorkload<'a> {
        PreparedWorkload { saturation: f64::INFINITY, run_once: Box::new(move |_| run_once()) }
    }
}

/// Starts and warms up the servers that persist between runs. Each run lasts for `time`.
pub(super) fn prepare<'a>(
    harness: &'a Harness,
    under_test: &'a ProxyUnderTest,
    time: Duration,
) -> Result<PreparedWorkload<'a>, Failure> {
    let warm = || Testbed::warm(harness, under_test);
    match under_test.workload {
        Workload::Wrk => warm().map(|testbed| PreparedWorkload::new(move || wrk::run_once(&testbed, time))),
        Workload::H2load { connections, streams } => warm().map(|testbed| {
            PreparedWorkload::new(move || h2load::run_once(&testbed, connections, streams, time))
        }),
        Workload::Client(connections) => {
            warm().map(|testbed| PreparedWorkload::new(move || client::saturate(&testbed, connections, time)))
        }
        Workload::Fixed(rate) => {
            warm().map(|testbed| PreparedWorkload::new(move || client::pace(&testbed, rate, time)))
        }
        Workload::Transfer(round_trip) => Testbed::start(harness, under_test)
            .map(|testbed| PreparedWorkload::new(move || transfer::run_once(&testbed, round_trip))),
        Workload::Scrape => warm().and_then(scrape::prepare),
        Workload::Changes => {
            warm().map(|testbed| PreparedWorkload::new(move || churn::time_changes(&testbed, time)))
        }
        Workload::Churn => warm()
            .map(|testbed| PreparedWorkload::new(move || churn::saturate_during_changes(&testbed, time))),
        Workload::Endurance => {
            Ok(PreparedWorkload::new(move || churn::endurance(&Testbed::warm(harness, under_test)?)))
        }
        Workload::Idle(connections) => Ok(PreparedWorkload::new(move || {
            idle::run_once(&Testbed::warm(harness, under_test)?, connections)
        })),
        Workload::Cold => Ok(PreparedWorkload::new(move || cold::run_once(harness, under_test))),
        Workload::IdleCluster(routes) => {
            Ok(PreparedWorkload::new(move || rest::run_once(under_test.build(harness), routes)))
        }
        Workload::Beside(tenant) => tenants::prepare(harness, under_test, tenant, time),
        Workload::Datagrams(pattern) => udp::prepare(harness, under_test, pattern, time),
        Workload::Paced(fraction) => {
            let testbed = warm()?;
            let saturation = wrk::run_once(&testbed, time)?.remove(&Metric::Rate).unwrap_or_default();
            Ok(PreparedWorkload {
                saturation,
                run_once: Box::new(move |slowest| client::pace(&testbed, fraction * slowest, time)),
            })
        }
    }
}
