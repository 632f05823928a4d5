//! Deleted pods leave nothing in the agent or the proxy.

use std::{collections::BTreeSet, fs};

use futures::future::join_all;
use portcullis_cluster_testing::{IpFamilies, network::BRIDGE};
use portcullis_testkit::wait_for;
use serde_json::json;

use super::fixture::{CANARY, Mesh, SHOP};

const BATCHES: usize = 8;
const PODS_PER_BATCH: usize = 25;

/// The sockets and network namespaces that a process has open, such as `socket:[123]`.
fn descriptors(process: i32) -> BTreeSet<String> {
    let links = fs::read_dir(format!("/proc/{process}/fd")).unwrap().flatten();
    let targets =
        links.filter_map(|link| fs::read_link(link.path()).ok()).map(|target| target.display().to_string());
    targets.filter(|target| target.starts_with("socket:") || target.starts_with("net:")).collect()
}

/// The pods' veths. Each lasts as long as anything refers to its pod's network namespace.
fn links(mesh: &Mesh) -> BTreeSet<String> {
    let output =
        mesh.fixture.cluster.command("ls").arg(format!("/sys/class/net/{BRIDGE}/brif")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn two_hundred_deleted_pods_leave_no_socket_or_namespace() {
    let Some(mesh) = Mesh::start("mesh-leaks", IpFamilies::Ipv4).await else { return };
    let processes = [mesh.container("agent").await.process, mesh.container("proxy").await.process];
    let resources =
        || processes.into_iter().flat_map(descriptors).chain(links(&mesh)).collect::<BTreeSet<_>>();
    let before = resources();

    for batch in 0..BATCHES {
        let names: Vec<String> = (0..PODS_PER_BATCH).map(|index| format!("client-{batch}-{index}")).collect();
        let pods =
            join_all(names.iter().map(|name| mesh.idle_pod(SHOP, name, json!({"batch": "yes"})))).await;
        // Each call leaves a connection in its pod's pool.
        pods.iter().for_each(|pod| mesh.await_server(pod, mesh.web, CANARY));
        mesh.fixture.kubectl(&["delete", "pods", "--namespace", SHOP, "--selector=batch", "--timeout=60s"]);
    }

    wait_for("nothing is left", || {
        let left = &resources() - &before;
        if left.is_empty() { Ok(()) } else { Err(format!("{left:?}")) }
    });
}
