//! Only referenced Secrets are read and kept. Their data is base64: `b25l` is "one" and `dHdv` is "two".

use crate::fake::FakeApiServer;
use crate::objects::{class, gateway, secret};
use crate::watcher::{Watcher, key};
use portcullis_api::{Kind, Object, ObjectKey};
use std::time::Duration;

fn content(watcher: &Watcher, key: &ObjectKey) -> Option<Vec<u8>> {
    match watcher.store.get(key) {
        Some(Object::Secret(secret)) => secret.get("tls.crt").map(<[u8]>::to_vec),
        _ => None,
    }
}

fn reads_of_secrets(fake: &FakeApiServer) -> Vec<String> {
    fake.state().requests.iter().filter(|path| path.contains("/secrets/")).cloned().collect()
}

#[tokio::test(start_paused = true)]
async fn only_referenced_secrets_are_read() {
    let fake = FakeApiServer::new();
    fake.put(class());
    for name in ["a", "b", "unrelated"] {
        fake.put(secret(name, "b25l"));
    }
    fake.put(gateway("web", 443, &["a"]));
    fake.put(gateway("other", 444, &["a"]));
    let mut watcher = Watcher::synced(&fake).await;
    let (a, b) = (key(Kind::Secret, "a"), key(Kind::Secret, "b"));
    assert_eq!(content(&watcher, &a).as_deref(), Some(b"one".as_slice()), "it is there from the first batch");
    assert_eq!(reads_of_secrets(&fake), ["/api/v1/namespaces/default/secrets/a"]);

    // A change to a referenced Secret is read; a change to an unreferenced one is not.
    fake.put(secret("unrelated", "dHdv"));
    fake.put(secret("a", "dHdv"));
    watcher.until(|watcher| content(watcher, &a).as_deref() == Some(b"two")).await;
    assert_eq!(reads_of_secrets(&fake).len(), 2);

    // The Gateway switches Secrets. The new one is delivered first, and the old one stays while `other` refers to
    // it.
    fake.put(gateway("web", 443, &["b"]));
    watcher.changes.clear();
    watcher.until(|watcher| watcher.has(&b)).await;
    watcher.until_quiet_for(Duration::from_secs(1)).await;
    assert_eq!(watcher.changes, ["Secret/default/b", "Gateway/default/web"]);
    fake.delete(&gateway("other", 444, &[]));
    watcher.until(|watcher| !watcher.has(&a)).await;
    assert!(watcher.has(&b));
}

#[tokio::test(start_paused = true)]
async fn a_referenced_secret_is_read_when_it_is_created() {
    let fake = FakeApiServer::new();
    fake.put(class());
    fake.put(gateway("web", 443, &["late"]));
    let mut watcher = Watcher::synced(&fake).await;
    let late = key(Kind::Secret, "late");
    assert!(!watcher.has(&late));
    fake.put(secret("late", "b25l"));
    watcher.until(|watcher| watcher.has(&late)).await;
    fake.delete(&secret("late", ""));
    watcher.until(|watcher| !watcher.has(&late)).await;
    fake.put(secret("late", "dHdv"));
    watcher.until(|watcher| content(watcher, &late).as_deref() == Some(b"two")).await;
}

#[tokio::test(start_paused = true)]
async fn a_secret_created_during_its_read_is_read_again() {
    let fake = FakeApiServer::new();
    fake.put(class());
    let mut watcher = Watcher::synced(&fake).await;
    fake.state().slow.insert("/api/v1/namespaces/default/secrets/late".to_owned());
    fake.put(gateway("web", 443, &["late"]));
    watcher.until_quiet_for(Duration::from_millis(100)).await;
    fake.put(secret("late", "b25l"));
    watcher.until(|watcher| watcher.has(&key(Kind::Secret, "late"))).await;
}

#[tokio::test(start_paused = true)]
async fn secret_changes_during_a_watch_outage_are_delivered() {
    let fake = FakeApiServer::new();
    fake.put(class());
    fake.put(secret("a", "b25l"));
    fake.put(secret("b", "b25l"));
    fake.put(gateway("web", 443, &["a", "b"]));
    let mut watcher = Watcher::synced(&fake).await;
    fake.set_down(true);
    fake.put(secret("a", "dHdv"));
    fake.delete(&secret("b", ""));
    fake.compact();
    fake.set_down(false);
    let (a, b) = (key(Kind::Secret, "a"), key(Kind::Secret, "b"));
    watcher.until(|watcher| !watcher.has(&b) && content(watcher, &a).as_deref() == Some(b"two")).await;
}

/// As on a throttled API server. Without its Secret, the listener would stop serving.
#[tokio::test(start_paused = true)]
async fn an_edit_that_names_a_new_secret_waits_for_a_slow_read_of_it() {
    let fake = FakeApiServer::new();
    for object in [class(), secret("old", "b25l"), secret("new", "dHdv"), gateway("web", 443, &["old"])] {
        fake.put(object);
    }
    let mut watcher = Watcher::synced(&fake).await;
    fake.state().slow.insert("/api/v1/namespaces/default/secrets/new".to_owned());
    fake.put(gateway("web", 443, &["new"]));
    watcher.until_quiet_for(Duration::from_secs(5)).await;
    assert_eq!(watcher.changes, ["Secret/default/new", "Gateway/default/web", "-Secret/default/old"]);
}
