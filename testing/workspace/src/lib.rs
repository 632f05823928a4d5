//! What tests and `cargo xtask` must agree on: the workspace's paths, how its binaries are built ([`cargo`]), the earlier
//! [`releases`], the size of [`random`] tests, and how a test says that it was skipped ([`skip`]).
#![forbid(unsafe_code)]

pub mod cargo;
pub mod random;
pub mod releases;
pub mod skip;

use std::path::{Path, PathBuf};

/// The workspace's root.
#[must_use]
pub fn root() -> PathBuf {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.ancestors().nth(2).unwrap_or(package).to_path_buf()
}

/// Cargo's target directory.
#[must_use]
pub fn target_directory() -> PathBuf {
    root().join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
}
