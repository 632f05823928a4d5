//! `cargo xtask fuzz`: runs every fuzz target, with coverage instrumentation.
//!
//! A target starts from its corpus in `fuzz/corpora`, which `cargo xtask test` replays, and from the
//! inputs that earlier local runs found.

mod progress;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use xtask::process::{self, Failure};
use xtask::tools;

use progress::Progress;

const CARGO_FUZZ: &str = "0.13.2";

/// Build flags. The address sanitizer is off: our crates forbid unsafe code, and instrumenting the dependencies
/// takes most of an hour. Without a sanitizer, the stable compiler is enough.
const BUILD: [&str; 4] = ["--sanitizer", "none", "--codegen-units", "16"];

/// Flags for merging into the committed corpus: the fewest inputs that cover every edge, ignoring hit counts.
const MERGE: [&str; 3] = ["-set_cover_merge=1", "-use_counters=0", "-verbosity=0"];

/// Additional seed directories, relative to the workspace root.
const SEEDS: [(&str, &str); 2] = [("resolve", "examples"), ("yaml", "examples")];

/// Fuzzing options.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Seconds for each target, at most.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Stop a target early after this many seconds without a new edge.
    #[arg(long)]
    quiet: Option<u64>,
    /// Add inputs with new coverage to `fuzz/corpora`.
    #[arg(long)]
    keep: bool,
    /// Only these targets.
    targets: Vec<String>,
}

/// Runs the fuzz targets.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    let fuzz = tools::cargo_tool("cargo-fuzz", CARGO_FUZZ)?;
    let fuzz = fuzz.to_string_lossy();
    let targets = if options.targets.is_empty() { all_targets(&fuzz)? } else { options.targets.clone() };
    step("instrumented build", || {
        let triple = triple();
        let mut build = process::command(&fuzz, &["build", "--target", &triple, "--target-dir"]);
        process::run(build.arg(folder("target")).args(BUILD))
    })?;
    for target in targets {
        step(&format!("fuzz {target}"), || FuzzTarget::new(&target)?.run(options))?;
    }
    Ok(())
}

/// Runs one step under a heading, and prints its duration.
fn step(name: &str, work: impl FnOnce() -> Result<(), Failure>) -> Result<(), Failure> {
    println!("── {name}");
    let start = Instant::now();
    let done = work();
    let verdict = if done.is_ok() { "done" } else { "FAILED" };
    println!("── {name}: {verdict} in {:.0} s", start.elapsed().as_secs_f32());
    done
}

fn all_targets(fuzz: &str) -> Result<Vec<String>, Failure> {
    let listed = process::output(&mut process::command(fuzz, &["list"]))?;
    Ok(listed.lines().map(str::to_owned).collect())
}

fn triple() -> String {
    format!("{}-unknown-linux-gnu", std::env::consts::ARCH)
}

fn folder(name: &str) -> PathBuf {
    process::root().join("fuzz").join(name)
}

/// A target and where its inputs are.
struct FuzzTarget {
    program: PathBuf,
    /// Inputs found by local runs.
    corpus: PathBuf,
    /// The committed corpus.
    committed: PathBuf,
    /// Inputs that crashed the target.
    artifacts: PathBuf,
    seeds: Option<&'static str>,
}

impl FuzzTarget {
    fn new(target: &str) -> Result<FuzzTarget, Failure> {
        let [corpus, committed, artifacts] =
            ["corpus", "corpora", "artifacts"].map(|name| folder(name).join(target));
        for folder in [&corpus, &committed, &artifacts] {
            std::fs::create_dir_all(folder).map_err(Failure::file(folder))?;
        }
        let program = folder("target").join(triple()).join("release").join(target);
        let seeds = SEEDS.iter().find(|(seeded, _)| *seeded == target).map(|(_, folder)| *folder);
        Ok(FuzzTarget { program, corpus, committed, artifacts, seeds })
    }

    fn run(&self, options: &Options) -> Result<(), Failure> {
        let mut command = self.command();
        command.arg(&self.corpus).arg(&self.committed).args(self.seeds);
        command.args([&format!("-max_total_time={}", options.seconds), "-timeout=10"]);
        let progress = Progress::follow(&mut command, options.quiet.map(Duration::from_secs))?;
        println!("{progress}; the corpus here: {}", size(&self.corpus));
        if options.keep {
            let mut merge = self.command();
            process::run(merge.args(MERGE).arg(&self.committed).arg(&self.corpus))?;
            println!("the corpus that is kept: {}", size(&self.committed));
        }
        Ok(())
    }

    fn command(&self) -> Command {
        let mut command = process::command(&self.program.to_string_lossy(), &[]);
        command.arg(format!("-artifact_prefix={}/", self.artifacts.display()));
        command
    }
}

/// How many inputs a folder has, and how large they are together.
fn size(folder: &Path) -> String {
    let files = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let sizes: Vec<u64> = files.filter_map(|file| Some(file.metadata().ok()?.len())).collect();
    format!("{} inputs of {} kB", sizes.len(), sizes.iter().sum::<u64>().div_ceil(1000))
}
