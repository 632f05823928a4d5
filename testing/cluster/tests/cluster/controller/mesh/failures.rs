//! A killed proxy or agent, a stopped controller and an upgrade, each under load.

use std::{
    io::ErrorKind,
    time::{Duration, Instant},
};

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use portcullis_cluster_testing::{
    IpFamilies,
    mesh::{DAEMON_SET, NAME},
};
use portcullis_testkit::wait_for;
use serde_json::json;

use super::{
    client::Connection,
    fixture::{CANARY, Mesh, SHOP, STABLE},
    load::{CLIENTS, Load},
};

/// How long the agent lets connections queue for a proxy.
const QUEUE_TIME: Duration = Duration::from_secs(5);

impl Mesh {
    fn load(&self, client: &Pod) -> Load {
        self.inside(client, || Load::start(self.web))
    }

    /// An idle connection through the proxy.
    fn routed_connection(&self, client: &Pod) -> Connection {
        let mut connection = self.inside(client, || Connection::open(self.web)).unwrap();
        assert_eq!(connection.get("/").unwrap().server(), Some(CANARY));
        connection
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_proxy_loses_its_connections_and_new_ones_wait_for_the_next() {
    let Some(mesh) = Mesh::start("mesh-proxy-killed", IpFamilies::Ipv4).await else { return };
    let client = mesh.client("client").await;
    let (load, mut open) = (mesh.load(&client), mesh.routed_connection(&client));
    load.await_routed();
    mesh.container("proxy").await.kill();
    load.await_routed();
    let counts = load.stop("a killed proxy");
    assert!(counts.failures.len() <= CLIENTS, "{counts:?}");
    assert_eq!(counts.unrouted, 0);
    assert_eq!(open.get("/").unwrap_err().kind(), ErrorKind::UnexpectedEof);
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_use_kube_proxy_after_five_seconds_without_a_proxy() {
    let Some(mesh) = Mesh::start("mesh-proxy-down", IpFamilies::Ipv4).await else { return };
    let (client, proxy) = (mesh.client("client").await, mesh.container("proxy").await);
    let killed = Instant::now();
    proxy.kill_and_hold();
    wait_for("a call uses kube-proxy", || {
        let connection =
            mesh.inside(&client, || Connection::with_timeout(mesh.web, Duration::from_millis(250)));
        connection
            .and_then(|mut connection| connection.get("/"))
            .is_ok_and(|response| response.server() == Some(STABLE))
    });
    assert!(killed.elapsed() >= QUEUE_TIME, "after {:?}", killed.elapsed());

    let load = mesh.load(&client);
    load.await_unrouted();
    proxy.restart();
    load.await_routed();
    assert_eq!(load.stop("a proxy that returns").failures, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_agent_leaves_no_rules_and_calls_use_kube_proxy() {
    let Some(mesh) = Mesh::start("mesh-agent-killed", IpFamilies::Ipv4).await else { return };
    let (client, agent) = (mesh.client("client").await, mesh.container("agent").await);
    let (load, mut open) = (mesh.load(&client), mesh.routed_connection(&client));
    load.await_routed();
    agent.kill_and_hold();
    load.await_unrouted();
    let counts = load.stop("a killed agent");
    assert!(counts.failures.len() <= CLIENTS, "{counts:?}");
    assert_eq!(mesh.tables(&client), "");
    assert_eq!(open.get("/").unwrap_err().kind(), ErrorKind::ConnectionReset);

    let load = mesh.load(&client);
    load.await_unrouted();
    agent.restart();
    load.await_routed();
    // The pod has just started, so the agent may abort the unrouted connections that it finds.
    let counts = load.stop("an agent that returns");
    assert!(counts.failures.len() <= CLIENTS, "{counts:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_controller_routes_stay_and_new_pods_are_not_enrolled() {
    let Some(mesh) = Mesh::start("mesh-controller", IpFamilies::Ipv4).await else { return };
    let scale =
        |replicas| mesh.fixture.kubectl(&["scale", "deployment", NAME, "--namespace", NAME, replicas]);
    let load = mesh.load(&mesh.client("client").await);
    load.await_routed();
    scale("--replicas=0");
    let controllers = ["pods", "--namespace", NAME, "--selector=app.kubernetes.io/name=portcullis"];
    mesh.fixture.cluster.wait(&controllers, "delete").unwrap();
    let late = mesh.idle_pod(SHOP, "late", json!({})).await;
    load.await_routed();
    assert_eq!(mesh.get(&late, mesh.web).server(), Some(STABLE));

    scale("--replicas=1");
    mesh.await_enrolment(&late);
    load.await_routed();
    let counts = load.stop("a stopped controller");
    assert_eq!((counts.failures, counts.unrouted), (vec![], 0));
}

/// Each wait for a pod's deletion is shorter than its grace period, so the agent must end by itself.
#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_routes_every_request_and_removal_leaves_no_rules() {
    let Some(mesh) = Mesh::start("mesh-upgrade", IpFamilies::Ipv4).await else { return };
    let await_deletion = |pod: Pod| {
        mesh.fixture.cluster.wait(&["pod", &pod.name_any(), "--namespace", NAME], "delete").unwrap();
    };
    let client = mesh.client("client").await;
    let (load, tables) = (mesh.load(&client), mesh.tables(&client));
    load.await_routed();
    // Twice, because the second agent must hand over what it inherited.
    for _ in 0..2 {
        let old = mesh.daemon_pod().await;
        mesh.fixture.kubectl(&["rollout", "restart", "daemonset", DAEMON_SET, "--namespace", NAME]);
        await_deletion(old);
        load.await_routed();
    }
    let counts = load.stop("two upgrades");
    assert_eq!((counts.failures, counts.unrouted), (vec![], 0));
    assert_eq!(mesh.tables(&client), tables);

    let last = mesh.daemon_pod().await;
    mesh.fixture.kubectl(&["delete", "daemonset", DAEMON_SET, "--namespace", NAME]);
    await_deletion(last);
    assert_eq!(mesh.tables(&client), "");
    assert_eq!(mesh.get(&client, mesh.web).server(), Some(STABLE));
}
