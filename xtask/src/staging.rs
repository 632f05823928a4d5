//! Laying out the files of an archive or a package in a temporary directory.

use std::fs;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;
use xtask::process::{self, Failure};

/// 1 January 2020. Some programs take 0 for a missing time.
const DEFAULT_MTIME: &str = "1577836800";

pub(crate) fn directory() -> Result<TempDir, Failure> {
    tempfile::tempdir().map_err(Failure::file(std::env::temp_dir()))
}

/// The time of all packed files, in seconds since 1970.
pub(crate) fn mtime() -> String {
    std::env::var("SOURCE_DATE_EPOCH").unwrap_or_else(|_| DEFAULT_MTIME.to_owned())
}

/// Gives everything in a directory the [`mtime`].
pub(crate) fn set_mtimes(directory: &Path) -> Result<(), Failure> {
    let touch = ["-exec", "touch", "--no-dereference", &format!("--date=@{}", mtime()), "{}", "+"];
    process::run(Command::new("find").arg(directory).args(touch))
}

pub(crate) fn read(path: &Path) -> Result<String, Failure> {
    fs::read_to_string(path).map_err(Failure::file(path))
}

pub(crate) fn write(path: &Path, text: &str) -> Result<(), Failure> {
    create_parent(path)?;
    fs::write(path, text).map_err(Failure::file(path))
}

/// Copies a file or a directory.
pub(crate) fn copy(source: &Path, destination: &Path) -> Result<(), Failure> {
    create_parent(destination)?;
    process::run(Command::new("cp").arg("-RT").arg(source).arg(destination))
}

fn create_parent(path: &Path) -> Result<(), Failure> {
    path.parent().map_or(Ok(()), fs::create_dir_all).map_err(Failure::file(path))
}
