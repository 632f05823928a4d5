//! A mistake in a Gateway stops it, but costs it neither its Service nor its address. Nor does a failed read.

use k8s_openapi::api::core::v1::Service;
use kube::Api;
use portcullis_cluster_testing::controller::{CLASS, ENVOY_CLASS};
use portcullis_cluster_testing::relay::{ApiRelay, KindFault};
use portcullis_testkit::wait_for_async;
use serde_json::{Value, json};

use crate::controller::{
    client::get,
    fixture::{CONTROLLER, Fixture, condition_status, status},
    site::{BYSTANDER, FOREIGN_CLASS, SITE, route, service},
};

/// The Gateway `web`, with these fields in place of the correct ones.
fn gateway(class: &str, changes: &Value) -> String {
    let mut spec =
        json!({"gatewayClassName": class, "listeners": [{"name": "http", "protocol": "HTTP", "port": 80}]});
    spec.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    let metadata = json!({"namespace": SITE, "name": "web"});
    json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway", "metadata": metadata, "spec": spec})
        .to_string()
}

fn mistakes() -> [Value; 4] {
    let missing = json!({"group": "gateway.envoyproxy.io", "kind": "EnvoyProxy", "name": "missing"});
    let listener = |name: &str| json!({"name": name, "protocol": "HTTP", "port": 80});
    [
        json!({"listeners": [{"name": "http", "protocol": "http", "port": 80}]}),
        json!({"infrastructure": {"parametersRef": missing}}),
        json!({"gatewayClassName": "typo"}),
        // Only our admission rejects this, once the CRD no longer does.
        json!({"listeners": [listener("http"), listener("same")]}),
    ]
}

impl Fixture {
    async fn service_uid(&self, class: &str) -> Option<String> {
        let services: Api<Service> = Api::namespaced(self.client.clone(), SITE);
        services.get_opt(&format!("web-{class}")).await.unwrap()?.metadata.uid
    }

    /// Lets the API server store Gateways whose listeners collide, as an older CRD might.
    fn relax_the_crd(&self) {
        let path = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/listeners";
        let patch = json!([{"op": "remove", "path": format!("{path}/x-kubernetes-validations")}]).to_string();
        self.kubectl(&["patch", "crd/gateways.gateway.networking.k8s.io", "--type=json", "--patch", &patch]);
    }

    /// Makes and corrects each mistake. `meanwhile` runs while the Gateway is wrong.
    async fn assert_mistakes_cost_nothing(&mut self, class: &str, meanwhile: fn(&mut Fixture)) {
        let address = self.address(SITE, "web").await;
        let uid = self.service_uid(class).await;
        let is_served = async || matches!(get(&address, BYSTANDER, "/").await, Ok((200, _)));
        wait_for_async("it is served", async || is_served().await).await;
        for mistake in mistakes() {
            let wrong = gateway(class, &mistake);
            wait_for_async("the API server accepts it", async || self.cluster.apply(&wrong).is_ok()).await;
            let is_stopped = |status: &Value| condition_status(status, "Programmed") != Some("True");
            let stopped = self.wait_for_status("Gateway", SITE, "web", "stopped", is_stopped).await;
            assert_eq!(status(&stopped)["addresses"][0]["value"], address, "{mistake}");
            wait_for_async("the port is closed", async || get(&address, BYSTANDER, "/").await.is_err()).await;
            meanwhile(self);

            self.cluster.apply(&gateway(class, &json!({}))).unwrap();
            assert_eq!(self.address(SITE, "web").await, address, "{mistake}");
            wait_for_async("it is served again", async || is_served().await).await;
            assert_eq!(self.service_uid(class).await, uid, "{mistake}");
        }
        assert!(!self.log(CONTROLLER).contains("deleted an object"));
    }

    async fn assert_another_controllers_class_releases_both(&self, class: &str) {
        self.cluster.apply(FOREIGN_CLASS).unwrap();
        self.cluster.apply(&gateway("foreign", &json!({}))).unwrap();
        wait_for_async("the Service is deleted", async || self.service_uid(class).await.is_none()).await;
        self.wait_for_status("Gateway", SITE, "web", "without address", |status| {
            status["addresses"].is_null()
        })
        .await;
        let parts = ["deleted an object", "Service", "GatewayClass foreign belongs to example.com/foreign"];
        let is_logged = |line: &str| parts.iter().all(|part| line.contains(part));
        wait_for_async("the deletion is logged", async || self.log(CONTROLLER).lines().any(is_logged)).await;
    }
}

