//! Cargo commands that share their compiled dependencies.

use std::path::PathBuf;
use std::process::Command;
use std::{env, io};

use crate::{root, target_directory};

/// The package in `testing/features`. A command that selects it, and a test or example target, gets the features of
/// the whole workspace.
pub const FEATURES_PACKAGE: &str = "portcullis-features";

/// Only the final link needs the flag, so the dependencies are shared with other `dist` builds.
/// `deploy/image/Containerfile` has the same arguments.
const STATIC_BUILD: &str =
    "rustc --profile dist --locked --package portcullis --bin portcullis -- -C target-feature=+crt-static";

/// The cargo that started this process, or else the one on the path, at the workspace's root.
#[must_use]
pub fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(arguments).current_dir(root());
    command
}

/// The command that builds a package's binaries, with the features of the tests.
#[must_use]
pub fn debug_build(package: &str) -> Command {
    command(&[
        "build",
        "--locked",
        "--bins",
        "--examples",
        "--package",
        FEATURES_PACKAGE,
        "--package",
        package,
    ])
}

/// Runs [`debug_build`], and returns the path of the binary called `name`.
///
/// # Errors
/// When the build fails.
pub fn debug_binary(package: &str, name: &str) -> io::Result<PathBuf> {
    run(debug_build(package).arg("--quiet"))?;
    Ok(target_directory().join("debug").join(name))
}

/// The command that builds the statically linked `dist` binary.
#[must_use]
pub fn static_build() -> Command {
    command(&Vec::from_iter(STATIC_BUILD.split(' ')))
}

/// Builds the statically linked `dist` binary if needed, showing cargo's output, and returns its path.
///
/// # Errors
/// When the build fails.
pub fn static_binary() -> io::Result<PathBuf> {
    run(&mut static_build())?;
    Ok(static_binary_path())
}

/// Where [`static_binary`] puts the binary.
#[must_use]
pub fn static_binary_path() -> PathBuf {
    target_directory().join("dist/portcullis")
}

/// Where `cargo xtask pgo` puts the binary.
#[must_use]
pub fn profile_guided_binary_path() -> PathBuf {
    target_directory().join("pgo/portcullis")
}

fn run(command: &mut Command) -> io::Result<()> {
    let status = command.status()?;
    if status.success() { Ok(()) } else { Err(io::Error::other(format!("the build failed: {status}"))) }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_containerfile_builds_the_same_binary() {
        let containerfile =
            std::fs::read_to_string(crate::root().join("deploy/image/Containerfile")).unwrap();
        let builds: Vec<&str> =
            containerfile.lines().filter_map(|line| line.strip_prefix("RUN cargo ")).collect();
        assert_eq!(builds, [super::STATIC_BUILD]);
    }
}
