//! The status writer against a mock API server: what it writes, how often, and what it leaves alone.

use std::time::Duration;

use portcullis_api::Kind;
use serde_json::{Value, json};

use super::*;
use crate::ObservedObject;
use crate::mock::Cluster;

const OUR_CONTROLLER: &str = "portcullis.dev/gateway-controller";

fn route(name: &str) -> ObjectKey {
    ObjectKey::new(Kind::HttpRoute, "default", name)
}

fn path(key: &ObjectKey) -> String {
    crate::requests::path(key, "v1")
}

fn put(cluster: &Cluster, key: &ObjectKey) {
    let metadata = json!({"name": *key.name, "namespace": *key.namespace, "generation": 1});
    cluster.put(&path(key), json!({"metadata": metadata, "spec": {}}));
}

/// The observation that a watch would produce for an object.
fn observation(cluster: &Cluster, key: &ObjectKey) -> Observation {
    let observed = cluster.object(&path(key)).map(|object| ObservedObject {
        version: "v1",
        uid: object["metadata"]["uid"].as_str().unwrap().into(),
        resource_version: object["metadata"]["resourceVersion"].as_str().unwrap().into(),
        generation: object["metadata"]["generation"].as_i64().unwrap(),
        status: object.get("status").map(PackedJson::new),
    });
    Observation { key: key.clone(), held: observed }
}

fn entry(controller: &str, accepted: &str) -> Value {
    let condition = json!({
        "type": "Accepted", "status": accepted, "reason": "Accepted", "message": "", "observedGeneration": 1,
    });
    json!({"parentRef": {"name": "gw"}, "controllerName": controller, "conditions": [condition]})
}

fn desired(accepted: &str) -> Option<PackedJson> {
    Some(PackedJson::new(&json!({"parents": [entry(OUR_CONTROLLER, accepted)]})))
}

struct Fixture {
    cluster: Cluster,
    writer: StatusWriter,
    leading: watch::Sender<bool>,
}

impl Fixture {
    fn new(cluster: &Cluster, is_leader: bool) -> Fixture {
        let (leading, leading_receiver) = watch::channel(is_leader);
        let writer = StatusWriter::start(cluster.client(), vec![OUR_CONTROLLER.into()], leading_receiver);
        Fixture { cluster: cluster.clone(), writer, leading }
    }

    fn observe(&self, key: &ObjectKey) {
        self.writer.observe(vec![observation(&self.cluster, key)]);
    }

    fn set_desired(&self, key: &ObjectKey, status: Option<PackedJson>) {
        self.writer.set_desired(vec![(key.clone(), status)]);
    }

    /// Waits, in virtual time, until the writer is idle.
    async fn settled(&self) -> WriteCounts {
        tokio::time::sleep(Duration::from_millis(1)).await;
        *self.writer.counts().wait_for(|counts| counts.pending == 0).await.unwrap()
    }

    fn accepted(&self, key: &ObjectKey) -> Value {
        let object = self.cluster.object(&path(key)).unwrap();
        object["status"]["parents"][0]["conditions"][0]["status"].clone()
    }
}

#[tokio::test(start_paused = true)]
async fn a_status_is_written_once_and_a_restart_writes_nothing() {
    let (cluster, key) = (Cluster::default(), route("r"));
    put(&cluster, &key);
    for _ in 0..2 {
        let fixture = Fixture::new(&cluster, true);
        fixture.observe(&key);
        fixture.set_desired(&key, desired("True"));
        fixture.settled().await;
        fixture.observe(&key);
        fixture.settled().await;
        assert_eq!(fixture.accepted(&key), "True");
    }
    assert_eq!(cluster.requests(), [format!("PUT {}/status?fieldManager=portcullis", path(&key))]);
}

