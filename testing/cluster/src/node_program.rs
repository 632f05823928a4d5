//! Locates or builds the node binary.

use std::{env, path::PathBuf, process::Command};

use portcullis_testkit::workspace::{root, target_directory};

use crate::{Error, programs};

const NAME: &str = "portcullis-test-node";

/// The node binary that `PORTCULLIS_TEST_NODE` names, or else a debug build, which is rebuilt if needed.
pub(crate) fn build() -> Result<PathBuf, Error> {
    if let Some(prebuilt) = env::var_os("PORTCULLIS_TEST_NODE") {
        return Ok(prebuilt.into());
    }
    let cargo = env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned());
    let package = env!("CARGO_PKG_NAME");
    let mut command = Command::new(cargo);
    command.args(["build", "--quiet", "--locked", "--package", package, "--bin", NAME]).current_dir(root());
    programs::output(&mut command)?;
    Ok(target_directory().join("debug").join(NAME))
}
