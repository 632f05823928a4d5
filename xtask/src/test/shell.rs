//! Lints for the shell scripts.

use xtask::process::{self, Failure};
use xtask::tools::{self, SHELLCHECK};

/// How the scripts' paths end.
pub(super) const FILES: [&str; 2] = [".sh", ".ci/run"];

pub(super) fn lint() -> Result<(), Failure> {
    tools::need(&[SHELLCHECK])?;
    let mut list = process::command("git", &["ls-files", "--cached", "--others", "--exclude-standard"]);
    let scripts = process::output(list.args(FILES.map(|ending| format!("*{ending}"))))?;
    process::run(process::command("shellcheck", &[]).args(scripts.lines()))
}
