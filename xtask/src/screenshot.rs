//! `cargo xtask screenshot`: the picture of the dashboard in the README.

use xtask::process::{self, Failure};
use xtask::tools::{self, CHROMIUM};

/// The work is done by an example of the end-to-end crate, which has the fixtures and drives the browser.
pub(crate) fn run() -> Result<(), Failure> {
    tools::need(&[CHROMIUM])?;
    process::run(&mut process::cargo(&[
        "run",
        "--quiet",
        "--package",
        "portcullis-e2e",
        "--example",
        "screenshot",
    ]))
}
