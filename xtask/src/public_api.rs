//! `cargo xtask public-api`: compares the public items of the product's crates with those of the last release.

use std::process::Command;

use xtask::process::{self, Failure};

use crate::test;

/// The program that compares. It is a workspace of its own.
const MANIFEST: &str = "--manifest-path=xtask/public-api/Cargo.toml";
const RELEASED: &str = "xtask/public-api/released.txt";

/// What to do.
#[derive(clap::Args, Default)]
pub(crate) struct Options {
    /// After comparing, record the present items as the released ones. New hidden items are left out.
    #[arg(long)]
    record: bool,
}

/// Compares or records the items.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    let descriptions = test::document_libraries()?;

    let mut compare = cargo("run", &["--quiet", "--locked", "--"]);
    if options.record {
        compare.args(["record", RELEASED, env!("CARGO_PKG_VERSION")]);
    } else {
        compare.args(["check", RELEASED]);
    }
    compare.args(descriptions);
    process::run(&mut compare).map_err(|_| Failure::other("the comparison of the public items failed"))
}

/// Lints and tests the program that compares.
pub(crate) fn check_program() -> Result<(), Failure> {
    process::run(&mut cargo("fmt", &["--check"]))?;
    process::run(&mut cargo("clippy", &["--quiet", "--locked", "--all-targets", "--", "-Dwarnings"]))?;
    process::run(&mut cargo("test", &["--quiet", "--locked", "--test=breaks"]))
}

fn cargo(subcommand: &str, arguments: &[&str]) -> Command {
    let mut cargo = process::cargo(&[subcommand, MANIFEST]);
    cargo.args(arguments).env("CARGO_TARGET_DIR", process::target_directory().join("public-api"));
    cargo
}
