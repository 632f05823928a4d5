//! The Helm chart in a cluster.

mod defaults;

use kube::Api;
use portcullis_cluster_testing::chart;
use portcullis_testkit::wait_for_async;

use crate::controller::{
    client::get,
    fixture::Fixture,
    site::{BYSTANDER, SITE, route, service},
};

/// The chart's GatewayClass.
const CLASS: &str = portcullis_cluster_testing::controller::ENVOY_CLASS;

/// The release's namespace.
const NAMESPACE: &str = "portcullis";

const INGRESS: &str = "apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {namespace: site, name: all}
spec: {defaultBackend: {service: {name: echo, port: {number: 80}}}}
";

impl Fixture {
    /// The address of a Service's load balancer.
    async fn load_balancer_address(&self, name: &str) -> String {
        let services: Api<k8s_openapi::api::core::v1::Service> =
            Api::namespaced(self.client.clone(), NAMESPACE);
        wait_for_async("there is a load balancer", async || {
            let status = services.get(name).await.ok()?.status?.load_balancer?;
            status.ingress?.first()?.ip.clone()
        })
        .await
    }
}

/// The API server accepts a release, and its controllers can serve a Gateway and the chart's IngressClass with
/// Envoy, using the chart's RBAC.
#[tokio::test(flavor = "multi_thread")]
async fn a_release_serves_gateways() {
    let Some(mut fixture) = Fixture::dedicated("chart", Default::default()).await else { return };
    fixture.install_crds(&["backends", "envoyproxies"]);
    // Cluster IPs are not routed here, so Envoy reaches the controllers through a load balancer.
    let xds_service = "apiVersion: v1
kind: Service
metadata: {namespace: portcullis, name: front}
spec: {type: LoadBalancer, selector: {app.kubernetes.io/name: edge}, ports: [{port: 18000}]}
";
    fixture.cluster.apply(xds_service).unwrap();
    let address = fixture.load_balancer_address("front").await;
    // The fixture's ServiceAccount and RBAC from `deploy/` have other names.
    let fleet = format!("fleet: {{xdsAddress: '{address}:18000'}}");
    let values =
        format!("{fleet}\ningress: {{create: true, isDefault: true, config: {{block-user-agents: bot}}}}");
    fixture.cluster.apply(&chart::render("edge", NAMESPACE, &values).unwrap()).unwrap();
    fixture.cluster.wait(&["deployment/edge", "--namespace", NAMESPACE], "condition=Available").unwrap();

    let host = fixture.cluster.network().address();
    let mut echo = fixture.cluster.network().command(&fixture.program);
    fixture.cluster.run("echo", echo.args(["echo", &format!("{host}:3000")])).unwrap();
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
    fixture.cluster.apply(&site).unwrap();
    let address = fixture.address(SITE, "web").await;
    wait_for_async("a request is served", async || {
        get(&address, BYSTANDER, "/").await.ok().filter(|(status, _)| *status == 200)
    })
    .await;

    fixture.cluster.apply(INGRESS).unwrap();
    let address = fixture.address(NAMESPACE, "edge-ingress").await;
    wait_for_async("the Ingress is served", async || {
        get(&address, "any.example", "/").await.ok().filter(|(status, _)| *status == 200)
    })
    .await;
    let is_refused = |values: &str| {
        let upgrade = chart::render_in(&fixture.cluster, "edge", NAMESPACE, values);
        upgrade.is_err_and(|error| error.to_string().contains("check ingress.create and ingress.config"))
    };
    let without_config = format!("{fleet}\ningress: {{create: true}}");
    assert_eq!([&values, &fleet, &without_config].map(|values| is_refused(values)), [false, true, true]);
}
