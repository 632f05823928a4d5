//! Load from wrk, and what it saw.

use std::time::Duration;

use super::stand::{Stand, Work};
use crate::bench::metric::Sample;
use crate::bench::rig::{Core, source};
use crate::process::Failure;

const CONNECTIONS: u64 = 64;

pub(super) fn turn(stand: &Stand<'_>, time: Duration) -> Result<Sample, Failure> {
    let mut command = Core::Load.command("wrk");
    command.args(["-t1", &format!("-c{CONNECTIONS}"), &format!("-d{}s", time.as_secs())]);
    command.arg("-s").arg(source("wrk.lua")).arg(stand.url());
    command.arg("--").arg(&stand.requests).arg(stand.site.upload.to_string());
    stand.cost(|| {
        let (printed, size) = (stand.output(&mut command)?, stand.answer_size);
        read(&printed, size)
            .ok_or_else(|| Failure::Other(format!("not all answers had 200 and {size} bytes: {printed}")))
    })
}

/// The work, if there was no error and as many bytes came as right answers have; the end may cut one on each connection.
fn read(printed: &str, size: u64) -> Option<Work> {
    let line = printed.lines().find_map(|line| line.strip_prefix("figures "))?;
    let numbers: Vec<u64> = line.split(' ').map(|number| number.parse().ok()).collect::<Option<_>>()?;
    let [count, microseconds, errors, bytes] = numbers.try_into().ok()?;
    let is_right = errors == 0 && (count * size..(count + CONNECTIONS) * size).contains(&bytes);
    is_right.then(|| Work { count, seconds: microseconds as f64 / 1e6, figures: Sample::new() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_answers_may_be_cut() {
        let work = read("Requests/sec: 6666.67\nfigures 10000 1500000 0 1000070\n", 100).unwrap();
        assert_eq!((work.count, work.seconds), (10_000, 1.5));
    }

    #[test]
    fn an_error_or_another_size_is_no_result() {
        for figures in ["10000 1 1 1000000", "10000 1 0 999999", "10000 1 0 1010000", "10000 1 0"] {
            assert_eq!(read(&format!("figures {figures}"), 100), None, "{figures}");
        }
    }
}
