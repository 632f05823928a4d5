//! Repeats the output of failed tests at the end of a long log.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use crate::process::{self, Failure};

/// Runs `cargo test`, showing its output, and then repeats the output of the failed tests.
///
/// # Errors
/// When the command cannot be started or exits with another code than 0.
pub(super) fn run(command: &mut Command) -> Result<(), Failure> {
    let mut child = process::spawn(command.stdout(Stdio::piped()))?;
    let mut failures = Failures::default();
    for line in child.stdout.take().into_iter().flat_map(|output| BufReader::new(output).split(b'\n')) {
        let Ok(line) = line else { break };
        let line = String::from_utf8_lossy(&line);
        println!("{line}");
        failures.feed(&line);
    }
    let done = process::wait(child, command);
    if done.is_err() && !failures.lines.is_empty() {
        println!("── what failed");
        failures.lines.iter().for_each(|line| println!("{line}"));
    }
    done
}

/// The parts of a test runner's output that are about failed tests.
#[derive(Default)]
struct Failures {
    lines: Vec<String>,
    /// Between a runner's heading of failures and its result.
    in_failures: bool,
}

impl Failures {
    fn feed(&mut self, line: &str) {
        self.in_failures |= line == "failures:";
        if self.in_failures {
            self.lines.push(line.to_owned());
        }
        self.in_failures &= !line.starts_with("test result: ");
    }
}

#[cfg(test)]
mod tests {
    use super::Failures;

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
        let mut failures = Failures::default();
        output.lines().for_each(|line| failures.feed(line));
        let expected = "failures:

---- b stdout ----
left: 1

failures:
    b

test result: FAILED. 1 passed; 1 failed";
        assert_eq!(failures.lines.join("\n"), expected);
    }
}
