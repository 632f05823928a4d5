//! Python environments for the scripts of tests.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use portcullis_e2e::program;
use portcullis_golang::{cache_folder, lock_directory};

/// The scripts use the syntax of this release.
const PYTHON: &str = "python3.15";

/// The interpreter of a cached environment with the one package in this requirements file of the repository. If that cannot
/// be created, reports the test as skipped.
pub(crate) fn with_requirements(file: &str) -> Option<PathBuf> {
    let requirements = program::root().join(file);
    let pinned = fs::read_to_string(&requirements).unwrap();
    let folder = cache_folder().join("tools").join(format!("{PYTHON}-{}", pinned.trim().replace("==", "-")));
    let _lock = lock_directory(&folder).unwrap();
    let python = folder.join("bin/python");
    if folder.join("complete").exists() {
        return Some(python);
    }
    let succeeds = |command: &mut Command| command.status().is_ok_and(|status| status.success());
    let pip = ["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "-r"];
    let is_installed = succeeds(Command::new(PYTHON).args(["-m", "venv"]).arg(&folder))
        && succeeds(Command::new(&python).args(pip).arg(&requirements));
    if !is_installed {
        portcullis_workspace::skip::report(format!("cannot install {} for {PYTHON}", pinned.trim()));
        return None;
    }
    fs::write(folder.join("complete"), "").unwrap();
    Some(python)
}
