//! Envoy fleets (the proxy pods deployed for a Gateway) behind a load balancer, and the setup of other fleet tests.

use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{Pod, Service},
};
use kube::{
    Api,
    api::{DeleteParams, ListParams},
    runtime::wait::await_condition,
};
use portcullis_testkit::wait_for_async;
use serde_json::Value;
use tokio::time::timeout;

use crate::controller::{
    client::{TrafficLoop, get},
    fixture::{CONTROLLER, Fixture, TIMEOUT, condition},
    site::{BYSTANDER, SITE, route, service},
};

/// The GatewayClass, which is part of the names of the generated objects.
const CLASS: &str = portcullis_cluster_testing::controller::ENVOY_CLASS;

impl Fixture {
    /// The shared cluster with a backend, and a controller that deploys fleets of this engine.
    pub(crate) async fn start_fleets(engine: &str) -> Option<Self> {
        Some(Self::shared().await?.with_fleets(engine))
    }

    /// Installs what fleets need, and starts a backend and a controller that deploys fleets of this engine.
    pub(crate) fn with_fleets(mut self, engine: &str) -> Self {
        self.install_crds(&["backends", "envoyproxies"]);
        self.cluster.install_fleets().unwrap();
        let host = self.cluster.network().address();
        let mut echo = self.cluster.network().command(&self.program);
        self.cluster.run("echo", echo.args(["echo", &format!("{host}:3000")])).unwrap();
        self.start_controller_in_fleet_mode(engine);
        let namespace = format!("apiVersion: v1\nkind: Namespace\nmetadata: {{name: {SITE}}}\n");
        self.cluster.apply(&namespace).unwrap();
        self
    }

    /// Starts the controller of [`Self::start_fleets`].
    pub(crate) fn start_controller_in_fleet_mode(&mut self, engine: &str) {
        let mut command =
            self.cluster.fleet_controller_command(CONTROLLER, engine, &self.program, &self.kubeconfig);
        self.cluster.run(CONTROLLER, &mut command).unwrap();
    }

    pub(crate) fn deployments(&self) -> Api<Deployment> {
        Api::namespaced(self.client.clone(), SITE)
    }

    /// Rolls a Deployment's two pods by changing the concurrency, then scales it to three and to one.
    pub(crate) async fn replace_and_scale(&self, name: &str) {
        let generation = async || self.deployments().get(name).await.unwrap().metadata.generation;
        for replicas in [2, 3, 1] {
            let before = generation().await;
            self.cluster
                .apply(&envoy_proxy(2).replace("replicas: 2", &format!("replicas: {replicas}")))
                .unwrap();
            wait_for_async("the Deployment has a new generation", async || {
                (generation().await != before).then_some(())
            })
            .await;
            self.wait_for_rollout(name, replicas).await;
        }
    }

    /// Waits until a Deployment's rollout is complete and the old pods are gone.
    pub(crate) async fn wait_for_rollout(&self, name: &str, replicas: usize) {
        let is_expected = |deployment: Option<&Deployment>| {
            let Some(deployment) = deployment else { return false };
            let Some(status) = &deployment.status else { return false };
            status.observed_generation == deployment.metadata.generation
                && status.updated_replicas == i32::try_from(replicas).ok()
                && status.ready_replicas == status.updated_replicas
        };
        timeout(TIMEOUT, await_condition(self.deployments(), name, is_expected)).await.unwrap().unwrap();
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), SITE);
        let selector = ListParams::default().labels("portcullis.dev/fleet=gateway.web");
        wait_for_async("the old pods are gone", async || {
            (pods.list(&selector).await.unwrap().items.len() == replicas).then_some(())
        })
        .await;
    }
}

/// An EnvoyProxy with two replicas and this concurrency.
pub(crate) fn envoy_proxy(concurrency: u32) -> String {
    format!(
        "apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {{namespace: {SITE}, name: two}}
spec:
  concurrency: {concurrency}
  shutdown: {{drainTimeout: 10s, minDrainDuration: 2s}}
  provider:
    type: Kubernetes
    kubernetes: {{envoyDeployment: {{replicas: 2}}, envoyService: {{annotations: {{a: b}}}}}}
"
    )
}

/// A Gateway of this class that uses the EnvoyProxy from [`envoy_proxy`].
pub(crate) fn gateway(class: &str, name: &str) -> String {
    format!(
        "apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{namespace: {SITE}, name: {name}}}
spec:
  gatewayClassName: {class}
  infrastructure:
    labels: {{team: edge}}
    parametersRef: {{group: gateway.envoyproxy.io, kind: EnvoyProxy, name: two}}
  listeners: [{{name: http, protocol: HTTP, port: 80}}]
---
"
    )
}

/// A Gateway gets pods and a load balancer. Rolling and scaling the pods fails no request. They are deleted with
/// the Gateway, and objects owned by others are left alone.
#[tokio::test(flavor = "multi_thread")]
async fn a_gateways_pods_are_created_rolled_and_deleted_with_it() {
    let Some(fixture) = Fixture::start_fleets("envoy").await else { return };
    let host = fixture.cluster.network().address();
    let site =
        [envoy_proxy(1), gateway(CLASS, "web"), service("echo", host, 3000), route("bystander", BYSTANDER)];
    fixture.cluster.apply(&site.join("---\n")).unwrap();

    let address = fixture.address(SITE, "web").await;
    let load_balancer_range = fixture.cluster.network().balanced_addresses();
    assert!(load_balancer_range.contains(&address.parse::<std::net::Ipv4Addr>().unwrap()), "{address}");
    wait_for_async("the bystander is served", async || {
        get(&address, BYSTANDER, "/").await.ok().filter(|(status, _)| *status == 200)
    })
    .await;
    let name = format!("web-{CLASS}");
    fixture.wait_for_rollout(&name, 2).await;
    let services: Api<Service> = Api::namespaced(fixture.client.clone(), SITE);
    let metadata = services.get(&name).await.unwrap().metadata;
    assert_eq!(metadata.labels.unwrap()["team"], "edge");
    assert_eq!(metadata.annotations.unwrap()["a"], "b");

    let traffic = TrafficLoop::start(&address, BYSTANDER);
    fixture.replace_and_scale(&name).await;
    let (failures, successes) = traffic.stop().await;
    eprintln!("{successes} requests");
    assert_eq!(failures, Vec::<String>::new());

    // An existing object with the same name is not taken over.
    let existing_service = format!(
        "apiVersion: v1\nkind: Service\nmetadata: {{namespace: {SITE}, name: other-{CLASS}}}\nspec: {{ports: [{{port: 1}}]}}\n---\n"
    );
    fixture.cluster.apply(&(existing_service + &gateway(CLASS, "other"))).unwrap();
    let expected_message =
        format!("Service {SITE}/other-{CLASS} exists and was not created for this Gateway");
    let reports_conflict = |status: &Value| {
        condition(status, "Programmed").is_some_and(|found| {
            found["status"] == "False" && found["message"].as_str() == Some(&expected_message)
        })
    };
    fixture
        .wait_for_status("Gateway", SITE, "other", "reporting the conflicting Service", reports_conflict)
        .await;
    assert_eq!(services.get(&format!("other-{CLASS}")).await.unwrap().metadata.owner_references, None);

    fixture.objects("v1", "Gateway", SITE).delete("web", &DeleteParams::default()).await.unwrap();
    let gone =
        await_condition(fixture.deployments(), &name, |deployment: Option<&Deployment>| deployment.is_none());
    timeout(TIMEOUT, gone).await.unwrap().unwrap();
}
