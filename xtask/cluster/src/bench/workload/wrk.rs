//! Load from wrk.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use xtask::process::Failure;

use super::testbed::{Testbed, Work};
use crate::bench::harness::{Core, source};
use crate::bench::metric::Sample;

const CONNECTIONS: u64 = 64;

pub(super) fn run_once(testbed: &Testbed<'_>, time: Duration) -> Result<Sample, Failure> {
    let mut command = command(&testbed.url(), &testbed.requests, testbed.site.upload, time);
    command.args(testbed.headers());
    testbed.cost(|| checked_work(&testbed.output(&mut command)?, testbed.response_size))
}

/// `requests` is the file that lists them, and `upload` the size of their bodies.
pub(super) fn command(url: &str, requests: &Path, upload: usize, time: Duration) -> Command {
    let mut command = Core::Load.command("wrk");
    command.args(["-t1", &format!("-c{CONNECTIONS}"), &format!("-d{}s", time.as_secs())]);
    command.arg("-s").arg(source("wrk.lua")).arg(url);
    command.arg("--").arg(requests).arg(upload.to_string());
    command
}

pub(super) fn checked_work(printed: &str, size: u64) -> Result<Work, Failure> {
    parse_work(printed, size)
        .ok_or_else(|| Failure::Other(format!("not all responses had 200 and {size} bytes: {printed}")))
}

/// The completed work, if there was no error and the bytes add up. One response per connection may be cut off at
/// the end.
fn parse_work(printed: &str, size: u64) -> Option<Work> {
    let line = printed.lines().find_map(|line| line.strip_prefix("figures "))?;
    let numbers: Vec<u64> = line.split(' ').map(|number| number.parse().ok()).collect::<Option<_>>()?;
    let [count, microseconds, errors, bytes] = numbers.try_into().ok()?;
    let is_correct = errors == 0 && (count * size..(count + CONNECTIONS) * size).contains(&bytes);
    is_correct.then(|| Work { count, seconds: microseconds as f64 / 1e6, figures: Sample::new() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_responses_may_be_cut_off() {
        let work = parse_work("Requests/sec: 6666.67\nfigures 10000 1500000 0 1000070\n", 100).unwrap();
        assert_eq!((work.count, work.seconds), (10_000, 1.5));
    }

    #[test]
    fn an_error_or_wrong_size_is_rejected() {
        for figures in ["10000 1 1 1000000", "10000 1 0 999999", "10000 1 0 1010000", "10000 1 0"] {
            assert_eq!(parse_work(&format!("figures {figures}"), 100), None, "{figures}");
        }
    }
}
