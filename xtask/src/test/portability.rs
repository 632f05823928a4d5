//! Checks that the source compiles for macOS, and that the fallbacks for Linux-only calls work.

use super::Build;
use crate::process::{self, Failure};

const MACOS: &str = "aarch64-apple-darwin";

/// Type-checks and lints the binary for macOS. Nothing is linked, so the C libraries are not needed: `true` stands in
/// for the C compiler and the archiver, which would need Apple's SDK. LuaJIT's build runs a program that it compiles, so
/// the build script of the crate that links it is overridden instead.
pub(super) fn check_macos() -> Result<(), Failure> {
    let installed = process::output(&mut process::command("rustup", &["target", "list", "--installed"]))?;
    if !installed.lines().any(|target| target == MACOS) {
        process::run(&mut process::command("rustup", &["target", "add", MACOS]))?;
    }
    let mut clippy = process::cargo(&["clippy", "--locked", "--package", "portcullis", "--target", MACOS]);
    clippy.args(["--config", &format!("target.{MACOS}.lua.rustc-link-lib=[]")]);
    for tool in ["CC", "CXX", "AR"] {
        clippy.env(format!("{tool}_{}", MACOS.replace('-', "_")), "true");
    }
    process::run(clippy.args(["--", "--deny", "warnings"]))
}

/// Builds `target/portable/portcullis`, a debug binary with the `portable` feature.
pub(super) fn build() -> Result<(), Failure> {
    // `--examples` selects the same features of the dependencies as the tests, so only our own crates are compiled.
    let build = ["build", "--workspace", "--bins", "--examples", "--locked"];
    process::run(process::cargo(&build).args(["--features", "portcullis/portable"]))?;
    let portable = Build::Portable.binary("portcullis");
    let directory = portable.with_file_name("");
    std::fs::create_dir_all(&directory).map_err(Failure::file(directory))?;
    std::fs::copy(Build::Debug.binary("portcullis"), &portable).map_err(Failure::file(portable))?;
    // Puts the ordinary binary back.
    process::run(&mut process::cargo(&build))
}
