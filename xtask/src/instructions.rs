//! `cargo xtask instructions`: instruction counts of the hot paths and of configuration changes. Unlike timings,
//! they do not depend on the machine's load. The workloads are in `testing/instructions`.

mod callgrind;
mod compare;
mod page;
mod profile;
mod record;

use std::collections::BTreeMap;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use xtask::process::{self, Failure};
use xtask::tools::{self, VALGRIND};

use record::Record;

/// Instruction counts by operation and by number of objects.
type Counts = BTreeMap<String, BTreeMap<u64, u64>>;

/// Scenarios, the sizes that are checked, and further sizes that only the docs page shows.
const SCENARIOS: [(&str, &[u64], &[u64]); 10] = [
    ("sets", &[2_500, 10], &[100, 1_000]),
    ("hosts", &[10_000, 10], &[1, 100, 1_000]),
    ("paths", &[10_000, 10, 1], &[100, 1_000]),
    ("policies-hosts", &[10_000, 10], &[100, 1_000]),
    ("policies-paths", &[10_000, 10], &[100, 1_000]),
    ("requests", &[1], &[]),
    ("requests-ingress", &[1], &[]),
    ("requests-logged", &[1], &[]),
    ("requests-compressed", &[1], &[]),
    ("codec", &[1], &[]),
];

/// What to do with the counts.
#[derive(clap::Args, Default)]
pub(crate) struct Options {
    /// Record the counts as the new baseline, and regenerate docs/internals/instructions.md.
    #[arg(long)]
    record: bool,
}

/// Counts, and compares or records.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    tools::need(&[VALGRIND])?;
    let (program, setting) = (build()?, record::environment()?);
    if options.record {
        let record = Record { setting, counts: count(&program, true)? };
        record.write()?;
        return compare::check(&record.counts, None);
    }
    let record = Record::read()?;
    let recorded = (record.setting == setting).then_some(&record.counts);
    if recorded.is_none() {
        println!(
            "recorded with {}\nthis is {setting}\nso only the growth with size is checked",
            record.setting
        );
    }
    let attempt = || compare::check(&count(&program, false)?, recorded);
    // A regression fails every time; a port collision does not.
    attempt().or_else(|failure| {
        println!("{failure}\ncounting once more");
        attempt()
    })
}

/// Builds the workloads. Including `portcullis` selects the features of its `dist` build, which avoids
/// recompiling.
fn build() -> Result<PathBuf, Failure> {
    let mut build = process::cargo(&["build", "--profile", "dist", "--locked", "--bin", "instructions"]);
    build.args(["--package", "portcullis", "--package", "portcullis-instructions"]);
    let messages = process::output(build.args(["--message-format", "json-render-diagnostics"]))?;
    let program = messages.lines().rev().find_map(|line| {
        let message: serde_json::Value = serde_json::from_str(line).ok()?;
        message.get("executable")?.as_str().map(PathBuf::from)
    });
    program.ok_or_else(|| Failure::Other("cargo built no binary".into()))
}

/// Runs each scenario under callgrind. `all_sizes` adds the sizes that only the page shows.
///
/// Each core runs one scenario at a time. A proxy that waits for a core runs its timers in most rounds, so that the
/// median round would include their work.
fn count(program: &Path, all_sizes: bool) -> Result<Counts, Failure> {
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    let next_scenario = AtomicUsize::new(0);
    let count_remaining = || {
        let mut counts = Counts::new();
        while let Some(scenario) = SCENARIOS.get(next_scenario.fetch_add(1, Ordering::Relaxed)) {
            let (name, checked_sizes, extra_sizes) = *scenario;
            let mut sizes = checked_sizes.to_vec();
            if all_sizes {
                sizes.extend(extra_sizes);
            }

            for size in sizes {
                for (operation, count) in callgrind::count(program, name, size)? {
                    counts.entry(operation).or_default().insert(size, count);
                }
            }
        }
        Ok::<Counts, Failure>(counts)
    };

    thread::scope(|scope| {
        let threads: Vec<_> = (0..cores).map(|_| scope.spawn(count_remaining)).collect();
        let mut counts = Counts::new();
        for thread in threads {
            counts.extend(thread.join().map_err(|_| Failure::Other("a counting thread panicked".into()))??);
        }
        Ok(counts)
    })
}
