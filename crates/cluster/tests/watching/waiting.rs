//! While a kind cannot be read, the changes that depend on it wait, and all others apply.

use crate::fake::FakeApiServer;
use crate::objects::{class, gateway, namespace, policy, route, secret, service, slice};
use crate::watcher::{Watcher, key};
use portcullis_api::{Kind, Object};
use portcullis_cluster::{ClusterView, ClusterWatcher, WatchOptions};
use serde_json::{Value, json};
use std::time::Duration;

const QUIET: Duration = Duration::from_secs(60);
const POLICIES: &str = "securitypolicies";
const POLICIES_OF_DEFAULT: &str = "/apis/gateway.envoyproxy.io/v1alpha1/namespaces/default/securitypolicies";

fn cluster() -> FakeApiServer {
    let fake = FakeApiServer::new();
    fake.serve("gateway.envoyproxy.io", POLICIES, &["v1alpha1"]);
    for object in [namespace("default"), class(), gateway("web", 80, &[]), service("a"), slice("a")] {
        fake.put(object);
    }
    for name in ["edited", "deleted"] {
        fake.put(with_hosts(name, &["a.test"]));
    }
    fake
}

fn with_hosts(name: &str, hosts: &[&str]) -> Value {
    let mut route = route(name, "a");
    route["spec"]["hostnames"] = json!(hosts);
    route
}

fn with_filter(mut route: Value) -> Value {
    let reference = json!({"group": "example.com", "kind": "Login", "name": "login"});
    route["spec"]["rules"][0]["filters"] = json!([{"type": "ExtensionRef", "extensionRef": reference}]);
    route
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Forbidden,
    /// The watch is still open, but delivers nothing.
    ForbiddenBesideOpenWatch,
    NotFound,
}

impl Fault {
    async fn begin(self, fake: &FakeApiServer, plural: &str, watcher: &mut Watcher) {
        match self {
            Self::Forbidden | Self::ForbiddenBesideOpenWatch => {
                fake.state().forbidden.insert(plural.to_owned())
            }
            Self::NotFound => fake.state().unloaded.insert(plural.to_owned()),
        };
        match self {
            Self::ForbiddenBesideOpenWatch => drop(fake.state().paused_watches.insert(plural.to_owned())),
            Self::Forbidden | Self::NotFound => fake.end_watches(plural),
        }
        watcher.until_quiet_for(QUIET).await;
    }

    async fn end(fake: &FakeApiServer, watcher: &mut Watcher) {
        fake.state().forbidden.clear();
        fake.state().unloaded.clear();
        watcher.until_quiet_for(QUIET).await;
    }
}

fn take_changes(watcher: &mut Watcher) -> Vec<String> {
    let changes = std::mem::take(&mut watcher.changes).into_iter();
    changes.filter(|change| !change.contains("Ancestors")).collect()
}

fn waiting(watcher: &Watcher) -> Vec<String> {
    watcher.inner.waiting().iter().map(ToString::to_string).collect()
}

