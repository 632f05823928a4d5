//! Go, Node.js, Python, GCC and Rust's components. A program's presence is not enough, because Debian 12's are too old.

use std::fs;
use std::path::Path;

use portcullis_golang::{cache_folder, lock_directory};

use super::{CondaTool, GO, PIP, debian, find, has_micromamba, home, links};
use crate::process::{self, Failure};

/// The newest Go that conda-forge has. It fetches the toolchain that our modules require.
const CONDA_GO: CondaTool = CondaTool { program: "go", package: "go-nocgo", version: "1.26.3" };
const CONDA_NODE: CondaTool = CondaTool { program: "node", package: "nodejs", version: "26" };
const CONDA_PYTHON: CondaTool = CondaTool { program: "python3.15", package: "python", version: "3.15" };
const CONDA_GCC: CondaTool = CondaTool { program: "gcc", package: "gcc", version: "16" };

/// Installs a Go that can fetch the toolchains that modules require, unless there is one.
pub(super) fn need_go() -> Result<(), Failure> {
    let _lock = lock_directory(&cache_folder().join("go")).map_err(Failure::other)?;
    if portcullis_golang::is_recent() {
        return Ok(());
    }
    if has_micromamba() {
        return links::add_link(&CONDA_GO.install()?);
    }

    if find(GO.program).is_none() {
        debian::install(&[&GO])?;
    }
    if find(GO.program).is_none() {
        return Err(Failure::Missing("needs Go 1.21 or later: install it, or micromamba".to_owned()));
    }
    if portcullis_golang::is_recent() {
        return Ok(());
    }
    let go_root = home("go", portcullis_golang::TOOLCHAIN);
    if !go_root.exists() {
        download_go(&go_root)?;
    }
    links::add_link(&go_root.join("bin/go"))
}

/// Does with any Go what those from 1.21 on do themselves: a toolchain is a module, verified like any other.
fn download_go(go_root: &Path) -> Result<(), Failure> {
    println!("downloading {}", portcullis_golang::TOOLCHAIN);
    let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    let module = format!("golang.org/toolchain@v0.0.1-{}.linux-{architecture}", portcullis_golang::TOOLCHAIN);
    let modules = tempfile::tempdir_in(cache_folder()).map_err(Failure::file(cache_folder()))?;
    let mut download = process::command("go", &["mod", "download", "-modcacherw", &module]);
    process::run(download.env("GOMODCACHE", modules.path()).current_dir(modules.path()))?;

    // A module has no executable files, and no go.mod but its own.
    let downloaded = modules.path().join(&module);
    process::run(process::command("chmod", &["-R", "+x", "bin", "pkg/tool"]).current_dir(&downloaded))?;
    restore_go_mod_files(&downloaded)?;

    let parent = go_root.parent().unwrap_or(go_root);
    fs::create_dir_all(parent).map_err(Failure::file(parent))?;
    fs::rename(&downloaded, go_root).map_err(Failure::file(go_root))
}

fn restore_go_mod_files(directory: &Path) -> Result<(), Failure> {
    for entry in fs::read_dir(directory).map_err(Failure::file(directory))? {
        let path = entry.map_err(Failure::file(directory))?.path();
        if path.is_dir() {
            restore_go_mod_files(&path)?;
        } else if path.ends_with("_go.mod") {
            fs::rename(&path, path.with_file_name("go.mod")).map_err(Failure::file(&path))?;
        }
    }
    Ok(())
}

/// Installs the Node.js that the tests require, and npm, unless they are there.
pub(super) fn need_node() -> Result<(), Failure> {
    let _lock = lock_directory(&cache_folder().join("node")).map_err(Failure::other)?;
    let Err(missing) = portcullis_oidc_provider::check_node() else { return Ok(()) };
    if !has_micromamba() {
        return Err(Failure::Missing(missing.to_string()));
    }
    let node = CONDA_NODE.install()?;
    links::add_link(&node.with_file_name("npm"))?;
    links::add_link(&node)
}

/// Installs the Python that the tests' clients require, unless it is there.
pub(super) fn need_python() -> Result<(), Failure> {
    link_unless_it_runs(&CONDA_PYTHON, &["--version"])
}

/// Installs a GCC that compiles C23, unless there is one. Cargo is not affected, because it runs `cc`.
pub(super) fn need_gcc() -> Result<(), Failure> {
    link_unless_it_runs(&CONDA_GCC, &["-std=c23", "-E", "-xc", "/dev/null"])
}

/// Provides conda-forge's build of a program, unless the machine's own succeeds with these arguments.
fn link_unless_it_runs(tool: &CondaTool, arguments: &[&str]) -> Result<(), Failure> {
    let _lock = lock_directory(&cache_folder().join(tool.program)).map_err(Failure::other)?;
    let trial = process::command(tool.program, arguments).output();
    if trial.is_ok_and(|output| output.status.success()) {
        return Ok(());
    }
    if !has_micromamba() {
        let CondaTool { package, version, .. } = tool;
        return Err(Failure::Missing(format!("needs {package} {version}: install it, or micromamba")));
    }
    links::add_link(&tool.install()?)
}

/// Installs Python with the module pip, unless it is there.
pub(super) fn need_pip() -> Result<(), Failure> {
    let has_pip = || {
        let version = process::command("python3", &["-m", "pip", "--version"]).output();
        version.is_ok_and(|output| output.status.success())
    };
    if !has_pip() {
        debian::install(&[&PIP])?;
    }
    if has_pip() {
        return Ok(());
    }
    Err(Failure::Missing(format!("needs Python with pip: {}", debian::instruction(&[&PIP]))))
}

/// Installs the component of Rust that has a subcommand of Cargo, unless it is there.
///
/// # Errors
/// When it is missing and rustup cannot add it.
pub fn need_rust_component(component: &str, subcommand: &str) -> Result<(), Failure> {
    let version = process::cargo(&[subcommand, "--version"]).output();
    if version.is_ok_and(|output| output.status.success()) {
        return Ok(());
    }
    process::run(&mut process::command("rustup", &["component", "add", component]))
        .map_err(|_| Failure::Missing(format!("needs {component}: run `rustup component add {component}`")))
}
