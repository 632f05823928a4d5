//! The Helm chart in a cluster.

use std::fs;

use kube::Api;
use portcullis_cluster_testing::chart;
use portcullis_golang::Module;
use portcullis_testkit::wait_for_async;

use crate::controller::{
    client::get,
    site::{BYSTANDER, SITE, route, service},
    stage::Stage,
};

/// The class that the chart makes.
const CLASS: &str = portcullis_cluster_testing::controller::ENVOY_CLASS;

/// Where the release lives.
const NAMESPACE: &str = "portcullis";

impl Stage {
    /// The address of a Service's load balancer.
    async fn balanced(&self, name: &str) -> String {
        let services: Api<k8s_openapi::api::core::v1::Service> =
            Api::namespaced(self.client.clone(), NAMESPACE);
        wait_for_async("there is a load balancer", async || {
            let status = services.get(name).await.ok()?.status?.load_balancer?;
            status.ingress?.first()?.ip.clone()
        })
        .await
    }
}

/// What a release is made of is taken by an API server, and its controllers work with the rights that it gives: a Gateway has
/// Envoys that serve.
#[tokio::test(flavor = "multi_thread")]
async fn a_release_serves_gateways() {
    let Some(mut stage) = Stage::prepare("chart", Some(Default::default())).await else { return };
    for plural in ["backends", "envoyproxies"] {
        let definition = Module::envoy_gateway_crd(plural).unwrap();
        stage.cluster.apply(&fs::read_to_string(definition).unwrap()).unwrap();
    }
    stage.cluster.wait(&["crd", "--all"], "condition=Established").unwrap();
    // Nothing leads to cluster addresses here: Envoys find the controllers by a load balancer.
    let front = "apiVersion: v1
kind: Service
metadata: {namespace: portcullis, name: front}
spec: {type: LoadBalancer, selector: {app.kubernetes.io/name: edge}, ports: [{port: 18000}]}
";
    stage.cluster.apply(front).unwrap();
    let address = stage.balanced("front").await;
    // The account and the rights of `deploy/` that the stage has installed are of other names.
    let values = format!("fleet: {{xdsAddress: '{address}:18000'}}");
    stage.cluster.apply(&chart::render("edge", NAMESPACE, &values).unwrap()).unwrap();
    stage.cluster.wait(&["deployment/edge", "--namespace", NAMESPACE], "condition=Available").unwrap();

    let host = stage.cluster.network().address();
    let mut echo = stage.cluster.network().command(&stage.program);
    stage.cluster.run("echo", echo.args(["echo", &format!("{host}:3000")])).unwrap();
    let site = format!(
        "apiVersion: v1
kind: Namespace
metadata: {{name: {SITE}}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{namespace: {SITE}, name: web}}
spec:
  gatewayClassName: {CLASS}
  listeners: [{{name: http, protocol: HTTP, port: 80}}]
---
{}---
{}",
        service("echo", host, 3000),
        route("bystander", BYSTANDER)
    );
    stage.cluster.apply(&site).unwrap();
    let address = stage.address(SITE, "web").await;
    wait_for_async("a request is answered", async || {
        get(&address, BYSTANDER, "/").await.ok().filter(|(status, _)| *status == 200)
    })
    .await;
}
