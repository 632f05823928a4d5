//! What `deploy/rbac-fleets.yaml` allows is what fleets need, and no more.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use k8s_openapi::api::{
    apps::v1::{DaemonSet, Deployment},
    autoscaling::v2::HorizontalPodAutoscaler,
    core::v1::{Secret, ServiceAccount},
    policy::v1::PodDisruptionBudget,
};
use kube::{Api, Resource, ResourceExt, runtime::wait::await_condition};
use portcullis_cluster_testing::{controller::ENVOY_CLASS, rights};
use portcullis_testkit::wait_for_async;
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};

use crate::controller::{
    pods_of_fleets::gateway,
    site::SITE,
    stage::{CONTROLLER, PATIENCE, Stage},
};

/// Proxies with all that they may be made of. `label` is something of each object.
fn proxy(workload: &str, account: &str, rest: &str, label: &str) -> String {
    format!(
        "apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {{namespace: {SITE}, name: two}}
spec:
  concurrency: 1
  provider:
    type: Kubernetes
    kubernetes:
      {workload}: {{patch: {{type: StrategicMerge, value: {{metadata: {{labels: {{x: {label}}}}}}}}}}}
      envoyServiceAccount: {{name: {account}}}
      envoyService: {{type: NodePort}}
{rest}
"
    )
}

/// An autoscaler and a budget, with something of each.
fn scaled(label: &str) -> String {
    let patch = format!("patch: {{type: StrategicMerge, value: {{metadata: {{labels: {{x: {label}}}}}}}}}");
    format!(
        "      envoyHpa: {{minReplicas: 1, maxReplicas: 2, {patch}}}
      envoyPDB: {{minAvailable: 1, {patch}}}
"
    )
}

/// Waits until an object is there, and labelled so.
async fn labelled<K>(objects: Api<K>, name: &str, label: &str)
where
    K: Resource + Clone + std::fmt::Debug + DeserializeOwned + Send + 'static,
{
    let is_so =
        |found: Option<&K>| found.is_some_and(|found| found.labels().get("x").is_some_and(|x| x == label));
    timeout(PATIENCE, await_condition(objects, name, is_so)).await.unwrap().unwrap();
}

/// Waits until an object is not there.
async fn gone<K>(objects: Api<K>, name: &str)
where
    K: Resource + Clone + std::fmt::Debug + DeserializeOwned + Send + 'static,
{
    let is_so = |found: Option<&K>| found.is_none();
    timeout(PATIENCE, await_condition(objects, name, is_so)).await.unwrap().unwrap();
}

impl Stage {
    /// Makes a fleet of everything, changes each of its objects, and makes it another one.
    async fn change_a_fleet(&self, name: &str) {
        let deployments = || Api::<Deployment>::namespaced(self.client.clone(), SITE);
        let daemons = || Api::<DaemonSet>::namespaced(self.client.clone(), SITE);
        for label in ["a", "b"] {
            let changed =
                [proxy("envoyDeployment", "first", &scaled(label), label), gateway(ENVOY_CLASS, "web")];
            self.cluster.apply(&changed.join("---\n")).unwrap();
            labelled(deployments(), name, label).await;
            labelled(Api::<HorizontalPodAutoscaler>::namespaced(self.client.clone(), SITE), name, label)
                .await;
            labelled(Api::<PodDisruptionBudget>::namespaced(self.client.clone(), SITE), name, label).await;
        }
        // Another account, another workload, and neither an autoscaler nor a budget.
        for label in ["c", "d"] {
            self.cluster.apply(&proxy("envoyDaemonSet", "second", "", label)).unwrap();
            labelled(daemons(), name, label).await;
        }
        gone(deployments(), name).await;
        gone(Api::<ServiceAccount>::namespaced(self.client.clone(), SITE), "first").await;
        self.cluster.apply(&proxy("envoyDeployment", "second", "", "e")).unwrap();
        gone(daemons(), name).await;
    }

    /// Has another authority made: what was issued is issued anew.
    async fn lose_the_authority(&self, name: &str) {
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), SITE);
        let certified = async || secrets.get_opt(&format!("{name}-xds")).await.unwrap()?.data;
        let before = wait_for_async("the fleet has a certificate", certified).await;
        self.kubectl(&["delete", "secret", "portcullis-xds", "--namespace", "portcullis"]);
        wait_for_async("it has another one", async || certified().await.filter(|now| *now != before)).await;
    }
}

/// Fleets that are made, changed, become other ones and go use every right that they have beyond those of the controller.
#[tokio::test(flavor = "multi_thread")]
async fn fleets_use_every_right_that_they_have() {
    let Some(mut stage) = Stage::of_fleets("fleet-rights", "envoy").await else { return };
    let name = format!("web-{ENVOY_CLASS}");
    // Watches begin with a list where an API server does not stream them. This comes first: one that is killed takes the
    // last lines of its log along.
    stage.cluster.restart_apiserver_without_streamed_lists().await.unwrap();
    assert!(stage.cluster.terminate(CONTROLLER), "it has ended by itself");
    stage.start_controller_of_fleets("envoy");
    stage.change_a_fleet(&name).await;
    stage.lose_the_authority(&name).await;
    // The Gateway becomes somebody else's, and nothing of its fleet stays.
    let other = r#"{"spec": {"gatewayClassName": "of-nobody"}}"#;
    let site = format!("--namespace={SITE}");
    stage.kubectl(&["patch", "gateway/web", &site, "--type=merge", "--patch", other]);
    gone(stage.deployments(), &name).await;

    let (log, start) = (stage.cluster.log("audit").unwrap(), Instant::now());
    let unused = || rights::unused(rights::FLEETS, &log).unwrap();
    while !unused().is_empty() && start.elapsed() < PATIENCE {
        sleep(Duration::from_millis(100)).await; // the API server tells of its log to nobody
    }
    assert_eq!(unused(), BTreeSet::new());
}