#[tokio::test(start_paused = true)]
async fn new_and_widened_routes_wait_for_their_policies_while_endpoints_and_deletions_apply() {
    for fault in [Fault::Forbidden, Fault::ForbiddenBesideOpenWatch, Fault::NotFound] {
        let fake = cluster();
        let mut watcher = Watcher::synced(&fake).await;
        fault.begin(&fake, POLICIES, &mut watcher).await;
        fake.put(policy("new", "Deny"));
        fake.put(route("new", "a"));
        fake.put(with_hosts("edited", &["a.test", "b.test"]));
        fake.delete(&route("deleted", "a"));
        let mut moved = slice("a");
        moved["endpoints"][0]["addresses"][0] = "10.0.0.2".into();
        fake.put(moved);
        watcher.until_quiet_for(QUIET).await;
        let mut applied = take_changes(&mut watcher);
        applied.sort();
        assert_eq!(applied, ["-HTTPRoute/default/deleted", "EndpointSlice/default/a-1"], "{fault:?}");
        assert_eq!(waiting(&watcher), ["HTTPRoute/default/edited", "HTTPRoute/default/new"], "{fault:?}");
        assert!(watcher.problems.last().unwrap().message.is_some(), "{fault:?}");

        Fault::end(&fake, &mut watcher).await;
        let mut applied = take_changes(&mut watcher);
        assert_eq!(applied.remove(0), "SecurityPolicy/default/new", "{fault:?}");
        applied.sort();
        assert_eq!(applied, ["HTTPRoute/default/edited", "HTTPRoute/default/new"], "{fault:?}");
        assert_eq!(waiting(&watcher), [""; 0]);
        assert_eq!(watcher.problems.last().unwrap().message, None, "{fault:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_read_of_policies_outlasts_the_deadline() {
    let fake = cluster();
    let mut watcher = Watcher::synced(&fake).await;
    fake.state().paused_watches.insert(POLICIES.to_owned());
    fake.state().slow.insert(POLICIES_OF_DEFAULT.to_owned());
    fake.put(policy("new", "Deny"));
    fake.put(route("new", "a"));
    watcher.until_quiet_for(QUIET).await;
    assert_eq!(take_changes(&mut watcher), ["SecurityPolicy/default/new", "HTTPRoute/default/new"]);
}

#[tokio::test(start_paused = true)]
async fn a_route_waits_for_a_kind_of_policy_that_was_just_installed() {
    let fake = cluster();
    let mut watcher = Watcher::synced(&fake).await;
    fake.state().undiscovered.insert("envoyextensionpolicies".to_owned());
    fake.serve("gateway.envoyproxy.io", "envoyextensionpolicies", &["v1alpha1"]);
    watcher.until_quiet_for(Duration::from_millis(10)).await;
    fake.put(route("new", "a"));
    watcher.until_quiet_for(QUIET).await;
    assert_eq!(waiting(&watcher), ["HTTPRoute/default/new"]);
    fake.state().undiscovered.clear();
    watcher.until(|watcher| watcher.has(&key(Kind::HttpRoute, "new"))).await;
}

#[tokio::test(start_paused = true)]
async fn a_new_protection_applies_at_once_and_blocks_a_route_that_also_widens() {
    let fake = cluster();
    let mut watcher = Watcher::synced(&fake).await;
    let edited = key(Kind::HttpRoute, "edited");
    Fault::Forbidden.begin(&fake, POLICIES, &mut watcher).await;
    fake.put(with_filter(with_hosts("deleted", &["a.test"])));
    fake.put(with_filter(with_hosts("edited", &["b.test"])));
    watcher.until_quiet_for(QUIET).await;
    let Some(Object::HttpRoute(protected)) = watcher.store.get(&key(Kind::HttpRoute, "deleted")) else {
        panic!()
    };
    assert_eq!(protected.spec.rules[0].filters.len(), 1);
    assert!(!watcher.has(&edited));
    let error = watcher.store.admission_error(&edited).unwrap();
    assert_eq!(
        (error.diagnostics[0].rule.code, &error.written["spec"]["hostnames"]),
        ("PC0129", &json!(["b.test"]))
    );

    // Undoing the edit needs no policy.
    fake.put(with_hosts("edited", &["a.test"]));
    watcher.until_quiet_for(QUIET).await;
    assert!(watcher.has(&edited) && !watcher.is_rejected(&edited));
}

#[tokio::test(start_paused = true)]
async fn an_edit_waits_for_a_reference_that_cannot_be_read() {
    for fault in [Fault::Forbidden, Fault::NotFound] {
        let fake = cluster();
        fake.put(secret("old", "b25l"));
        fake.put(gateway("web", 443, &["old"]));
        let mut watcher = Watcher::synced(&fake).await;
        fault.begin(&fake, "secrets", &mut watcher).await;
        fake.put(secret("new", "b25l"));
        fake.put(gateway("web", 443, &["new"]));
        watcher.until_quiet_for(QUIET).await;
        assert_eq!(take_changes(&mut watcher), [""; 0], "{fault:?}");
        Fault::end(&fake, &mut watcher).await;
        assert_eq!(
            take_changes(&mut watcher),
            ["Secret/default/new", "Gateway/default/web", "-Secret/default/old"]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_initial_sync_waits_for_a_secret_that_cannot_be_read_for_an_outage() {
    let fake = cluster();
    fake.put(secret("a", "b25l"));
    fake.put(gateway("web", 443, &["a"]));
    fake.state().unavailable.insert("/api/v1/namespaces/default/secrets/a".to_owned());
    let mut watcher = Watcher::start(&fake);
    watcher.until_quiet_for(QUIET).await;
    assert!(!watcher.is_synced);
    fake.state().unavailable.clear();
    while !watcher.next().await {}
    assert!(watcher.has(&key(Kind::Secret, "a")));
}

/// The new policy waits for its Secret; meanwhile the route would have no policy.
#[tokio::test(start_paused = true)]
async fn a_policy_is_removed_no_earlier_than_its_replacement_is_delivered() {
    let fake = cluster();
    fake.put(policy("edited", "Deny"));
    let mut watcher = Watcher::synced(&fake).await;
    let mut renamed = policy("edited", "Deny");
    renamed["metadata"]["name"] = "renamed".into();
    renamed["spec"]["basicAuth"] = json!({"users": {"name": "users"}});
    fake.state().slow.insert("/api/v1/namespaces/default/secrets/users".to_owned());
    fake.put(renamed);
    fake.delete(&policy("edited", "Deny"));
    watcher.until_quiet_for(QUIET).await;
    assert_eq!(
        take_changes(&mut watcher),
        ["SecurityPolicy/default/renamed", "-SecurityPolicy/default/edited"]
    );
}

#[tokio::test(start_paused = true)]
async fn the_view_follows_the_states_of_the_kinds() {
    for (plural, expected) in [("httproutes", ClusterView::Partial), (POLICIES, ClusterView::Outdated)] {
        let fake = cluster();
        let mut watcher = Watcher::start(&fake);
        let freshness = watcher.inner.freshness();
        assert_eq!(freshness.view(), ClusterView::Starting);
        watcher.until_quiet_for(QUIET).await;
        assert_eq!(freshness.confirmed_view().await, ClusterView::Current);
        Fault::Forbidden.begin(&fake, plural, &mut watcher).await;
        assert_eq!(freshness.confirmed_view().await, expected);
        Fault::end(&fake, &mut watcher).await;
        assert_eq!(freshness.view(), ClusterView::Current);
        fake.set_down(true);
        watcher.until_quiet_for(Duration::from_secs(1)).await;
        assert_eq!(freshness.confirmed_view().await, ClusterView::Outdated);
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_snapshot_does_without_the_right_to_watch() {
    let fake = cluster();
    fake.state().are_watches_forbidden = true;
    let is_synced = async |mut watcher: ClusterWatcher| {
        let synced = async { while !watcher.next().await.synced {} };
        tokio::time::timeout(QUIET, synced).await.is_ok()
    };
    assert!(is_synced(ClusterWatcher::spawn(fake.client(), WatchOptions::default()).for_snapshot()).await);
    assert!(!is_synced(ClusterWatcher::spawn(fake.client(), WatchOptions::default())).await);
}
