//! No single mistake in a protecting object lets a request that it covered reach a backend unprotected.
//!
//! [`world`] makes random configurations with open and protected routes, [`corruption`] breaks one field of a protecting
//! object, [`model`] follows the covered request through what that resolves to, and [`engines`] sends a sample of the
//! requests through both engines. [`examples`] has the cases that show each rule.

mod corruption;
mod engines;
mod examples;
mod model;
mod world;

use std::collections::BTreeMap;

use corruption::{Corruption, Mistake};
use model::Resolution;
use world::{GUARDS, Site, World};

/// Corrupted configurations, unless `FAIL_CLOSED_CASES` asks for more.
const CASES: u64 = 3_000;

/// The corrupted object has no last good version here, as when it is new or in a cluster.
#[test]
fn no_single_corruption_leaves_a_covered_request_unprotected() {
    let cases = std::env::var("FAIL_CLOSED_CASES").map_or(CASES, |cases| cases.parse().unwrap());
    let site = Site::new();
    let mut reached: BTreeMap<(String, String), BTreeMap<&str, u32>> = BTreeMap::new();
    let mut leaks = BTreeMap::new();
    for seed in 0..cases {
        let world = World::random(&site, seed, [8080, 8443]);
        let corruption = Corruption::random(&world, seed);
        let resolution = Resolution::of(&corruption.text);
        let outcome = match (resolution.reaches(&world.covered), corruption.excuse(&resolution)) {
            (false, _) => "protected",
            (true, Some(excuse)) => excuse,
            (true, None) => {
                leaks.entry(corruption.to_string()).or_insert(seed);
                continue;
            }
        };
        let kind = (format!("{:?}", world.guard), format!("{:?}", corruption.mistake));
        *reached.entry(kind).or_default().entry(outcome).or_default() += 1;
    }
    for ((guard, mistake), outcomes) in &reached {
        println!("{guard:18} {mistake:17} {outcomes:?}");
    }
    assert!(leaks.is_empty(), "served unprotected, each with its first seed: {leaks:#?}");
    for mistake in Mistake::ALL.map(|mistake| format!("{mistake:?}")) {
        assert!(reached.keys().any(|(_, other)| *other == mistake), "never reached: {mistake}");
    }
    for guard in GUARDS.map(|guard| format!("{guard:?}")) {
        assert!(reached.keys().any(|(other, _)| *other == guard), "never reached: {guard}");
    }
}

/// The property can fail: the covered request is protected by the guard alone, and the open one is served beside it.
#[test]
fn without_its_guard_the_covered_request_reaches_the_backend() {
    let site = Site::new();
    for seed in 0..300 {
        let world = World::random(&site, seed, [8080, 8443]);
        let (guarded, open) = (Resolution::of(&world.text()), Resolution::of(&world.unguarded_text()));
        let found = (guarded.is_admitted, guarded.reaches(&world.covered), open.reaches(&world.covered));
        assert_eq!(found, (true, false, true), "seed {seed}: {}", world.text());
        assert!(guarded.reaches(&world.open), "seed {seed}: {}", world.text());
    }
}
