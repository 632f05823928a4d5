//! Every step of `cargo xtask test`, in the order in which they start.

use xtask::process::{self, Failure};
use xtask::tools;

use super::lanes::Lane;
use super::report::Outcome;
use super::scope::Scope;
use super::{applications, go, javascript, portability, python, rust, shell, suites, systemd, workflows};
use crate::{cluster_tasks, instructions, public_api, release, site};

pub(super) const BINARY: &str = "portcullis";
pub(super) const CLUSTER: &str = "portcullis-cluster-testing";
pub(super) const E2E: &str = "portcullis-e2e";
pub(super) const REFEREE: &str = "portcullis-referee";
/// The step that `--changed` splits off `tests`.
pub(super) const EDITED_CRATES: &str = "edited-crates";
/// The first step that starts a cluster.
pub(super) const CONFORMANCE: &str = "conformance";

const GO_FILES: [&str; 3] = [".go", "go.mod", "go.sum"];
const JAVASCRIPT_FILES: [&str; 4] = [".js", "package.json", "package-lock.json", "tsconfig.json"];

/// The smallest run that includes a step.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Level {
    Quick,
    Default,
    All,
}

/// A part of `--all`. The workflow runs each on a machine of its own: the first three for every change, and all weekly.
#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
pub(super) enum Part {
    /// The formatters and linters, and the check of the public items.
    Lints,
    /// The tests of `cargo test` and of `cargo xtask test`.
    Tests,
    /// The official Gateway API suite.
    Conformance,
    /// The three parts above. No step has this one.
    #[value(hide = true)]
    Default,
    /// The long random tests, with all their cases and a fresh seed.
    Random,
    /// Envoy Gateway's suite on the native proxy, the official mesh tests, and the official suite on the newest Kubernetes.
    NativeSuites,
    /// Envoy Gateway's suite on Envoy, and the Inference Extension's suite on both engines.
    EnvoySuites,
    /// The cluster tests.
    Cluster,
    /// The manual's commands, upgrades from the earlier releases, and the package under systemd.
    Upgrades,
    /// Instruction counts, the long end-to-end tests, real applications, cgroups v2 and the portable fallbacks.
    Extended,
    /// Packages, the files of a release, publishing, and the remaining lints.
    Release,
    /// The end-to-end tests against the arm64 binary.
    Arm64,
}

/// A check. It installs and builds what it needs, so that it can run alone.
pub(super) struct Step {
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    pub(super) level: Level,
    pub(super) part: Part,
    pub(super) lane: Lane,
    /// Whether the scope has anything for it to check.
    pub(super) applies: fn(&Scope) -> bool,
    pub(super) run: fn(&Scope) -> Result<Outcome, Failure>,
}

