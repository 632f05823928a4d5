//! After any edit, an incremental update equals a full resolution.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_model::UpstreamScope;
use portcullis_resolution_testing::agreement;
use portcullis_resolution_testing::universe::{self, Edit};
use portcullis_resolve::{CAUSES, Engine, MeshOptions, Placement, Resolver};
use portcullis_store::{Change, Store};
use portcullis_workspace::random;
use proptest::prelude::*;
use proptest::test_runner::{TestError, TestRunner};

use crate::reached::Coverage;

/// The number of edit sequences of a full run, and their length. `RESOLVE_RUNS` overrides the number.
const RUNS: u32 = 240;
const EDITS: usize = 40;
const ACME_EDITS: usize = 12;

/// [`Resolver::update`] gives the same model, statuses and findings as [`resolve`], and keeps the allocation of an
/// unchanged model.
#[test]
fn an_update_equals_a_rebuild() {
    let runs = std::env::var("RESOLVE_RUNS").ok().and_then(|runs| runs.parse().ok());
    check_sequences(runs.unwrap_or_else(|| random::cases(RUNS)), universe::runner_for);
}

/// Some causes are so rare that only these fixed sequences are known to reach them.
#[test]
#[ignore = "takes minutes: run `cargo xtask test --only random`"]
fn the_edits_reach_every_cause_condition_and_tie_break() {
    let reached = check_sequences(RUNS, universe::fixed_runner_for);
    println!("{reached}");
    let missed = reached.missed();
    assert!(missed.is_empty(), "never reached: {missed:?}");
}

/// Compares each update of `runs` sequences, and of fewer for each special subject, with a rebuild.
fn check_sequences(runs: u32, runner_for: fn(u32) -> TestRunner) -> Coverage {
    let reached = std::cell::RefCell::new(Coverage::default());
    let edits = prop::collection::vec(universe::edit(), 1..EDITS);
    let kind = prop::sample::select(vec![0, 0, 0, 0, 0, 0, 0, 1, 1, 2, 3, 4, 5]);
    let check = |(edits, kind): (Vec<Edit>, i32)| {
        let mut engine = match kind {
            0 => Engine::native_from_files(),
            1 => cluster(),
            3 | 4 => Engine { applies_patches: kind == 3, ..Engine::envoy_from_files() },
            5 => Engine::native_from_files().assuming_bound(),
            6 => Engine { mesh: Some(MeshOptions::default()), ..cluster() },
            _ => Engine { placement: Placement::Fleets, ..Engine::native_from_files() },
        };
        // As on Envoy: these add warnings and change nothing else.
        engine.capabilities.omits_alpn = false;
        engine.capabilities.selects_ed25519 = false;
        // As on Envoy: L4 routes cannot use FQDN slices in a cluster.
        engine.capabilities.checks_l4_addresses = false;
        // As on Envoy: warnings about sessions, credentials and fallback backends.
        engine.capabilities.redacts_any_credential = false;
        engine.capabilities.expires_header_sessions = false;
        engine.capabilities.filters_fallback_backends = false;
        let mut reached = reached.borrow_mut();
        agreement::check_edits(&engine, &edits, |store, resolved| reached.record(store, resolved))
            .map_err(TestCaseError::fail)
    };
    // Runs of their own, because these edits replace the Gateway that the others build on.
    let acme_edits = prop::collection::vec(universe::edit_with_acme(), 1..ACME_EDITS);
    let ingress_edits = prop::collection::vec(universe::edit_with_ingresses(), 1..EDITS);
    let mesh_edits = prop::collection::vec(universe::edit_with_mesh(), 1..EDITS);
    let namespace_edits = prop::collection::vec(universe::edit_with_watched_namespaces(), 1..EDITS);
    let owner_edits = prop::collection::vec(universe::edit_with_host_owners(), 1..EDITS);
    let pool_edits = prop::collection::vec(universe::edit_with_pools(), 1..EDITS);
    let result = runner_for(runs)
        .run(&(edits, kind.clone()), check)
        .and_then(|()| runner_for(runs / 3).run(&(acme_edits, kind.clone()), check))
        .and_then(|()| runner_for(runs / 4).run(&(owner_edits, kind.clone()), check))
        .and_then(|()| runner_for(runs / 4).run(&(pool_edits, kind.clone()), check))
        .and_then(|()| runner_for(runs / 4).run(&(ingress_edits, kind), check))
        .and_then(|()| runner_for(runs / 8).run(&(namespace_edits, Just(1)), check))
        .and_then(|()| runner_for(runs / 4).run(&(mesh_edits, Just(6)), check));
    match result {
        Ok(()) => {}
        Err(TestError::Fail(why, (edits, _))) => panic!("{why}\nafter\n{}", describe(&edits)),
        Err(TestError::Abort(why)) => panic!("{why}"),
    }
    reached.into_inner()
}

/// The engine for a cluster, where some backend addresses are blocked.
fn cluster() -> Engine {
    Engine::native_in_cluster(UpstreamScope::Network { allowed: [].into(), unix: false })
}

fn describe(edits: &[Edit]) -> String {
    edits.iter().map(|edit| format!("  {edit}")).collect::<Vec<_>>().join("\n")
}

/// The causes by code, for coverage counting.
pub(crate) fn causes() -> BTreeMap<&'static str, &'static str> {
    CAUSES.iter().map(|cause| (cause.rule.code, cause.rule.summary)).collect()
}

/// Applying an unchanged object changes nothing.
#[test]
fn applying_unchanged_objects_changes_nothing() {
    let engine = Engine::native_from_files();
    let mut store = Store::new();
    store.apply(universe::initial_objects());
    let mut resolver = Resolver::new(engine, &store);
    let before = Arc::clone(&resolver.resolved().model);
    let same: Vec<Change> = store.objects().cloned().map(Change::Put).collect();
    let changes = store.apply(same);
    let changed = resolver.update(&store, &changes);
    assert_eq!(changed, portcullis_resolve::Changed::default());
    assert!(Arc::ptr_eq(&before, &resolver.resolved().model));
}
