//! An incremental update equals a full resolution when several of many ListenerSets and routes change at once.

use portcullis_resolution_testing::{expect, given, universe};
use portcullis_resolve::{Engine, Resolver, resolve};
use portcullis_store::{Change, ChangeSet, Store};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use serde_json::{Value, json};

/// More objects than fit in one tree node of the model's `SharedList`.
const MANY: usize = 40;

fn listeners() -> impl Strategy<Value = Vec<Value>> {
    let protocol = prop_oneof![40 => select(vec!["HTTP", "HTTPS"]), 1 => select(vec!["TLS", "TCP", "UDP"])];
    let hostname = prop_oneof![20 => "[a-t]\\.[ab]\\.test", 1 => "\\*\\.[ab]\\.test"];
    let listener = |(index, (protocol, hostname)): (usize, (&str, String))| {
        let mut listener = json!({"name": format!("l{index}"), "port": 443 + index, "protocol": protocol});
        if !matches!(protocol, "TCP" | "UDP") {
            listener["hostname"] = hostname.into();
        }
        if matches!(protocol, "HTTPS" | "TLS") {
            let secret = if index == 0 { "absent" } else { "cert" };
            listener["tls"] = json!({"mode": "Terminate", "certificateRefs": [{"name": secret}]});
        }
        listener
    };
    vec((protocol, hostname), 1..3).prop_map(move |all| all.into_iter().enumerate().map(listener).collect())
}

/// An object, and whether it should exist.
fn edit() -> impl Strategy<Value = (Value, bool)> {
    let parent = || select(vec!["gw", "gw", "gx"]);
    let gateway = (parent(), listeners()).prop_map(|(name, listeners)| {
        json!({"Gateway": name, "listeners": listeners, "allowedListeners": {"namespaces": {"from": "All"}}})
    });
    let set = (0..MANY, parent(), listeners()).prop_map(|(number, parent, listeners)| {
        json!({"ListenerSet": format!("s{number}"), "parentRef": {"name": parent}, "listeners": listeners})
    });
    let route = (0..MANY, parent(), 0..MANY).prop_map(|(number, parent, set)| {
        let parents = json!([{"name": parent}, {"kind": "ListenerSet", "name": format!("s{set}")}]);
        let rule = json!({"matches": [{"path": {"value": format!("/{set}")}}]});
        json!({"HTTPRoute": format!("r{number}"), "parentRefs": parents, "rules": [rule]})
    });
    (prop_oneof![1 => gateway, 20 => set, 15 => route], prop::bool::weighted(0.8))
}

#[test]
fn batched_updates_equal_a_rebuild() {
    let config = Config { cases: 6, failure_persistence: None, max_shrink_iters: 50, ..Config::default() };
    let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let result = runner.run(&vec(vec(edit(), 1..8), 80), |batches| {
        let (engine, mut store) = (Engine::native_from_files().assuming_bound(), Store::new());
        store.apply(universe::initial_objects());
        let mut resolver = Resolver::new(engine.clone(), &store);
        for batch in batches {
            let mut changes = ChangeSet::default();
            for (object, exists) in batch {
                let object = given::objects(&object).unwrap().remove(0);
                changes.merge(store.apply([if exists {
                    Change::Put(object)
                } else {
                    Change::Remove(object.key())
                }]));
            }
            resolver.update(&store, &changes);
            prop_assert_eq!(expect::difference(resolver.resolved(), &resolve(&store, &engine)), None);
        }
        Ok(())
    });
    result.unwrap();
}
