//! The Services of Gateways and XBackends, against a mock API server.

use std::time::Duration;

use portcullis_api::{Object, admit};
use portcullis_store::{Change, Report};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::*;
use crate::mock::Cluster;
use crate::requests;

const OUR_CONTROLLER: &str = "portcullis.dev/gateway-controller";

struct Fixture {
    cluster: Cluster,
    store: Store,
    leading: watch::Sender<bool>,
    writer: ServiceWriter,
}

impl Fixture {
    fn new() -> Fixture {
        let cluster = Cluster::default();
        let (leading, leading_receiver) = watch::channel(true);
        let writer = ServiceWriter::new(cluster.client(), vec![OUR_CONTROLLER.into()], leading_receiver);
        let mut fixture = Fixture { cluster, store: Store::new(), leading, writer };
        for (name, controller) in [("portcullis", OUR_CONTROLLER), ("theirs", "example.com/other")] {
            fixture.put(&json!({
                "apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass",
                "metadata": {"name": name}, "spec": {"controllerName": controller},
            }));
        }
        fixture.store.apply([Change::Report(Report::DefaultAddresses(
            ["10.0.0.9".parse().unwrap(), "fd00::9".parse().unwrap(), "127.0.0.1".parse().unwrap()].into(),
        ))]);
        fixture
    }

    fn put(&mut self, object: &Value) {
        self.cluster.restore(object);
        self.cache(object);
    }

    fn cache(&mut self, object: &Value) -> ChangeSet {
        let admitted = admit(object.clone());
        self.store.apply([Change::Put(admitted.object.unwrap())])
    }

    fn gateway(&mut self, name: &str, class: &str, infrastructure: &Value) {
        self.put(&json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway",
            "metadata": {"name": name, "namespace": "n", "uid": format!("gateway {name}")},
            "spec": {
                "gatewayClassName": class, "infrastructure": infrastructure,
                "listeners": [
                    {"name": "a", "port": 80, "protocol": "HTTP", "hostname": "a.test"},
                    {"name": "b", "port": 80, "protocol": "HTTP", "hostname": "b.test"},
                    {"name": "q", "port": 443, "protocol": "microgateway.airlock.com/http3", "tls": {"certificateRefs": [{"name": "c"}]}},
                ],
            },
        }));
    }

    /// Reconciles, feeds the results back as a watch would, and returns the new writes. Every ListenerSet counts as
    /// accepted, except one named `refused`.
    async fn settle(&mut self) -> Vec<String> {
        let before = self.cluster.writes().len();
        for _ in 0..3 {
            self.writer.reconcile(&ServiceInputs::new(&self.store, &|set| &*set.name != "refused"));
            sleep(Duration::from_secs(1)).await;
            self.sync_store();
        }
        self.cluster.writes().split_off(before)
    }

    /// Copies the mock's Services and EndpointSlices into the store, as a watch would.
    fn sync_store(&mut self) -> ChangeSet {
        let mut changes = ChangeSet::default();
        for kind in [Kind::Service, Kind::EndpointSlice] {
            let known = self.store.list(kind).map(Object::key);
            let removed: Vec<Change> =
                known.filter(|key| self.observed(key).is_none()).map(Change::Remove).collect();
            changes.merge(self.store.apply(removed));
            let prefix = requests::path(&ObjectKey::new(kind, "n", ""), "v1");
            for mut object in self.cluster.with_prefix(&prefix) {
                object["metadata"].as_object_mut().unwrap().remove("resourceVersion");
                changes.merge(self.cache(&object));
            }
        }
        changes
    }

    fn observed(&self, key: &ObjectKey) -> Option<Value> {
        self.cluster.object(&requests::path(key, "v1"))
    }

    fn service(&self, name: &str) -> Option<Value> {
        self.observed(&ObjectKey::new(Kind::Service, "n", name))
    }
}

const SERVICE: &str = "/api/v1/namespaces/n/services/web-portcullis";
const SLICES: &str = "/apis/discovery.k8s.io/v1/namespaces/n/endpointslices/web-portcullis";

