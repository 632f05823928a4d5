//! A malformed object affects only itself.

use crate::fake::FakeApiServer;
use crate::objects::{class, gateway, namespace};
use crate::watcher::{Watcher, key};
use portcullis_api::Kind;
use serde_json::json;

#[tokio::test(start_paused = true)]
async fn a_malformed_object_is_reported_and_the_watch_goes_on() {
    let fake = FakeApiServer::new();
    fake.put(namespace("default"));
    fake.put(class());
    let mut malformed = gateway("bad", 80, &[]);
    malformed["spec"] = json!({"listeners": "none", "gatewayClassName": "portcullis"});
    fake.put(malformed.clone());
    let mut watcher = Watcher::synced(&fake).await;
    let (bad, good) = (key(Kind::Gateway, "bad"), key(Kind::Gateway, "good"));
    assert!(watcher.is_rejected(&bad) && !watcher.has(&bad));
    let error = watcher.store.admission_error(&bad).unwrap();
    assert!(error.diagnostics.iter().any(|found| found.path.to_string() == "spec.listeners"));
    assert_eq!(error.written["spec"], malformed["spec"]);
    assert!(watcher.observed.contains_key(&bad), "its status is still ours to write");

    fake.put(gateway("good", 80, &[]));
    watcher.until(|watcher| watcher.has(&good)).await;

    fake.put(gateway("bad", 80, &[]));
    watcher.until(|watcher| watcher.has(&bad)).await;
    assert!(!watcher.is_rejected(&bad));

    fake.put(malformed.clone());
    watcher.until(|watcher| watcher.is_rejected(&bad)).await;
    assert!(!watcher.has(&bad), "a rejected object is not served");

    fake.delete(&malformed);
    watcher.until(|watcher| !watcher.is_rejected(&bad)).await;
    assert!(!watcher.observed.contains_key(&bad));
}

#[tokio::test(start_paused = true)]
async fn malformed_metadata_does_not_end_a_watch() {
    let fake = FakeApiServer::new();
    fake.put(class());
    let mut watcher = Watcher::synced(&fake).await;
    let mut strange = gateway("strange", 80, &[]);
    strange["metadata"]["labels"] = json!(["no", "map"]);
    fake.put(strange);
    fake.put(gateway("good", 80, &[]));
    watcher.until(|watcher| watcher.has(&key(Kind::Gateway, "good"))).await;
    watcher.until(|watcher| watcher.is_rejected(&key(Kind::Gateway, "strange"))).await;
}

#[tokio::test(start_paused = true)]
async fn a_status_only_update_does_not_change_the_store() {
    let fake = FakeApiServer::new();
    fake.put(class());
    fake.put(gateway("web", 80, &[]));
    let mut watcher = Watcher::synced(&fake).await;
    let web = key(Kind::Gateway, "web");
    let mut with_status = gateway("web", 80, &[]);
    with_status["status"] = json!({"conditions": []});
    fake.put(with_status);
    watcher.until(|watcher| watcher.observed[&web].status.is_some()).await;
    assert_eq!(
        watcher.observed[&web].status,
        Some(portcullis_cluster::PackedJson::new(&json!({"conditions": []})))
    );
    assert_eq!(watcher.changes, Vec::<String>::new());
}
