//! Load on any address, such as a ClusterIP, whose processes the benchmark need not have started.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use xtask::process::{self, Failure};

use super::client::ClientReport;
use super::testbed::{WARM_UP, cost};
use super::wrk;
use crate::bench::harness::{Harness, ServerSlot, write};
use crate::bench::metric::Sample;
use crate::bench::site::Site;

/// An address that serves a plaintext HTTP/1.1 site. It is called from the network namespace of the calling thread.
pub(in crate::bench) struct Destination {
    url: String,
    /// The processes whose cost is measured.
    pids: Vec<u32>,
    requests: PathBuf,
    response_size: u64,
    /// Holds `requests`.
    _slot: ServerSlot,
}

impl Destination {
    /// Warms it up with the client that compares every byte.
    pub(in crate::bench) fn warm(
        harness: &Harness,
        site: &Site,
        address: SocketAddr,
        pids: &[u32],
    ) -> Result<Destination, Failure> {
        let slot = harness.slot()?;
        let requests = write(slot.folder.join("requests"), site.requests())?;
        let mut client = harness.load("ask", site, address);
        client.arg("-requests").arg(&requests).arg(format!("-duration={}ms", WARM_UP.as_millis()));
        let report: ClientReport =
            serde_json::from_str(&process::output(&mut client)?).map_err(Failure::other)?;
        let (url, response_size) = (format!("http://{address}"), report.require_correct()?.size);
        Ok(Destination { url, pids: pids.to_vec(), requests, response_size, _slot: slot })
    }

    /// Saturates it with wrk.
    pub(in crate::bench) fn run_once(&self, time: Duration) -> Result<Sample, Failure> {
        let mut command = wrk::command(&self.url, &self.requests, 0, time);
        cost(&self.pids, || wrk::checked_work(&process::output(&mut command)?, self.response_size))
    }
}
