//! The statically linked `dist` binary, which goes into the image and the release archive.

use std::path::PathBuf;

use crate::process::{self, Failure};

/// The arguments for cargo. `deploy/image/Containerfile` has the same ones.
///
/// Only the final link needs the flag, so the dependencies are shared with other `dist` builds.
const CARGO_ARGUMENTS: &str =
    "rustc --profile dist --locked --package portcullis --bin portcullis -- -C target-feature=+crt-static";

/// Builds the binary and returns its path.
///
/// # Errors
/// When the build fails.
pub(crate) fn build() -> Result<PathBuf, Failure> {
    process::run(&mut process::cargo(&CARGO_ARGUMENTS.split(' ').collect::<Vec<_>>()))?;
    Ok(process::target_directory().join("dist/portcullis"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_containerfile_builds_the_same_binary() {
        let path = crate::process::root().join("deploy/image/Containerfile");
        let containerfile = std::fs::read_to_string(path).unwrap();
        let builds: Vec<&str> =
            containerfile.lines().filter_map(|line| line.strip_prefix("RUN cargo ")).collect();
        assert_eq!(builds, [super::CARGO_ARGUMENTS]);
    }
}
