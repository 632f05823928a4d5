//! `cargo xtask advisories`: known vulnerabilities of the dependencies.
//!
//! It is no step of `cargo xtask test`, because its result changes while the code does not.

use xtask::process::{self, Failure};
use xtask::tools;

/// Checks `Cargo.lock` against the RustSec database. cargo-deny fails if it cannot update its copy of that.
pub(crate) fn run() -> Result<(), Failure> {
    process::run(tools::cargo_deny()?.args(["--locked", "check", "advisories"]))
}