/// The second edit reaches the API server before the watch reports it.
#[tokio::test(start_paused = true)]
async fn writing_the_status_of_an_ingress_changes_nothing_else() {
    let cluster = Cluster::default();
    let key = ObjectKey::new(Kind::Ingress, "default", "shop");
    let metadata = json!({
        "name": "shop", "namespace": "default", "generation": 1,
        "annotations": {"nginx.ingress.kubernetes.io/whitelist-source-range": "10.0.0.0/8"},
        "finalizers": ["example.com/keep"], "ownerReferences": [{"uid": "owner"}],
    });
    cluster.put(&path(&key), json!({"metadata": metadata, "spec": {"ingressClassName": "nginx"}}));
    let fixture = Fixture::new(&cluster, true);
    fixture.observe(&key);
    for address in ["192.0.2.10", "192.0.2.11"] {
        let mut expected = cluster.object(&path(&key)).unwrap();
        expected["status"] = json!({"loadBalancer": {"ingress": [{"ip": address}]}});
        fixture.set_desired(&key, Some(PackedJson::new(&expected["status"])));
        fixture.settled().await;
        let written = cluster.object(&path(&key)).unwrap();
        expected["metadata"]["resourceVersion"] = written["metadata"]["resourceVersion"].clone();
        assert_eq!(written, expected);
        cluster.change(&path(&key), |object| object["metadata"]["labels"] = json!({"team": "shop"}));
    }
}

#[tokio::test(start_paused = true)]
async fn nothing_is_written_before_a_desired_status_is_set() {
    let (cluster, key) = (Cluster::default(), route("r"));
    put(&cluster, &key);
    let fixture = Fixture::new(&cluster, true);
    fixture.observe(&key);
    fixture.settled().await;
    assert_eq!(cluster.requests(), [""; 0]);
}

/// Another controller writes its entry between our read and our write. Both entries must survive.
#[tokio::test(start_paused = true)]
async fn a_conflict_is_merged_again() {
    let (cluster, key) = (Cluster::default(), route("r"));
    put(&cluster, &key);
    let other_entry = entry("other.example/controller", "False");
    let status = json!({"parents": [other_entry]});
    cluster.interfere(&path(&key), move |object| object["status"] = status);
    let fixture = Fixture::new(&cluster, true);
    fixture.observe(&key);
    fixture.set_desired(&key, desired("True"));
    let counts = fixture.settled().await;
    assert_eq!((counts.written, counts.conflicts, counts.failures), (1, 1, 0));
    let parents = cluster.object(&path(&key)).unwrap()["status"]["parents"].clone();
    assert_eq!(parents[0], other_entry);
    assert_eq!(parents[1]["controllerName"], OUR_CONTROLLER);
}

#[tokio::test(start_paused = true)]
async fn the_newest_desired_status_wins_and_one_write_is_in_flight() {
    let (cluster, key) = (Cluster::default(), route("r"));
    put(&cluster, &key);
    cluster.latency(Duration::from_millis(100));
    let fixture = Fixture::new(&cluster, true);
    fixture.observe(&key);
    fixture.set_desired(&key, desired("True"));
    tokio::time::sleep(Duration::from_millis(50)).await;
    fixture.set_desired(&key, desired("Unknown"));
    fixture.set_desired(&key, desired("False"));
    let counts = fixture.settled().await;
    assert_eq!((counts.written, counts.conflicts), (2, 0));
    assert_eq!(fixture.accepted(&key), "False");
}

