//! A Gateway's objects after a restore from a backup, a recreation, a deleted Secret, and a switch to autoscaling.

use futures::StreamExt;
use k8s_openapi::api::{
    apps::v1::Deployment,
    autoscaling::v2::HorizontalPodAutoscaler,
    core::v1::{Secret, Service},
};
use kube::{
    Api, ResourceExt,
    api::{WatchEvent, WatchParams},
};
use portcullis_cluster_testing::controller::CLASS;
use portcullis_testkit::wait_for_async;
use serde_json::{Value, json};

use crate::controller::{
    envoy_pods::{envoy_proxy, gateway},
    fixture::{CONTROLLER, Fixture, condition, condition_status, status},
    site::SITE,
};

const NAME: &str = "web-portcullis";
const SECRET: &str = "web-portcullis-xds";
const SELECTOR: &str = "--selector=gateway.networking.k8s.io/gateway-name=web";

/// The Gateway `web`, with a listener on each of these ports.
fn gateway_on(ports: &[u16]) -> String {
    let listener = |port: &u16| json!({"name": format!("p{port}"), "protocol": "HTTP", "port": port});
    let spec =
        json!({"gatewayClassName": CLASS, "listeners": ports.iter().map(listener).collect::<Vec<_>>()});
    let metadata = json!({"namespace": SITE, "name": "web"});
    json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway", "metadata": metadata, "spec": spec})
        .to_string()
}

impl Fixture {
    /// The objects of these kinds that belong to the Gateway `web`.
    fn objects_of_web(&self, kinds: &str) -> Vec<Value> {
        let arguments = ["get", kinds, "--namespace", SITE, SELECTOR, "--output=json"];
        let output = self.cluster.kubectl().args(arguments).output().unwrap();
        let list: Value = serde_json::from_slice(&output.stdout).unwrap();
        list["items"].as_array().unwrap().clone()
    }

    /// Sets the finalizers of the Gateway's object of this kind.
    fn set_finalizers(&self, kind: &str, finalizers: &Value) {
        let patch = format!("--patch={}", json!({"metadata": {"finalizers": finalizers}}));
        self.kubectl(&["patch", kind, NAME, "--namespace", SITE, "--type=merge", &patch]);
    }

    /// Deletes the Gateway and its objects, and creates them again as a backup tool would. No controller may run.
    async fn restore_from_backup(&self, kinds: &str) {
        let backup = self.objects_of_web(kinds);
        self.kubectl(&["delete", "gateway/web", "--namespace", SITE]);
        wait_for_async("its objects are collected", async || self.objects_of_web(kinds).is_empty()).await;
        for mut object in backup {
            let metadata = &object["metadata"];
            object["metadata"] = json!({
                "namespace": SITE, "name": metadata["name"], "labels": metadata["labels"],
                "annotations": metadata["annotations"],
            });
            object.as_object_mut().unwrap().remove("status");
            // A Service's cluster IP and node ports are released a moment after it is deleted.
            let object = object.to_string();
            wait_for_async("it is restored", async || self.cluster.apply(&object).is_ok()).await;
        }
        self.cluster.apply(&gateway_on(&[80, 81])).unwrap();
    }

    /// The objects get the new Gateway as their owner and keep their uids, and a restored port can be removed.
    async fn assert_adopted(&self, kinds: &str, restored: &[Value]) {
        let owner = self.objects("v1", "Gateway", SITE).get("web").await.unwrap().uid().unwrap();
        let has_owner = |object: &Value| object["metadata"]["ownerReferences"][0]["uid"] == owner;
        wait_for_async("all are adopted", async || self.objects_of_web(kinds).iter().all(has_owner)).await;
        let uids = |objects: &[Value]| -> Vec<Value> {
            objects.iter().map(|object| object["metadata"]["uid"].clone()).collect()
        };
        assert_eq!(uids(&self.objects_of_web(kinds)), uids(restored));

        self.cluster.apply(&gateway_on(&[80])).unwrap();
        let services: Api<Service> = Api::namespaced(self.client.clone(), SITE);
        let ports = async || services.get(NAME).await.unwrap().spec.unwrap().ports.unwrap().len();
        wait_for_async("the second port is removed", async || ports().await == 1).await;
        self.address(SITE, "web").await;
    }

