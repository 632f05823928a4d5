//! The steps that run tests.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::process::Command;
use std::{env, fs, thread};

use portcullis_workspace::releases::{
    ALL, DIRECTORY_VARIABLE, FIFTH, FOURTH, HELM_VARIABLE, KUBERNETES_VARIABLE, OLDEST_KUBERNETES_VARIABLE,
    THIRD,
};
use portcullis_workspace::{cargo, random, skip};
use tempfile::NamedTempFile;
use xtask::process::{self, Failure};
use xtask::tools::{
    self, BUILDAH, CHROMIUM, CLUSTER_TOOLS, CURL, DIG, FCGIWRAP, GO, GUNICORN, H2LOAD, IP, LITMUS, MAVEN, NC,
    NFT, NGINX, NGINX_DAV, NPM, OPENSSL, PIP, PROMETHEUS, PS, REDIS, SETCAP, Tool,
};

use super::packages::{Package, Program, Workspace};
use super::report::{Outcome, TestRun};
use super::scope::Scope;
use super::steps::{BINARY, CLUSTER, REFEREE};
use super::{cargo_test, junit, libtest, portability, releases, rust};
use crate::architecture::Architecture;
use crate::cluster_tasks;

const CARGO_NEXTEST: &str = "0.9.132";
const THREADS_VARIABLE: &str = "NEXTEST_TEST_THREADS";
/// `.config/nextest.toml` gives two slots to a test that does not mostly wait. With three, the cores are busy.
const SLOTS_PER_CORE: usize = 3;
/// Keeps the printed seed short.
const MAX_FRESH_SEED: u64 = 1_000_000_000;

/// What the tests of a built binary need.
const END_TO_END_TOOLS: [Tool; 12] =
    [CHROMIUM, CURL, tools::GCC, GO, IP, tools::KNOT, NFT, NPM, OPENSSL, NC, PIP, PS];

/// A build of the binary under test.
#[derive(Clone, Copy)]
pub(super) enum Build {
    /// Unoptimised.
    Debug,
    /// Unoptimised, with the `portable` feature.
    Portable,
    /// Optimised and statically linked.
    Dist,
    /// Like `Dist`, for arm64.
    Arm64,
}

impl Build {
    /// Builds the binary if needed, and returns its path.
    pub(super) fn binary(self) -> Result<PathBuf, Failure> {
        match self {
            Self::Debug => cargo::debug_binary(BINARY, BINARY).map_err(Failure::other),
            Self::Portable => portability::build(),
            Self::Dist => cargo::static_binary().map_err(Failure::other),
            Self::Arm64 => Architecture::Arm64.build(),
        }
    }

    /// Installs the tools, builds the binary and names it to the tests, each of which would otherwise run cargo.
    fn prepare(self, tests: &mut Command) -> Result<(), Failure> {
        tools::try_install(&END_TO_END_TOOLS)?;
        tests.env("PORTCULLIS_PROGRAM", self.binary()?);
        Ok(())
    }

    /// As [`Self::prepare`], for tests that start a cluster.
    fn prepare_with_node(self, tests: &mut Command) -> Result<(), Failure> {
        tools::try_install(&CLUSTER_TOOLS)?;
        let node = cargo::debug_binary(CLUSTER, "portcullis-test-node").map_err(Failure::other)?;
        self.prepare(tests.env("PORTCULLIS_TEST_NODE", node))
    }
}

/// The step `tests`.
pub(super) fn tests(scope: &Scope) -> Result<Outcome, Failure> {
    if !scope.follows_cargo_test {
        return default(&scope.tested, &scope.names);
    }
    let mut list = nextest_subcommand("list", "default", &scope.tested)?;
    list.args(rust::default_tests(&scope.tested));
    let filterset = cargo_test::other_tests(&mut list, &Workspace::read()?.default_members())?;
    default(&scope.tested, &["--filterset".to_owned(), filterset])
}

/// Runs the crates' tests, or those that nextest's arguments in `filters` select.
pub(super) fn default(packages: &[Package], filters: &[String]) -> Result<Outcome, Failure> {
    run_nextest("default", &mut default_command("default", packages, filters)?)
}

