//! Fleets whose Envoys are pods, behind a load balancer.

use std::fs;

use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{Pod, Service},
};
use kube::{
    Api,
    api::{DeleteParams, ListParams},
    runtime::wait::await_condition,
};
use portcullis_golang::Module;
use portcullis_testkit::wait_for_async;
use serde_json::Value;
use tokio::time::timeout;

use crate::controller::{
    client::{Visitor, get},
    site::{BYSTANDER, SITE, route, service},
    stage::{CONTROLLER, PATIENCE, Stage, condition},
};

/// What the Gateways' objects are called.
const CLASS: &str = portcullis_cluster_testing::controller::ENVOY_CLASS;

impl Stage {
    /// A cluster with a backend, and a controller whose fleets are proxies of this engine.
    pub(crate) async fn of_fleets(name: &str, engine: &str) -> Option<Self> {
        let mut stage = Self::prepare(name, Some(Default::default())).await?;
        for plural in ["backends", "envoyproxies"] {
            let definition = Module::envoy_gateway_crd(plural).unwrap();
            stage.cluster.apply(&fs::read_to_string(definition).unwrap()).unwrap();
        }
        stage.cluster.wait(&["crd", "--all"], "condition=Established").unwrap();
        stage.cluster.install_fleets().unwrap();
        let host = stage.cluster.network().address();
        let mut echo = stage.cluster.network().command(&stage.program);
        stage.cluster.run("echo", echo.args(["echo", &format!("{host}:3000")])).unwrap();
        stage.start_controller_of_fleets(engine);
        let namespace = format!("apiVersion: v1\nkind: Namespace\nmetadata: {{name: {SITE}}}\n");
        stage.cluster.apply(&namespace).unwrap();
        Some(stage)
    }

    /// Starts the controller of [`Self::of_fleets`].
    pub(crate) fn start_controller_of_fleets(&mut self, engine: &str) {
        let mut command =
            self.cluster.fleet_controller_command(CONTROLLER, engine, &self.program, &self.kubeconfig);
        self.cluster.run(CONTROLLER, &mut command).unwrap();
    }

    pub(crate) fn deployments(&self) -> Api<Deployment> {
        Api::namespaced(self.client.clone(), SITE)
    }

    /// Has the two pods of a Deployment replaced, for another number of threads needs others; then three of them, then one.
    pub(crate) async fn replace_and_scale(&self, name: &str) {
        let generation = async || self.deployments().get(name).await.unwrap().metadata.generation;
        for replicas in [2, 3, 1] {
            let before = generation().await;
            self.cluster.apply(&proxy(2).replace("replicas: 2", &format!("replicas: {replicas}"))).unwrap();
            wait_for_async("the Deployment is another", async || {
                (generation().await != before).then_some(())
            })
            .await;
            self.rolled_out(name, replicas).await;
        }
    }

    /// Waits until every pod of a Deployment is a new one, and those before are gone.
    pub(crate) async fn rolled_out(&self, name: &str, replicas: usize) {
        let is_so = |deployment: Option<&Deployment>| {
            let Some(deployment) = deployment else { return false };
            let Some(status) = &deployment.status else { return false };
            status.observed_generation == deployment.metadata.generation
                && status.updated_replicas == i32::try_from(replicas).ok()
                && status.ready_replicas == status.updated_replicas
        };
        timeout(PATIENCE, await_condition(self.deployments(), name, is_so)).await.unwrap().unwrap();
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), SITE);
        let labelled = ListParams::default().labels("portcullis.dev/fleet=gateway.web");
        wait_for_async("the pods before are gone", async || {
            (pods.list(&labelled).await.unwrap().items.len() == replicas).then_some(())
        })
        .await;
    }
}

/// Two proxies, with so many threads each.
pub(crate) fn proxy(concurrency: u32) -> String {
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

/// A Gateway of a class, which has its proxies.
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

/// A Gateway has pods and a load balancer that leads to them; they are replaced and scaled without a failed request; they go with
/// it; and what is somebody else's is left alone.
#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_is_served_by_pods_that_come_and_go_with_it() {
    let Some(stage) = Stage::of_fleets("pods", "envoy").await else { return };
    let host = stage.cluster.network().address();
    let site = [proxy(1), gateway(CLASS, "web"), service("echo", host, 3000), route("bystander", BYSTANDER)];
    stage.cluster.apply(&site.join("---\n")).unwrap();

    let address = stage.address(SITE, "web").await;
    let balanced = stage.cluster.network().balanced_addresses();
    assert!(balanced.contains(&address.parse::<std::net::Ipv4Addr>().unwrap()), "{address}");
    wait_for_async("the bystander is served", async || {
        get(&address, BYSTANDER, "/").await.ok().filter(|(status, _)| *status == 200)
    })
    .await;
    let name = format!("web-{CLASS}");
    stage.rolled_out(&name, 2).await;
    let services: Api<Service> = Api::namespaced(stage.client.clone(), SITE);
    let made = services.get(&name).await.unwrap().metadata;
    assert_eq!(made.labels.unwrap()["team"], "edge");
    assert_eq!(made.annotations.unwrap()["a"], "b");

    let visitor = Visitor::start(&address, BYSTANDER);
    stage.replace_and_scale(&name).await;
    let (wrong, right) = visitor.end().await;
    eprintln!("{right} requests");
    assert_eq!(wrong, Vec::<String>::new());

    // What is somebody else's stays theirs.
    let theirs = format!(
        "apiVersion: v1\nkind: Service\nmetadata: {{namespace: {SITE}, name: other-{CLASS}}}\nspec: {{ports: [{{port: 1}}]}}\n---\n"
    );
    stage.cluster.apply(&(theirs + &gateway(CLASS, "other"))).unwrap();
    let told = format!("Service {SITE}/other-{CLASS} exists and was not created for this Gateway");
    let tells = |status: &Value| {
        condition(status, "Programmed")
            .is_some_and(|found| found["status"] == "False" && found["message"].as_str() == Some(&told))
    };
    stage.when("Gateway", SITE, "other", "telling of the Service", tells).await;
    assert_eq!(services.get(&format!("other-{CLASS}")).await.unwrap().metadata.owner_references, None);

    stage.objects("v1", "Gateway", SITE).delete("web", &DeleteParams::default()).await.unwrap();
    let gone =
        await_condition(stage.deployments(), &name, |deployment: Option<&Deployment>| deployment.is_none());
    timeout(PATIENCE, gone).await.unwrap().unwrap();
}
