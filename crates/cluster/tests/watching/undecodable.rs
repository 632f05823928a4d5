//! An object that cannot be decoded is rejected by name, and its kind goes on.

use crate::fake::FakeApiServer;
use crate::objects::{class, gateway, route, secret};
use crate::watcher::{Watcher, key};
use portcullis_api::{Kind, ObjectKey};
use serde_json::{Value, json};
use std::time::Duration;

const QUIET: Duration = Duration::from_secs(5);

fn deeply_nested() -> Value {
    (0..130).fold(json!({}), |inner, _| json!({"f:a": inner}))
}

fn undecodable(kind: Kind, name: &str) -> Value {
    let mut object = json!({"apiVersion": kind.api_version_of(kind.versions()[0]), "kind": kind.as_str(),
        "metadata": {"name": name}, "spec": {"config": deeply_nested(), "readable": 1}});
    if kind.is_namespaced() {
        object["metadata"]["namespace"] = "default".into();
    }
    object
}

fn codes(watcher: &Watcher, key: &ObjectKey) -> Vec<&'static str> {
    let diagnostics = watcher.store.admission_error(key).into_iter().flat_map(|error| &error.diagnostics);
    diagnostics.map(|diagnostic| diagnostic.rule.code).collect()
}

#[tokio::test(start_paused = true)]
async fn an_undecodable_object_of_any_kind_is_rejected_in_a_list_and_in_a_watch_until_it_is_deleted() {
    // These are read only while another object needs them.
    let is_always_read = |kind: &Kind| !matches!(kind, Kind::Secret | Kind::ConfigMap | Kind::Pod);
    for kind in Kind::ALL.iter().copied().filter(is_always_read) {
        for has_no_streamed_lists in [false, true] {
            let fake = FakeApiServer::new();
            fake.serve("", "pods", &["v1"]);
            fake.serve(kind.group(), kind.plural(), &kind.versions()[..1]);
            fake.state().has_no_streamed_lists = has_no_streamed_lists;
            fake.put(undecodable(kind, "listed"));
            let mut watcher = Watcher::synced(&fake).await;
            assert_eq!(codes(&watcher, &key(kind, "listed")), ["PC0130"], "{kind}");

            fake.put(undecodable(kind, "watched"));
            fake.delete(&undecodable(kind, "listed"));
            watcher.until_quiet_for(QUIET).await;
            assert_eq!(codes(&watcher, &key(kind, "watched")), ["PC0130"], "{kind}");
            assert_eq!(codes(&watcher, &key(kind, "listed")), [""; 0], "{kind}");
            assert_eq!(watcher.problems, []);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_undecodable_policy_keeps_its_target_and_holds_up_no_new_route() {
    let fake = FakeApiServer::new();
    fake.serve("gateway.envoyproxy.io", "envoyextensionpolicies", &["v1alpha1"]);
    let mut policy = undecodable(Kind::EnvoyExtensionPolicy, "deep");
    policy["spec"] = json!({"wasm": [{"config": deeply_nested()}],
        "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "guarded"}]});
    fake.put(policy);
    let mut watcher = Watcher::synced(&fake).await;
    let policy = key(Kind::EnvoyExtensionPolicy, "deep");
    let targets = watcher.store.admission_error(&policy).unwrap().targets(&policy);
    assert_eq!(targets, [(key(Kind::HttpRoute, "guarded"), None)]);

    fake.put(route("new", "a"));
    watcher.until(|watcher| watcher.has(&key(Kind::HttpRoute, "new"))).await;
}

#[tokio::test(start_paused = true)]
async fn objects_with_undecodable_managed_fields_are_served() {
    let fake = FakeApiServer::new();
    let mut watcher = Watcher::synced(&fake).await;
    for mut object in [class(), secret("a", "b25l"), gateway("web", 443, &["a"])] {
        object["metadata"]["managedFields"] = json!([{"fieldsV1": deeply_nested()}]);
        fake.put(object);
    }
    watcher.until_quiet_for(QUIET).await;
    watcher.changes.sort();
    assert_eq!(watcher.changes, ["Gateway/default/web", "GatewayClass/portcullis", "Secret/default/a"]);
}

#[tokio::test(start_paused = true)]
async fn a_line_that_is_no_event_is_a_problem_and_leads_to_a_new_list() {
    let fake = FakeApiServer::new();
    let mut watcher = Watcher::synced(&fake).await;
    fake.state().paused_watches.insert("httproutes".to_owned());
    fake.put(route("missed", "a"));
    fake.send_garbage("httproutes");
    watcher.until(|watcher| watcher.has(&key(Kind::HttpRoute, "missed"))).await;
    let messages = Vec::from_iter(watcher.problems.iter().map(|problem| problem.message.as_deref()));
    assert_eq!(messages, [Some("the watch sent a line that is not an event in JSON"), None]);
}
