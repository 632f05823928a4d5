//! Checks the privileges that a cluster needs.

use std::process::Command;

use crate::Error;

/// Whether clusters can be started here, which needs root, network namespaces and Go. If not, reports the test as
/// skipped.
///
/// # Panics
/// If they cannot and tests may not be skipped, as in CI.
#[must_use]
pub fn is_possible() -> bool {
    let reason = match require() {
        Ok(()) => return portcullis_golang::is_usable(),
        Err(error) => error.to_string(),
    };
    portcullis_workspace::skip::report(reason);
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
