//! Tests the xDS server against a real Envoy: published snapshots are served, and changes break no requests.
//!
//! `publish` returns a snapshot's generation, and `settled` waits until Envoy has that generation's resources.

use std::cell::Cell;
use std::time::Duration;

use portcullis_ads::{Audience, Event, ResourceType, SnapshotUpdate};
use portcullis_testkit::{Stopwatch, ports, wait_for_async};
use tokio::net::TcpListener;

use crate::fixture::{self, Backend, Fixture};
use crate::resources::{SnapshotBuilder, cluster, health_checked};

/// How long the server waits for an ACK before it sends the next update anyway.
const ACK_TIMEOUT: Duration = Duration::from_secs(5);

/// A listener, its routes, their cluster and its endpoints.
#[tokio::test]
#[ignore = "needs Envoy"]
async fn a_snapshot_is_served() {
    let backend = Backend::start("one").await;
    let port = ports::free();
    let Some(mut fixture) = Fixture::start().await else { return };
    let snapshot =
        SnapshotBuilder::default().listener("web", port, "routes").routes("routes", "app").cluster("app");
    let generation = fixture.publish(&snapshot.endpoints("app", &[backend.port]));
    fixture.settled(generation).await;
    fixture.envoy.ready().await.unwrap();
    assert_eq!(fixture::get(port).await, "one");
}

/// `cargo xtask bench fleet` limits how long it takes.
#[tokio::test]
#[ignore = "needs Envoy"]
async fn an_endpoint_change_takes_effect_without_any_other_resource() {
    let backends = [Backend::start("one").await, Backend::start("two").await];
    let port = ports::free();
    let Some(mut fixture) = Fixture::start().await else { return };
    let snapshot =
        SnapshotBuilder::default().listener("web", port, "routes").routes("routes", "app").cluster("app");
    let generation = fixture.publish(&snapshot.clone().endpoints("app", &[backends[0].port]));
    fixture.settled(generation).await;

    let stopwatch = Stopwatch::start();
    let generation = fixture.publish(&snapshot.endpoints("app", &[backends[1].port]));
    assert_eq!(applied_besides_endpoints(&fixture.settled(generation).await), []);
    wait_for_body(port, "two").await;
    stopwatch.assert_sooner_than(ACK_TIMEOUT);
}

/// Covers a changed cluster and a new one with the same endpoints. Envoy waits for endpoints that it already has,
/// without requesting them again, until its initial fetch timeout of 15 seconds. That is longer than `ACK_TIMEOUT`.
#[tokio::test]
#[ignore = "needs Envoy"]
async fn clusters_with_known_endpoints_are_warm_at_once() {
    let backend = Backend::start("one").await;
    let port = ports::free();
    let Some(mut fixture) = Fixture::start().await else { return };
    let snapshot =
        SnapshotBuilder::default().listener("web", port, "routes").routes("routes", "app").cluster("app");
    let snapshot = snapshot.endpoints("app", &[backend.port]);
    let generation = fixture.publish(&snapshot);
    fixture.settled(generation).await;

    let mut changed = cluster("app", "app");
    changed.alt_stat_name = "changed".to_owned();
    let snapshot = snapshot.put(ResourceType::Cluster, "app", &changed);
    let snapshot =
        snapshot.put(ResourceType::Cluster, "same", &cluster("same", "app")).routes("routes", "same");
    let stopwatch = Stopwatch::start();
    let generation = fixture.publish(&snapshot);
    fixture.settled(generation).await;
    stopwatch.assert_sooner_than(ACK_TIMEOUT);
    assert_eq!(fixture::get(port).await, "one");
}

/// Routes move to new clusters repeatedly, while the old ones are removed.
#[tokio::test]
#[ignore = "needs Envoy"]
async fn no_request_fails_while_routes_move_to_new_clusters() {
    let backend = Backend::start("one").await;
    let port = ports::free();
    let Some(mut fixture) = Fixture::start().await else { return };
    let snapshot_for = |name: &str| {
        let snapshot =
            SnapshotBuilder::default().listener("web", port, "routes").routes("routes", name).cluster(name);
        snapshot.endpoints(name, &[backend.port])
    };
    let generation = fixture.publish(&snapshot_for("app"));
    fixture.settled(generation).await;
    let changes = Cell::new(0);
    let is_done = Cell::new(false);
    let load = async {
        let mut responses = 0;
        while responses < 500 || changes.get() < 20 {
            assert_eq!(fixture::get(port).await, "one", "after {} changes", changes.get());
            responses += 1;
        }
        is_done.set(true);
    };
    let moves = async {
        while !is_done.get() {
            let generation = fixture.publish(&snapshot_for(&format!("app{}", changes.get())));
            fixture.settled(generation).await;
            changes.set(changes.get() + 1);
        }
    };
    tokio::join!(load, moves);
}

