//! Checks that a proxy logged every request.

use std::fs::{self, File};
use std::path::Path;
use std::time::{Duration, Instant};

use xtask::process::Failure;

/// How long buffered lines may take to reach the file.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Waits until the log has a line with `path` for each of `requests`, then empties it for the next run.
pub(super) fn drain(log: &Path, path: &str, requests: u64) -> Result<(), Failure> {
    drain_within(FLUSH_TIMEOUT, log, path, requests)
}

fn drain_within(timeout: Duration, log: &Path, path: &str, requests: u64) -> Result<(), Failure> {
    let began = Instant::now();
    loop {
        let text = fs::read_to_string(log).map_err(Failure::file(log))?;
        let lines = text.lines().filter(|line| line.contains(path)).count() as u64;
        if lines >= requests {
            return File::create(log).map(drop).map_err(Failure::file(log));
        }
        if began.elapsed() >= timeout {
            return Err(Failure::Other(format!("the access log has {lines} lines for {requests} requests")));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_request_needs_a_line_of_its_own_run() {
        let log = tempfile::NamedTempFile::new().unwrap();
        fs::write(&log, "GET /page 200\nstarted\nGET /page 200\n").unwrap();
        let drain = |requests| {
            drain_within(Duration::ZERO, log.path(), "/page", requests).map_err(|failure| failure.to_string())
        };
        assert_eq!(drain(3), Err("the access log has 2 lines for 3 requests".to_owned()));
        assert_eq!(drain(2), Ok(()));
        assert_eq!(drain(1), Err("the access log has 0 lines for 1 requests".to_owned()));
    }
}