#[tokio::test(start_paused = true)]
async fn a_gateway_has_a_service_and_slices_and_they_are_written_once() {
    let mut fixture = Fixture::new();
    fixture.gateway("web", "portcullis", &json!({"labels": {"team": "edge"}, "annotations": {"a/b": "c"}}));
    let writes = fixture.settle().await;
    let apply = |path: &str| format!("PATCH {path}?fieldManager=portcullis");
    assert_eq!(writes, [apply(SERVICE), apply(&format!("{SLICES}-ipv4")), apply(&format!("{SLICES}-ipv6"))]);
    assert_eq!(fixture.settle().await, [""; 0]);
    let service = fixture.service("web-portcullis").unwrap();
    let labels = json!({
        "team": "edge", "app.kubernetes.io/managed-by": "portcullis",
        "gateway.networking.k8s.io/gateway-name": "web", "gateway.networking.k8s.io/gateway-class-name": "portcullis",
    });
    assert_eq!(service["metadata"]["labels"], labels);
    assert_eq!(service["metadata"]["annotations"]["a/b"], "c");
    assert_eq!(service["metadata"]["ownerReferences"][0]["uid"], "gateway web");
    assert_eq!(service["spec"].get("selector"), None);
    let ports =
        service["spec"]["ports"].as_array().unwrap().iter().map(|port| port["name"].as_str().unwrap());
    assert_eq!(ports.collect::<Vec<_>>(), ["tcp-80", "tcp-443", "udp-443"]);
    let slice = fixture.cluster.object(&format!("{SLICES}-ipv4")).unwrap();
    assert_eq!(slice["endpoints"], json!([{"addresses": ["10.0.0.9"], "conditions": {"ready": true}}]));
    assert_eq!(slice["metadata"]["labels"]["kubernetes.io/service-name"], "web-portcullis");
}

#[tokio::test(start_paused = true)]
async fn a_port_with_http3_from_a_policy_is_exposed_for_udp_too() {
    let mut fixture = Fixture::new();
    fixture.gateway("web", "portcullis", &json!({"labels": {"team": "edge"}}));
    fixture.writer.reconcile(&ServiceInputs::new(&fixture.store, &|_| true).http3_ports(&|_| vec![80]));
    sleep(Duration::from_secs(1)).await;
    let service = fixture.service("web-portcullis").unwrap();
    let ports =
        service["spec"]["ports"].as_array().unwrap().iter().map(|port| port["name"].as_str().unwrap());
    assert_eq!(ports.collect::<Vec<_>>(), ["tcp-80", "udp-80", "tcp-443", "udp-443"]);
}

#[tokio::test(start_paused = true)]
async fn a_restart_writes_nothing_and_drift_is_corrected() {
    let mut fixture = Fixture::new();
    fixture.gateway("web", "portcullis", &json!({"labels": {"team": "edge"}}));
    fixture.settle().await;
    fixture.writer = ServiceWriter::new(
        fixture.cluster.client(),
        vec![OUR_CONTROLLER.into()],
        fixture.leading.subscribe(),
    );
    assert_eq!(fixture.settle().await, [""; 0]);
    let mut changed = fixture.service("web-portcullis").unwrap();
    changed["metadata"]["labels"]["theirs"] = "stays".into();
    fixture.cluster.change(SERVICE, |object| *object = changed);
    let changes = fixture.sync_store();
    assert!(fixture.writer.is_affected_by(&changes), "even though the restarted writer has never written it");
    assert_eq!(fixture.settle().await, [""; 0], "other writers' labels are kept");
    fixture.cluster.change(SERVICE, |object| object["spec"]["ports"][0]["port"] = 81.into());
    fixture.sync_store();
    assert_eq!(fixture.settle().await, [format!("PATCH {SERVICE}?fieldManager=portcullis&force=true")]);
    fixture.gateway("web", "portcullis", &json!({}));
    assert_eq!(fixture.settle().await.len(), 3, "a label that is no longer wanted");
}

#[tokio::test(start_paused = true)]
async fn retries_stop_when_the_gateway_is_deleted() {
    let mut fixture = Fixture::new();
    fixture.cluster.fail_with(&[403; 50]);
    fixture.gateway("web", "portcullis", &json!({}));
    fixture.settle().await;
    let removed = Change::Remove(ObjectKey::new(Kind::Gateway, "n", "web"));
    let changes = fixture.store.apply([removed]);
    assert!(fixture.writer.is_affected_by(&changes));
    fixture.settle().await;
    let requests_before = fixture.cluster.requests().len();
    sleep(Duration::from_secs(600)).await;
    assert_eq!(fixture.cluster.requests().len(), requests_before);
}

