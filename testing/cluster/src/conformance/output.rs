//! Filtering and saving the suite's output.

use std::{
    fs::File,
    io::{BufRead, BufReader, Write},
    path::Path,
    process::{Command, Stdio},
};

use crate::{Error, programs};

/// Runs a command, prints its progress lines and saves all output to a file. Returns whether it succeeded.
pub(super) fn tee(command: &mut Command, log: &Path) -> Result<bool, Error> {
    tee_with(command, log, |line| {
        if is_progress(line) {
            print!("{line}");
        }
    })
}

/// Like [`tee`], but passes each line of standard output to `on_line` and prints nothing.
pub(super) fn tee_with(
    command: &mut Command,
    log: &Path,
    mut on_line: impl FnMut(&str),
) -> Result<bool, Error> {
    let mut file = File::create(log).map_err(Error::file(log))?;
    let errors = file.try_clone().map_err(Error::file(log))?;
    let started = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(errors).spawn();
    let mut child = started.map_err(|cause| programs::start_failure(command, cause))?;
    let lines = child.stdout.take().map(BufReader::new).into_iter().flat_map(|output| output.split(b'\n'));
    for line in lines {
        let mut line = line.map_err(Error::file(log))?;
        line.push(b'\n');
        file.write_all(&line).map_err(Error::file(log))?;
        on_line(&String::from_utf8_lossy(&line));
    }
    let status = child.wait().map_err(|cause| programs::start_failure(command, cause))?;
    Ok(status.success())
}

/// Whether a line gives the result of a conformance test (indented once, below the Go test that runs them) or of
/// the whole run.
fn is_progress(line: &str) -> bool {
    let inner = line.strip_prefix("    ").unwrap_or(line);
    inner.starts_with("--- ") || matches!(line.trim_end(), "PASS" | "FAIL") || line.starts_with("panic:")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_result_lines_are_progress() {
        assert!(is_progress("--- FAIL: TestConformance (3.2s)\n"));
        assert!(is_progress("    --- PASS: TestConformance/GatewayModifyListeners (1.0s)\n"));
        assert!(!is_progress("        --- PASS: TestConformance/GatewayModifyListeners/part (1.0s)\n"));
        assert!(is_progress("FAIL\n"));
        assert!(!is_progress("=== RUN   TestConformance\n"));
        assert!(!is_progress("    apply.go:275: 2026-11-30 Creating x Gateway\n"));
    }
}
