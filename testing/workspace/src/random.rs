//! The number of cases and the seed of the long random tests.
//!
//! By default such a test runs a sixth of its cases, and always the same ones. The step `random` of
//! `cargo xtask test --all` runs all of them from a fresh seed. `.config/nextest.toml` lists the tests of that step.

use std::env;

/// The environment variable with the seed. If it is set, the tests also run their full number of cases.
pub const SEED_VARIABLE: &str = "PORTCULLIS_SEED";

/// A default run has one case for this many of a full run.
const FULL_RUN_FACTOR: u32 = 6;

/// The seed of a full run, or `None` in a default run.
///
/// # Panics
/// If the variable is no number, because the run would silently be a short one.
#[must_use]
pub fn seed() -> Option<u64> {
    let text = env::var(SEED_VARIABLE).ok()?;
    let seed = text.parse().ok();
    assert!(seed.is_some(), "{SEED_VARIABLE} must be a number, not `{text}`");
    seed
}

/// How many cases to run of a test whose full run has `full_number`.
#[must_use]
pub fn cases(full_number: u32) -> u32 {
    if seed().is_some() { full_number } else { full_number.div_ceil(FULL_RUN_FACTOR) }
}
