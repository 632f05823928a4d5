//! The memory budget for regular expressions: which routes exceed it, what their requests get, and that updates
//! equal rebuilds.

use portcullis_api::ObjectKey;
use portcullis_model::Pattern;
use portcullis_resolve::{Engine, PATTERN_BUDGET_BYTES, Resolved, Resolver, resolve};
use portcullis_store::{Change, Store};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use serde_json::{Value, json};

use crate::{expect, given, served};

fn put(entry: &Value) -> Vec<Change> {
    given::objects(entry).unwrap().into_iter().map(Change::Put).collect()
}

fn store() -> Store {
    let all = json!({"namespaces": {"from": "All"}});
    let listener = json!({"name": "web", "port": 80, "protocol": "HTTP", "allowedRoutes": all});
    let mut store = Store::new();
    store.apply(given::defaults().into_iter().chain(put(&json!({"Gateway": "gw", "listeners": [listener]}))));
    store
}

/// A route whose one rule redirects the paths that match any of these expressions.
fn route(name: &str, created: &str, expressions: impl IntoIterator<Item = String>) -> Vec<Change> {
    let one = |value| json!({"path": {"type": "RegularExpression", "value": value}});
    let matches: Vec<Value> = expressions.into_iter().map(one).collect();
    let filters = json!([{"type": "RequestRedirect", "requestRedirect": {"scheme": "https"}}]);
    put(&json!({
        "HTTPRoute": name, "created": created, "parentRefs": [{"name": "gw", "namespace": "default"}],
        "rules": [{"matches": matches, "filters": filters}],
    }))
}

/// Distinct expressions of equal size, near the largest that compiles.
fn large(tag: usize, count: usize) -> impl Iterator<Item = String> {
    (0..count).map(move |index| format!("/{tag:03}/{index:02}/x{{7000}}"))
}

/// The routes that are reported as over the budget (PC0422).
fn over_budget(resolved: &Resolved) -> Vec<String> {
    let over = resolved.diagnostics.iter().filter(|(_, found)| found.iter().any(|d| d.rule.code == "PC0422"));
    over.map(|(key, _)| format!("{}/{}", key.namespace, key.name)).collect()
}

fn engine() -> Engine {
    Engine::native_from_files().assuming_bound()
}

/// Six routes of 64 large expressions fit, so of `r0` (the newest) to `r7` two do not. `same` repeats the expressions
/// of `r7` and costs nothing more. `modest/late` is in another namespace, which has its own share.
#[test]
fn the_newest_routes_of_the_largest_namespace_exceed_the_budget() {
    let fitting = PATTERN_BUDGET_BYTES / (64 * Pattern::repetition_bytes("x{7000}"));
    assert_eq!(fitting, 6);
    let mut store = store();
    for index in 0..8 {
        store.apply(route(&format!("greedy/r{index}"), &format!("2020-01-0{}", 9 - index), large(index, 64)));
    }
    store.apply(route("greedy/ordinary", "2024-01-01", ["/v[0-9]{1,3}/.*".to_owned()]));
    store.apply(route("greedy/same", "2024-01-01", large(7, 64)));
    store.apply(route("modest/late", "2025-01-01", large(9, 2)));
    store.apply(route("greedy/last", "2025-01-01", large(10, 20)));
    let resolved = resolve(&store, &engine());
    assert_eq!(over_budget(&resolved), ["greedy/last", "greedy/r0", "greedy/r1"]);

    store.apply((2..7).map(|index| Change::Remove(key(&format!("greedy/r{index}")))));
    assert_eq!(over_budget(&resolve(&store, &engine())), [""; 0]);
}

#[test]
fn a_rule_over_the_budget_responds_with_500_and_does_not_fall_through() {
    let mut store = store();
    let header = |index: usize, rule: usize| json!({"name": format!("h{index}"), "type": "RegularExpression", "value": format!("{rule}-{index}x{{99999}}")});
    let matches = |rule| json!([{"headers": (0..16).map(|index| header(index, rule)).collect::<Vec<_>>()}]);
    let mut rules: Vec<Value> = (0..8).map(|rule| json!({"matches": matches(rule)})).collect();
    rules.push(json!({"matches": [{"path": {"type": "RegularExpression", "value": "/admin/.{1,999}"}}]}));
    rules.push(json!({"filters": [{"type": "RequestRedirect", "requestRedirect": {"scheme": "https"}}]}));
    store.apply(put(&json!({"HTTPRoute": "r", "parentRefs": [{"name": "gw"}], "rules": rules})));
    let resolved = resolve(&store, &engine());
    let mut failures = Vec::new();
    let actions = [vec!["500 rule_invalid"; 9], vec!["redirect 302 https"]].concat();
    served::check(&json!({"rules": {"r": actions}}), &resolved.model, &mut failures);
    assert_eq!(failures, [""; 0]);
    let found = resolved.diagnostics[&key("r")]
        .iter()
        .find(|found| found.path.to_string() == "spec.rules[8].matches");
    let expected = r#"regular expression "/admin/.{1,999}" exceeds the namespace's share of 128 MiB"#;
    assert_eq!(found.map(|found| found.message.as_str()), Some(expected));
}

fn key(name: &str) -> ObjectKey {
    given::key_of(&format!("HTTPRoute/{name}")).unwrap()
}

/// Routes that each cost a sixth of the budget are added and removed in three namespaces.
#[test]
fn an_update_equals_a_rebuild_near_the_budget() {
    let config = Config { cases: 2, failure_persistence: None, max_shrink_iters: 20, ..Config::default() };
    let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let edit = (0..3_usize, 0..4_usize, 1..4_usize, prop::sample::select(vec![0, 1, 64, 64, 64, 64]));
    let over = std::cell::Cell::new(0);
    let result = runner.run(&prop::collection::vec(edit, 30), |edits| {
        let mut store = store();
        let mut resolver = Resolver::new(engine(), &store);
        for (namespace, index, day, count) in edits {
            let name = format!("n{namespace}/r{index}");
            let changes = store.apply(match count {
                0 => vec![Change::Remove(key(&name))],
                _ => route(&name, &format!("2020-01-0{day}"), large(index, count)),
            });
            resolver.update(&store, &changes);
            prop_assert_eq!(expect::difference(resolver.resolved(), &resolve(&store, &engine())), None);
            over.set(over.get() + over_budget(resolver.resolved()).len());
        }
        Ok(())
    });
    result.unwrap();
    assert!(over.get() > 0, "the budget was never reached");
}
