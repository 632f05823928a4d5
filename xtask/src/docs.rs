//! `cargo xtask docs`: the pages that are generated from the source and from recorded benchmarks.

use portcullis_workspace::cargo;
use xtask::process::{self, Failure};

use crate::cluster_tasks;

pub(crate) fn run() -> Result<(), Failure> {
    process::run(&mut cluster_tasks::command("bench-page")?)?;
    let portcullis = cargo::debug_binary("portcullis", "portcullis").map_err(Failure::other)?;
    process::run(&mut process::command(&portcullis.to_string_lossy(), &["docs", "docs/reference"]))
}