pub(super) const STEPS: &[Step] = &[
    Step {
        name: "format",
        about: "rustfmt",
        level: Level::Quick,
        part: Part::Lints,
        lane: Lane::Exclusive,
        applies: |scope| !scope.linted.is_empty(),
        run: |scope| passed(rust::format(&scope.linted)),
    },
    Step {
        name: EDITED_CRATES,
        about: "With --changed, the edited crates' own tests",
        level: Level::Quick,
        part: Part::Tests,
        lane: Lane::Exclusive,
        applies: |scope| !scope.tested_first.is_empty(),
        run: |scope| suites::default(&scope.tested_first, &scope.names),
    },
    Step {
        name: "clippy",
        about: "Clippy, on tests too",
        level: Level::Quick,
        part: Part::Lints,
        lane: Lane::Exclusive,
        applies: |scope| !scope.linted.is_empty(),
        run: |scope| passed(rust::clippy(&scope.linted)),
    },
    Step {
        name: "rustdoc",
        about: "rustdoc's lints",
        level: Level::Quick,
        part: Part::Lints,
        lane: Lane::Exclusive,
        applies: |scope| !scope.linted.is_empty(),
        run: |scope| passed(rust::rustdoc(&scope.linted)),
    },
    Step {
        name: "public-api",
        about: "The crates' public items against those of the last release",
        level: Level::Default,
        part: Part::Lints,
        lane: Lane::Exclusive,
        applies: |scope| scope.has_files(&[".rs", "Cargo.toml", "Cargo.lock", "released.txt"]),
        run: |_| {
            public_api::check_program()?;
            passed(public_api::run(&public_api::Options::default()))
        },
    },
    Step {
        name: "go",
        about: "gofmt, go vet of the modules that do not import Kubernetes, and the load generator's tests",
        level: Level::Default,
        part: Part::Lints,
        lane: Lane::Exclusive,
        applies: |scope| scope.has_files(&GO_FILES),
        run: |_| passed(go::lint()),
    },
    Step {
        name: "javascript",
        about: "tsc and ESLint",
        level: Level::Default,
        part: Part::Lints,
        lane: Lane::Exclusive,
        applies: |scope| scope.has_files(&JAVASCRIPT_FILES),
        run: |_| passed(javascript::lint()),
    },
    Step {
        name: "python",
        about: "Ruff",
        level: Level::Default,
        part: Part::Lints,
        lane: Lane::Exclusive,
        applies: |scope| scope.has_files(&[".py", "ruff.toml"]),
        run: |_| passed(python::lint()),
    },
    Step {
        name: "shell",
        about: "ShellCheck",
        level: Level::Default,
        part: Part::Lints,
        lane: Lane::Exclusive,
        applies: |scope| scope.has_files(&shell::FILES),
        run: |_| passed(shell::lint()),
    },
    Step {
        name: "dependencies",
        about: "cargo-deny: licences, bans and sources",
        level: Level::Default,
        part: Part::Lints,
        lane: Lane::Exclusive,
        applies: |scope| scope.has_files(&["Cargo.toml", "Cargo.lock", "deny.toml"]),
        run: |_| passed(rust::check_dependencies()),
    },
    Step {
        name: "workflows",
        about: "actionlint, and that the workflows pin their actions and run only xtask",
        level: Level::Default,
        part: Part::Lints,
        lane: Lane::Exclusive,
        applies: |scope| scope.has_files(&[".yaml", ".yml", "Cargo.toml"]),
        run: |_| passed(workflows::lint()),
    },
    Step {
        name: "site",
        about: "The links and anchors of the manual's site",
        level: Level::Default,
        part: Part::Lints,
        lane: Lane::Exclusive,
        applies: |scope| scope.has_files(&[".md", "book.toml"]),
        run: |_| passed(site::build()),
    },
    Step {
        name: "build",
        about: "Compiles the tests",
        level: Level::Quick,
        part: Part::Tests,
        lane: Lane::Exclusive,
        applies: |scope| !scope.tested.is_empty(),
        run: |scope| passed(rust::build(&scope.tested)),
    },
    Step {
        name: "tests",
        about: "The crates' tests, and the end-to-end tests of both engines. Without options, not those of `cargo test`",
        level: Level::Quick,
        part: Part::Tests,
        lane: Lane::Exclusive,
        applies: |scope| !scope.tested.is_empty(),
        run: suites::tests,
    },
    Step {
        name: CONFORMANCE,
        about: "The official Gateway API suite, on conda-forge's Kubernetes if there is micromamba",
        level: Level::Default,
        part: Part::Conformance,
        lane: Lane::Exclusive,
        applies: |scope| scope.affects(CLUSTER),
        run: |_| suites::conformance(),
    },
    Step {
        name: "random",
        about: "The long random tests, with all their cases and a fresh seed, or with PORTCULLIS_SEED",
        level: Level::All,
        part: Part::Random,
        lane: Lane::Exclusive,
        applies: |scope| !scope.all_tested().is_empty(),
        run: |scope| suites::random(&scope.all_tested(), &scope.names),
    },
    Step {
        name: "dist",
        about: "The optimised, statically linked binary",
        level: Level::All,
        part: Part::Release,
        lane: Lane::Exclusive,
        applies: |scope| scope.affects(BINARY),
        run: |_| passed(suites::Build::Dist.binary()),
    },
    Step {
        name: "instructions",
        about: "Instruction counts against their baseline",
        level: Level::All,
        part: Part::Extended,
        lane: Lane::Exclusive,
        applies: |scope| scope.affects("portcullis-instructions"),
        run: |_| passed(instructions::run(&instructions::Options::default())),
    },
    Step {
        name: "envoy-gateway-native",
        about: "Envoy Gateway's suite on the native proxy",
        level: Level::All,
        part: Part::NativeSuites,
        lane: Lane::Suite,
        applies: |scope| scope.affects(CLUSTER),
        run: |_| suites::envoy_gateway("native"),
    },
    Step {
        name: "envoy-gateway-envoy",
        about: "Envoy Gateway's suite on Envoy",
        level: Level::All,
        part: Part::EnvoySuites,
        lane: Lane::Suite,
        applies: |scope| scope.affects(CLUSTER),
        run: |_| suites::envoy_gateway("envoy"),
    },
    Step {
        name: "inference-extension",
        about: "The Inference Extension's suite on fleets of both engines",
        level: Level::All,
        part: Part::EnvoySuites,
        lane: Lane::Suite,
        applies: |scope| scope.affects(CLUSTER),
        run: |_| suites::inference_extension(),
    },
    Step {
        name: "mesh",
        about: "The official suite's mesh tests",
        level: Level::All,
        part: Part::NativeSuites,
        lane: Lane::Suite,
        applies: |scope| scope.affects(CLUSTER),
        run: |_| suites::mesh(),
    },
    Step {
        name: "conformance-newest",
        about: "The official Gateway API suite on the newest Kubernetes, which is built from source",
        level: Level::All,
        part: Part::NativeSuites,
        lane: Lane::Suite,
        applies: |scope| scope.affects(CLUSTER),
        run: |_| suites::conformance_on_newest_kubernetes(),
    },
    Step {
        name: "cluster",
        about: "The controller, the chart and the image in test clusters",
        level: Level::All,
        part: Part::Cluster,
        lane: Lane::Cluster,
        applies: |scope| !scope.tested_among(&[CLUSTER]).is_empty(),
        run: |scope| suites::cluster(&scope.tested_among(&[CLUSTER]), &scope.names),
    },
    // First in its lane, because the next two lock the target directory, which the other lanes need in order to start.
    Step {
        name: "go-kubernetes",
        about: "go vet of the modules that import Kubernetes",
        level: Level::All,
        part: Part::Release,
        lane: Lane::Background,
        applies: |scope| scope.has_files(&GO_FILES),
        run: |_| passed(go::vet_large_modules()),
    },
    Step {
        name: "packages",
        about: "cargo package",
        level: Level::All,
        part: Part::Release,
        lane: Lane::Background,
        applies: |scope| scope.has_files(&["Cargo.toml", "Cargo.lock"]),
        run: |_| passed(rust::package()),
    },
    Step {
        name: "macos",
        about: "Clippy for macOS",
        level: Level::All,
        part: Part::Release,
        lane: Lane::Background,
        applies: |scope| scope.affects(BINARY),
        run: |_| passed(portability::check_macos()),
    },
    Step {
        name: "release",
        about: "The files of a release, with the arm64 binary, and their checks",
        level: Level::All,
        part: Part::Release,
        lane: Lane::Background,
        applies: |scope| scope.affects(BINARY) || scope.affects(CLUSTER),
        run: |_| {
            // Before the builds, which take long.
            tools::HELM.install()?;
            passed(release::run(&release::Options::default()))
        },
    },
    Step {
        name: "manual",
        about: "The manual's commands on two nodes, under traffic: install, migrate, upgrade, roll back, uninstall",
        level: Level::All,
        part: Part::Upgrades,
        lane: Lane::Exclusive,
        applies: |scope| !scope.tested_among(&[CLUSTER]).is_empty(),
        run: |scope| suites::manual(&scope.tested_among(&[CLUSTER]), &scope.names),
    },
    Step {
        name: "extended",
        about: "Long or timing-sensitive tests, third-party clients, and admission against the API server",
        level: Level::All,
        part: Part::Extended,
        lane: Lane::Exclusive,
        applies: |scope| !scope.tested_among(&[E2E, REFEREE]).is_empty(),
        run: |scope| suites::extended(&scope.tested_among(&[E2E, REFEREE]), &scope.names),
    },
    Step {
        name: "applications",
        about: "Real applications and their clients behind every feature, and the manual's WAF",
        level: Level::All,
        part: Part::Extended,
        lane: Lane::Exclusive,
        applies: |scope| scope.names.is_empty() && !scope.tested_among(&[E2E]).is_empty(),
        run: |_| passed(applications::run()),
    },
    Step {
        name: "cgroup-v2",
        about: "Socket buffers within a memory limit, on Debian's kernel under qemu",
        level: Level::All,
        part: Part::Extended,
        lane: Lane::Exclusive,
        applies: |scope| scope.affects(BINARY),
        run: |_| {
            tools::need(&[tools::QEMU_SYSTEM, tools::BUSYBOX])?;
            passed(process::run(cluster_tasks::command("bench")?.arg("cgroup-v2")))
        },
    },
    Step {
        name: "systemd",
        about: "Upgrades, rollbacks, restarts and log rotation, with Debian's systemd and dpkg under qemu",
        level: Level::All,
        part: Part::Upgrades,
        lane: Lane::Exclusive,
        applies: |scope| scope.affects(BINARY) || scope.has_files(&systemd::FILES),
        run: |_| passed(systemd::run()),
    },
    Step {
        name: "portable",
        about: "The fallbacks for Linux-only calls",
        level: Level::All,
        part: Part::Extended,
        lane: Lane::Exclusive,
        applies: |scope| !scope.tested_among(&[E2E]).is_empty(),
        run: |scope| suites::portable(&scope.tested_among(&[E2E]), &scope.names),
    },
    Step {
        name: "publish",
        about: "Publishing to a local registry and a mock of GitHub",
        level: Level::All,
        part: Part::Release,
        lane: Lane::Exclusive,
        applies: |scope| scope.affects("xtask"),
        run: |_| suites::publish(),
    },
    Step {
        name: "arm64",
        about: "The end-to-end tests against the arm64 binary: all on arm64, and a selection under qemu-user",
        level: Level::All,
        part: Part::Arm64,
        lane: Lane::Exclusive,
        applies: |scope| !scope.tested_among(&[E2E]).is_empty(),
        run: |scope| suites::arm64(&scope.tested_among(&[E2E]), &scope.names),
    },
    Step {
        name: "upgrade",
        about: "Upgrades from the earlier releases, whose binaries are built from git history",
        level: Level::All,
        part: Part::Upgrades,
        lane: Lane::Exclusive,
        applies: |scope| !scope.tested_among(&[E2E]).is_empty(),
        run: |scope| suites::upgrade(&scope.tested_among(&[E2E]), &scope.names),
    },
];

fn passed<T>(result: Result<T, Failure>) -> Result<Outcome, Failure> {
    result.map(|_| Outcome::Passed)
}