/// Labels are not enough: only an owner reference to the Gateway makes it ours.
#[tokio::test(start_paused = true)]
async fn a_service_of_another_owner_is_never_modified() {
    let mut fixture = Fixture::new();
    let unowned_service = json!({
        "apiVersion": "v1", "kind": "Service", "spec": {"ports": [{"port": 1}]},
        "metadata": {"name": "web-portcullis", "namespace": "n", "labels": {"app.kubernetes.io/managed-by": "portcullis"}},
    });
    fixture.cluster.put(SERVICE, unowned_service);
    fixture.sync_store();
    fixture.gateway("web", "portcullis", &json!({}));
    let hashed = names::service("web", "portcullis").pop().unwrap();
    let writes = fixture.settle().await;
    assert_eq!(writes.iter().filter(|line| line.contains("/services/")).count(), 1);
    assert!(fixture.service(&hashed).is_some());
    assert_eq!(fixture.service("web-portcullis").unwrap()["spec"], json!({"ports": [{"port": 1}]}));
    assert_eq!(fixture.settle().await, [""; 0]);
}

/// The watch has not yet reported the other client's Service.
#[tokio::test(start_paused = true)]
async fn a_concurrently_created_service_is_not_taken_over() {
    let mut fixture = Fixture::new();
    fixture.gateway("web", "portcullis", &json!({}));
    fixture
        .cluster
        .put(SERVICE, json!({"metadata": {"name": "web-portcullis", "namespace": "n"}, "spec": {}}));
    fixture.writer.reconcile(&ServiceInputs::new(&fixture.store, &|_| true));
    sleep(Duration::from_secs(1)).await;
    assert!(!fixture.cluster.writes().iter().any(|line| line.contains("/services/")));
}

#[tokio::test(start_paused = true)]
async fn objects_are_deleted_when_the_gateway_leaves_our_class() {
    let mut fixture = Fixture::new();
    fixture.gateway("web", "portcullis", &json!({}));
    fixture.settle().await;
    fixture.gateway("web", "theirs", &json!({}));
    let writes = fixture.settle().await;
    assert_eq!(
        writes,
        [format!("DELETE {SERVICE}"), format!("DELETE {SLICES}-ipv4"), format!("DELETE {SLICES}-ipv6")]
    );
    assert_eq!(fixture.service("web-portcullis"), None);
}

#[tokio::test(start_paused = true)]
async fn neither_a_mistake_nor_a_gap_in_the_cache_costs_a_gateway_its_objects() {
    let mut fixture = Fixture::new();
    fixture.gateway("web", "portcullis", &json!({}));
    fixture.settle().await;
    let key = ObjectKey::new(Kind::Gateway, "n", "web");

    let mut without_listener = fixture.observed(&key).unwrap();
    without_listener["spec"]["listeners"] = json!([{"name": "a", "port": 80, "protocol": "http"}]);
    fixture.put(&without_listener);
    assert_eq!(fixture.settle().await, [""; 0]);
    fixture.gateway("web", "typo", &json!({}));
    assert_eq!(fixture.settle().await, [""; 0]);
    fixture.gateway("web", "portcullis", &json!({}));
    fixture.store.apply([Change::Remove(key.clone())]);
    assert_eq!(fixture.settle().await, [""; 0]);

    // The deletions are still proposed, and are carried out once they are confirmed.
    let path = requests::path(&key, "v1");
    fixture.cluster.change(&path, |gateway| gateway["spec"]["gatewayClassName"] = "theirs".into());
    sleep(Duration::from_secs(120)).await;
    assert_eq!(fixture.service("web-portcullis"), None);
}

