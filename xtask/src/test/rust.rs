//! Lints and builds of the Rust code.

use std::path::Path;
use std::process::Command;

use portcullis_workspace::cargo::FEATURES_PACKAGE;
use xtask::process::{self, Failure};
use xtask::tools;

use super::packages::Package;

const CARGO_DENY: &str = "0.19.0";

/// The integration tests that only `--all` builds and runs.
const TESTS_OF_ALL: [&str; 4] = ["cluster", "extended", "portable", "referee"];

/// Cargo's arguments that select these crates, with the features of the whole workspace.
pub(super) fn select(packages: &[Package]) -> impl Iterator<Item = String> {
    let names = packages.iter().map(|package| package.name.as_str());
    names.chain([FEATURES_PACKAGE]).map(|name| format!("--package={name}"))
}

pub(super) fn format(packages: &[Package]) -> Result<(), Failure> {
    run("fmt", packages, &["--check"])
        .map_err(|failure| Failure::Other(format!("{failure}; run `cargo fmt --all`")))
}

pub(super) fn clippy(packages: &[Package]) -> Result<(), Failure> {
    run("clippy", packages, &["--all-targets", "--locked", "--", "-Dwarnings"])
}

pub(super) fn build(packages: &[Package]) -> Result<(), Failure> {
    let mut build = process::cargo(&["test", "--no-run", "--locked"]);
    process::run(build.args(select(packages)).args(default_tests(packages)))
        .map_err(abbreviate("test --no-run"))
}

/// Cargo's arguments that select the test binaries of the default run.
pub(super) fn default_tests(packages: &[Package]) -> Vec<String> {
    let targets = |kind| packages.iter().flat_map(move |package| package.targets(kind));
    let tests =
        targets("test").filter(|name| !TESTS_OF_ALL.contains(name)).map(|name| format!("--test={name}"));
    let libraries = targets("lib").next().map(|_| "--lib".to_owned());
    tests.chain(libraries).chain(["--bins".to_owned()]).collect()
}

pub(super) fn rustdoc(packages: &[Package]) -> Result<(), Failure> {
    // With private items, because each crate's table of contents links to its private modules. With examples, because
    // that selects the features with which clippy has already checked the dependencies.
    let mut doc = process::cargo(&[
        "doc",
        "--no-deps",
        "--locked",
        "--quiet",
        "--document-private-items",
        "--examples",
    ]);
    doc.args(select(packages))
        .env("RUSTDOCFLAGS", "--deny warnings --allow rustdoc::private_intra_doc_links");
    reuse_clippy_output(&mut doc)?;
    let libraries: Vec<&str> = packages.iter().flat_map(|package| package.targets("lib")).collect();
    // A binary's pages would overwrite those of a library with the same name.
    let binaries = packages.iter().flat_map(|package| package.targets("bin"));
    doc.args(binaries.filter(|name| !libraries.contains(name)).map(|name| format!("--bin={name}")));
    process::run(doc.args(libraries.first().map(|_| "--lib"))).map_err(abbreviate("doc"))
}

/// Sets the environment as `cargo clippy` does, so that Cargo does not check our crates a second time for their
/// metadata. Should that environment change, the command only gets slower.
fn reuse_clippy_output(cargo: &mut Command) -> Result<(), Failure> {
    let sysroot = process::output(&mut process::command("rustc", &["--print", "sysroot"]))?;
    let driver = Path::new(sysroot.trim()).join("bin/clippy-driver");
    if driver.exists() {
        cargo.env("RUSTC_WORKSPACE_WRAPPER", driver).env("CLIPPY_ARGS", "-Dwarnings__CLIPPY_HACKERY__");
    }
    Ok(())
}

pub(super) fn check_dependencies() -> Result<(), Failure> {
    let deny = tools::cargo_tool("cargo-deny", CARGO_DENY)?;
    let mut check = process::command(&deny.to_string_lossy(), &["--log-level", "error", "check"]);
    process::run(check.args(["licenses", "bans", "sources"]))
}

pub(super) fn package() -> Result<(), Failure> {
    // Verifying would compile each crate with its own set of features. xtask/tests/packages.rs stands in for it.
    let package = ["package", "--workspace", "--locked", "--allow-dirty", "--no-verify", "--no-metadata"];
    process::run(&mut process::cargo(&package))
}

/// Leaves the dozens of `--package` arguments out of a failure's message.
pub(super) fn abbreviate(subcommand: &str) -> impl FnOnce(Failure) -> Failure {
    move |failure| match failure {
        Failure::Exit { .. } => Failure::Exit { command: format!("cargo {subcommand}") },
        other => other,
    }
}

fn run(subcommand: &str, packages: &[Package], arguments: &[&str]) -> Result<(), Failure> {
    let mut cargo = process::cargo(&[subcommand]);
    process::run(cargo.args(select(packages)).args(arguments)).map_err(abbreviate(subcommand))
}
