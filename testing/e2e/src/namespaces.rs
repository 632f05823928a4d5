//! Runs a test in network and mount namespaces of its own, where loopback is the only interface.

use std::process::Command;
use std::{env, thread};

use crate::program;

/// Set in the process that runs inside the namespaces.
const INSIDE: &str = "PORTCULLIS_TEST_IN_NAMESPACES";

/// Whether this process was started by [`rerun_test`].
#[must_use]
pub fn is_inside() -> bool {
    env::var_os(INSIDE).is_some()
}

/// Whether this user may create namespaces, and iproute2 is installed.
#[must_use]
pub fn are_available() -> bool {
    unshare().args(["ip", "link", "set", "lo", "up"]).output().is_ok_and(|output| output.status.success())
}

/// Runs the calling test again in new namespaces, after the shell command `setup`. Nothing can be downloaded there.
///
/// # Panics
/// If it fails, with its output.
pub fn rerun_test(setup: &str) {
    let mut command = unshare();
    command.args(["sh", "-ec", &format!(r#"ip link set lo up; {setup}; exec "$@""#), "sh"]);
    command.arg(env::current_exe().unwrap());
    command.args(["--exact", thread::current().name().unwrap(), "--nocapture"]);
    let output = command.env(INSIDE, "1").env("PORTCULLIS_PROGRAM", program::binary()).output().unwrap();
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(stdout.contains("test result: ok. 1 passed"), "{stdout}\n{stderr}");
    eprint!("{stderr}");
}

fn unshare() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--net", "--mount"]);
    command
}
