//! The memory of connections that wait for their next request.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Duration;

use super::stand::Stand;
use crate::bench::metric::{Metric, Sample};
use crate::measure;
use crate::process::{self, Failure};

/// Time for a proxy to give back what it needed for the requests alone.
const REST: Duration = Duration::from_secs(1);

pub(super) fn turn(stand: &Stand<'_>, connections: usize) -> Result<Sample, Failure> {
    let before = measure::resident(stand.proxy.pid());
    let mut command = stand.client("hold", REST);
    command.arg(format!("-connections={connections}")).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut client = process::spawn(stand.rig.shown(&mut command))?;
    // A client that fails says nothing; its exit code tells below.
    let _held = client.stdout.as_mut().and_then(|said| BufReader::new(said).lines().next());
    std::thread::sleep(REST);
    let held = measure::resident(stand.proxy.pid());
    drop(client.stdin.take());
    process::wait(client, &command)?;
    Ok([(Metric::Connection, (held - before) * 1e3 / connections as f64), (Metric::Resident, held)].into())
}
