//! Reads the output of `cargo test`: counts the tests, and repeats the failed ones at the end of a long log.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use xtask::process::{self, Failure};

use super::report::TestCounts;

/// Runs `cargo test`, showing its output, and then repeats the output of the failed tests.
///
/// # Errors
/// When the command cannot be started or fails without a failed test.
pub(super) fn run(command: &mut Command) -> Result<TestCounts, Failure> {
    let mut child = process::spawn(command.stdout(Stdio::piped()))?;
    let mut log = TestLog::default();
    for line in child.stdout.take().into_iter().flat_map(|output| BufReader::new(output).split(b'\n')) {
        let Ok(line) = line else { break };
        let line = String::from_utf8_lossy(&line);
        println!("{line}");
        log.feed(&line);
    }
    let done = process::wait(child, command);
    if done.is_err() && !log.failures.is_empty() {
        println!("── what failed");
        log.failures.iter().for_each(|line| println!("{line}"));
    }
    if log.counts.failed > 0 { Ok(log.counts) } else { done.map(|()| log.counts) }
}

/// What has been read so far.
#[derive(Default)]
struct TestLog {
    counts: TestCounts,
    /// The lines about failed tests.
    failures: Vec<String>,
    /// Between a runner's heading of failures and its result.
    in_failures: bool,
}

impl TestLog {
    fn feed(&mut self, line: &str) {
        self.in_failures |= line == "failures:";
        if self.in_failures {
            self.failures.push(line.to_owned());
        }
        if let Some(result) = line.strip_prefix("test result: ") {
            let count = |label| result.split_once(label)?.0.rsplit(' ').next()?.parse().ok();
            self.counts.passed += count(" passed").unwrap_or(0);
            self.counts.failed += count(" failed").unwrap_or(0);
            self.in_failures = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_are_collected_across_test_binaries() {
        let output = "running 2 tests
test a ... ok
test b ... FAILED

failures:

---- b stdout ----
left: 1

failures:
    b

test result: FAILED. 1 passed; 1 failed
running 1 test
test c ... ok

test result: ok. 1 passed; 0 failed";
        let mut log = TestLog::default();
        output.lines().for_each(|line| log.feed(line));
        let expected = "failures:

---- b stdout ----
left: 1

failures:
    b

test result: FAILED. 1 passed; 1 failed";
        assert_eq!(log.failures.join("\n"), expected);
        assert_eq!(log.counts, TestCounts { passed: 2, failed: 1, skipped: 0 });
    }
}
