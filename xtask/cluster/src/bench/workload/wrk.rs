//! Load from wrk.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use xtask::process::Failure;

use super::testbed::{Testbed, Work};
use super::time_slices::{self, Generator};
use crate::bench::harness::{Core, source};
use crate::bench::metric::Sample;
use crate::measure::CpuSnapshot;

const CONNECTIONS: u64 = 64;

pub(super) fn run_once(testbed: &Testbed<'_>, time: Duration) -> Result<Sample, Failure> {
    let mut command = command_for(testbed, time);
    testbed.cost(|| checked_work(&testbed.output(&mut command)?, testbed.response_size))
}

/// One run of each testbed, in [time slices](time_slices). The outer error concerns them all.
pub(in crate::bench) fn run_round(
    testbeds: &[&Testbed<'_>],
    time: Duration,
) -> Result<Vec<Result<Sample, Failure>>, Failure> {
    let before: Vec<_> = testbeds.iter().map(|testbed| CpuSnapshot::of(testbed.proxy.pid())).collect();
    // wrk's own clock includes the slices of the others. It is interrupted long before this.
    let at_most = time * testbeds.len() as u32 * 2 + Duration::from_secs(60);
    let start = |testbed: &&Testbed<'_>| {
        Generator::start(testbed.harness.log_command(&mut command_for(testbed, at_most)))
    };
    let mut generators = testbeds.iter().map(start).collect::<Result<Vec<_>, _>>()?;
    time_slices::rotate(&mut generators, time)?;
    // All finish before any log is awaited, or the requests of the others would time out.
    let outputs = generators.into_iter().map(Generator::finish).collect::<Result<Vec<_>, _>>()?;
    let samples =
        testbeds.iter().zip(before).zip(outputs).map(|((testbed, before), (printed, running_time))| {
            let work = checked_work(&printed, testbed.response_size)?;
            testbed.cost_since(before, Work { seconds: running_time.as_secs_f64(), ..work })
        });
    Ok(samples.collect())
}

fn command_for(testbed: &Testbed<'_>, time: Duration) -> Command {
    let mut command = command(&testbed.url(), &testbed.requests, testbed.site.upload, time);
    command.args(testbed.headers());
    command
}

/// `requests` is the file that lists them, and `upload` the size of their bodies.
pub(super) fn command(url: &str, requests: &Path, upload: usize, time: Duration) -> Command {
    let mut command = wrk_for(time);
    command.args(["-t1", &format!("-c{CONNECTIONS}")]);
    command.arg("-s").arg(source("wrk.lua")).arg(url);
    command.arg("--").arg(requests).arg(upload.to_string());
    command
}

/// The start of a command line that runs wrk for `time`.
fn wrk_for(time: Duration) -> Command {
    if time.subsec_nanos() == 0 {
        let mut command = Core::Load.command("wrk");
        command.arg(format!("-d{}s", time.as_secs()));
        return command;
    }

    // wrk takes only whole seconds, but prints its figures when it is interrupted.
    let mut command = Core::Load.command("timeout");
    command.args(["--foreground", "--preserve-status", "--signal=INT", &time.as_secs_f64().to_string()]);
    command.args(["wrk", &format!("-d{}s", time.as_secs() + 1)]);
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
