//! Pods are watched only where and while there are InferencePools.

use crate::fake::FakeApiServer;
use crate::objects::{namespace, service};
use crate::watcher::{Watcher, key};
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_cluster::{NamespaceScope, ProblemSubject};
use serde_json::{Value, json};
use std::time::Duration;

const GROUP: &str = "inference.networking.k8s.io";
const PODS: &str = "/api/v1/namespaces/default/pods";
const QUIET: Duration = Duration::from_secs(5);

fn pool() -> Value {
    json!({"apiVersion": "inference.networking.k8s.io/v1", "kind": "InferencePool",
        "metadata": {"name": "pool", "namespace": "default"},
        "spec": {"selector": {"matchLabels": {"app": "llm"}}, "targetPorts": [{"number": 8000}]}})
}

fn pod(namespace: &str, status: Value) -> Value {
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "a", "namespace": namespace, "labels": {"app": "llm"}}});
    pod["status"] = status;
    pod
}

/// Serves pools, and has a Pod in `default` and one in `other`.
fn cluster() -> FakeApiServer {
    let fake = FakeApiServer::new();
    fake.serve("", "pods", &["v1"]);
    fake.serve(GROUP, "inferencepools", &["v1"]);
    for name in ["default", "other"] {
        fake.put(namespace(name));
        fake.put(pod(name, json!({"podIP": "10.0.0.1"})));
    }
    fake
}

fn watched_pods(fake: &FakeApiServer) -> Vec<String> {
    fake.state().watched_paths.iter().filter(|path| path.ends_with("/pods")).cloned().collect()
}

fn scopes() -> [NamespaceScope; 2] {
    [NamespaceScope::default(), NamespaceScope::new(["default".into(), "other".into()], None)]
}

async fn synced(fake: &FakeApiServer, scope: NamespaceScope) -> Watcher {
    let mut watcher = Watcher::start_in(fake, scope);
    while !watcher.next().await {}
    watcher
}

#[tokio::test(start_paused = true)]
async fn pods_come_before_the_first_pool_of_their_namespace_and_go_with_the_last() {
    for scope in scopes() {
        let fake = cluster();
        let mut watcher = synced(&fake, scope).await;
        assert_eq!(watched_pods(&fake), [""; 0]);

        watcher.changes.clear();
        fake.put(pool());
        watcher.until(|watcher| watcher.has(&key(Kind::InferencePool, "pool"))).await;
        assert_eq!(watcher.changes, ["Pod/default/a", "InferencePool/default/pool"]);
        assert_eq!(watched_pods(&fake), [PODS]);

        fake.delete(&pool());
        watcher.until(|watcher| !watcher.has(&key(Kind::Pod, "a"))).await;
        fake.put(pod("default", json!({"podIP": "10.0.0.2"})));
        watcher.until_quiet_for(QUIET).await;
        assert!(!watcher.has(&key(Kind::Pod, "a")));
    }
}

#[tokio::test(start_paused = true)]
async fn the_initial_sync_waits_for_the_pods_of_pools() {
    for scope in scopes() {
        let fake = cluster();
        fake.put(pool());
        fake.state().slow.insert(PODS.to_owned());
        let watcher = synced(&fake, scope).await;
        assert!(watcher.has(&key(Kind::InferencePool, "pool")) && watcher.has(&key(Kind::Pod, "a")));
        assert!(!watcher.has(&ObjectKey::new(Kind::Pod, "other", "a")));
    }
}

#[tokio::test(start_paused = true)]
async fn a_pod_is_delivered_again_only_if_its_membership_may_have_changed() {
    let fake = cluster();
    fake.put(pool());
    let mut watcher = Watcher::synced(&fake).await;
    let is_ready = |watcher: &Watcher| matches!(watcher.store.get(&key(Kind::Pod, "a")), Some(Object::Pod(pod)) if pod.is_ready);
    assert!(!is_ready(&watcher), "in a cluster, readiness must be stated");

    let ready = |time: &str| {
        let condition = json!({"type": "Ready", "status": "True", "lastProbeTime": time});
        pod("default", json!({"podIP": "10.0.0.1", "conditions": [condition], "message": time}))
    };
    fake.put(ready("first"));
    watcher.until(is_ready).await;
    watcher.changes.clear();
    fake.put(ready("second"));
    watcher.until_quiet_for(QUIET).await;
    assert_eq!(watcher.changes, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn roles_without_pools_leave_everything_else_served() {
    for scope in scopes() {
        let fake = cluster();
        fake.put(pool());
        fake.put(service("a"));
        fake.state().forbidden.insert("inferencepools".to_owned());
        let watcher = synced(&fake, scope).await;
        assert!(watcher.has(&key(Kind::Service, "a")));
        assert!(!watcher.store.is_served(Kind::InferencePool));
        assert_eq!(watcher.problems, []);
    }
}

#[tokio::test(start_paused = true)]
async fn a_namespace_whose_pools_or_pods_are_forbidden_is_served_and_reported() {
    let pools = format!("/apis/{GROUP}/v1/namespaces/default/inferencepools");
    for (path, kind) in [(PODS, Kind::Pod), (&pools, Kind::InferencePool)] {
        let fake = cluster();
        fake.put(pool());
        fake.put(service("a"));
        fake.state().forbidden.insert(path.to_owned());
        let [_, limited] = scopes();
        let mut watcher = synced(&fake, limited).await;
        assert!(watcher.has(&key(Kind::Service, "a")));
        let subjects: Vec<_> = watcher.problems.iter().map(|problem| problem.subject.clone()).collect();
        assert_eq!(subjects, [ProblemSubject::InNamespace(kind, "default".into())]);

        fake.state().forbidden.clear();
        watcher.until(|watcher| watcher.has(&key(Kind::Pod, "a"))).await;
    }
}
