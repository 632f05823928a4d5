//! Which calls are routed, and where they leave from.

use std::{
    fs,
    io::ErrorKind,
    net::{IpAddr, SocketAddr},
};

use k8s_openapi::api::core::v1::Pod;
use portcullis_cluster_testing::{Additions, IpFamilies};
use serde_json::json;

use super::{
    client::{Connection, get},
    fixture::{CANARY, Mesh, SHOP, STABLE, addresses, cluster_ips},
};

/// The clients alternate, so that each could reuse the other's upstream connection.
#[tokio::test(flavor = "multi_thread")]
async fn the_backend_sees_the_address_of_the_client_in_both_families() {
    let Some(mesh) = Mesh::start("mesh-source", IpFamilies::DualStack).await else { return };
    let clients = [mesh.client("one").await, mesh.client("other").await];
    let frontends = cluster_ips(&mesh.fixture, "web").await;
    assert_eq!(frontends.iter().map(IpAddr::is_ipv6).collect::<Vec<_>>(), [false, true]);
    for frontend in frontends.repeat(3) {
        for client in &clients {
            let response = mesh.get(client, SocketAddr::new(frontend, 80));
            assert_eq!((response.status, response.server()), (200, Some(CANARY)));
            // The proxy may choose the backend's address of either family.
            assert!(
                addresses(client).contains(&response.source()),
                "{response:?} for {:?}",
                addresses(client)
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_routed_call_crosses_nodes_with_the_address_of_the_client() {
    let additions = Additions { second_node: true, ..Additions::default() };
    let Some(mesh) = Mesh::start_with("mesh-nodes", IpFamilies::Ipv4, additions).await else { return };
    let node = |pod: &Pod| pod.spec.as_ref().unwrap().node_name.clone().unwrap();
    let backend = mesh.pods(SHOP).get(CANARY).await.unwrap();
    mesh.fixture.kubectl(&["cordon", &node(&backend)]);
    let client = mesh.client("client").await;
    assert_ne!(node(&client), node(&backend));
    mesh.await_server(&client, mesh.web, CANARY);
    assert_eq!(mesh.get(&client, mesh.web).source(), addresses(&client)[0]);
}

/// The rule stands in for a NetworkPolicy. The denied pod's failures must not eject the backend for the allowed one.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_a_forward_rule_denies_stays_denied() {
    let Some(mesh) = Mesh::start("mesh-policy", IpFamilies::Ipv4).await else { return };
    let (allowed, denied) = (mesh.client("allowed").await, mesh.client("denied").await);
    let backend = addresses(&mesh.pods(SHOP).get(CANARY).await.unwrap())[0];
    let rules = format!(
        "add table inet isolation; add chain inet isolation forward {{ type filter hook forward priority 0; }}; \
         add rule inet isolation forward ip saddr {} ip daddr {backend} reject with tcp reset",
        addresses(&denied)[0]
    );
    assert!(mesh.fixture.cluster.command("nft").arg(rules).status().unwrap().success());
    let direct = mesh.inside(&denied, || get(SocketAddr::new(backend, 8080), "/"));
    assert_eq!(direct.unwrap_err().kind(), ErrorKind::ConnectionRefused, "the rule needs br_netfilter");

    // More rounds than the consecutive failures that eject an endpoint.
    for round in 0..20 {
        let response = mesh.get(&denied, mesh.web);
        assert_eq!((response.status, response.server()), (503, None), "round {round}");
        let response = mesh.get(&allowed, mesh.web);
        assert_eq!((response.status, response.server()), (200, Some(CANARY)), "round {round}");
        assert_eq!(response.source(), addresses(&allowed)[0]);
    }
}

/// The established IPv4 connections in the calling thread's network namespace.
fn established() -> usize {
    let table = fs::read_to_string("/proc/thread-self/net/tcp").unwrap();
    table.lines().filter(|line| line.split_whitespace().nth(3) == Some("01")).count()
}

/// A proxied call has three sockets in the pod: the client's, the accepted one and the upstream one.
#[tokio::test(flavor = "multi_thread")]
async fn only_service_ports_with_routes_are_proxied() {
    let Some(mesh) = Mesh::start("mesh-unrouted", IpFamilies::Ipv4).await else { return };
    let client = mesh.client("client").await;
    let service = cluster_ips(&mesh.fixture, CANARY).await[0];
    let pod = addresses(&mesh.pods(SHOP).get(STABLE).await.unwrap())[0];
    for (what, address, server, sockets) in [
        ("a Service without routes", SocketAddr::new(service, 80), CANARY, 1),
        ("a port without routes", SocketAddr::new(mesh.web.ip(), 81), STABLE, 1),
        ("a pod's address", SocketAddr::new(pod, 8080), STABLE, 1),
        ("the routed port", mesh.web, CANARY, 3),
    ] {
        let mut connection = mesh.inside(&client, || Connection::open(address)).unwrap();
        assert_eq!(connection.get("/").unwrap().server(), Some(server), "{what}");
        assert_eq!(mesh.inside(&client, established), sockets, "{what}");
    }

    mesh.fixture.kubectl(&["delete", "httproute", "web", "--namespace", SHOP]);
    mesh.await_server(&client, mesh.web, STABLE);
}

#[tokio::test(flavor = "multi_thread")]
async fn labels_enrol_and_exclude_running_pods() {
    let Some(mesh) = Mesh::start("mesh-labels", IpFamilies::Ipv4).await else { return };
    let outside = mesh.idle_pod("default", "outside", json!({})).await;
    let excluded = mesh.idle_pod(SHOP, "excluded", json!({"portcullis.dev/mesh": "disabled"})).await;
    // The agent would have enrolled the earlier pods by the time it has enrolled this one.
    mesh.client("later").await;
    for pod in [&outside, &excluded] {
        assert_eq!(mesh.get(pod, mesh.web).server(), Some(STABLE));
        assert_eq!(mesh.tables(pod), "");
    }

    mesh.fixture.kubectl(&["label", "namespace", "default", "portcullis.dev/mesh=enabled"]);
    mesh.await_server(&outside, mesh.web, CANARY);
    mesh.fixture.kubectl(&["label", "namespace", "default", "portcullis.dev/mesh-"]);
    mesh.await_server(&outside, mesh.web, STABLE);
}
