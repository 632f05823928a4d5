//! No single mistake in a protecting object lets a request that it covered reach a backend unprotected.
//!
//! [`world`] generates random configurations with open and protected routes, [`corruption`] breaks one field of a
//! protecting object, [`model`] routes the covered request through the resolved model, and [`engines`] sends a
//! sample of the requests through both engines. [`examples`] has fixed cases for the commonest mistakes.
//! [`file_steps`] truncates, renames and copies the files of the same configurations while they are watched.

mod corruption;
mod engines;
mod examples;
mod file_steps;
mod model;
mod policies;
mod world;

use std::collections::BTreeMap;

use portcullis_workspace::random;

use corruption::{Corruption, Mistake};
use model::Resolution;
use world::{GUARDS, Scenario, SharedFixture};

/// Corrupted configurations of a full run, unless `FAIL_CLOSED_CASES` asks for more.
const CASES: u32 = 4_400;

/// The corrupted object has no last good version here, as when it is new or in a cluster.
#[test]
fn no_single_corruption_leaves_a_covered_request_unprotected() {
    let cases =
        std::env::var("FAIL_CLOSED_CASES").map_or(random::cases(CASES), |cases| cases.parse().unwrap());
    let site = SharedFixture::new();
    let mut reached: BTreeMap<(String, String), BTreeMap<&str, u32>> = BTreeMap::new();
    let mut leaks = BTreeMap::new();
    let first_seed = random::seed().unwrap_or(0);
    for seed in (0..cases).map(|case| first_seed.wrapping_add(case.into())) {
        let scenario = Scenario::random(&site, seed, [8080, 8443]);
        let corruption = Corruption::random(&scenario, seed);
        let resolution = Resolution::of(&corruption.text);
        let outcome = match (resolution.reaches_backend(&scenario.covered), corruption.exemption(&resolution))
        {
            (false, _) => "protected",
            (true, Some(exemption)) => exemption,
            (true, None) => {
                leaks.entry(corruption.to_string()).or_insert(seed);
                continue;
            }
        };
        let kind = (format!("{:?}", scenario.guard), format!("{:?}", corruption.mistake));
        *reached.entry(kind).or_default().entry(outcome).or_default() += 1;
    }
    for ((guard, mistake), outcomes) in &reached {
        println!("{guard:22} {mistake:17} {outcomes:?}");
    }
    assert!(leaks.is_empty(), "served unprotected, each with its first seed: {leaks:#?}");
    for mistake in Mistake::ALL.map(|mistake| format!("{mistake:?}")) {
        assert!(reached.keys().any(|(_, other)| *other == mistake), "never reached: {mistake}");
    }
    for guard in GUARDS.map(|guard| format!("{guard:?}")) {
        assert!(reached.keys().any(|(other, _)| *other == guard), "never reached: {guard}");
    }
}

/// Checks the test itself: only the protection blocks the covered request, and the open request is served
/// despite it.
#[test]
fn without_its_guard_the_covered_request_reaches_the_backend() {
    let site = SharedFixture::new();
    for seed in 0..300 {
        let scenario = Scenario::random(&site, seed, [8080, 8443]);
        let (guarded, open) = (Resolution::of(&scenario.text()), Resolution::of(&scenario.unguarded_text()));
        let found = (
            guarded.is_admitted,
            guarded.reaches_backend(&scenario.covered),
            open.reaches_backend(&scenario.covered),
        );
        assert_eq!(found, (true, false, true), "seed {seed}: {}", scenario.text());
        assert!(guarded.reaches_backend(&scenario.open), "seed {seed}: {}", scenario.text());
    }
}
