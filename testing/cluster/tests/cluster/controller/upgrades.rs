//! A GatewayClass, and with it the fleets, outlives mistakes in upgrades; an uninstallation leaves nothing behind.

use std::{collections::BTreeSet, fs};

use k8s_openapi::api::{core::v1::Service, rbac::v1::ClusterRole};
use kube::{Api, ResourceExt, api::PostParams};
use portcullis_cluster_testing::{Error, Networking, chart, controller::CLASS};
use portcullis_testkit::wait_for_async;
use serde_json::Value;

use crate::controller::{
    fixture::{CONTROLLER, Fixture},
    site::{SITE, route},
};

const FINALIZER: &str = "gateway-exists-finalizer.gateway.networking.k8s.io";

/// The release's name and namespace, and the name of its class.
const RELEASE: &str = "edge";

/// The values of the release, each of which an upgrade may forget.
const ENGINE: &str = "fleet: {engine: native}";
const FOREIGN: &str = "controllerName: example.com/previous";
const NAME: &str = "name: edge";
const PARAMETERS: &str =
    "parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: edge, name: settings}";

/// A Gateway of the release's class and one of another controller's class. Their fleets need no pods.
const GATEWAYS: &str = "apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {namespace: edge, name: settings}
spec: {provider: {type: Kubernetes, kubernetes: {envoyDeployment: {replicas: 0}}}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: previous}
spec:
  controllerName: example.com/previous
  parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: edge, name: settings}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: edge, name: web}
spec: {gatewayClassName: edge, listeners: [{name: http, protocol: HTTP, port: 80}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: edge, name: old}
spec: {gatewayClassName: previous, listeners: [{name: http, protocol: HTTP, port: 80}]}
";

fn values() -> String {
    format!("replicas: 1\n{ENGINE}\n{FOREIGN}\ngatewayClass:\n  create: true\n  {NAME}\n  {PARAMETERS}\n")
}

/// Treats a release's objects as Helm does.
struct Release<'a> {
    fixture: &'a Fixture,
    /// The objects of the current revision, as `Kind/name`.
    objects: BTreeSet<String>,
}

impl Release<'_> {
    /// Installs or upgrades it, and returns the manifests.
    fn upgrade(&mut self, values: &str) -> Result<String, Error> {
        let manifests = chart::render_in(&self.fixture.cluster, RELEASE, RELEASE, values)?;
        self.apply(&manifests);
        self.fixture.kubectl(&["rollout", "status", "deployment/edge", "--namespace=edge", "--timeout=120s"]);
        Ok(manifests)
    }

    /// Applies a revision, and deletes the objects that it lacks unless they are to be kept.
    fn apply(&mut self, manifests: &str) {
        let mut objects: Vec<Value> = serde_saphyr::from_multiple(manifests).unwrap();
        for object in &mut objects {
            for annotation in ["meta.helm.sh/release-name", "meta.helm.sh/release-namespace"] {
                object["metadata"]["annotations"][annotation] = RELEASE.into();
            }
            self.fixture.cluster.apply(&object.to_string()).unwrap();
        }
        let name =
            |object: &Value| format!("{}/{}", object["kind"], object["metadata"]["name"]).replace('"', "");
        let previous = std::mem::replace(&mut self.objects, objects.iter().map(name).collect());
        for object in previous.difference(&self.objects) {
            let policy = r"--output=jsonpath={.metadata.annotations.helm\.sh/resource-policy}";
            let live =
                self.fixture.cluster.kubectl().args(["get", object, "--namespace=edge", policy]).output();
            if live.unwrap().stdout != b"keep" {
                self.fixture.kubectl(&["delete", object, "--namespace=edge", "--wait=false"]);
            }
        }
    }
}

impl Fixture {
    /// Removes the finalizers of a class, so that the controller must add its own again.
    pub(crate) fn remove_finalizers(&self, class: &str) {
        let patch = r#"--patch={"metadata": {"finalizers": null}}"#;
        self.kubectl(&["patch", "gatewayclass", class, "--type=merge", patch]);
    }

    async fn wait_for_finalizers(&self, class: &str, expected: &[&str]) {
        let classes = self.objects("v1", "GatewayClass", "");
        let what = format!("{class} has the finalizers {expected:?}");
        wait_for_async(&what, async || classes.get(class).await.unwrap().finalizers() == expected).await;
    }