/// A cluster warms while its first health check gets no response. Other routes and endpoints are still updated.
#[tokio::test]
#[ignore = "needs Envoy"]
async fn a_warming_cluster_blocks_no_other_update() {
    let backends = [Backend::start("one").await, Backend::start("two").await];
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = ports::free();
    let Some(mut fixture) = Fixture::start().await else { return };
    let snapshot =
        SnapshotBuilder::default().listener("web", port, "routes").routes("routes", "app").cluster("app");
    let snapshot = snapshot.endpoints("app", &[backends[0].port]);
    let generation = fixture.publish(&snapshot);
    fixture.settled(generation).await;

    let cold = health_checked("cold", 60);
    let snapshot = snapshot.put(ResourceType::Cluster, "cold", &cold);
    let snapshot = snapshot.endpoints("cold", &[silent.local_addr().unwrap().port()]);
    let stopwatch = Stopwatch::start();
    fixture.publish(&snapshot);
    fixture.publish(&snapshot.clone().endpoints("app", &[backends[1].port]));
    wait_for_body(port, "two").await;
    let snapshot = snapshot.cluster("new").endpoints("new", &[backends[0].port]).routes("routes", "new");
    fixture.publish(&snapshot);
    wait_for_body(port, "one").await;
    stopwatch.assert_sooner_than(ACK_TIMEOUT);
}

/// Waits until a port returns this body.
async fn wait_for_body(port: u16, awaited: &str) {
    wait_for_async(awaited, async || fixture::get(port).await == awaited).await;
}

/// The other types of resources that Envoy has accepted.
fn applied_besides_endpoints(events: &[Event]) -> Vec<ResourceType> {
    let kinds = events.iter().filter_map(|event| match event {
        Event::Applied { kind, .. } if *kind != ResourceType::Endpoints => Some(*kind),
        _ => None,
    });
    kinds.collect()
}

/// Envoy keeps serving, reports its versions to the new server, and gets only what changed.
#[tokio::test]
#[ignore = "needs Envoy"]
async fn an_envoy_outlives_its_server() {
    let backends = [Backend::start("one").await, Backend::start("two").await];
    let port = ports::free();
    let Some(mut fixture) = Fixture::start().await else { return };
    let snapshot =
        SnapshotBuilder::default().listener("web", port, "routes").routes("routes", "app").cluster("app");
    let snapshot = snapshot.endpoints("app", &[backends[0].port]);
    let generation = fixture.publish(&snapshot);
    fixture.settled(generation).await;

    fixture.server.close();
    while !matches!(fixture.event().await, Event::Disconnected { .. }) {}
    assert_eq!(fixture::get(port).await, "one");
    fixture.restart_server();
    let generation = fixture.publish(&snapshot.endpoints("app", &[backends[1].port]));
    let applied = applied_besides_endpoints(&fixture.settled(generation).await);
    assert_eq!(applied, [], "it had everything but the endpoints");
    wait_for_body(port, "two").await;
}

/// A node without a snapshot waits.
#[tokio::test]
#[ignore = "needs Envoy"]
async fn a_node_gets_only_its_own_snapshot() {
    let port = ports::free();
    let Some(mut fixture) = Fixture::start().await else { return };
    fixture.server.update(SnapshotUpdate::new(Audience::Node("other".into()), std::sync::Arc::default()));
    match fixture.event().await {
        Event::Connected { node } => {
            assert_eq!(
                (&*node.id, &*node.cluster, &*node.version),
                ("test", "tests", portcullis_envoy::VERSION)
            );
        }
        event => panic!("{event:?}"),
    }
    let backend = Backend::start("one").await;
    let snapshot =
        SnapshotBuilder::default().listener("web", port, "routes").routes("routes", "app").cluster("app");
    let snapshot = snapshot.endpoints("app", &[backend.port]).build();
    let generation = fixture
        .server
        .update(SnapshotUpdate::new(Audience::Cluster("tests".into()), std::sync::Arc::new(snapshot)));
    fixture.settled(generation).await;
    assert_eq!(fixture::get(port).await, "one");
}
