//! The memory budget for regular expressions: which routes exceed it, what their requests get, and that updates
//! equal rebuilds.

use portcullis_api::ObjectKey;
use portcullis_model::Pattern;
use portcullis_resolution_testing::{expect, given, served};
use portcullis_resolve::{Engine, PATTERN_BUDGET_BYTES, Resolved, Resolver, resolve};
use portcullis_store::{Change, Store};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use serde_json::{Value, json};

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

/// An expression as large as those of [`large`].
const LARGE: &str = "x{7000}y";

/// Each place where a policy or HTTPRouteFilter can have [`LARGE`]: the kind, the field and its value.
fn places_of_expressions() -> Vec<(&'static str, &'static str, Value)> {
    let regex = json!({"type": "RegularExpression", "value": LARGE});
    let named = json!({"name": "a", "type": "RegularExpression", "value": LARGE});
    let other_name = json!({"oid": "1.2", "type": "RegularExpression", "value": LARGE});
    let replace = json!({"pattern": LARGE, "substitution": "a"});
    let (hourly, ca) = (json!({"requests": 1, "unit": "Hour"}), json!([{"kind": "ConfigMap", "name": "ca"}]));
    let limit =
        |selector: Value| json!({"local": {"rules": [{"clientSelectors": [selector], "limit": hourly}]}});
    let names =
        |names: Value| json!({"clientValidation": {"caCertificateRefs": ca, "subjectAltNames": names}});
    let header = json!({"responseHeaders": [{"name": "a", "value": regex}]});
    let (filter, backend, client) = ("HTTPRouteFilter", "BackendTrafficPolicy", "ClientTrafficPolicy");
    let cel = |pattern| json!({"rules": [{"action": "Allow", "cel": format!("request.path.matches(r'{pattern}')")}]});
    vec![
        ("SecurityPolicy", "authorization", cel("x{3500}")),
        ("SecurityPolicy", "authorization", cel(r"\w\w\w\w")),
        (filter, "matches", json!([{"cookies": [named]}])),
        (filter, "urlRewrite", json!({"path": {"type": "ReplaceRegexMatch", "replaceRegexMatch": replace}})),
        (filter, "urlRewrite", json!({"hostname": {"type": "PathRegex", "pathRegex": replace}})),
        (backend, "rateLimit", limit(json!({"headers": [named]}))),
        (backend, "rateLimit", limit(json!({"queryParams": [named]}))),
        (backend, "rateLimit", limit(json!({"path": regex}))),
        (backend, "responseOverride", json!([{"match": header, "response": {"statusCode": 500}}])),
        (client, "headers", json!({"lateResponseHeaders": {"removeOnMatch": [regex]}})),
        (client, "http1", json!({"ignoredUpgradeTypes": [regex]})),
        (client, "tls", names(json!({"uris": [regex]}))),
        (client, "tls", names(json!({"otherNames": [other_name]}))),
    ]
}

/// Older routes use up the namespace's share. The object is invalid until one of them drops an expression.
#[test]
fn policies_and_route_filters_share_the_budget_of_their_namespace() {
    let mut store = store();
    store.apply(put(&json!({"ConfigMap": "ca", "authority": ["ca.test"]})));
    let expressions: Vec<String> =
        large(0, PATTERN_BUDGET_BYTES / Pattern::repetition_bytes(LARGE)).collect();
    for (index, chunk) in expressions.chunks(64).enumerate() {
        store.apply(route(&format!("r{index}"), "2020-01-01", chunk.to_vec()));
    }
    let mut resolver = Resolver::new(engine(), &store);
    let mut errors_after = |changes: Vec<Change>, key: &ObjectKey| {
        let changes = store.apply(changes);
        resolver.update(&store, &changes);
        let found = resolver.resolved().diagnostics.get(key).into_iter().flat_map(|list| list.iter());
        found.filter(|found| found.is_error()).map(|found| found.message.clone()).collect::<Vec<_>>()
    };
    let first_route = |count: usize| route("r0", "2020-01-01", expressions[..count].to_vec());
    for (kind, field, value) in places_of_expressions() {
        let (mut object, key) =
            (json!({kind: "p", field: value}), given::key_of(&format!("{kind}/p")).unwrap());
        if kind != "HTTPRouteFilter" {
            object["targetRefs"] =
                json!([{"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "gw"}]);
        }
        let errors = errors_after(put(&object), &key);
        let expected = "exceeds the namespace's share of 128 MiB";
        assert!(errors.iter().any(|error| error.ends_with(expected)), "{object}: {errors:?}");
        assert_eq!(errors_after(first_route(63), &key), [""; 0], "{object}");
        errors_after([first_route(64), vec![Change::Remove(key.clone())]].concat(), &key);
    }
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
