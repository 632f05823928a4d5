//! Formatting and lints for the Python programs that tests use.

use xtask::process::{self, Failure};
use xtask::tools;

const RUFF: &str = "0.17.9";

/// Checks all Python files with the settings in `testing/ruff.toml`.
pub(super) fn lint() -> Result<(), Failure> {
    let ruff = tools::python_tool("ruff", RUFF)?;
    let run = |arguments: &[&str]| {
        process::run(process::command(&ruff.to_string_lossy(), arguments).args(["--no-cache", "testing"]))
    };
    run(&["format", "--check"])?;
    run(&["check"])
}
