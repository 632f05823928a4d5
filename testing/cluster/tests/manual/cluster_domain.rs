//! A cluster whose Services are not under `cluster.local`.

use portcullis_cluster_testing::Additions;

use crate::{
    installation::{Engine, Installation},
    manual::INSTALL,
    traffic::Request,
};

const DOMAIN: &str = "k8s.corp.example";

/// `convert` reaches the Service of a gRPC Ingress by its DNS name. The backend has HTTP/2 on port 3001.
const CONVERT: &str = "kubectl create service clusterip grpc --tcp 3001
kubectl set selector service grpc app=shop
kubectl create ingress grpc --class grpc --rule 'grpc.example/*=grpc:3001' --dry-run=client --output yaml \\
  --annotation nginx.ingress.kubernetes.io/backend-protocol=GRPC > ingress.yaml
portcullis convert --class grpc --gateway default/web ingress.yaml shop.yaml | kubectl apply -f -";

#[tokio::test(flavor = "multi_thread")]
async fn native_fleets_need_no_setting_for_another_cluster_domain() {
    serve_in_another_cluster_domain(Engine::Native).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn envoy_fleets_need_no_setting_for_another_cluster_domain() {
    serve_in_another_cluster_domain(Engine::Envoy).await;
}

async fn serve_in_another_cluster_domain(engine: Engine) {
    let additions = Additions { cluster_domain: Some(DOMAIN), ..Additions::default() };
    let Some(installation) = Installation::start_with(engine, additions).await else { return };
    installation.install_crds(&["backends", "backendtrafficpolicies", "clienttrafficpolicies"]);
    installation.install_chart("");
    installation.save("shop.yaml", &INSTALL.block("kind: HTTPRoute"));
    installation.run("kubectl apply -f shop.yaml");
    installation.apply(&route_to_name("short", "shop.default.svc"));
    installation.apply(&route_to_name("full", &format!("shop.default.svc.{DOMAIN}")));
    installation.apply(&route_to_name("local", "shop.default.svc.cluster.local"));

    let load_balancer = installation.await_gateway("default");
    // The last shows that the usual domain does not exist here.
    for (host, status) in [("any.example", 200), ("short", 200), ("full", 200), ("local", 503)] {
        Request::new(&load_balancer, host, "/", status).await_status();
    }

    // Without the route for all hosts, only the converted one can respond with 200.
    installation.run("kubectl delete httproute shop");
    Request::new(&load_balancer, "grpc.example", "/", 404).await_status();
    installation.run(CONVERT);
    Request::new(&load_balancer, "grpc.example", "/", 200).await_status();
}

/// A route from a host to a backend that is known by its DNS name.
fn route_to_name(host: &str, name: &str) -> String {
    format!(
        "apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {{name: {host}}}
spec: {{endpoints: [{{fqdn: {{hostname: {name}, port: 80}}}}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{name: {host}}}
spec:
  parentRefs: [{{name: web}}]
  hostnames: [{host}]
  rules: [{{backendRefs: [{{group: gateway.envoyproxy.io, kind: Backend, name: {host}}}]}}]
"
    )
}
