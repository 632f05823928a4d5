//! Equal values share one allocation. Engines detect changes that way, and it saves memory.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::Kind;
use portcullis_resolution_testing::given;
use portcullis_resolve::{Engine, Resolver};
use portcullis_store::{Change, Store};
use serde_json::{Value, json};

fn fixture() -> (Store, Resolver) {
    let mut store = Store::new();
    store.apply(given::defaults());
    store.apply(put(
        &json!({"Gateway": "gw", "listeners": [{"name": "web", "port": 80, "protocol": "HTTP"}]}),
    ));
    let resolver = Resolver::new(Engine::native_from_files().assuming_bound(), &store);
    (store, resolver)
}

fn put(object: &Value) -> Vec<Change> {
    given::objects(object).unwrap().into_iter().map(Change::Put).collect()
}

#[test]
fn a_rule_keeps_its_allocation_when_another_is_edited() {
    let (mut store, mut resolver) = fixture();
    let [old, new] = ["/old", "/new"].map(|edited| {
        let rules = [edited, "/same"].map(|path| json!({"matches": [{"path": {"value": path}}]}));
        let changes =
            store.apply(put(&json!({"HTTPRoute": "r", "parentRefs": [{"name": "gw"}], "rules": rules})));
        resolver.update(&store, &changes);
        let port = resolver.resolved().model.ports.values().next().unwrap();
        port.listeners.first().unwrap().routes.first().unwrap().rules.clone()
    });
    assert_ne!(old[0], new[0]);
    assert!(Arc::ptr_eq(&old[1], &new[1]));
}

#[test]
fn routes_added_together_share_equal_statuses() {
    const PARENTS: usize = 30;
    let (mut store, mut resolver) = fixture();
    let changes = store.apply((0..4 * PARENTS).flat_map(|number| {
        let section = format!("s{}", number % PARENTS);
        put(&json!({"HTTPRoute": format!("{section}-{number}"), "parentRefs": [{"name": "gw", "sectionName": section}]}))
    }));
    resolver.update(&store, &changes);
    let route_statuses = resolver.resolved().statuses.iter().filter(|(key, _)| key.kind == Kind::HttpRoute);
    assert_eq!(route_statuses.map(|(_, status)| Arc::as_ptr(status)).collect::<BTreeSet<_>>().len(), PARENTS);
}

#[test]
fn a_policy_replaces_only_the_rules_that_it_governs() {
    let (mut store, mut resolver) = fixture();
    let rules = json!([{"name": "governed"}, {"matches": [{"path": {"value": "/other"}}]}]);
    let route = |name| json!({"HTTPRoute": name, "parentRefs": [{"name": "gw"}], "rules": rules});
    let target = json!({"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "a", "sectionName": "governed"});
    let policy = json!({"BackendTrafficPolicy": "p", "targetRefs": [target], "retry": {}});
    let [old, new] = [[route("a"), route("b")].iter().flat_map(put).collect(), put(&policy)].map(|changes| {
        let changes = store.apply(changes);
        resolver.update(&store, &changes);
        let port = resolver.resolved().model.ports.values().next().unwrap();
        port.listeners.first().unwrap().routes.iter().cloned().collect::<Vec<_>>()
    });
    assert_ne!(old[0].rules[0], new[0].rules[0]);
    assert!(Arc::ptr_eq(&old[0].rules[1], &new[0].rules[1]));
    assert!(Arc::ptr_eq(&old[1], &new[1]));
}

/// The script's error has the time at which it ran.
#[test]
fn a_lua_script_is_validated_once_while_its_policy_changes() {
    let (mut store, mut resolver) = fixture();
    let script =
        json!({"type": "Inline", "inline": "function envoy_on_request(h) error(h:timestampString(1)) end"});
    let [old, new] = ["a", "b"].map(|name| {
        let target = json!({"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": name});
        let route = json!({"HTTPRoute": name, "parentRefs": [{"name": "gw"}]});
        let policy = json!({"EnvoyExtensionPolicy": "p", "targetRefs": [target], "lua": [script]});
        let changes = store.apply([route, policy].iter().flat_map(put));
        resolver.update(&store, &changes);
        let diagnostics = &resolver.resolved().diagnostics[&given::key_of("EnvoyExtensionPolicy/p").unwrap()];
        diagnostics[0].message.clone()
    });
    assert!(old.contains("script:1: "), "{old}");
    assert_eq!(old, new);
}
