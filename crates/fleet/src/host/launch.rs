//! Runs a program so that it does not outlive its parent process. Without this, an Envoy would keep running, and keep its ports, after Portcullis
//! was killed.

use std::ffi::OsStr;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::process::getppid;

/// Replaces this process with `program`, which gets SIGTERM when the thread that spawned this process exits. Returns only on failure.
///
/// `parent` is the expected ID of the parent process. If that parent is already gone, nothing is run.
///
/// A process can request this signal only for itself, and Envoy does not. So Portcullis starts Envoy by running its own
/// binary ([`super::Options::launcher`]), which calls this function.
///
/// Systems other than Linux have no such signal. There, a watchdog process sends SIGTERM within a second of the
/// parent's exit.
#[must_use]
pub fn exec_with_parent_death_signal<A: AsRef<OsStr>>(
    parent: u32,
    program: &OsStr,
    arguments: impl IntoIterator<Item = A>,
) -> io::Error {
    if let Err(error) = terminate_with_parent(parent) {
        return error;
    }

    // If the parent exited just before we requested the signal, none will come. We would then have been given another parent, so check for that.
    let actual_parent = getppid().map(|pid| pid.as_raw_nonzero().get().unsigned_abs());
    if actual_parent != Some(parent) {
        return io::Error::other("the parent process has exited");
    }
    Command::new(program).args(arguments).exec()
}

/// Asks the kernel to send this process SIGTERM when its parent thread exits.
#[cfg(all(target_os = "linux", not(feature = "portable")))]
fn terminate_with_parent(_parent: u32) -> io::Result<()> {
    use rustix::process::{Signal, set_parent_process_death_signal};
    Ok(set_parent_process_death_signal(Some(Signal::TERM))?)
}

/// Starts a shell as a watchdog, which sends this process SIGTERM once `parent` is no longer its parent.
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
fn terminate_with_parent(parent: u32) -> io::Result<()> {
    use std::process::Stdio;

    // `$1` is the ID of this process, which becomes the program, and `$2` is the ID of its parent. The loop runs only while the watchdog is still a
    // child of `$1`. So `$1` is still alive, and we cannot kill another process that has reused its ID.
    const WATCHDOG: &str = r#"
        parent_of() { echo $(ps -o ppid= -p "$1"); }
        while [ "$(parent_of $$)" = "$1" ]; do
            case "$(parent_of "$1")" in
                "$2" | "") sleep 1 ;;
                *) kill -TERM "$1"; exit ;;
            esac
        done
    "#;

    let mut watchdog = Command::new("sh");
    watchdog.args(["-c", WATCHDOG, "watchdog", &std::process::id().to_string(), &parent.to_string()]);
    watchdog.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().map(drop)
}