pub(super) fn random(packages: &[Package], names: &[String]) -> Result<Outcome, Failure> {
    // The standard library seeds each hasher from the system.
    let seed = random::seed().unwrap_or_else(|| RandomState::new().hash_one(()) % MAX_FRESH_SEED);
    let repeat =
        format!("to repeat these cases: {}={seed} cargo xtask test --only random", random::SEED_VARIABLE);
    println!("{repeat}");

    let mut run = default_command("random", packages, names)?;
    run.env(random::SEED_VARIABLE, seed.to_string()).env("PROPTEST_RNG_SEED", seed.to_string());
    let outcome = run_nextest("random", &mut run);
    // Again, because the end of a long log is what is read.
    println!("{repeat}");
    outcome
}

/// The command for a profile that selects among the tests of the default run.
fn default_command(profile: &str, packages: &[Package], filters: &[String]) -> Result<Command, Failure> {
    // The tests that need other programs are ignored, so that plain `cargo test` leaves them out.
    let arguments = [&rust::default_tests(packages), filters, &["--run-ignored=all".to_owned()]].concat();
    let mut run = nextest_command(profile, Build::Debug, packages, &arguments)?;
    if env::var_os(THREADS_VARIABLE).is_none() {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        run.env(THREADS_VARIABLE, (cores * SLOTS_PER_CORE).to_string());
    }
    Ok(run)
}

pub(super) fn extended(packages: &[Package], names: &[String]) -> Result<Outcome, Failure> {
    tools::try_install(&[H2LOAD, MAVEN, NGINX, NGINX_DAV, LITMUS, FCGIWRAP, GUNICORN, REDIS, PROMETHEUS])?;
    tools::try_install(&[tools::PYTHON])?;
    if packages.iter().any(|package| package.name == REFEREE) {
        build_kubernetes()?;
    }

    let tests = default_tests_and_those_of("extended", packages);
    nextest("extended", Build::Dist, packages, &[&tests, names].concat())
}

/// Builds the pinned Kubernetes if a cluster would need it. Otherwise the first test with a cluster builds it, which can take
/// longer than nextest allows a test.
fn build_kubernetes() -> Result<(), Failure> {
    // Only root can start a cluster.
    if env::var_os(KUBERNETES_VARIABLE).is_some() || !process::is_root()? {
        return Ok(());
    }
    tools::need(&[GO])?;
    portcullis_golang::control_plane().build().map_err(Failure::other)?;
    Ok(())
}

pub(super) fn portable(packages: &[Package], names: &[String]) -> Result<Outcome, Failure> {
    let tests = default_tests_and_those_of("portable", packages);
    // The tests of the fallbacks are ignored otherwise, because they fail against any other binary.
    let arguments = [&tests, names, &["--run-ignored=all".to_owned()]].concat();
    nextest("portable", Build::Portable, packages, &arguments)
}

/// For a step whose nextest profile repeats some integration tests of the default run.
fn default_tests_and_those_of(step: &str, packages: &[Package]) -> Vec<String> {
    [rust::integration_tests(packages, None), rust::integration_tests(packages, Some(step))].concat()
}

pub(super) fn upgrade(packages: &[Package], names: &[String]) -> Result<Outcome, Failure> {
    // They are among the tests of the default run, for their fixtures, and ignored there.
    let arguments =
        [&rust::integration_tests(packages, None), names, &["--run-ignored=only".to_owned()]].concat();
    let mut run = nextest_command("upgrade", Build::Debug, packages, &arguments)?;
    run_nextest("upgrade", run.env(DIRECTORY_VARIABLE, releases::build(&ALL)?))
}

