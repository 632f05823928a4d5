//! The statically linked `dist` binary, for the image, the release archive, cluster tests and benchmarks.

use std::{env, path::PathBuf, process::Command};

use portcullis_testkit::workspace;

use crate::{Error, programs};

/// The arguments for cargo. `deploy/image/Containerfile` has the same ones.
///
/// Only the final link needs the flag, so the dependencies are shared with other `dist` builds.
const CARGO_ARGUMENTS: &str =
    "rustc --profile dist --locked --package portcullis --bin portcullis -- -C target-feature=+crt-static";

/// Builds the binary if needed, showing cargo's output, and returns its path.
///
/// # Errors
/// When the build fails.
pub fn build() -> Result<PathBuf, Error> {
    let mut cargo = Command::new(env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned()));
    cargo.args(CARGO_ARGUMENTS.split(' ')).current_dir(workspace::root());
    let status = cargo.status().map_err(|cause| programs::start_failure(&cargo, cause))?;
    if !status.success() {
        return Err(Error::Exit { command: programs::describe(&cargo), said: status.to_string() });
    }
    Ok(path())
}

/// Where [`build`] puts the binary.
pub(crate) fn path() -> PathBuf {
    workspace::target_directory().join("dist/portcullis")
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_containerfile_builds_the_same_binary() {
        let path = super::workspace::root().join("deploy/image/Containerfile");
        let containerfile = std::fs::read_to_string(path).unwrap();
        let builds: Vec<&str> =
            containerfile.lines().filter_map(|line| line.strip_prefix("RUN cargo ")).collect();
        assert_eq!(builds, [super::CARGO_ARGUMENTS]);
    }
}
