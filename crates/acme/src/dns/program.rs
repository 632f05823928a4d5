//! Creates and removes the TXT records of DNS-01 challenges by running a program that the operator supplies, so that
//! any DNS service can be used.
//!
//! The command line is `PROGRAM present|cleanup NAME VALUE`, as for the provider `exec` of the ACME client lego. The
//! program gets its credentials in its environment, from the entries of the Secret that the listener names.

use std::collections::BTreeMap;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;
use std::process::Stdio;

use tokio::process::Command;
use tokio::time::timeout;

use super::{RecordAction, TxtRecord};
use crate::error::DnsError;
use crate::limits::PROGRAM_TIMEOUT;

/// The prefix of the environment variables that hold the Secret's entries. Without it, a Secret could set `LD_PRELOAD` or
/// `BASH_ENV`, and so run any code.
const VARIABLE_PREFIX: &str = "ACME_DNS_";
/// How much of the end of the program's standard error is read.
const MAX_ERROR_BYTES: u64 = 64 * 1024;

/// Runs the program at `path` to add or remove a record. It gets the Secret's `entries` and the zone in its environment.
pub(super) async fn apply(
    path: &Path,
    entries: &BTreeMap<String, String>,
    action: RecordAction,
    record: &TxtRecord,
) -> Result<(), DnsError> {
    let verb = match action {
        RecordAction::Add => "present",
        RecordAction::Remove => "cleanup",
    };

    let mut command = Command::new(path);
    command.args([verb, &record.name, &record.value]);
    for (key, value) in entries {
        command.env(format!("{VARIABLE_PREFIX}{}", key.to_ascii_uppercase().replace(['-', '.'], "_")), value);
    }
    command.env(format!("{VARIABLE_PREFIX}ZONE"), &record.zone);

    run(command, entries).await.map_err(|cause| DnsError::Program { path: path.to_owned(), cause })
}

/// Runs `command` to its end. On failure, the error has the last line of its standard error, with the values of the
/// Secret's `entries` redacted.
async fn run(mut command: Command, entries: &BTreeMap<String, String>) -> io::Result<()> {
    // Standard error goes to a file, not a pipe. If the program left a child process running, the child would keep a
    // pipe open, and reading the pipe to its end would hang.
    let mut stderr_file = tempfile::tempfile()?;
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(stderr_file.try_clone()?).kill_on_drop(true);
    let status = timeout(PROGRAM_TIMEOUT, command.status()).await??;
    if status.success() {
        return Ok(());
    }

    let mut bytes = Vec::new();
    stderr_file.seek(SeekFrom::Start(stderr_file.metadata()?.len().saturating_sub(MAX_ERROR_BYTES)))?;
    stderr_file.take(MAX_ERROR_BYTES).read_to_end(&mut bytes)?;
    let mut text = String::from_utf8_lossy(&bytes).into_owned();
    for value in entries.values() {
        text = text.replace(value, "redacted");
    }
    Err(io::Error::other(format!("{status}: {}", text.trim_end().lines().last().unwrap_or("no message"))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_failure_is_quoted_without_the_credentials() {
        let mut command = Command::new("sh");
        command.args(["-c", "echo first >&2; echo hunter2 is wrong >&2; exit 3"]);
        let error = run(command, &[("token".to_owned(), "hunter2".to_owned())].into()).await.unwrap_err();
        assert_eq!(error.to_string(), "exit status: 3: redacted is wrong");
    }
}
