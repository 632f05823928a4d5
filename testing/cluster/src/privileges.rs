//! Checks the privileges that a cluster needs.

use std::{env, process::Command};

use crate::Error;

/// Whether clusters can be started here, which needs root, network namespaces and Go. If not, prints a notice so
/// that the test can be skipped.
///
/// # Panics
/// In CI, if they cannot.
#[must_use]
pub fn is_possible() -> bool {
    let reason = match require() {
        Ok(()) => return portcullis_golang::is_usable(),
        Err(error) => error.to_string(),
    };
    assert!(env::var("CI").as_deref() != Ok("true"), "{reason}");
    eprintln!("skipped: {reason}");
    false
}

/// Checks that this process is root and the kernel has network namespaces.
pub(crate) fn require() -> Result<(), Error> {
    if !rustix::process::geteuid().is_root() {
        return Err(Error::Privilege("run it as root".to_owned()));
    }
    match Command::new("ip").args(["netns", "list"]).output() {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(Error::Privilege(String::from_utf8_lossy(&output.stderr).into_owned())),
        Err(cause) => Err(Error::Privilege(format!("cannot start `ip` of iproute2: {cause}"))),
    }
}
