//! Follows libFuzzer's progress output.

use std::fmt;
use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use xtask::process::Failure;

/// How often the timeout is checked while there is no output.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The progress of a run.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    /// Inputs that were run.
    runs: u64,
    /// Covered control-flow edges.
    edges: u64,
    /// How long the run has taken, and its time since the last new edge.
    time: Duration,
    quiet: Duration,
}

impl Progress {
    /// Runs a target to its end, or until no edge was new for as long as `quiet`.
    ///
    /// # Errors
    /// When the target cannot be started, or crashes.
    pub(super) fn follow(command: &mut Command, quiet: Option<Duration>) -> Result<Progress, Failure> {
        let name = command.get_program().to_string_lossy().into_owned();
        let started = command.stderr(Stdio::piped()).stdin(Stdio::null()).spawn();
        let mut child = started.map_err(|cause| Failure::Start { program: name.clone(), cause })?;
        let lines = child.stderr.take().map(lines);
        let mut progress = Progress::default();
        let stopped = lines.is_some_and(|lines| progress.watch(&lines, quiet));
        if stopped {
            let _ = child.kill(); // its findings are already on disk
        }
        let status = child.wait().map_err(|cause| Failure::Other(format!("{name}: {cause}")))?;
        if stopped || status.success() { Ok(progress) } else { Err(Failure::Exit { command: name }) }
    }

    /// Follows the output. Returns `true` if no new edge was found for `quiet`, and `false` if the output ended.
    fn watch(&mut self, lines: &Receiver<String>, quiet: Option<Duration>) -> bool {
        let start = Instant::now();
        let mut last_new_edge = start;
        loop {
            match lines.recv_timeout(POLL_INTERVAL) {
                Ok(line) => match self.parse_line(&line) {
                    Some(true) => last_new_edge = Instant::now(),
                    Some(false) => {}
                    None if line.starts_with('\t') => {} // libFuzzer's list of new functions, which have no symbols
                    None => eprintln!("{line}"),
                },
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return false,
            }
            (self.time, self.quiet) = (start.elapsed(), last_new_edge.elapsed());
            if quiet.is_some_and(|quiet| self.quiet >= quiet) {
                return true;
            }
        }
    }

    /// Parses a progress line such as `#1234 NEW cov: 56 ft: 78 …`, and returns whether coverage grew.
    fn parse_line(&mut self, line: &str) -> Option<bool> {
        let mut words = line.split_whitespace();
        let runs = words.next()?.strip_prefix('#')?.parse().ok()?;
        let edges = words.skip_while(|word| *word != "cov:").nth(1)?.parse().ok()?;
        let new = edges > self.edges;
        (self.runs, self.edges) = (runs, edges);
        Some(new)
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Progress { runs, edges, time, quiet } = self;
        let (time, quiet) = (time.as_secs(), quiet.as_secs());
        write!(f, "{edges} edges in {runs} runs and {time} s, none new for {quiet} s")
    }
}

/// The lines of a stream, from a thread that ends with it.
fn lines(stream: impl Read + Send + 'static) -> Receiver<String> {
    let (sender, lines) = channel();
    std::thread::spawn(move || {
        for line in BufReader::new(stream).split(b'\n').map_while(Result::ok) {
            if sender.send(String::from_utf8_lossy(&line).into_owned()).is_err() {
                return;
            }
        }
    });
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_progress_are_read() {
        let mut progress = Progress::default();
        assert_eq!(progress.parse_line("INFO: Running with entropic power schedule (0xFF, 100)."), None);
        assert_eq!(
            progress.parse_line("#2\tINITED cov: 120 ft: 121 corp: 1/1b exec/s: 0 rss: 41Mb"),
            Some(true)
        );
        let pulse = "#4096\tpulse  cov: 120 ft: 130 corp: 9/87b lim: 43 exec/s: 2048 rss: 50Mb";
        assert_eq!(progress.parse_line(pulse), Some(false));
        assert_eq!(progress, Progress { runs: 4096, edges: 120, ..Progress::default() });
        assert_eq!(progress.parse_line("#5000\tNEW    cov: 121 ft: 131 corp: 10/90b"), Some(true));
    }

    #[test]
    fn a_stalled_run_is_stopped_and_a_crash_fails() {
        let mut quiet = Command::new("sh");
        quiet.args(["-c", "echo '#1 INITED cov: 7 ft: 7' >&2; exec sleep 60"]);
        let progress = Progress::follow(&mut quiet, Some(Duration::from_millis(10))).unwrap();
        assert_eq!(progress.edges, 7);
        assert!(Progress::follow(Command::new("sh").args(["-c", "exit 77"]), None).is_err());
    }
}