#[tokio::test(start_paused = true)]
async fn ports_of_accepted_listener_sets_are_exposed() {
    let mut fixture = Fixture::new();
    fixture.gateway("web", "portcullis", &json!({}));
    for (name, port) in [("set", 81), ("refused", 82)] {
        fixture.put(&json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "ListenerSet",
            "metadata": {"name": name, "namespace": "n"},
            "spec": {"parentRef": {"name": "web"}, "listeners": [{"name": "x", "port": port, "protocol": "HTTP"}]},
        }));
    }
    fixture.settle().await;
    let service = fixture.service("web-portcullis").unwrap();
    let ports =
        service["spec"]["ports"].as_array().unwrap().iter().map(|port| port["port"].as_u64().unwrap());
    assert_eq!(ports.collect::<Vec<_>>(), [80, 81, 443, 443]);
}

#[tokio::test(start_paused = true)]
async fn only_the_leader_writes_and_failures_are_retried() {
    let mut fixture = Fixture::new();
    fixture.leading.send_replace(false);
    fixture.gateway("web", "portcullis", &json!({}));
    assert_eq!(fixture.settle().await, [""; 0]);
    fixture.leading.send_replace(true);
    fixture.cluster.fail_with(&[500, 500, 503, 500]);
    fixture.settle().await;
    assert!(fixture.service("web-portcullis").is_some());
}

#[tokio::test(start_paused = true)]
async fn a_deleted_service_is_created_again() {
    let mut fixture = Fixture::new();
    fixture.gateway("web", "portcullis", &json!({}));
    fixture.settle().await;
    let uid = fixture.service("web-portcullis").unwrap()["metadata"]["uid"].clone();
    requests::delete(&fixture.cluster.client(), SERVICE, uid.as_str().unwrap()).await.unwrap();
    fixture.sync_store();
    assert_eq!(fixture.settle().await, [format!("PATCH {SERVICE}?fieldManager=portcullis")]);
}

#[tokio::test(start_paused = true)]
async fn each_controller_has_its_own_service_for_an_xbackend_from_its_first_use() {
    let mut fixture = Fixture::new();
    fixture.put(&json!({
        "apiVersion": "gateway.networking.x-k8s.io/v1alpha1", "kind": "XBackend",
        "metadata": {"name": "1.shop", "namespace": "n", "uid": "u1"},
        "spec": {"type": "EndpointSelector", "endpointSelector": {"matchLabels": {"app": "shop"}}, "port": {"number": 80}},
    }));
    let mut writers = ["example.com/a", "example.com/b"].map(|name| {
        XBackendServiceWriter::new(fixture.cluster.client(), name.into(), fixture.leading.subscribe())
    });
    for (uses, expected) in [
        ([false, false], &[][..]),
        ([false, true], &["example.com/b"]),
        ([true, false], &["example.com/a", "example.com/b"]),
    ] {
        for (writer, is_used) in writers.iter_mut().zip(uses) {
            writer.update(&fixture.store, &|_| is_used);
        }
        fixture.settle().await;
        let services = fixture.cluster.with_prefix("/api/v1/namespaces/n/services/xbackend-1-shop-");
        let mut controllers: Vec<&str> = (services.iter())
            .map(|service| service["metadata"]["annotations"]["portcullis.dev/controller"].as_str().unwrap())
            .collect();
        controllers.sort_unstable();
        assert_eq!(controllers, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn an_installation_deletes_only_the_services_that_it_created() {
    let mut fixture = Fixture::new();
    fixture.put(&json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass",
        "metadata": {"name": "internal"}, "spec": {"controllerName": "example.com/internal"},
    }));
    fixture.gateway("web", "portcullis", &json!({}));
    fixture.gateway("wiki", "internal", &json!({}));
    let settle_as = async |fixture: &mut Fixture, name: &str| {
        fixture.writer =
            ServiceWriter::new(fixture.cluster.client(), vec![name.into()], fixture.leading.subscribe());
        fixture.settle().await;
        ["web-portcullis", "wiki-internal"].map(|service| fixture.service(service).is_some())
    };
    assert_eq!(settle_as(&mut fixture, OUR_CONTROLLER).await, [true, false]);
    assert_eq!(settle_as(&mut fixture, "example.com/internal").await, [true, true]);
    assert_eq!(settle_as(&mut fixture, OUR_CONTROLLER).await, [true, true]);
    fixture.gateway("wiki", "theirs", &json!({}));
    assert_eq!(settle_as(&mut fixture, "example.com/internal").await, [true, false]);
}
