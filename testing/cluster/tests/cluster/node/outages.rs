//! Restarts of the API server and of the node.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use portcullis_cluster_testing::{Cluster, network::BRIDGE};
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::node::namespace::{IMAGE, TestNamespace, container, is_ready};

pub(crate) async fn pods_run_on_while_the_api_server_is_away(cluster: &mut Cluster) {
    let echo = json!({"containers": [{"name": "echo", "image": IMAGE}]});
    {
        let space = TestNamespace::new(cluster, "outage").await;
        space.pod("before", echo.clone()).await;
        space.wait_for_pod("before", "ready", is_ready).await;
    }
    cluster.kill_apiserver();
    cluster.restart_apiserver().await.unwrap();
    let space = TestNamespace::of(cluster, "outage").await;
    space.pod("after", echo).await;
    space.wait_for_pod("after", "ready", is_ready).await;
    let before = space.pods.get("before").await.unwrap();
    assert_eq!(container(&before, "echo").unwrap().restart_count, 0);
    assert!(is_ready(&before));
}

pub(crate) async fn nothing_of_a_pod_outlives_a_node_that_crashes(cluster: &mut Cluster) {
    {
        let space = TestNamespace::new(cluster, "crash").await;
        space.pod("echo", json!({"containers": [{"name": "echo", "image": IMAGE}]})).await;
        space.wait_for_pod("echo", "ready", is_ready).await;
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

    let mut node = cluster.command(env!("CARGO_BIN_EXE_portcullis-test-node"));
    node.arg("--kubeconfig").arg(cluster.kubeconfig()).args(["--name", "node", "--bridge", BRIDGE]);
    node.args(["--pod-cidr", &cluster.network().pods().to_string()]);
    node.arg("--state").arg(cluster.folder().join("node"));
    node.arg("--images").arg(cluster.folder().join("images.yaml"));
    cluster.run("node", &mut node).unwrap();
    let space = TestNamespace::of(cluster, "crash").await;
    let again =
        |pod: &Pod| is_ready(pod) && container(pod, "echo").is_some_and(|status| status.restart_count == 1);
    space.wait_for_pod("echo", "run again", again).await;
}

/// The interfaces attached to the pod bridge.
fn links(cluster: &Cluster) -> String {
    let shown = cluster.command("ip").args(["-brief", "link", "show", "master", BRIDGE]).output().unwrap();
    assert!(shown.status.success());
    String::from_utf8(shown.stdout).unwrap()
}