    /// The uids of the Services of the two fleets, if they exist.
    async fn fleet_services(&self) -> [Option<String>; 2] {
        let services: Api<Service> = Api::namespaced(self.client.clone(), RELEASE);
        let uid = async |name| services.get_opt(name).await.unwrap().and_then(|service| service.uid());
        [uid("web-edge").await, uid("old-previous").await]
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_class_is_deleted_only_after_its_last_gateway() {
    let Some(mut fixture) = Fixture::start().await else { return };
    fixture.serve_site().await;
    fixture.wait_for_finalizers(CLASS, &[FINALIZER]).await;
    fixture.kubectl(&["delete", "gatewayclass", CLASS, "--wait=false"]);
    fixture.cluster.apply(&route("later", "later.example")).unwrap();
    fixture.accepted(SITE, "later").await;
    let classes = fixture.objects("v1", "GatewayClass", "");
    assert_eq!(classes.get(CLASS).await.unwrap().finalizers(), [FINALIZER]);
    fixture.kubectl(&["delete", "gateways", "--all", "--all-namespaces"]);
    wait_for_async("the class is deleted", async || classes.get_opt(CLASS).await.unwrap().is_none()).await;
}

/// The RBAC of 0.1.0 lacks the permission.
#[tokio::test(flavor = "multi_thread")]
async fn without_permission_for_the_finalizer_the_controller_warns_once_and_serves() {
    let Some(mut fixture) = Fixture::shared().await else { return };
    let roles: Api<ClusterRole> = Api::all(fixture.client.clone());
    let mut role = roles.get("portcullis").await.unwrap();
    role.rules.as_mut().unwrap().retain(|rule| rule.verbs != ["patch"]);
    roles.replace("portcullis", &PostParams::default(), &role).await.unwrap();
    fixture.start_controller();
    fixture.serve_site().await;
    let warning = "cannot add the finalizer, so deleting the class would stop its Gateways";
    wait_for_async(warning, async || fixture.log(CONTROLLER).contains(warning)).await;
    fixture.wait_for_finalizers(CLASS, &[]).await;

    let rbac = fs::read_to_string(portcullis_testkit::workspace::root().join("deploy/rbac.yaml")).unwrap();
    fixture.cluster.apply(&rbac).unwrap();
    fixture.wait_for_finalizers(CLASS, &[FINALIZER]).await;
    assert_eq!(fixture.log(CONTROLLER).matches(warning).count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn fleets_survive_upgrades_and_a_rollback_and_an_uninstallation_is_clean() {
    let Some(fixture) = Fixture::with_networking("upgrades", Networking::default()).await else { return };
    fixture.install_crds(&["envoyproxies"]);
    fixture.kubectl(&["delete", "gatewayclass", CLASS]); // the chart's default name
    fixture.kubectl(&["create", "namespace", RELEASE]);
    let mut release = Release { fixture: &fixture, objects: BTreeSet::new() };
    let first = release.upgrade(&values()).unwrap();
    fixture.cluster.apply(GATEWAYS).unwrap();
    let fleets = wait_for_async("both fleets exist", async || {
        Some(fixture.fleet_services().await).filter(|uids| uids.iter().all(Option::is_some))
    })
    .await;
    assert_forgotten_values_are_refused(&mut release);
    assert_a_new_controller_name_is_refused(&mut release);

    // A class that leaves the release stays in the cluster, and is still served.
    release
        .upgrade(&(values().replace(NAME, "") + "allowDisruptiveUpgrade: true\npodLabels: {a: b}"))
        .unwrap();
    assert_is_reconciled_with(&fixture, &fleets).await;
    release.upgrade(&values().replace(NAME, "")).unwrap();
    release.apply(&first);
    assert_is_reconciled_with(&fixture, &fleets).await;

    // The steps of docs/start/helm.md.
    fixture.kubectl(&["delete", "gateways", "--all", "--namespace=edge"]);
    fixture.kubectl(&["delete", "gatewayclass", RELEASE, CLASS, "previous", "--timeout=60s"]);
    release.objects.remove("GatewayClass/edge");
    release.apply("");
    let kinds = "deployments,services,serviceaccounts,clusterroles,clusterrolebindings,gatewayclasses";
    wait_for_async("nothing is left", async || {
        let listed =
            fixture.cluster.kubectl().args(["get", kinds, "--namespace=edge", "--output=name"]).output();
        let listed = String::from_utf8(listed.unwrap().stdout).unwrap();
        let left: Vec<_> =
            listed.lines().filter(|name| name.contains(RELEASE) || name.contains("previous")).collect();
        (!listed.is_empty() && left.is_empty()).then_some(()).ok_or(left.join(" "))
    })
    .await;
}

fn assert_forgotten_values_are_refused(release: &mut Release<'_>) {
    for (forgotten, expected) in [
        (ENGINE, "GatewayClass edge has Gateways and would no longer be served"),
        (FOREIGN, "GatewayClass previous has Gateways and would no longer be served"),
        (NAME, "GatewayClass edge has Gateways and would be dropped from the release"),
        (PARAMETERS, "GatewayClass edge has Gateways and would lose its parameters"),
    ] {
        match release.upgrade(&values().replace(forgotten, "")) {
            Err(Error::Exit { said, .. }) => assert!(said.contains(expected), "{forgotten}: {said}"),
            other => panic!("{forgotten}: {other:?}"),
        }
    }
}

fn assert_a_new_controller_name_is_refused(release: &mut Release<'_>) {
    for (allowance, expected) in [
        ("", "GatewayClass edge has Gateways and would no longer be served"),
        (
            "allowDisruptiveUpgrade: true",
            "GatewayClass edge has the controllerName portcullis.dev/gateway-controller",
        ),
    ] {
        match release.upgrade(&format!("{}ownControllerName: example.com/edge\n{allowance}", values())) {
            Err(Error::Exit { said, .. }) => assert!(said.contains(expected), "{said}"),
            other => panic!("{expected}: {other:?}"),
        }
    }
}

/// Asserts that the leader has seen the class, by the finalizer that it restores, and has kept these fleets.
async fn assert_is_reconciled_with(fixture: &Fixture, fleets: &[Option<String>; 2]) {
    fixture.remove_finalizers(RELEASE);
    fixture.wait_for_finalizers(RELEASE, &[FINALIZER]).await;
    assert_eq!(fixture.fleet_services().await, *fleets);
}
