//! Lints for the GitHub Actions workflows.

use std::fs;

use xtask::process::{self, Failure};
use xtask::tools::CondaTool;

const ACTIONLINT: CondaTool = CondaTool { program: "actionlint", package: "actionlint", version: "1.7.12" };
const DIRECTORY: &str = ".github/workflows";
const COMMIT_HASH_DIGITS: usize = 40;

/// Checks the project's own rules, and runs actionlint.
pub(super) fn lint() -> Result<(), Failure> {
    let directory = process::root().join(DIRECTORY);
    let mut actionlint = ACTIONLINT.command()?;
    for entry in fs::read_dir(&directory).map_err(Failure::file(&directory))? {
        let path = entry.map_err(Failure::file(&directory))?.path();
        let workflow = fs::read_to_string(&path).map_err(Failure::file(&path))?;
        for (line, number) in workflow.lines().zip(1_usize..) {
            if let Some(problem) = problem(line) {
                return Err(Failure::Other(format!("{}:{number}: {problem}", path.display())));
            }
        }
        actionlint.arg(path);
    }
    process::run(&mut actionlint)
}

/// The rule that a line breaks, if any.
fn problem(line: &str) -> Option<&'static str> {
    let code = line.split('#').next()?;
    let value_of = |key: &str| code.split_once(key).map(|(_, value)| value.trim());
    if value_of("uses:").is_some_and(|action| !is_pinned(action)) {
        return Some("pin the action to a full commit hash");
    }
    if value_of("run:").is_some_and(|script| !is_one_task(script)) {
        return Some("a step may only run one `cargo xtask` command");
    }
    if value_of("image: rust:")
        .is_some_and(|tag| tag.split('-').next() != Some(env!("CARGO_PKG_RUST_VERSION")))
    {
        return Some("the image must have the `rust-version` of Cargo.toml");
    }
    None
}

/// A workflow of this repository is taken from the commit that runs.
fn is_pinned(action: &str) -> bool {
    let revision = action.split_once('@').map_or("", |(_, revision)| revision);
    let is_hash =
        revision.len() == COMMIT_HASH_DIGITS && revision.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_hash || action.starts_with("./")
}

fn is_one_task(script: &str) -> bool {
    script.starts_with("cargo xtask ") && !script.contains([';', '&', '|', '`', '(', '{'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn actions_are_pinned_and_steps_run_only_xtask() {
        let unpinned = Some("pin the action to a full commit hash");
        let script = Some("a step may only run one `cargo xtask` command");
        for (line, expected) in [
            ("- uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1", None),
            ("  uses: ./.github/workflows/test.yaml", None),
            ("- uses: actions/checkout@v7 # 3d3c42e5aac5ba805825da76410c181273ba90b1", unpinned),
            ("- uses: actions/checkout@3d3c42e", unpinned),
            ("- {uses: actions/checkout@main}", unpinned),
            ("- uses:", unpinned),
            ("# uses: anything", None),
            (r#"- run: cargo xtask release --url "$URL""#, None),
            ("- run: cargo xtask test && make", script),
            ("- run: cargo xtask test ${{ github.head_ref }}", script),
            ("- run: |", script),
            ("  image: rust:1.0-bookworm", Some("the image must have the `rust-version` of Cargo.toml")),
        ] {
            assert_eq!(problem(line), expected, "{line}");
        }
    }
}