    /// Deletes a Secret, and waits until it is back.
    async fn assert_secret_returns(&self, namespace: &str, name: &str) {
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), namespace);
        self.kubectl(&["delete", "secret", name, "--namespace", namespace, "--wait=false"]);
        wait_for_async("the Secret is back", async || secrets.get_opt(name).await.unwrap()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_fleet_is_adopted_and_deleted_secrets_return() {
    let Some(mut fixture) = Fixture::start_fleets("native").await else { return };
    fixture.cluster.apply(&gateway_on(&[80, 81])).unwrap();
    fixture.address(SITE, "web").await;
    fixture.assert_secret_returns(SITE, SECRET).await;

    assert!(fixture.cluster.terminate(CONTROLLER));
    let kinds = "services,deployments,serviceaccounts";
    fixture.restore_from_backup(&format!("{kinds},secrets")).await;
    let restored = fixture.objects_of_web(kinds);
    fixture.start_controller_in_fleet_mode("native");
    fixture.assert_adopted(kinds, &restored).await;

    // A new CA has the restored Secret renewed.
    let secrets: Api<Secret> = Api::namespaced(fixture.client.clone(), SITE);
    let before = secrets.get(SECRET).await.unwrap().data;
    fixture.assert_secret_returns("portcullis", "portcullis-xds").await;
    wait_for_async("it is renewed", async || secrets.get(SECRET).await.unwrap().data != before).await;

    // Objects that are orphaned on purpose are not adopted by the Gateway that is being deleted.
    fixture.kubectl(&["delete", "gateway/web", "--namespace", SITE, "--cascade=orphan"]);
    let orphans = fixture.objects_of_web(kinds);
    let owners: Vec<&Value> = orphans.iter().map(|object| &object["metadata"]["ownerReferences"]).collect();
    assert_eq!(owners, [&Value::Null; 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recreated_gateway_never_shows_the_address_of_the_deleted_one() {
    let Some(fixture) = Fixture::start_fleets("native").await else { return };
    fixture.cluster.apply(&gateway_on(&[80])).unwrap();
    fixture.address(SITE, "web").await;

    // The finalizer keeps the old Service, so the new Gateway cannot get one yet.
    fixture.set_finalizers("service", &json!(["example.com/keep"]));

    // The controller learns of the deletion and the creation at once, as a busy one does.
    fixture.cluster.pause(CONTROLLER);
    fixture.kubectl(&["delete", "gateway/web", "--namespace", SITE]);
    fixture.cluster.apply(&gateway_on(&[80])).unwrap();
    let gateways = fixture.objects("v1", "Gateway", SITE);
    let since = gateways.get("web").await.unwrap().resource_version().unwrap();
    let mut events = gateways.watch(&WatchParams::default(), &since).await.unwrap().boxed();
    fixture.cluster.resume(CONTROLLER);

    loop {
        let WatchEvent::Modified(gateway) = events.next().await.unwrap().unwrap() else { continue };
        assert_eq!(status(&gateway)["addresses"], Value::Null);
        if condition_status(status(&gateway), "Programmed") == Some("False") {
            break;
        }
    }

    fixture.set_finalizers("service", &Value::Null);
    let address = fixture.address(SITE, "web").await;
    assert_eq!(fixture.objects_of_web("services")[0]["status"]["loadBalancer"]["ingress"][0]["ip"], address);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recreated_gateway_is_not_programmed_by_the_pods_of_the_deleted_one() {
    let Some(fixture) = Fixture::start_fleets("native").await else { return };
    fixture.cluster.apply(&gateway_on(&[80])).unwrap();
    fixture.address(SITE, "web").await;

    // The finalizer keeps the old Deployment, and so its pods stay connected.
    fixture.set_finalizers("deployment", &json!(["example.com/keep"]));
    fixture.kubectl(&["delete", "gateway/web", "--namespace", SITE]);
    fixture.cluster.apply(&gateway_on(&[80])).unwrap();
    let has_address = |status: &Value| !status["addresses"].is_null();
    let gateway = fixture.wait_for_status("Gateway", SITE, "web", "given an address", has_address).await;
    let programmed = condition(status(&gateway), "Programmed").unwrap();
    assert_eq!([&programmed["status"], &programmed["reason"]], ["False", "Pending"]);

    fixture.set_finalizers("deployment", &Value::Null);
    let is_programmed = |status: &Value| condition_status(status, "Programmed") == Some("True");
    fixture.wait_for_status("Gateway", SITE, "web", "programmed", is_programmed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_restored_service_of_an_embedded_gateway_is_adopted() {
    let Some(mut fixture) = Fixture::start().await else { return };
    fixture.serve_site().await;
    fixture.cluster.apply(&gateway_on(&[80, 81])).unwrap();
    let kinds = "services,endpointslices";
    let has_both_ports = async || fixture.objects_of_web("services")[0]["spec"]["ports"][1]["port"] == 81;
    wait_for_async("the Service has both ports", has_both_ports).await;

    assert!(fixture.cluster.terminate(CONTROLLER));
    fixture.restore_from_backup(kinds).await;
    let restored = fixture.objects_of_web(kinds);
    fixture.start_controller();
    fixture.assert_adopted(kinds, &restored).await;
}

/// The cluster has no metrics, so the autoscaler itself leaves the replicas as they are. No node matches the pods.
#[tokio::test(flavor = "multi_thread")]
async fn switching_autoscaling_on_and_off_removes_no_pod() {
    let Some(fixture) = Fixture::start_fleets("native").await else { return };
    let settings = |replicas: &str, autoscaler: &str| {
        let deployment =
            format!("{autoscaler} envoyDeployment: {{{replicas} pod: {{nodeSelector: {{a: b}}}}}}");
        envoy_proxy(1).replace("envoyDeployment: {replicas: 2}", &deployment)
    };
    fixture.cluster.apply(&[settings("replicas: 4,", ""), gateway(CLASS, "web")].join("---\n")).unwrap();
    let deployments = fixture.deployments();
    let first = wait_for_async("it is deployed", async || deployments.get_opt(NAME).await.unwrap()).await;

    let autoscalers: Api<HorizontalPodAutoscaler> = Api::namespaced(fixture.client.clone(), SITE);
    fixture.cluster.apply(&settings("", "envoyHpa: {minReplicas: 3, maxReplicas: 9},")).unwrap();
    wait_for_async("it has an autoscaler", async || autoscalers.get_opt(NAME).await.unwrap()).await;
    fixture.cluster.apply(&settings("", "")).unwrap();
    wait_for_async("it has none", async || autoscalers.get_opt(NAME).await.unwrap().is_none()).await;

    // Every version of the Deployment since the first.
    let last = deployments.get(NAME).await.unwrap();
    let since = first.resource_version().unwrap();
    let mut events = deployments.watch(&WatchParams::default(), &since).await.unwrap().boxed();
    loop {
        let event: WatchEvent<Deployment> = events.next().await.unwrap().unwrap();
        let WatchEvent::Modified(deployment) = event else { continue };
        assert_eq!(deployment.spec.replicas, Some(4));
        if deployment.metadata.resource_version == last.metadata.resource_version {
            return;
        }
    }
}
