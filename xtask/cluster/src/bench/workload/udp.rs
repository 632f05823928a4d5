//! The UDP workload.

use std::time::Duration;

use xtask::process::Failure;

use super::PreparedWorkload;
use super::datagrams::{Backend, Run, UdpPattern};
use super::testbed::{Work, cost};
use crate::bench::case::ProxyUnderTest;
use crate::bench::harness::Harness;
use crate::bench::metric::Sample;
use crate::bench::server::Server;

/// At most one in this many datagrams may be lost.
const DATAGRAMS_PER_LOSS: u64 = 10_000;
/// UDP runs are shorter by this factor, and still count as many datagrams as other runs count requests.
const DURATION_DIVISOR: u32 = 3;

pub(super) fn prepare<'a>(
    harness: &Harness,
    under_test: &ProxyUnderTest,
    pattern: UdpPattern,
    time: Duration,
) -> Result<PreparedWorkload<'a>, Failure> {
    let backend = Backend::new().map_err(Failure::other)?;
    let proxy = Server::proxy(harness, under_test, backend.address().map_err(Failure::other)?.port())?;
    let mut run = Run::new(backend, proxy.slot.address(), pattern).map_err(Failure::other)?;
    Ok(PreparedWorkload::new(move || cost(&[proxy.pid()], || run_once(&mut run, time / DURATION_DIVISOR))))
}

fn run_once(run: &mut Run, time: Duration) -> Result<Work, Failure> {
    let counts = run.send_for(time).map_err(Failure::other)?;
    if counts.lost > counts.datagrams / DATAGRAMS_PER_LOSS {
        return Err(Failure::Other(format!("datagrams were lost: {counts:?}")));
    }
    Ok(Work { count: counts.datagrams, seconds: counts.time.as_secs_f64(), figures: Sample::new() })
}