/// On another architecture the tests are this machine's, and only the binary that they start is emulated.
pub(super) fn arm64(packages: &[Package], names: &[String]) -> Result<Outcome, Failure> {
    let is_emulated = Architecture::Arm64.emulator()?.is_some();
    let profile = if is_emulated { "emulated" } else { "default" };
    let arguments = [&rust::integration_tests(packages, None), names].concat();
    let mut run = nextest_command(profile, Build::Arm64, packages, &arguments)?;
    if is_emulated {
        run.env("CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_RUNNER", "xtask/with-qemu.sh");
    } else {
        // The step `random` does not run on this architecture. With any seed, the random tests run all their cases.
        run.env(random::SEED_VARIABLE, random::seed().unwrap_or(7).to_string());
    }
    run_nextest(profile, &mut run)
}

/// Not with nextest: the cluster tests share a control plane, so they must run in one process.
pub(super) fn cluster(packages: &[Package], names: &[String]) -> Result<Outcome, Failure> {
    tools::try_install(&[DIG, BUILDAH, SETCAP])?;
    let mut test = process::cargo(&["test", "--locked"]);
    test.args(rust::select(packages)).args(rust::integration_tests(packages, Some("cluster")));
    Build::Dist.prepare_with_node(test.arg("--").args(names))?;
    count_tests(&mut test, libtest::run)
}

/// One test at a time, because each has a cluster with two nodes.
pub(super) fn manual(packages: &[Package], names: &[String]) -> Result<Outcome, Failure> {
    tools::try_install(&[tools::ENVSUBST])?;
    let helm = tools::HELM.install()?;
    let kubernetes = tools::kubernetes(tools::OLDEST_KUBERNETES)
        .ok_or_else(|| Failure::other("cannot install an older Kubernetes with micromamba"))?;
    let mut test = process::cargo(&["test", "--locked"]);
    test.args(rust::select(packages)).args(rust::integration_tests(packages, Some("manual")));
    test.env(HELM_VARIABLE, helm);
    test.env(OLDEST_KUBERNETES_VARIABLE, kubernetes);
    test.env(DIRECTORY_VARIABLE, releases::build(&[THIRD, FOURTH, FIFTH])?);
    Build::Dist.prepare_with_node(test.args(["--", "--test-threads=1"]).args(names))?;
    count_tests(&mut test, libtest::run)
}

/// These unit tests of xtask are ignored in the default run, which does not install a registry.
pub(super) fn publish() -> Result<Outcome, Failure> {
    tools::HELM.install()?;
    tools::need(&[OPENSSL, tools::REGISTRY])?;
    let mut test = process::cargo(&["test", "--locked", "--package=xtask", "--bin=xtask"]);
    count_tests(test.args(["--", "--ignored", "publish::"]), libtest::run)
}

/// Building Kubernetes takes longer than the suite, so this prefers conda-forge's programs, which are of an older release.
pub(super) fn conformance() -> Result<Outcome, Failure> {
    let mut suite = suite_command(Build::Debug, &[])?;
    // Only root can start a cluster, so no other user downloads anything.
    if process::is_root()?
        && let Some(programs) = tools::kubernetes(tools::PACKAGED_KUBERNETES)
    {
        suite.env(KUBERNETES_VARIABLE, programs);
    }
    run_suite(&mut suite)
}

pub(super) fn conformance_on_newest_kubernetes() -> Result<Outcome, Failure> {
    run_suite(&mut suite_command(Build::Dist, &[])?)
}

pub(super) fn mesh() -> Result<Outcome, Failure> {
    run_suite(&mut suite_command(Build::Dist, &["--profile", "mesh"])?)
}

pub(super) fn envoy_gateway(engine: &str) -> Result<Outcome, Failure> {
    run_suite(&mut suite_command(Build::Dist, &["--suite", "envoy-gateway", "--engine", engine])?)
}

pub(super) fn inference_extension() -> Result<Outcome, Failure> {
    let run = |engine| {
        run_suite(&mut suite_command(Build::Dist, &["--suite", "inference-extension", "--engine", engine])?)
    };
    // Both run, so that a failure shows whether it depends on the engine.
    let native = run("native");
    let envoy = run("envoy");
    native.and(envoy)
}

fn suite_command(build: Build, arguments: &[&str]) -> Result<Command, Failure> {
    let mut suite = cluster_tasks::command("conformance")?;
    build.prepare_with_node(suite.args(arguments))?;
    Ok(suite)
}

