//! What the controller creates from the chart's values, without Envoy Gateway's CRDs.

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Secret, Service};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::{Api, ResourceExt};
use portcullis_cluster_testing::chart;
use portcullis_testkit::wait_for_async;

use super::NAMESPACE;
use crate::controller::fixture::Fixture;

const FLEET: &str = "edge-ingress-portcullis";
const CERTIFICATE: &str = "edge-ingress";
const SOURCE_RANGES: &str = "  service: {loadBalancerSourceRanges: [10.0.0.0/8]}\n";
const VALUES: &str = "
replicas: 1
ingress: {create: true}
networkPolicy: {create: true}
fleet:
  engine: native
  replicas: 2
  podDisruptionBudget: {create: true}
";

#[tokio::test(flavor = "multi_thread")]
async fn values_configure_the_fleet_and_the_controller_creates_the_certificate() {
    let Some(fixture) = Fixture::dedicated("chart-defaults", Default::default()).await else { return };
    let values = format!("{VALUES}{SOURCE_RANGES}");
    fixture.cluster.apply(&chart::render("edge", NAMESPACE, &values).unwrap()).unwrap();
    fixture.cluster.wait(&["deployment/edge", "--namespace", NAMESPACE], "condition=Available").unwrap();

    let budgets: Api<PodDisruptionBudget> = Api::namespaced(fixture.client.clone(), NAMESPACE);
    let budget = wait_for_async("the fleet has a budget", async || budgets.get(FLEET).await.ok()?.spec).await;
    assert_eq!(budget.max_unavailable, Some(IntOrString::Int(1)));
    let deployments: Api<Deployment> = Api::namespaced(fixture.client.clone(), NAMESPACE);
    assert_eq!(deployments.get(FLEET).await.unwrap().spec.replicas, Some(2));
    let services: Api<Service> = Api::namespaced(fixture.client.clone(), NAMESPACE);
    let service = services.get(FLEET).await.unwrap().spec.unwrap();
    assert_eq!(service.load_balancer_source_ranges.unwrap(), ["10.0.0.0/8"]);

    let secrets: Api<Secret> = Api::namespaced(fixture.client.clone(), NAMESPACE);
    let first = wait_for_async("the Secret is created", async || secrets.get(CERTIFICATE).await.ok()).await;
    assert_eq!(first.type_.as_deref(), Some("kubernetes.io/tls"));
    fixture.kubectl(&["delete", "secret", CERTIFICATE, "--namespace", NAMESPACE]);
    wait_for_async("the Secret is created again", async || {
        secrets.get(CERTIFICATE).await.is_ok_and(|secret| secret.uid() != first.uid())
    })
    .await;

    let upgrade = |values: &str| chart::render_in(&fixture.cluster, "edge", NAMESPACE, values);
    assert!(!upgrade(&values).unwrap().contains("tls.key"), "the release does not adopt the Secret");
    let error = upgrade(VALUES).unwrap_err().to_string();
    assert!(error.contains("would lose fleet.service.loadBalancerSourceRanges"), "{error}");
}
