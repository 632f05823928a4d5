//! `cargo xtask test`: the checks that must pass before a change lands.
//!
//! The workspace is compiled once, unoptimised, and every test runs against that build. Only `--all` adds an optimised
//! build. `.config/nextest.toml` says which tests belong to which run.

mod failures;
mod go;
mod javascript;
mod portability;
mod python;

use std::path::PathBuf;
use std::process::Command;

use portcullis_cluster_testing::static_binary;

use crate::instructions;
use crate::process::{self, Failure, step};
use crate::tools::{
    self, CHROMIUM, CURL, FCGIWRAP, GO, GUNICORN, H2LOAD, IP, LITMUS, NC, NGINX, NGINX_DAV, OPENSSL,
};

const CARGO_DENY: &str = "0.19.0";
const CARGO_NEXTEST: &str = "0.9.132";

/// Which tests to run.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Run only format, lints and the crates' own tests.
    #[arg(long)]
    quick: bool,
    /// Also run the instruction counts, the cluster tests, and the long or timing-sensitive suites.
    #[arg(long, conflicts_with = "quick")]
    all: bool,
}

/// A build of the binaries that tests run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Build {
    /// Unoptimised.
    Debug,
    /// Unoptimised, with the `portable` feature.
    Portable,
    /// Optimised and statically linked.
    Dist,
}

impl Build {
    /// The path of a binary of this build.
    fn binary(self, name: &str) -> PathBuf {
        let directory = match self {
            Build::Debug => "debug",
            Build::Portable => "portable",
            Build::Dist => "dist",
        };
        process::target_directory().join(directory).join(name)
    }
}

/// Runs the tests.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    lint()?;
    step("build", || {
        process::run(&mut process::cargo(&["build", "--workspace", "--bins", "--tests", "--locked"]))
    })?;
    if options.quick {
        return step("unit tests", || nextest("quick", Build::Debug));
    }
    step("tools", || tools::need(&[CHROMIUM, CURL, GO, IP, tools::NPM, OPENSSL, H2LOAD, NC]))?;
    step("Go format and vet", go::lint)?;
    step("JavaScript types and lints", javascript::lint)?;
    step("Python format and lints", python::lint)?;
    step("licences, bans, sources", check_dependencies)?;
    step("tests", || nextest("default", Build::Debug))?;
    if portcullis_cluster_testing::is_possible() {
        step("official conformance suite", || {
            let mut xtask = Command::new(Build::Debug.binary("xtask"));
            process::run(with_binaries(Build::Debug, xtask.arg("conformance")))
        })?;
    }
    if options.all { extended() } else { Ok(()) }
}

fn lint() -> Result<(), Failure> {
    step("format", || process::run(&mut process::cargo(&["fmt", "--all", "--check"])))?;
    step("lints", || {
        let clippy = ["clippy", "--workspace", "--all-targets", "--locked", "--", "--deny", "warnings"];
        process::run(&mut process::cargo(&clippy))
    })?;
    step("documentation", || {
        // With private items, because each crate's table of contents links to its private modules.
        let doc = ["doc", "--workspace", "--no-deps", "--locked", "--quiet", "--document-private-items"];
        let mut doc = process::cargo(&doc);
        process::run(doc.env("RUSTDOCFLAGS", "--deny warnings --allow rustdoc::private_intra_doc_links"))
    })
}

fn check_dependencies() -> Result<(), Failure> {
    let deny = tools::cargo_tool("cargo-deny", CARGO_DENY)?;
    let mut check = process::command(&deny.to_string_lossy(), &["--log-level", "error", "check"]);
    process::run(check.args(["licenses", "bans", "sources"]))
}

