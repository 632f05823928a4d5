//! The runner of GitHub Actions: `cargo xtask prepare-runner`, which installs what its container lacks, and the outputs of steps.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::symlink;
use std::path::Path;

use portcullis_golang::cache_folder;
use xtask::process::{self, Failure};
use xtask::tools::{self, CondaTool, PIP, VENV};

/// Debian 12's Go cannot fetch newer toolchains.
const GO: CondaTool = CondaTool { program: "go", package: "go-nocgo", version: "1.26.3" };
/// Debian 12's Node.js is too old for ESLint.
const NODE: CondaTool = CondaTool { program: "node", package: "nodejs", version: "22" };

/// Installs the programs, and puts them on the path of the job's later steps.
pub(crate) fn prepare() -> Result<(), Failure> {
    let path_file = std::env::var_os("GITHUB_PATH")
        .ok_or_else(|| Failure::other("GITHUB_PATH is not set: this task is only for GitHub Actions"))?;
    // The checkout belongs to the runner's user, and the container's is root.
    let trust = ["config", "--system", "--add", "safe.directory"];
    process::run(process::command("git", &trust).arg(process::root()))?;
    process::run(&mut process::command("rustup", &["component", "add", "clippy", "rustfmt"]))?;
    tools::need(&[PIP, VENV])?;

    // Links, because the packages' own directories have other programs too, which would hide Debian's.
    let links = cache_folder().join("bin");
    fs::create_dir_all(&links).map_err(Failure::file(&links))?;
    let node = NODE.install()?;
    for program in [GO.install()?, node.with_file_name("npm"), node] {
        let link = links.join(program.file_name().unwrap_or_default());
        symlink(&program, &link).map_err(Failure::file(link))?;
    }
    append_line(Path::new(&path_file), &links.to_string_lossy())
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
