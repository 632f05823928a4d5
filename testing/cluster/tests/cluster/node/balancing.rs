//! The test node's load balancer reaches every endpoint, through its own address and through a node port.

use std::{collections::BTreeSet, time::Duration};

use k8s_openapi::api::{apps::v1::Deployment, core::v1::Service};
use kube::{Api, api::PostParams, runtime::wait::await_condition};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{sleep, timeout},
};

use crate::node::namespace::{IMAGE, TestNamespace};

const DEADLINE: Duration = Duration::from_secs(20);

pub(crate) async fn services_are_reached_from_outside_at_every_endpoint(namespace: &TestNamespace<'_>) {
    let deployments: Api<Deployment> = Api::namespaced(namespace.client.clone(), namespace.name);
    let services: Api<Service> = Api::namespaced(namespace.client.clone(), namespace.name);
    let field =
        |name: &str, path: &str| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}});
    let env = [field("POD_NAME", "metadata.name"), field("NAMESPACE", "metadata.namespace")];
    let deployment = json!({
        "metadata": {"name": "balanced"},
        "spec": {
            "replicas": 2, "selector": {"matchLabels": {"app": "balanced"}},
            "template": {
                "metadata": {"labels": {"app": "balanced"}},
                "spec": {"containers": [{"name": "echo", "image": IMAGE, "env": env}]},
            },
        },
    });
    let deployment = serde_json::from_value(deployment).unwrap();
    deployments.create(&PostParams::default(), &deployment).await.unwrap();
    let service = json!({
        "metadata": {"name": "balanced"},
        "spec": {
            "type": "LoadBalancer", "selector": {"app": "balanced"},
            "ports": [{"name": "http", "port": 80, "targetPort": 3000}],
        },
    });
    services.create(&PostParams::default(), &serde_json::from_value(service).unwrap()).await.unwrap();
    let has_address = |service: Option<&Service>| service.is_some_and(|service| address(service).is_some());
    let served = timeout(DEADLINE, await_condition(services, "balanced", has_address));
    let service = served.await.expect("it has no address").unwrap().unwrap();
    let ip = address(&service).unwrap();
    assert!(
        namespace.network().balanced_addresses().contains(&ip.parse::<std::net::Ipv4Addr>().unwrap()),
        "{ip}"
    );
    assert_both_pods_respond(&format!("{ip}:80")).await;
    let port = service.spec.unwrap().ports.unwrap()[0].node_port.unwrap();
    let node = std::net::Ipv4Addr::from_bits(namespace.network().pods().network().to_bits() + 1);
    assert_both_pods_respond(&format!("{node}:{port}")).await;
}

fn address(service: &Service) -> Option<String> {
    service.status.as_ref()?.load_balancer.as_ref()?.ingress.as_ref()?.first()?.ip.clone()
}

async fn assert_both_pods_respond(address: &str) {
    let responded = async {
        let mut pods = BTreeSet::new();
        while pods.len() < 2 {
            match responding_pod(address).await {
                Some(pod) => drop(pods.insert(pod)),
                None => sleep(Duration::from_millis(50)).await, // not ready yet
            }
        }
    };
    timeout(DEADLINE, responded).await.unwrap_or_else(|_| panic!("{address} does not lead to both pods"));
}

/// The name of the pod that responds, if any.
async fn responding_pod(address: &str) -> Option<String> {
    let mut stream = TcpStream::connect(address).await.ok()?;
    stream.write_all(b"GET /hello HTTP/1.1\r\nHost: echo\r\nConnection: close\r\n\r\n").await.ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await.ok()?;
    response.split_once("\"pod\": \"")?.1.split_once('"').map(|(pod, _)| pod.to_owned())
}
