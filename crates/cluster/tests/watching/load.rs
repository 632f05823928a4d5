//! The requests that the watcher costs the API server.

use crate::fake::FakeApiServer;
use crate::objects::{class, gateway, namespace, policy, route, service, slice};
use crate::watcher::{Watcher, key};
use futures::future::join_all;
use portcullis_api::Kind;
use portcullis_cluster::ClusterView;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const LATENCY: Duration = Duration::from_millis(5);

async fn synced_site() -> (FakeApiServer, Watcher) {
    let fake = FakeApiServer::new();
    fake.serve("gateway.envoyproxy.io", "securitypolicies", &["v1alpha1"]);
    for object in [namespace("default"), class(), gateway("web", 80, &[]), service("a"), slice("a")] {
        fake.put(object);
    }
    let mut watcher = Watcher::synced(&fake).await;
    // Discovery is repeated for some seconds after the CRDs are listed.
    watcher.until_quiet_for(Duration::from_secs(25)).await;
    fake.state().latency = LATENCY;
    fake.state().requests.clear();
    (fake, watcher)
}

#[tokio::test(start_paused = true)]
async fn proxies_that_connect_together_cost_one_probe() {
    let (fake, watcher) = synced_site().await;
    let counts = || {
        let state = fake.state();
        [state.probes, state.watch_requests, state.requests.len()]
    };
    let [probes, watches, others] = counts();
    let freshness = watcher.inner.freshness();
    assert_eq!(join_all([(); 50].map(|()| freshness.confirmed_view())).await, [ClusterView::Current; 50]);
    assert_eq!(counts(), [probes + 1, watches, others]);
}

#[tokio::test(start_paused = true)]
async fn a_probe_from_just_before_the_connection_went_silent_confirms_nothing() {
    let (fake, watcher) = synced_site().await;
    let freshness = watcher.inner.freshness();
    assert_eq!(freshness.confirmed_view().await, ClusterView::Current);
    fake.state().latency = Duration::from_secs(3600);
    assert_eq!(freshness.confirmed_view().await, ClusterView::Outdated);
}

#[tokio::test(start_paused = true)]
async fn routes_that_arrive_together_share_their_checks_and_none_precedes_its_policy() {
    let (fake, mut watcher) = synced_site().await;
    // The policies then reach the watcher only through the checks.
    fake.state().paused_watches.insert("securitypolicies".to_owned());
    let names = Vec::from_iter((0..500).map(|number| format!("route-{number}")));
    let create = async {
        for (index, name) in names.iter().enumerate() {
            if index % 25 == 0 {
                fake.put(policy(name, "Deny"));
            }
            fake.put(route(name, "a"));
            sleep(Duration::from_millis(4)).await;
        }
    };
    let follow = async {
        while !names.iter().all(|name| watcher.has(&key(Kind::HttpRoute, name))) {
            watcher.next().await;
            for name in names.iter().step_by(25).filter(|name| watcher.has(&key(Kind::HttpRoute, name))) {
                assert!(watcher.has(&key(Kind::SecurityPolicy, name)), "{name}");
            }
        }
    };
    tokio::join!(create, follow);

    let lists = fake.state().requests.iter().filter(|path| path.ends_with("/securitypolicies")).count();
    assert_eq!(lists, 21, "one at once, and one every 100 ms");
}

#[tokio::test(start_paused = true)]
async fn a_route_that_arrives_alone_is_checked_at_once() {
    let (fake, mut watcher) = synced_site().await;
    for name in ["one", "two", "three"] {
        let created = Instant::now();
        fake.put(route(name, "a"));
        watcher.until(|watcher| watcher.has(&key(Kind::HttpRoute, name))).await;
        assert_eq!(created.elapsed(), LATENCY);
    }
}

#[tokio::test(start_paused = true)]
async fn a_watch_is_reopened_when_its_bookmarks_stop_and_a_quiet_one_when_it_should_have_ended() {
    let (fake, mut watcher) = synced_site().await;
    let watches = fake.state().watch_requests;
    fake.put(service("b"));
    // This API server sends no bookmarks, and ends no watch.
    for (seconds, reopened) in [(89, 0), (2, 1), (500, 1), (30, watches)] {
        watcher.until_quiet_for(Duration::from_secs(seconds)).await;
        assert_eq!(fake.state().watch_requests - watches, reopened, "after {seconds} s more");
    }
    assert_eq!(watcher.problems, []);
}
