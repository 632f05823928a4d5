//! Runs a program so that it does not outlive its parent process.

use std::ffi::OsStr;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::process::{Signal, getppid, set_parent_process_death_signal};

/// Replaces this process with `program`, which gets SIGTERM when the thread that spawned this process exits.
/// `parent` is the expected parent process ID: if the parent is already gone, nothing is run. Returns only on
/// failure.
///
/// A process can request this signal only for itself. So Portcullis starts Envoy by running its own binary
/// ([`super::Options::launcher`]), which calls this.
#[must_use]
pub fn exec_with_parent_death_signal<A: AsRef<OsStr>>(
    parent: u32,
    program: &OsStr,
    arguments: impl IntoIterator<Item = A>,
) -> io::Error {
    if let Err(error) = set_parent_process_death_signal(Some(Signal::TERM)) {
        return error.into();
    }
    let actual_parent = getppid().map(|pid| pid.as_raw_nonzero().get().unsigned_abs());
    if actual_parent != Some(parent) {
        return io::Error::other("the parent process has exited");
    }
    Command::new(program).args(arguments).exec()
}
