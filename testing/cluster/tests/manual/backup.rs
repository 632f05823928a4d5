//! The manual's backup of one cluster, restored into another.

use portcullis_cluster_testing::Additions;
use portcullis_testkit::wait_for;

use crate::{
    installation::{Engine, Installation},
    manual::{BEFORE_PRODUCTION, INSTALL},
    traffic::Request,
};

/// The Secret of the policy below, which belongs to the application's own backup.
const CREATE_CLIENT_SECRET: &str =
    "kubectl create secret generic oidc-client --from-literal client-secret=secret";

/// Those of `users.yaml` would be in the backup, and also exist in the new cluster.
const DELETE_INGRESSES: &str = r#"kubectl patch ingress shop --type merge --patch '{"metadata": {"finalizers": null}}'
kubectl delete ingresses,ingressclasses --all"#;

/// Installs the chart's next version, which changes a label of each of its objects.
const UPGRADE: &str = "cp -rL deploy/helm next
sed -i 's/^version: .*/version: 99.0.0/' next/Chart.yaml
helm upgrade portcullis next --namespace portcullis --values values.yaml";

/// A route that sends its visitors to a login page.
const PROTECTED_ROUTE: &str = "apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: staff}
spec:
  parentRefs: [{name: web}]
  hostnames: [staff.example]
  rules: [{backendRefs: [{name: shop, port: 80}]}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: staff}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: staff}]
  oidc:
    provider:
      issuer: https://login.example
      authorizationEndpoint: https://login.example/authorize
      tokenEndpoint: https://login.example/token
    clientID: gateway
    clientSecret: {name: oidc-client}
";

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_backup_serves_with_the_same_keys_on_native_fleets() {
    back_up_and_restore(Engine::Native).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_backup_serves_with_the_same_keys_on_envoy_fleets() {
    back_up_and_restore(Engine::Envoy).await;
}

async fn back_up_and_restore(engine: Engine) {
    let Some(original) = start_with_applications(engine).await else { return };
    original.install_chart("--set ingress.create=true --set ingress.className=edge");
    original.apply(&INSTALL.block("kind: HTTPRoute"));
    original.apply(PROTECTED_ROUTE);
    original.run("kubectl create ingress blog --class edge --rule 'blog.example/*=shop:80'");
    await_service(&original);
    let original_keys = keys(&original);
    original.run(&BEFORE_PRODUCTION.block("helm get values"));
    let backup = tempfile::tempdir().unwrap();
    original.run(&format!("cp values.yaml secrets.yaml resources.yaml {}", backup.path().display()));
    drop(original);

    let restored = start_with_applications(engine).await.unwrap();
    restored.run(&format!("cp {}/* .", backup.path().display()));
    restored.run_helm(&BEFORE_PRODUCTION.block("kubectl create namespace"));
    await_service(&restored);
    assert_eq!(keys(&restored), original_keys);
    assert_eq!(restored.nodes_of_fleet("default").len(), 2, "the values are restored");
    restored.run(UPGRADE);
}

/// A cluster after the first two steps of a restore.
async fn start_with_applications(engine: Engine) -> Option<Installation> {
    let installation = Installation::start_with(engine, Additions::default()).await?;
    installation.install_crds(&["securitypolicies"]);
    installation.run(CREATE_CLIENT_SECRET);
    installation.run(DELETE_INGRESSES);
    Some(installation)
}

/// Waits until both the user's Gateway and the chart's serve.
fn await_service(installation: &Installation) {
    let routes = installation.await_gateway("default");
    Request::new(&routes, "any.example", "/", 200).await_status();
    Request::new(&routes, "staff.example", "/", 302).await_status();

    installation
        .run("kubectl wait gateway --all --namespace portcullis --for condition=Programmed --timeout 120s");
    Request::new(&installation.load_balancer("portcullis"), "blog.example", "/", 200).await_status();
    wait_for("the Ingress has an address", || {
        !installation
            .run("kubectl get ingress blog --output 'jsonpath={.status.loadBalancer.ingress}'")
            .is_empty()
    });
}

/// The OIDC key, the fleets' CA, and the IngressClass's self-signed certificate.
fn keys(installation: &Installation) -> Vec<serde_json::Value> {
    let secrets =
        installation.list("secrets --namespace portcullis portcullis-oidc portcullis-xds portcullis-ingress");
    secrets.into_iter().map(|mut secret| secret["data"].take()).collect()
}
