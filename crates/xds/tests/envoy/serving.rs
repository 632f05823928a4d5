//! Published snapshots are served, and changes break no requests.

use std::time::{Duration, Instant};

use portcullis_ads::{Audience, Event, ResourceType};
use tokio::net::TcpListener;
use tokio::time::sleep;

use crate::resources::{Draft, cluster, free_port, health_checked};
use crate::rig::{self, Backend, Rig};

/// Envoy's initial fetch timeout. A cluster that warms sooner did not wait for it.
const INITIAL_FETCH: Duration = Duration::from_secs(15);

/// A listener, its routes, their cluster and its endpoints.
#[tokio::test]
async fn a_snapshot_is_served() {
    let backend = Backend::start("one").await;
    let port = free_port();
    let Some(mut rig) = Rig::start().await else { return };
    let draft = Draft::default().listener("web", port, "routes").routes("routes", "app").cluster("app");
    let generation = rig.publish(&draft.endpoints("app", &[backend.port]));
    rig.settled(generation).await;
    rig.envoy.ready().await.unwrap();
    assert_eq!(rig::get(port).await, "one");
}

/// Within 50 ms.
#[tokio::test]
async fn endpoints_change_at_once() {
    let backends = [Backend::start("one").await, Backend::start("two").await];
    let port = free_port();
    let Some(mut rig) = Rig::start().await else { return };
    let draft = Draft::default().listener("web", port, "routes").routes("routes", "app").cluster("app");
    let generation = rig.publish(&draft.clone().endpoints("app", &[backends[0].port]));
    rig.settled(generation).await;

    rig.publish(&draft.endpoints("app", &[backends[1].port]));
    let changed = Instant::now();
    answers(port, "two").await;
    assert!(changed.elapsed() < Duration::from_millis(50), "it took {:?}", changed.elapsed());
}

/// Covers a changed cluster and a new one with the same endpoints. Envoy waits for endpoints that it already has,
/// without requesting them again.
#[tokio::test]
async fn clusters_with_known_endpoints_are_warm_at_once() {
    let backend = Backend::start("one").await;
    let port = free_port();
    let Some(mut rig) = Rig::start().await else { return };
    let draft = Draft::default().listener("web", port, "routes").routes("routes", "app").cluster("app");
    let draft = draft.endpoints("app", &[backend.port]);
    let generation = rig.publish(&draft);
    rig.settled(generation).await;

    let mut changed = cluster("app", "app");
    changed.alt_stat_name = "changed".to_owned();
    let draft = draft.put(ResourceType::Cluster, "app", &changed);
    let draft = draft.put(ResourceType::Cluster, "same", &cluster("same", "app")).routes("routes", "same");
    let started = Instant::now();
    let generation = rig.publish(&draft);
    rig.settled(generation).await;
    assert!(started.elapsed() < INITIAL_FETCH / 10, "it took {:?}", started.elapsed());
    assert_eq!(rig::get(port).await, "one");
}

/// Routes move to new clusters repeatedly, while the old ones are removed.
#[tokio::test]
async fn no_request_fails_while_routes_move_to_new_clusters() {
    let backend = Backend::start("one").await;
    let port = free_port();
    let Some(mut rig) = Rig::start().await else { return };
    let of = |name: &str| {
        let draft = Draft::default().listener("web", port, "routes").routes("routes", name).cluster(name);
        draft.endpoints(name, &[backend.port])
    };
    let generation = rig.publish(&of("app"));
    rig.settled(generation).await;
    let load = tokio::spawn(async move {
        let mut answers = Vec::new();
        loop {
            answers.push(rig::get(port).await);
            if answers.len() >= 500 {
                return answers;
            }
        }
    });
    let mut changes = 0;
    while !load.is_finished() {
        changes += 1;
        let generation = rig.publish(&of(&format!("app{changes}")));
        rig.settled(generation).await;
    }
    assert!(changes >= 20, "{changes} changes");
    assert_eq!(load.await.unwrap(), vec!["one"; 500]);
}

/// Its health check gets no response. Other routes and endpoints are still updated.
#[tokio::test]
async fn a_warming_cluster_blocks_no_other_update() {
    let backends = [Backend::start("one").await, Backend::start("two").await];
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = free_port();
    let Some(mut rig) = Rig::start().await else { return };
    let draft = Draft::default().listener("web", port, "routes").routes("routes", "app").cluster("app");
    let draft = draft.endpoints("app", &[backends[0].port]);
    let generation = rig.publish(&draft);
    rig.settled(generation).await;

    let cold = health_checked("cold", 60);
    let draft = draft.put(ResourceType::Cluster, "cold", &cold);
    let draft = draft.endpoints("cold", &[silent.local_addr().unwrap().port()]);
    let started = Instant::now();
    rig.publish(&draft);
    rig.publish(&draft.clone().endpoints("app", &[backends[1].port]));
    answers(port, "two").await;
    let draft = draft.cluster("new").endpoints("new", &[backends[0].port]).routes("routes", "new");
    rig.publish(&draft);
    answers(port, "one").await;
    assert!(started.elapsed() < Duration::from_secs(2), "it took {:?}", started.elapsed());
}

/// Waits until a port returns this body.
async fn answers(port: u16, awaited: &str) {
    while rig::get(port).await != awaited {
        sleep(Duration::from_millis(1)).await;
    }
}

/// Envoy keeps serving, reports its versions to the new server, and gets only what changed.
#[tokio::test]
async fn an_envoy_outlives_its_server() {
    let backends = [Backend::start("one").await, Backend::start("two").await];
    let port = free_port();
    let Some(mut rig) = Rig::start().await else { return };
    let draft = Draft::default().listener("web", port, "routes").routes("routes", "app").cluster("app");
    let draft = draft.endpoints("app", &[backends[0].port]);
    let generation = rig.publish(&draft);
    rig.settled(generation).await;

    rig.server.close();
    while !matches!(rig.event().await, Event::Disconnected { .. }) {}
    assert_eq!(rig::get(port).await, "one");
    rig.restart_server();
    let generation = rig.publish(&draft.endpoints("app", &[backends[1].port]));
    let before = rig.settled(generation).await;
    let applied = before.iter().filter_map(|event| match event {
        Event::Applied { kind, .. } if *kind != ResourceType::Endpoints => Some(*kind),
        _ => None,
    });
    assert_eq!(applied.collect::<Vec<_>>(), [], "it had everything but the endpoints");
    answers(port, "two").await;
}

/// A node without a snapshot waits.
#[tokio::test]
async fn a_node_gets_only_its_own_snapshot() {
    let port = free_port();
    let Some(mut rig) = Rig::start().await else { return };
    rig.server.publish(Audience::Node("other".into()), std::sync::Arc::default());
    match rig.event().await {
        Event::Connected { node } => {
            assert_eq!(
                (&*node.id, &*node.cluster, &*node.version),
                ("test", "tests", portcullis_envoy::VERSION)
            );
        }
        event => panic!("{event:?}"),
    }
    let backend = Backend::start("one").await;
    let draft = Draft::default().listener("web", port, "routes").routes("routes", "app").cluster("app");
    let snapshot = draft.endpoints("app", &[backend.port]).snapshot();
    let generation = rig.server.publish(Audience::Cluster("tests".into()), std::sync::Arc::new(snapshot));
    rig.settled(generation).await;
    assert_eq!(rig::get(port).await, "one");
}
