//! The test node starts and stops many pods in time.

use std::time::{Duration, Instant};

use k8s_openapi::api::{apps::v1::Deployment, core::v1::Pod};
use kube::{
    Api,
    api::{DeleteParams, ListParams, PostParams},
    runtime::wait::await_condition,
};
use portcullis_cluster_testing::network::BRIDGE;
use serde_json::json;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use crate::node::namespace::{IMAGE, TestNamespace};

/// The conformance suite needs its initial pods quickly, and allows 30 s for deleting a namespace.
const DEADLINE: Duration = Duration::from_secs(10);

pub(crate) async fn forty_pods_start_and_stop_in_time(namespace: &TestNamespace<'_>) {
    let deployments: Api<Deployment> = Api::namespaced(namespace.client.clone(), namespace.name);
    let field =
        |name: &str, path: &str| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}});
    let deployment = serde_json::from_value(json!({
        "metadata": {"name": "echo"},
        "spec": {
            "replicas": 40,
            "selector": {"matchLabels": {"app": "echo"}},
            "template": {
                "metadata": {"labels": {"app": "echo"}},
                "spec": {"containers": [{
                    "name": "echo", "image": IMAGE,
                    "env": [field("POD_NAME", "metadata.name"), field("NAMESPACE", "metadata.namespace")],
                }]},
            },
        },
    }))
    .unwrap();
    let bridge = bridge_mac(namespace);
    let start = Instant::now();
    deployments.create(&PostParams::default(), &deployment).await.unwrap();
    let ready = |deployment: Option<&Deployment>| {
        deployment.and_then(|deployment| deployment.status.as_ref()?.ready_replicas) == Some(40)
    };
    timeout(DEADLINE, await_condition(deployments.clone(), "echo", ready))
        .await
        .expect("40 pods are not ready")
        .unwrap();
    println!("40 pods were ready after {:?}", start.elapsed());
    assert_eq!(
        bridge_mac(namespace),
        bridge,
        "the bridge's MAC address must not change, because pods cache it"
    );

    let pods = namespace.pods.list(&ListParams::default().labels("app=echo")).await.unwrap().items;
    every_pod_responds_at_its_own_address(&pods).await;
    let name = pods[0].metadata.name.clone().unwrap();
    let logs = namespace.kubectl(&["logs", &name, "--container=echo", "--tail=1"]);
    assert!(logs.starts_with("Echoing back request made to /hello to client"), "{logs}");

    let start = Instant::now();
    deployments.delete("echo", &DeleteParams::foreground()).await.unwrap();
    let gone = await_condition(deployments, "echo", |deployment: Option<&Deployment>| deployment.is_none());
    timeout(DEADLINE, gone).await.expect("the pods are still there").unwrap();
    println!("40 pods were gone after {:?}", start.elapsed());
    assert_eq!(bridge_mac(namespace), bridge);
}

/// The bridge's MAC address.
fn bridge_mac(namespace: &TestNamespace<'_>) -> String {
    let output =
        namespace.cluster.command("cat").arg(format!("/sys/class/net/{BRIDGE}/address")).output().unwrap();
    assert!(output.status.success());
    String::from_utf8(output.stdout).unwrap()
}

async fn every_pod_responds_at_its_own_address(pods: &[Pod]) {
    for pod in pods {
        let address = pod.status.as_ref().and_then(|status| status.pod_ip.clone()).unwrap();
        let mut stream = TcpStream::connect(format!("{address}:3000")).await.unwrap();
        stream.write_all(b"GET /hello HTTP/1.1\r\nHost: echo\r\nConnection: close\r\n\r\n").await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        let name = pod.metadata.name.as_deref().unwrap();
        assert!(response.contains(&format!("\"pod\": \"{name}\"")), "{response}");
    }
}
