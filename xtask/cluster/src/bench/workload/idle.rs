//! Measures the memory of idle keep-alive connections.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Duration;

use xtask::process::{self, Failure};

use super::testbed::Testbed;
use crate::bench::metric::{Metric, Sample};
use crate::measure;

/// Time for the proxy to free the memory that it needed only for the requests.
const SETTLE_TIME: Duration = Duration::from_secs(1);

pub(super) fn run_once(testbed: &Testbed<'_>, connections: usize) -> Result<Sample, Failure> {
    let before = measure::resident(testbed.proxy.pid());
    let mut command = testbed.client("hold", SETTLE_TIME);
    command.arg(format!("-connections={connections}")).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut client = process::spawn(testbed.harness.log_command(&mut command))?;
    // A client that fails prints nothing; its exit code is checked below.
    let _ready = client.stdout.as_mut().and_then(|output| BufReader::new(output).lines().next());
    std::thread::sleep(SETTLE_TIME);
    let resident = measure::resident(testbed.proxy.pid());
    let anonymous = measure::anonymous_resident(testbed.proxy.pid());
    drop(client.stdin.take());
    process::wait(client, &command)?;
    Ok([
        (Metric::Connection, (resident - before) * 1e3 / connections as f64),
        (Metric::Resident, resident),
        (Metric::Anonymous, anonymous),
    ]
    .into())
}
