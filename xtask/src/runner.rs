//! The runner of GitHub Actions: `cargo xtask prepare-runner`, which installs what its container lacks, and the outputs of steps.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::Path;

use xtask::process::{self, Failure};
use xtask::tools::{self, GO, NPM, PIP};

/// Installs the programs that the job's later steps take for granted.
pub(crate) fn prepare() -> Result<(), Failure> {
    if std::env::var_os("GITHUB_ACTIONS").is_none() {
        return Err(Failure::other("this task is only for GitHub Actions"));
    }
    // The checkout belongs to the runner's user, and the container's is root.
    let trust = ["config", "--system", "--add", "safe.directory"];
    process::run(process::command("git", &trust).arg(process::root()))?;
    tools::need(&[GO, NPM, PIP])
}

/// Sets an output of the current step of a workflow, and prints it.
pub(crate) fn set_output(name: &str, value: &str) -> Result<(), Failure> {
    let line = format!("{name}={value}");
    println!("{line}");
    match std::env::var_os("GITHUB_OUTPUT") {
        Some(file) => append_line(Path::new(&file), &line),
        None => Ok(()),
    }
}

fn append_line(path: &Path, line: &str) -> Result<(), Failure> {
    let mut file = OpenOptions::new().append(true).open(path).map_err(Failure::file(path))?;
    writeln!(file, "{line}").map_err(Failure::file(path))
}