fn run_suite(suite: &mut Command) -> Result<Outcome, Failure> {
    let ((), skipped) = with_skip_log(suite, process::run)?;
    Ok(skipped.into_values().next().map_or(Outcome::Passed, Outcome::Skipped))
}

fn nextest(
    profile: &str,
    build: Build,
    packages: &[Package],
    arguments: &[String],
) -> Result<Outcome, Failure> {
    run_nextest(profile, &mut nextest_command(profile, build, packages, arguments)?)
}

fn nextest_command(
    profile: &str,
    build: Build,
    packages: &[Package],
    arguments: &[String],
) -> Result<Command, Failure> {
    let mut run = nextest_subcommand("run", profile, packages)?;
    // Whether a step may be empty is decided in `test::execute`, for `cargo test` too.
    run.arg("--no-tests=warn").args(arguments);
    let programs: BTreeSet<Program> = packages.iter().flat_map(Package::programs).copied().collect();
    tools::try_install(&programs.into_iter().map(Program::tool).collect::<Vec<_>>())?;
    if packages.iter().any(|package| [CLUSTER, REFEREE].contains(&package.name.as_str())) {
        build.prepare_with_node(&mut run)?;
    } else if packages.iter().any(Package::runs_binaries) {
        build.prepare(&mut run)?;
    }
    Ok(run)
}

fn nextest_subcommand(subcommand: &str, profile: &str, packages: &[Package]) -> Result<Command, Failure> {
    let nextest = tools::cargo_tool("cargo-nextest", CARGO_NEXTEST)?;
    let mut command = process::command(&nextest.to_string_lossy(), &["nextest", subcommand, "--locked"]);
    command.args(["--profile", profile]).args(rust::select(packages));
    Ok(command)
}

fn run_nextest(profile: &str, run: &mut Command) -> Result<Outcome, Failure> {
    // nextest writes here whatever the target directory is.
    let report = process::root().join("target/nextest").join(profile).join("junit.xml");
    let _ = fs::remove_file(&report); // it need not exist
    count_tests(run, |run| {
        let exit = process::run(run).map_err(rust::abbreviate("nextest"));
        match fs::read_to_string(&report).ok().as_deref().and_then(junit::read) {
            Some(run) if exit.is_ok() || run.counts.failed > 0 => Ok(run),
            _ => exit.and(Err(Failure::Other(format!("cannot read {}", report.display())))),
        }
    })
}

/// Runs tests, and corrects the runner's counts, which have the skipped tests as passed.
fn count_tests<Run: Into<TestRun>>(
    command: &mut Command,
    run: impl FnOnce(&mut Command) -> Result<Run, Failure>,
) -> Result<Outcome, Failure> {
    let (run, skipped) = with_skip_log(command, run)?;
    let mut run: TestRun = run.into();
    if !skipped.is_empty() {
        println!("The summary above counts these as passed, but they were skipped in whole or in part:");
    }
    run.counts.passed = run.counts.passed.saturating_sub(skipped.len());
    run.counts.skipped = skipped.len();
    for (test, reason) in skipped {
        println!("{:>12} {test}: {reason}", "SKIP");
        *run.skipped.entry(reason).or_default() += 1;
        if let Some(crates) = &mut run.unfinished_crates {
            crates.insert(junit::crate_of(&test).to_owned());
        }
    }
    Ok(Outcome::Tests(run))
}

/// Also returns the skipped tests with their reasons. In CI they get no log, and so fail.
fn with_skip_log<T>(
    command: &mut Command,
    run: impl FnOnce(&mut Command) -> Result<T, Failure>,
) -> Result<(T, BTreeMap<String, String>), Failure> {
    let log = NamedTempFile::new().map_err(Failure::file(env::temp_dir()))?;
    if !process::is_ci() {
        command.env(skip::LOG_VARIABLE, log.path());
    }
    let result = run(command)?;
    Ok((result, skip::parse(&fs::read_to_string(&log).map_err(Failure::file(log.path()))?)))
}
