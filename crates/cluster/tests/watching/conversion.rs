//! A kind whose conversion webhook is broken.

use crate::fake::FakeApiServer;
use crate::objects::{namespace, route, service};
use crate::watcher::{Watcher, key};
use portcullis_api::Kind;
use portcullis_cluster::{ClusterView, NamespaceScope};
use serde_json::json;
use std::time::Duration;

const LONG: Duration = Duration::from_secs(120);

fn cluster_with_broken(kind: Kind) -> FakeApiServer {
    let fake = FakeApiServer::new();
    fake.serve(kind.group(), kind.plural(), &kind.versions()[..1]);
    fake.state().unconvertible.insert(kind.plural().to_owned());
    fake.put(namespace("default"));
    fake.put(service("a"));
    fake
}

#[tokio::test(start_paused = true)]
async fn a_controller_starts_without_a_kind_only_if_that_opens_nothing() {
    for (kind, view) in [
        (Kind::InferencePool, ClusterView::Current),
        (Kind::Backend, ClusterView::Current),
        (Kind::BackendTrafficPolicy, ClusterView::Partial),
        (Kind::SecurityPolicy, ClusterView::Starting),
        (Kind::EnvoyPatchPolicy, ClusterView::Starting),
        (Kind::GrpcRoute, ClusterView::Starting),
    ] {
        for scope in [NamespaceScope::default(), NamespaceScope::new(["default".into()], None)] {
            let is_limited = scope.is_limited();
            let mut watcher = Watcher::start_in(&cluster_with_broken(kind), scope);
            watcher.until_quiet_for(LONG).await;
            assert_eq!(watcher.inner.freshness().view(), view, "{kind}, limited: {is_limited}");
            assert_eq!(watcher.has(&key(Kind::Service, "a")), view != ClusterView::Starting, "{kind}");
            let messages = Vec::from_iter(watcher.problems.iter().map(|problem| problem.message.as_deref()));
            assert_eq!(messages, [Some("conversion webhook failed")], "{kind}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_route_that_names_the_kind_is_delivered_and_makes_the_view_partial_until_the_webhook_works() {
    let fake = cluster_with_broken(Kind::InferencePool);
    let mut to_pool = route("llm", "pool");
    to_pool["spec"]["rules"][0]["backendRefs"] =
        json!([{"group": "inference.networking.k8s.io", "kind": "InferencePool", "name": "pool"}]);
    fake.put(to_pool);
    let mut watcher = Watcher::start(&fake);
    watcher.until_quiet_for(LONG).await;
    assert!(watcher.has(&key(Kind::HttpRoute, "llm")));
    assert_eq!(watcher.inner.freshness().view(), ClusterView::Partial);

    fake.state().unconvertible.clear();
    watcher.until_quiet_for(LONG).await;
    assert_eq!(watcher.inner.freshness().view(), ClusterView::Current);
}
