//! A watcher that is limited to some namespaces.

use crate::fake::FakeApiServer;
use crate::objects::{class, gateway, namespace, route, secret, service};
use crate::watcher::Watcher;
use portcullis_api::{Kind, ObjectKey};
use portcullis_cluster::{NamespaceScope, ProblemSubject};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

const QUIET: Duration = Duration::from_secs(20);
const POLICIES_OF_SHOP: &str = "/apis/gateway.envoyproxy.io/v1alpha1/namespaces/shop/securitypolicies";
/// The objects of a [`site`] that the store gets.
const SITE: [(Kind, &str); 4] =
    [(Kind::HttpRoute, "r"), (Kind::SecurityPolicy, "p"), (Kind::Secret, "users"), (Kind::Service, "a")];

fn moved(mut object: Value, namespace: &str) -> Value {
    object["metadata"]["namespace"] = namespace.into();
    object
}

fn labelled(name: &str) -> Value {
    let mut namespace = namespace(name);
    namespace["metadata"]["labels"] = json!({"gateway": "internal"});
    namespace
}

/// A route with its Service, and a policy with its Secret.
fn site() -> [Value; 4] {
    let target = json!({"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "r"});
    let policy = json!({"apiVersion": "gateway.envoyproxy.io/v1alpha1", "kind": "SecurityPolicy",
        "metadata": {"name": "p"}, "spec": {"targetRefs": [target], "basicAuth": {"users": {"name": "users"}}}});
    [route("r", "a"), service("a"), policy, secret("users", "YQ==")]
}

/// The namespaces `edge`, `shop` and `blog`, each with a site.
fn cluster() -> FakeApiServer {
    let fake = FakeApiServer::new();
    fake.serve("gateway.envoyproxy.io", "securitypolicies", &["v1alpha1"]);
    fake.serve("networking.k8s.io", "ingresses", &["v1"]);
    fake.put(class());
    for name in ["edge", "shop", "blog"] {
        fake.put(namespace(name));
        for object in site() {
            fake.put(moved(object, name));
        }
    }
    fake
}

fn named(names: &[&str]) -> NamespaceScope {
    NamespaceScope::new(names.iter().map(|&name| name.into()), None)
}

fn selected() -> NamespaceScope {
    NamespaceScope::new([], Some("gateway=internal".parse().unwrap())).including("edge")
}

async fn synced(fake: &FakeApiServer, scope: NamespaceScope) -> Watcher {
    let mut watcher = Watcher::start_in(fake, scope);
    while !watcher.next().await {}
    watcher
}

fn watched(watcher: &Watcher) -> Vec<&str> {
    watcher.store.watched_namespaces().unwrap().iter().map(|name| &**name).collect()
}

/// Whether the store has a namespace's site. Asserts that it has all of it or nothing, and says so.
fn has_site(watcher: &Watcher, namespace: &str) -> bool {
    let is_watched = watcher.store.is_watched(namespace);
    assert_eq!(SITE.map(|(kind, name)| watcher.has(&ObjectKey::new(kind, namespace, name))), [is_watched; 4]);
    is_watched
}

/// A Gateway of `edge` whose certificate is in `shop`.
fn gateway_with_foreign_secret() -> Value {
    let mut gateway = moved(gateway("web", 443, &["certificate"]), "edge");
    gateway["spec"]["listeners"][0]["tls"]["certificateRefs"][0]["namespace"] = "shop".into();
    gateway
}

#[tokio::test(start_paused = true)]
async fn no_request_leaves_the_scope_not_even_for_a_reference_or_a_removed_kind() {
    let fake = cluster();
    fake.put(gateway_with_foreign_secret());
    let mut watcher = synced(&fake, named(&["edge", "blog", "absent"])).await;
    assert_eq!(watched(&watcher), ["blog", "edge"]);
    assert_eq!(["edge", "blog", "shop"].map(|name| has_site(&watcher, name)), [true, true, false]);

    let mut foreign = moved(route("foreign", "a"), "edge");
    foreign["spec"]["parentRefs"][0]["namespace"] = "shop".into();
    foreign["spec"]["rules"][0]["backendRefs"][0]["namespace"] = "shop".into();
    let created = Instant::now();
    fake.put(foreign);
    watcher.until(|watcher| watcher.has(&ObjectKey::new(Kind::HttpRoute, "edge", "foreign"))).await;
    assert_eq!(created.elapsed(), Duration::ZERO, "it waits for no read that is never made");
    fake.serve("gateway.envoyproxy.io", "securitypolicies", &[]);
    watcher.until(|watcher| !watcher.store.is_served(Kind::SecurityPolicy)).await;

    let state = fake.state();
    let is_in_scope = |path: &str| path.contains("/namespaces/edge") || path.contains("/namespaces/blog");
    let others = state.requests.iter().chain(&state.watched_paths).filter(|path| !is_in_scope(path));
    let others: BTreeSet<&str> = others.map(|path| path.rsplit('/').next().unwrap()).collect();
    assert_eq!(others, BTreeSet::from(["customresourcedefinitions", "gatewayclasses", "namespaces"]));
}

#[tokio::test(start_paused = true)]
async fn a_namespace_enters_and_leaves_whole_whatever_is_slow() {
    for slow in [POLICIES_OF_SHOP, "/api/v1/namespaces/shop/secrets/users"] {
        let fake = cluster();
        fake.state().slow.insert(slow.to_owned());
        let mut watcher = synced(&fake, selected()).await;
        for _ in 0..2 {
            assert_eq!(watched(&watcher), ["edge"]);
            fake.put(labelled("shop"));
            watcher.until(|watcher| has_site(watcher, "shop")).await;
            fake.put(namespace("shop"));
            watcher.until(|watcher| !has_site(watcher, "shop")).await;
            assert!(
                watcher.observed.keys().all(|key| &*key.namespace != "shop"),
                "no status is written there"
            );
        }
        watcher.changes.clear();
        fake.put(moved(route("later", "a"), "shop"));
        watcher.until_quiet_for(QUIET).await;
        assert_eq!(watcher.changes, [""; 0]);
        assert!(has_site(&watcher, "edge"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_secret_that_another_namespace_refers_to_comes_and_goes_with_its_own() {
    let fake = cluster();
    fake.put(gateway_with_foreign_secret());
    fake.put(moved(secret("certificate", "YQ=="), "shop"));
    let certificate = ObjectKey::new(Kind::Secret, "shop", "certificate");
    let mut watcher = synced(&fake, selected()).await;
    for (namespace, is_read) in
        [(labelled("shop"), true), (namespace("shop"), false), (labelled("shop"), true)]
    {
        fake.put(namespace);
        watcher.until_quiet_for(QUIET).await;
        assert_eq!(watcher.has(&certificate), is_read);
    }
}

#[tokio::test(start_paused = true)]
async fn a_named_namespace_leaves_when_its_deletion_begins() {
    let fake = cluster();
    let mut watcher = synced(&fake, named(&["edge", "shop"])).await;
    let mut terminating = namespace("shop");
    terminating["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
    fake.put(terminating);
    watcher.until(|watcher| !has_site(watcher, "shop")).await;
    assert_eq!(watched(&watcher), ["edge"]);
}

#[tokio::test(start_paused = true)]
async fn a_namespace_that_cannot_be_read_completely_is_left_out_until_it_can() {
    let fake = cluster();
    fake.state().forbidden.insert(POLICIES_OF_SHOP.to_owned());
    let started = Instant::now();
    let mut watcher = synced(&fake, named(&["edge", "shop"])).await;
    assert!(started.elapsed() >= Duration::from_secs(30), "a denial may be that of a starting API server");
    assert_eq!(["edge", "shop"].map(|name| has_site(&watcher, name)), [true, false]);
    let subjects: Vec<&ProblemSubject> = watcher.problems.iter().map(|problem| &problem.subject).collect();
    assert_eq!(subjects, [&ProblemSubject::InNamespace(Kind::SecurityPolicy, "shop".into())]);

    fake.state().forbidden.clear();
    watcher.until(|watcher| has_site(watcher, "shop")).await;
    assert_eq!(watcher.problems.last().unwrap().message, None);
}

#[tokio::test(start_paused = true)]
async fn a_new_list_of_one_namespace_removes_nothing_from_another() {
    let fake = cluster();
    let mut watcher = synced(&fake, named(&["edge", "shop"])).await;
    watcher.changes.clear();
    fake.set_down(true);
    fake.delete(&moved(route("r", "a"), "shop"));
    fake.compact();
    fake.set_down(false);
    watcher.until_quiet_for(QUIET).await;
    watcher.changes.retain(|change| !change.starts_with("-Ancestors"));
    assert_eq!(watcher.changes, ["-HTTPRoute/shop/r"]);
}
