//! Restarts of the API server and of the node.

use std::{path::Path, time::Duration};

use k8s_openapi::api::core::v1::Pod;
use portcullis_cluster_testing::{Cluster, network::BRIDGE};
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::node::namespace::{IMAGE, TestNamespace, container, is_ready};

pub(crate) async fn pods_survive_an_api_server_restart(cluster: &mut Cluster) {
    let echo = json!({"containers": [{"name": "echo", "image": IMAGE}]});
    {
        let namespace = TestNamespace::new(cluster, "outage").await;
        namespace.create_pod("before", echo.clone()).await;
        namespace.wait_for_pod("before", "ready", is_ready).await;
    }
    cluster.kill_apiserver();
    cluster.restart_apiserver().await.unwrap();
    let namespace = TestNamespace::existing(cluster, "outage").await;
    namespace.create_pod("after", echo).await;
    namespace.wait_for_pod("after", "ready", is_ready).await;
    let before = namespace.pods.get("before").await.unwrap();
    assert_eq!(container(&before, "echo").unwrap().restart_count, 0);
    assert!(is_ready(&before));
}

pub(crate) async fn pods_die_with_a_crashed_node_and_are_restarted(cluster: &mut Cluster) {
    {
        let namespace = TestNamespace::new(cluster, "crash").await;
        namespace.create_pod("echo", json!({"containers": [{"name": "echo", "image": IMAGE}]})).await;
        namespace.wait_for_pod("echo", "ready", is_ready).await;
    }
    assert_ne!(links(cluster), "");
    cluster.kill("node");
    // A pod's veth disappears with its network namespace, which disappears with its last process.
    let gone = async {
        while !links(cluster).is_empty() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(Duration::from_secs(30), gone).await.expect("namespaces of pods are still there");

    cluster.start_node(Path::new(env!("CARGO_BIN_EXE_portcullis-test-node"))).unwrap();
    let namespace = TestNamespace::existing(cluster, "crash").await;
    let is_restarted =
        |pod: &Pod| is_ready(pod) && container(pod, "echo").is_some_and(|status| status.restart_count == 1);
    namespace.wait_for_pod("echo", "run again", is_restarted).await;
}

/// The interfaces attached to the pod bridge.
fn links(cluster: &Cluster) -> String {
    let output = cluster.command("ip").args(["-brief", "link", "show", "master", BRIDGE]).output().unwrap();
    assert!(output.status.success());
    String::from_utf8(output.stdout).unwrap()
}
