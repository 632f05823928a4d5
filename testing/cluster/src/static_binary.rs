//! The statically linked `dist` binary, for the image, cluster tests and benchmarks.

use std::path::PathBuf;

use portcullis_workspace::cargo;

use crate::Error;

/// Builds the binary if needed, showing cargo's output, and returns its path.
///
/// # Errors
/// When the build fails.
pub fn build() -> Result<PathBuf, Error> {
    cargo::static_binary().map_err(Error::file(cargo::static_binary_path()))
}
