//! A release that watches 50 namespaces, on a throttled API server that has an undecodable object of every kind.

use std::collections::BTreeSet;

use futures::{StreamExt, future};
use kube::runtime::{WatchStreamExt, watcher};
use portcullis_cluster_testing::controller::{CLASS, ENVOY_CLASS};
use portcullis_testkit::{wait_for, wait_for_async};
use serde_json::json;

use super::{HOST, namespace, with_cluster_dns};
use crate::controller::{
    client::{TrafficLoop, get},
    fixture::{Fixture, condition_status, status},
    throttling::Seats,
    undecodable::ODD,
};

const RELEASE: &str = "edge";
const SHOP: &str = "shop";

const DENY: &str = "apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {namespace: shop, name: closed}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: echo}]
  authorization: {defaultAction: Deny}
";

impl Fixture {
    /// Waits until a namespace's Deployments are rolled out, and it has only this many pods. It does not block the clients.
    fn await_rollout(&self, namespace: &str, pods: usize) {
        tokio::task::block_in_place(|| {
            self.kubectl(&["rollout", "status", "deployments", "--namespace", namespace, "--timeout=300s"]);
            wait_for("the old pods are gone", || self.pods_in(namespace).len() == pods);
        });
    }

    fn pods_in(&self, namespace: &str) -> BTreeSet<String> {
        let mut list = self.cluster.kubectl();
        let names = list.args(["get", "pods", "--namespace", namespace, "--output=name"]).output().unwrap();
        String::from_utf8(names.stdout).unwrap().lines().map(str::to_owned).collect()
    }

    /// Rolls the backend's pods. A pod that is stopped serves for five more seconds, as the manual advises.
    fn roll_backend(&self, revision: &str) {
        let container = json!({"name": "echo", "lifecycle": {"preStop": {"sleep": {"seconds": 5}}},
            "readinessProbe": {"tcpSocket": {"port": 3000}, "periodSeconds": 1}});
        let template =
            json!({"metadata": {"labels": {"revision": revision}}, "spec": {"containers": [container]}});
        let patch = format!("--patch={}", json!({"spec": {"template": template}}));
        self.kubectl(&["patch", "deployment/echo", "--namespace", SHOP, &patch]);
        self.await_rollout(SHOP, 3);
    }
}

async fn an_upgrade_and_a_rollout_lose_no_request(engine: &str, class: &str) {
    let Some(fixture) = with_cluster_dns("busy").await else { return };
    fixture.install_all_crds();
    fixture.cluster.apply(&namespace(SHOP, "restricted")).unwrap();
    let watched = [fixture.create_namespaces(48), vec![SHOP.to_owned(), ODD.to_owned()]].concat();
    let values = |revision: &str| {
        let labels = json!({"revision": revision});
        let fleet = json!({"engine": engine, "replicas": 2, "podLabels": labels});
        json!({"watchNamespaces": watched, "podLabels": labels, "fleet": fleet}).to_string()
    };
    fixture.create_undecodable_objects();
    fixture.throttle(RELEASE, Seats::Three);
    fixture.install_release(RELEASE, "restricted", &values("one"));
    fixture.await_rollout(RELEASE, 2);
    fixture.assert_serves(SHOP, class).await;
    fixture.roll_backend("one");

    let address = fixture.address(SHOP, "web").await;
    let traffic = TrafficLoop::start(&address, HOST);
    let gateways = watcher(fixture.objects("v1", "Gateway", SHOP), watcher::Config::default());
    let unprogrammed = gateways.applied_objects().filter_map(|gateway| {
        let gateway = gateway.unwrap();
        let is_programmed = condition_status(status(&gateway), "Programmed") == Some("True");
        future::ready(if is_programmed { None } else { Some(status(&gateway).clone()) })
    });
    let first_unprogrammed = tokio::spawn(async move { unprogrammed.boxed().next().await });

    let old_pods = fixture.pods_in(SHOP);
    fixture.install_release(RELEASE, "restricted", &values("two"));
    fixture.await_rollout(RELEASE, 2);
    let fleet = format!("deployment/web-{class}");
    let is_updated = "--for=jsonpath={.spec.template.metadata.labels.revision}=two";
    fixture.kubectl(&["wait", &fleet, "--namespace", SHOP, is_updated, "--timeout=300s"]);
    fixture.await_rollout(SHOP, 3);
    fixture.roll_backend("two");
    assert!(fixture.pods_in(SHOP).is_disjoint(&old_pods));

    let (failures, successes) = traffic.stop().await;
    eprintln!("{engine}: {} of {successes} requests failed", failures.len());
    assert_eq!((failures, successes > 0), (Vec::new(), true));
    assert!(!first_unprogrammed.is_finished(), "{:?}", first_unprogrammed.await);

    fixture.cluster.apply(DENY).unwrap();
    wait_for_async("the policy is enforced", async || {
        get(&address, HOST, "/").await.is_ok_and(|(code, _)| code == 403)
    })
    .await;
    let mut logs = fixture.cluster.kubectl();
    logs.args(["logs", "--namespace", RELEASE, "--selector=app.kubernetes.io/name", "--tail=-1"]);
    let logs = String::from_utf8(logs.output().unwrap().stdout).unwrap();
    assert!(logs.contains("the API server throttles this client") && !logs.contains("leadership"), "{logs}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_and_a_rollout_lose_no_request_of_a_native_fleet() {
    an_upgrade_and_a_rollout_lose_no_request("native", CLASS).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_and_a_rollout_lose_no_request_of_an_envoy_fleet() {
    an_upgrade_and_a_rollout_lose_no_request("envoy", ENVOY_CLASS).await;
}