/// A named step of a run.
type Step = (&'static str, fn() -> Result<(), Failure>);

/// What `--all` adds. From the instruction counts on, the suites run against the static `dist` binary.
fn extended() -> Result<(), Failure> {
    step("Java", || tools::need(&[tools::MAVEN]))?;
    step("servers", || tools::need(&[NGINX, NGINX_DAV, LITMUS, FCGIWRAP, GUNICORN, tools::REDIS]))?;
    step("Prometheus", || tools::need(&[tools::PROMETHEUS]))?;
    step("container tools", || tools::need(&[tools::RUNC, tools::BUILDAH, tools::SETCAP]))?;
    step("dist build", || static_binary::build().map(drop).map_err(Failure::from))?;
    run_all(&[
        ("instruction counts", || instructions::run(&instructions::Options::default())),
        ("Envoy Gateway's suite, native engine", || envoy_gateway_suite("native")),
        ("Envoy Gateway's suite, Envoy engine", || envoy_gateway_suite("envoy")),
        ("cluster tests", cluster_tests),
        ("extended tests", || nextest("extended", Build::Dist)),
        ("portable fallbacks", || portability::build().and_then(|()| nextest("portable", Build::Portable))),
        ("macOS check", portability::check_macos),
        ("packages", package),
        ("go vet of the large modules", go::vet_large_modules),
    ])
}

/// Runs every step, also after a failure: these take minutes each, and one run should show all that is wrong.
fn run_all(steps: &[Step]) -> Result<(), Failure> {
    let failures: Vec<String> = steps
        .iter()
        .filter_map(|(name, work)| step(name, work).err().map(|failure| format!("{name}: {failure}")))
        .collect();
    if failures.is_empty() { Ok(()) } else { Err(Failure::Other(failures.join("\n"))) }
}

fn package() -> Result<(), Failure> {
    // Verifying would compile each crate with its own set of features. xtask/tests/packages.rs stands in for it.
    let package = ["package", "--workspace", "--locked", "--allow-dirty", "--no-verify", "--no-metadata"];
    process::run(&mut process::cargo(&package))
}

/// Not with nextest: the cluster tests share a control plane, so they must run in one process.
fn cluster_tests() -> Result<(), Failure> {
    tools::need(&[tools::DIG, tools::NFT])?;
    let mut test = process::cargo(&["test", "--workspace", "--test", "cluster", "--locked"]);
    failures::run(with_binaries(Build::Dist, &mut test))
}

fn envoy_gateway_suite(engine: &str) -> Result<(), Failure> {
    let mut xtask = Command::new(Build::Debug.binary("xtask"));
    xtask.args(["conformance", "--suite", "envoy-gateway", "--engine", engine]);
    process::run(with_binaries(Build::Dist, &mut xtask))
}

/// Runs the tests of a nextest profile against a build.
fn nextest(profile: &str, build: Build) -> Result<(), Failure> {
    let nextest = tools::cargo_tool("cargo-nextest", CARGO_NEXTEST)?;
    let arguments = ["nextest", "run", "--workspace", "--locked", "--profile", profile];
    let mut run = process::command(&nextest.to_string_lossy(), &arguments);
    if build == Build::Portable {
        // The tests of the fallbacks are ignored otherwise, because they fail against any other binary.
        run.args(["--run-ignored", "all"]);
    }
    process::run(with_binaries(build, &mut run))
}

/// Points tests at binaries that are already built. Building them again from a test would select other features and
/// compile most of the workspace a second time.
fn with_binaries(build: Build, command: &mut Command) -> &mut Command {
    command
        .env("PORTCULLIS_PROGRAM", build.binary("portcullis"))
        .env("PORTCULLIS_TEST_NODE", Build::Debug.binary("portcullis-test-node"))
}

/// Regenerates the pages of docs/reference that come from the source.
pub(crate) fn write_docs() -> Result<(), Failure> {
    let mut run = process::cargo(&["run", "--quiet", "--package", "portcullis", "--"]);
    process::run(run.args(["docs", "docs/reference"]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_run_after_a_failure_and_all_failures_are_reported() {
        let steps: [Step; 3] = [
            ("first", || Err(Failure::other("broken"))),
            ("second", || Ok(())),
            ("third", || Err(Failure::other("also broken"))),
        ];
        assert_eq!(run_all(&steps).unwrap_err().to_string(), "first: broken\nthird: also broken");
        assert!(run_all(&steps[1..2]).is_ok());
    }
}
