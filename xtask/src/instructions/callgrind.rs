//! Runs one scenario of `testing/instructions` under callgrind and reads its instruction counts.
//!
//! Callgrind is steered by function names. It counts only inside the program's `counter::toggled` and a worker's
//! table swap. The Nth call of `counter::report` makes it dump `profile.N` and prints the Nth line of output,
//! `TIMES NAME`, which says what that profile measured. The `requests` scenarios count from the start instead, so
//! there `toggled` excludes code.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use xtask::process::{self, Failure};
use xtask::tools::{self, VALGRIND};

/// The function in which a worker swaps its tables, as callgrind demangles its name.
const TABLE_SWAP_FUNCTION: &str = "<portcullis_proxy::view::View>::renew";

/// Returns the instructions per iteration of each operation that a scenario reports, or the median if it reports
/// one several times. Profiles are left beside the binary for `callgrind_annotate`.
pub(super) fn count(program: &Path, scenario: &str, size: u64) -> Result<Vec<(String, u64)>, Failure> {
    let folder = program.with_file_name("callgrind").join(format!("{scenario}-{size}"));
    let _ = fs::remove_dir_all(&folder); // there may be none
    fs::create_dir_all(&folder).map_err(Failure::file(&folder))?;
    let mut valgrind = Command::new(tools::path(&VALGRIND));
    valgrind.current_dir(&folder).args(["--quiet", "--tool=callgrind", "--callgrind-out-file=profile"]);
    valgrind.args(["--instr-atstart=no", "--dump-before=instructions::counter::report"]);
    valgrind
        .arg("--toggle-collect=instructions::counter::toggled")
        .arg(format!("--toggle-collect={TABLE_SWAP_FUNCTION}"));
    valgrind.args(scenario.starts_with("requests").then_some("--collect-atstart=yes"));
    // The allocator purges on a timer, which would be charged to whatever runs at that moment.
    valgrind.env("MIMALLOC_PURGE_DELAY", "-1");
    let reports = process::output(valgrind.arg(program).arg(scenario).arg(size.to_string()))?;
    let mut rounds: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for (number, report) in (1..).zip(reports.lines()) {
        let path = folder.join(format!("profile.{number}"));
        let profile = fs::read_to_string(&path).map_err(Failure::file(&path))?;
        let missed = || Failure::Other(format!("{}: not all of `{report}` was counted", path.display()));
        let (name, count) = per_iteration(report, &profile).ok_or_else(missed)?;
        rounds.entry(name).or_default().push(count);
    }
    let medians = rounds.into_iter().filter_map(|(name, mut counts)| {
        counts.sort_unstable();
        Some((name.to_owned(), *counts.get(counts.len() / 2)?))
    });
    Ok(medians.collect())
}

/// The name in a `TIMES NAME` report line, and the instructions per iteration. `None` if a function that callgrind
/// looks up by name was renamed.
fn per_iteration<'r>(report: &'r str, profile: &str) -> Option<(&'r str, u64)> {
    let (times, name) = report.split_once(' ')?;
    let total = super::profile::steady_total(profile)?;
    let is_complete = total > 0 && (!name.ends_with("swap") || profile.contains(TABLE_SWAP_FUNCTION));
    is_complete.then_some((name, total.checked_div(times.parse().ok()?)?))
}
