//! Builds the binaries of earlier releases from git history, once for each commit.

use std::fs;
use std::path::{Path, PathBuf};

use portcullis_workspace::releases;
use xtask::process::{self, Failure};

/// As in the `dev` profile of the workspace. The releases' own profiles differ, so they would share no dependency.
const OPTIMISED_PACKAGES: [&str; 7] =
    ["aws-lc-sys", "granit-parser", "memchr", "quinn-proto", "regex-automata", "regex-syntax", "sha2"];

/// Returns the directory with the binaries of these commits, which is in the cache.
pub(super) fn build(commits: &[&str]) -> Result<PathBuf, Failure> {
    let directory = portcullis_golang::cache_folder().join("releases");
    let _lock = portcullis_golang::lock_directory(&directory).map_err(Failure::other)?;
    let (source, target) = (directory.join("source"), directory.join("target"));
    for commit in commits {
        let binary = releases::binary(&directory, commit);
        if !binary.exists() {
            extract(commit, &source)?;
            compile(&source, &target)?;
            fs::create_dir_all(directory.join(commit)).map_err(Failure::file(&directory))?;
            fs::rename(target.join("debug/portcullis"), &binary).map_err(Failure::file(&binary))?;
        }
    }
    for leftover in [source, target] {
        let _ = fs::remove_dir_all(leftover); // it need not exist
    }
    Ok(directory)
}

fn extract(commit: &str, source: &Path) -> Result<(), Failure> {
    let _ = fs::remove_dir_all(source); // it need not exist
    fs::create_dir_all(source).map_err(Failure::file(source))?;
    let archive = source.join("source.tar");
    process::run(process::command("git", &["archive", commit, "--output"]).arg(&archive)).map_err(
        |error| Failure::Other(format!("{error}; a shallow clone needs `git fetch --unshallow` first")),
    )?;
    // With the commit's own times, cargo would take the other release's crates in the target directory as fresh.
    process::run(
        process::command("tar", &["--extract", "--touch", "--file"]).arg(&archive).current_dir(source),
    )
}

fn compile(source: &Path, target: &Path) -> Result<(), Failure> {
    let mut build = process::cargo(&["build", "--locked", "--package", "portcullis", "--bin", "portcullis"]);
    build.args(["--config", "profile.dev.debug=false", "--config", r#"profile.dev.package."*".opt-level=0"#]);
    for package in OPTIMISED_PACKAGES {
        build.args(["--config", &format!("profile.dev.package.{package}.opt-level=1")]);
    }
    process::run(build.arg("--target-dir").arg(target).env("CARGO_INCREMENTAL", "0").current_dir(source))
}