/// The watch lags behind our own write.
#[tokio::test(start_paused = true)]
async fn an_observation_older_than_our_write_is_ignored() {
    let (cluster, key) = (Cluster::default(), route("r"));
    put(&cluster, &key);
    let fixture = Fixture::new(&cluster, true);
    let old = observation(&cluster, &key);
    fixture.writer.observe(vec![old.clone()]);
    fixture.set_desired(&key, desired("True"));
    fixture.settled().await;
    fixture.writer.observe(vec![old]);
    fixture.settled().await;
    assert_eq!(cluster.requests().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn only_the_leader_writes_and_a_new_leader_starts_immediately() {
    let (cluster, key) = (Cluster::default(), route("r"));
    put(&cluster, &key);
    let fixture = Fixture::new(&cluster, false);
    fixture.observe(&key);
    fixture.set_desired(&key, desired("True"));
    fixture.settled().await;
    assert_eq!(cluster.requests(), [""; 0]);
    fixture.leading.send_replace(true);
    fixture.settled().await;
    assert_eq!(cluster.writes().len(), 1);
    fixture.leading.send_replace(false);
    fixture.set_desired(&key, desired("False"));
    fixture.settled().await;
    assert_eq!(cluster.writes().len(), 1);
}

/// Leadership is lost while a response is outstanding.
#[tokio::test(start_paused = true)]
async fn losing_leadership_aborts_requests_in_flight() {
    let (cluster, key) = (Cluster::default(), route("r"));
    put(&cluster, &key);
    cluster.latency(Duration::from_secs(1));
    let fixture = Fixture::new(&cluster, true);
    fixture.observe(&key);
    fixture.set_desired(&key, desired("True"));
    tokio::time::sleep(Duration::from_millis(500)).await;
    fixture.leading.send_replace(false);
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(cluster.requests(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn failures_are_retried_with_exponential_backoff() {
    let (cluster, key) = (Cluster::default(), route("r"));
    put(&cluster, &key);
    cluster.fail_with(&[500, 503, 429]);
    let fixture = Fixture::new(&cluster, true);
    fixture.observe(&key);
    fixture.set_desired(&key, desired("True"));
    let start = tokio::time::Instant::now();
    let counts = fixture.settled().await;
    assert_eq!((counts.written, counts.failures), (1, 3));
    let waited = start.elapsed();
    assert!((1400..=2900).contains(&waited.as_millis()), "0.2 + 0.4 + 0.8 s, up to twice that: {waited:?}");
}

#[tokio::test(start_paused = true)]
async fn a_write_succeeds_after_the_api_server_hangs_for_minutes() {
    let (cluster, key) = (Cluster::default(), route("r"));
    put(&cluster, &key);
    cluster.hang(true);
    let fixture = Fixture::new(&cluster, true);
    fixture.observe(&key);
    fixture.set_desired(&key, desired("True"));
    tokio::time::sleep(Duration::from_secs(300)).await;
    cluster.hang(false);
    fixture.settled().await;
    assert_eq!(fixture.accepted(&key), "True");
    assert_eq!(cluster.writes().len(), 1);
}

/// An API server that has just started does not know all CRDs yet.
#[tokio::test(start_paused = true)]
async fn not_found_is_retried_until_the_watch_reports_the_deletion() {
    let (cluster, key) = (Cluster::default(), route("r"));
    put(&cluster, &key);
    cluster.fail_with(&[404, 404]);
    let fixture = Fixture::new(&cluster, true);
    fixture.observe(&key);
    fixture.set_desired(&key, desired("True"));
    let counts = fixture.settled().await;
    assert_eq!((counts.written, counts.failures), (1, 0));
    cluster.remove(&path(&key));
    fixture.set_desired(&key, desired("False"));
    tokio::time::sleep(Duration::from_secs(10)).await;
    fixture.writer.observe(vec![Observation { key: key.clone(), held: None }]);
    fixture.settled().await;
    let requests_before = cluster.requests().len();
    tokio::time::sleep(Duration::from_secs(300)).await;
    assert_eq!(cluster.requests().len(), requests_before);
}

/// An older CRD prunes one of our fields. It is sent once and then ignored, for other objects too.
#[tokio::test(start_paused = true)]
async fn pruned_fields_are_learned_from_the_first_response() {
    let cluster = Cluster::default();
    cluster.prune("attachedListenerSets");
    let keys = ["a", "b"].map(|name| ObjectKey::new(Kind::Gateway, "default", name));
    let fixture = Fixture::new(&cluster, true);
    let conditions = entry("", "True")["conditions"].clone();
    let desired =
        |sets| Some(PackedJson::new(&json!({"conditions": conditions, "attachedListenerSets": sets})));
    for key in &keys {
        put(&cluster, key);
        fixture.observe(key);
        fixture.set_desired(key, desired(0));
        fixture.settled().await;
        fixture.observe(key);
        fixture.settled().await;
    }
    assert_eq!(cluster.writes().len(), 2);
    fixture.set_desired(&keys[0], desired(1));
    fixture.settled().await;
    assert_eq!(cluster.writes().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn our_entries_are_removed_when_no_parent_is_ours() {
    let (cluster, key) = (Cluster::default(), route("r"));
    let other_entry = entry("other.example/controller", "True");
    let metadata = json!({"name": "r", "namespace": "default", "generation": 1});
    let status = json!({"parents": [entry(OUR_CONTROLLER, "True"), other_entry]});
    cluster.put(&path(&key), json!({"metadata": metadata, "status": status}));
    let fixture = Fixture::new(&cluster, true);
    fixture.observe(&key);
    fixture.set_desired(&key, None);
    fixture.settled().await;
    assert_eq!(cluster.object(&path(&key)).unwrap()["status"], json!({"parents": [other_entry]}));
}

/// Conditions name no owner, so a Gateway of another class is read once to find out who owns them.
#[tokio::test(start_paused = true)]
async fn a_gateway_that_lost_its_class_returns_to_the_defaults_and_a_foreign_one_is_left_alone() {
    let cluster = Cluster::default();
    let condition = entry("", "True")["conditions"].clone();
    let key = |manager: &str| {
        let key = ObjectKey::new(Kind::Gateway, "default", manager);
        let fields = json!({"f:status": {"f:conditions": {"k:{\"type\":\"Accepted\"}": {"f:status": {}}}}});
        let managed = json!([{"manager": manager, "fieldsV1": fields}]);
        let metadata =
            json!({"name": manager, "namespace": "default", "generation": 2, "managedFields": managed});
        let spec = json!({"gatewayClassName": "missing"});
        cluster.put(
            &path(&key),
            json!({"metadata": metadata, "spec": spec, "status": {"conditions": condition}}),
        );
        key
    };
    let (our_gateway, other_gateway) = (key("portcullis"), key("other"));
    let fixture = Fixture::new(&cluster, true);
    for key in [&our_gateway, &other_gateway] {
        fixture.observe(key);
        fixture.set_desired(key, None);
        fixture.settled().await;
        fixture.observe(key);
        fixture.settled().await;
    }
    assert_eq!(cluster.object(&path(&our_gateway)).unwrap()["status"]["conditions"][0]["status"], "Unknown");
    assert_eq!(cluster.object(&path(&other_gateway)).unwrap()["status"]["conditions"], condition);
    assert_eq!(cluster.writes().len(), 1);
    let reads =
        cluster.requests().iter().filter(|line| **line == format!("GET {}", path(&other_gateway))).count();
    assert_eq!(reads, 1);
}

#[tokio::test(start_paused = true)]
async fn addresses_are_withdrawn_only_when_the_live_class_is_another_controllers() {
    let cluster = Cluster::default();
    let key = ObjectKey::new(Kind::Gateway, "default", "web");
    let class_key = ObjectKey::new(Kind::GatewayClass, "", "edge");
    let put_class = |controller: &str| {
        cluster.restore(&json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass",
            "metadata": {"name": "edge", "uid": controller, "generation": 1}, "spec": {"controllerName": controller},
        }));
    };
    let managed = json!([{"manager": "portcullis", "fieldsV1": {"f:status": {"f:addresses": {}}}}]);
    let gateway = json!({
        "metadata": {"name": "web", "namespace": "default", "generation": 1, "managedFields": managed},
        "spec": {"gatewayClassName": "edge"}, "status": {"addresses": [{"value": "192.0.2.1"}]},
    });
    cluster.put(&path(&key), gateway);
    put_class(OUR_CONTROLLER);
    let fixture = Fixture::new(&cluster, true);
    fixture.observe(&key);
    fixture.set_desired(&key, None);
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(cluster.writes(), [""; 0], "the class is ours");

    cluster.remove(&path(&class_key));
    assert_eq!(fixture.settled().await.written, 0, "the class is missing");

    put_class("example.com/other");
    fixture.observe(&class_key);
    fixture.settled().await;
    assert_eq!(cluster.object(&path(&key)).unwrap()["status"], json!({}));
}

#[tokio::test(start_paused = true)]
async fn a_recreated_object_gets_only_a_status_that_was_set_for_it() {
    // The watcher merges a deletion and a creation that follow each other closely.
    for is_deletion_observed in [true, false] {
        let (cluster, key) = (Cluster::default(), route("r"));
        put(&cluster, &key);
        let fixture = Fixture::new(&cluster, true);
        fixture.observe(&key);
        fixture.set_desired(&key, desired("True"));
        fixture.settled().await;

        if is_deletion_observed {
            fixture.writer.observe(vec![Observation { key: key.clone(), held: None }]);
        }
        put(&cluster, &key); // with a new uid
        fixture.observe(&key);
        fixture.settled().await;
        assert_eq!(fixture.accepted(&key), Value::Null);

        fixture.set_desired(&key, desired("True"));
        fixture.settled().await;
        assert_eq!(fixture.accepted(&key), "True");
    }
}

#[tokio::test(start_paused = true)]
async fn a_recreated_object_that_a_conflict_reveals_is_not_written_until_the_watch_reports_it() {
    let (cluster, key) = (Cluster::default(), route("r"));
    put(&cluster, &key);
    let fixture = Fixture::new(&cluster, true);
    fixture.observe(&key);
    put(&cluster, &key); // with a new uid

    fixture.set_desired(&key, desired("True"));
    assert_eq!(fixture.settled().await.conflicts, 1);
    assert_eq!(fixture.accepted(&key), Value::Null);

    fixture.observe(&key);
    fixture.set_desired(&key, desired("False"));
    fixture.settled().await;
    assert_eq!(fixture.accepted(&key), "False");
}

/// 2,000 routes, with 20 ms of latency per response.
#[tokio::test(start_paused = true)]
async fn two_thousand_statuses_are_written_within_five_seconds() {
    let cluster = Cluster::default();
    cluster.latency(Duration::from_millis(20));
    let fixture = Fixture::new(&cluster, true);
    let keys: Vec<ObjectKey> = (0..2000).map(|n| route(&format!("r{n}"))).collect();
    for key in &keys {
        put(&cluster, key);
        fixture.observe(key);
        fixture.set_desired(key, desired("True"));
    }
    let start = tokio::time::Instant::now();
    let counts = fixture.settled().await;
    assert_eq!((counts.written, counts.conflicts, counts.failures), (2000, 0, 0));
    assert!(start.elapsed() < Duration::from_secs(5), "{:?}", start.elapsed());
}

/// Another writer changes a route's `parents` every 100 ms for 12 s. Returns the number of our writes.
async fn writes_beside(edit: fn(&mut Value, usize)) -> u64 {
    let cluster = Cluster::default();
    let key = route("shared");
    put(&cluster, &key);
    let fixture = Fixture::new(&cluster, true);
    fixture.set_desired(&key, desired("True"));
    for round in 0..120 {
        fixture.observe(&key);
        tokio::time::sleep(Duration::from_millis(100)).await;
        cluster.change(&path(&key), |object| edit(&mut object["status"]["parents"], round));
    }
    let written = fixture.writer.counts().borrow().written;
    fixture.observe(&key);
    fixture.settled().await;
    assert_eq!(fixture.accepted(&key), "True", "ours is restored once the other has stopped");
    written
}

#[tokio::test(start_paused = true)]
async fn writes_slow_down_only_if_another_writer_undoes_them() {
    let replaces_ours = |parents: &mut Value, _| parents[0] = entry(OUR_CONTROLLER, "False");
    assert_eq!(writes_beside(replaces_ours).await, 9);
    let removes_ours = |parents: &mut Value, _| *parents = json!([]);
    assert_eq!(writes_beside(removes_ours).await, 9);
    let writes_its_own = |parents: &mut Value, round: usize| {
        *parents = json!([parents[0], entry("example.com/other", &round.to_string())]);
    };
    assert_eq!(writes_beside(writes_its_own).await, 1);
}
