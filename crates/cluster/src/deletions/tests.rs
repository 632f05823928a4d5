//! Which deletions the live objects confirm, against a mock API server.

use portcullis_api::{Kind, admit};
use portcullis_store::{Change, Store};
use serde_json::json;

use super::*;
use crate::mock::Cluster;

const OURS: &str = "portcullis.dev/gateway-controller";
const SERVICE: &str = "/api/v1/namespaces/n/services/web";

fn gateway(class: &str) -> Value {
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway",
        "metadata": {"name": "web", "namespace": "n", "uid": "owner", "generation": 1},
        "spec": {"gatewayClassName": class, "listeners": [{"name": "a", "port": 80, "protocol": "HTTP"}]},
        "status": {"addresses": [{"value": "192.0.2.1"}]},
    })
}

/// A class whose parameters are the EnvoyProxy of its own name.
fn class(name: &str, controller: &str) -> Value {
    let parameters =
        json!({"group": "gateway.envoyproxy.io", "kind": "EnvoyProxy", "namespace": "n", "name": name});
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass",
        "metadata": {"name": name, "uid": "owner"},
        "spec": {"controllerName": controller, "parametersRef": parameters},
    })
}

fn envoy_proxy(name: &str, merges: bool, generation: i64) -> Value {
    json!({
        "apiVersion": "gateway.envoyproxy.io/v1alpha1", "kind": "EnvoyProxy",
        "metadata": {"name": name, "namespace": "n", "uid": name, "generation": generation},
        "spec": {"mergeGateways": merges},
    })
}

fn objects(gateway_class: &str) -> [Value; 7] {
    [
        gateway(gateway_class),
        class("plain", OURS),
        envoy_proxy("plain", false, 1),
        class("merging", OURS),
        envoy_proxy("merging", true, 1),
        class("broken", OURS),
        class("theirs", "example.com/other"),
    ]
}

fn cluster(gateway_class: &str) -> Cluster {
    let cluster = Cluster::default();
    objects(gateway_class).iter().for_each(|object| cluster.restore(object));
    cluster.put(SERVICE, json!({}));
    cluster
}

fn web() -> ObjectKey {
    ObjectKey::new(Kind::Gateway, "n", "web")
}

fn no_fleet() -> DeletionReason {
    DeletionReason::NoFleet { controllers: vec![OURS.into()], namespaces: None }
}

/// `deleted`, `left`, or why the deletion is not confirmed.
async fn outcome(cluster: &Cluster, owner: ObjectKey, ground: &DeletionReason) -> String {
    let deletion = Deletion { uid: String::new(), owner: Owner { key: owner, uid: "owner".to_owned() } };
    let result = deletion.execute(&cluster.client(), SERVICE, "the Service", ground).await;
    assert_eq!(cluster.object(SERVICE).is_none(), result == Ok(Effect::Written));
    match result {
        Ok(Effect::Written) => "deleted".to_owned(),
        Ok(Effect::Skipped) => "left".to_owned(),
        Err(ApiError::Unconfirmed(why)) => why,
        Err(error) => panic!("{error}"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_gateway_loses_its_objects_only_to_another_controller_or_a_merged_fleet() {
    let not_ours = DeletionReason::NotOurs(vec![OURS.into()]);
    for (class, ground, expected) in [
        ("theirs", &no_fleet(), "deleted"),
        ("theirs", &not_ours, "deleted"),
        ("merging", &no_fleet(), "deleted"),
        ("merging", &not_ours, "GatewayClass merging is ours"),
        ("plain", &no_fleet(), "GatewayClass plain is ours"),
        ("broken", &no_fleet(), "GatewayClass broken is ours"),
        ("typo", &no_fleet(), "GatewayClass typo does not exist"),
        ("typo", &not_ours, "GatewayClass typo does not exist"),
    ] {
        assert_eq!(outcome(&cluster(class), web(), ground).await, expected, "{class}: {ground:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_class_keeps_its_fleet_while_a_gateway_may_need_it() {
    for (owner, gateway_class, expected) in [
        ("merging", "merging", "Gateway/n/web has this class"),
        ("broken", "broken", "Gateway/n/web has this class"),
        ("merging", "typo", "the class of Gateway/n/web does not exist"),
        ("merging", "plain", "deleted"),
        ("plain", "plain", "deleted"),
        ("theirs", "theirs", "deleted"),
    ] {
        let key = ObjectKey::new(Kind::GatewayClass, "", owner);
        assert_eq!(outcome(&cluster(gateway_class), key, &no_fleet()).await, expected, "{owner}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_objects_of_a_deleted_or_replaced_owner_are_left_to_the_garbage_collector() {
    let (cluster, path) = (cluster("theirs"), requests::path(&web(), "v1"));
    cluster.change(&path, |gateway| gateway["metadata"]["uid"] = "new".into());
    assert_eq!(outcome(&cluster, web(), &no_fleet()).await, "left");
    cluster.remove(&path);
    assert_eq!(outcome(&cluster, web(), &no_fleet()).await, "left");
}

#[tokio::test(start_paused = true)]
async fn a_404_for_a_whole_kind_confirms_nothing() {
    let cluster = cluster("theirs");
    cluster.fail_with(&[404, 404]);
    assert_eq!(outcome(&cluster, web(), &no_fleet()).await, "the API server does not serve gateways");

    // Only the removal of its CRD shows that a kind has no objects.
    let is_unused = async || confirm_class_is_unused(&cluster.client(), "plain", &None).await.is_ok();
    cluster.fail_with(&[404, 404]);
    assert!(is_unused().await);
    cluster.put("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/gateways", json!({}));
    cluster.fail_with(&[404, 404]);
    assert!(!is_unused().await);
}

#[tokio::test(start_paused = true)]
async fn an_unneeded_object_is_deleted_only_if_the_cached_settings_are_current() {
    let mut store = Store::new();
    store.apply(objects("plain").map(|object| Change::Put(admit(object).object.unwrap())));
    let ground = DeletionReason::Unneeded(Basis::for_owner(&store, &web()));
    assert_eq!(outcome(&cluster("plain"), web(), &ground).await, "deleted");

    let edited = cluster("plain");
    edited.restore(&envoy_proxy("plain", false, 2));
    assert_eq!(outcome(&edited, web(), &ground).await, "EnvoyProxy/n/plain is not as it was last seen");
}