async fn assert_a_fleet_survives_mistakes(engine: &str, class: &str) {
    let Some(fixture) = Fixture::dedicated(&format!("{engine}-mistakes"), Default::default()).await else {
        return;
    };
    fixture.relax_the_crd();
    let mut fixture = fixture.with_fleets(engine);
    let backend = service("echo", fixture.cluster.network().address(), 3000);
    fixture.cluster.apply(&[backend, route("bystander", BYSTANDER)].join("---\n")).unwrap();
    fixture.cluster.apply(&gateway(class, &json!({}))).unwrap();
    fixture.assert_mistakes_cost_nothing(class, |_| {}).await;
    fixture.assert_another_controllers_class_releases_both(class).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_native_fleet_stops_serving_and_keeps_its_address() {
    assert_a_fleet_survives_mistakes("native", CLASS).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_envoy_fleet_stops_serving_and_keeps_its_address() {
    assert_a_fleet_survives_mistakes("envoy", ENVOY_CLASS).await;
}

/// A restarted controller knows the allocation only from the statuses.
#[tokio::test(flavor = "multi_thread")]
async fn an_embedded_gateway_keeps_its_address_across_restarts_and_new_gateways() {
    let Some(mut fixture) = Fixture::start_dedicated("embedded-mistakes").await else { return };
    fixture.relax_the_crd();
    fixture.serve_site().await;
    let restart_with_a_rival = |fixture: &mut Fixture| {
        assert!(fixture.cluster.terminate(CONTROLLER));
        fixture.kubectl(&["delete", "gateway/rival", "--namespace", SITE, "--ignore-not-found"]);
        fixture.cluster.apply(&gateway(CLASS, &json!({})).replace("\"web\"", "\"rival\"")).unwrap();
        fixture.start_controller();
        fixture.cluster.wait(&["gateway/rival", "--namespace", SITE], "condition=Programmed").unwrap();
    };
    fixture.assert_mistakes_cost_nothing(CLASS, restart_with_a_rival).await;
    fixture.assert_another_controllers_class_releases_both(CLASS).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_published_service_that_cannot_be_read_withdraws_no_address() {
    let Some(mut fixture) = Fixture::start_dedicated("unread-service").await else { return };
    fixture.serve_site().await;
    fixture.kubectl(&["create", "service", "nodeport", "front", "--tcp=80", "--namespace", SITE]);
    let node = fixture.cluster.network().address().to_string();
    let relay = ApiRelay::start(&fixture.cluster, "relay", &fixture.kubeconfig).await.unwrap();
    let restart = |fixture: &mut Fixture| {
        assert!(fixture.cluster.terminate(CONTROLLER));
        let mut command = fixture.cluster.network().command(&fixture.program);
        command.args(["controller", &format!("--publish-service={SITE}/front"), "--node-address", &node]);
        fixture.cluster.run(CONTROLLER, command.arg("--kubeconfig").arg(relay.kubeconfig())).unwrap();
    };
    restart(&mut fixture);
    let has_address = |status: &Value| status["addresses"][0]["value"] == node.as_str();
    fixture.wait_for_status("Gateway", SITE, "web", "at the node's address", has_address).await;

    relay.set_fault("services/front", Some(KindFault::Unavailable));
    restart(&mut fixture);
    // The second route's status is written after all those of the first resolution.
    for name in ["one", "two"] {
        fixture.cluster.apply(&route(name, &format!("{name}.example"))).unwrap();
        fixture.accepted(SITE, name).await;
    }
    wait_for_async("it is served", async || matches!(get(&node, "two.example", "/").await, Ok((200, _))))
        .await;
    let gateway = fixture.objects("v1", "Gateway", SITE).get("web").await.unwrap();
    assert_eq!(status(&gateway)["addresses"][0]["value"], node);
    assert_eq!(status(&gateway)["listeners"][0]["attachedRoutes"], 1);

    relay.set_fault("services/front", None);
    fixture.wait_for_attached_routes(3).await;
    assert_eq!(fixture.address(SITE, "web").await, node);
}
