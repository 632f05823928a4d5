//! `cargo xtask mutants`: mutation testing.
//!
//! `.cargo/mutants.toml` has the settings, and lists the equivalent mutants with reasons.

use xtask::process::{self, Failure};
use xtask::tools;

const CARGO_MUTANTS: &str = "27.1.0";
/// The crates that are mutated by default: those that consist of rules.
const CRATES: [&str; 4] =
    ["portcullis-resolve", "portcullis-routing", "portcullis-http1", "portcullis-http2"];

/// Which share of all mutants to try.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Run one shard, as `K/N`: every N-th mutant in source order, starting with the K-th (counted from 0).
    #[arg(long)]
    shard: Option<String>,
    /// Only this package.
    #[arg(long)]
    package: Option<String>,
}

/// Runs the mutation tests.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    let mutants = tools::cargo_tool("cargo-mutants", CARGO_MUTANTS)?;
    let mut run = process::command(
        &mutants.to_string_lossy(),
        &["mutants", "--no-shuffle", "--sharding", "round-robin"],
    );
    // Each run copies the sources anew; what they depend on is built once.
    run.env("CARGO_TARGET_DIR", process::root().join("target").join("mutants"));
    match &options.package {
        Some(package) => run.args(["--package", package]),
        None => run.args(CRATES.iter().flat_map(|package| ["--package", package])),
    };
    if let Some(shard) = &options.shard {
        run.args(["--shard", shard]);
    }
    process::run(&mut run)
}
