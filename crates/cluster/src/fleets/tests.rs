//! Tests of the actions and the status computed for a fleet: a Gateway's proxy workload and Service.

mod addresses;
mod load_balancers;
mod rollouts;

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_fleet::cluster::{Manifest, Resource};
use serde_json::{Value, json};

use super::diff::{Action, actions, orphaned};
use super::observed::{ObservedState, WatchTarget};
use super::status::fleet_status;
use super::{DesiredFleet, FleetStatus};
use crate::message::Event;
use crate::raw::RawObject;

const OUR_CONTROLLER: &str = "portcullis.dev/envoy-gateway-controller";

fn manifest(resource: Resource, spec: &Value) -> Manifest {
    let body = json!({
        "apiVersion": resource.api_version(), "kind": resource.kind(), "spec": spec,
        "metadata": {
            "name": "web", "namespace": "n",
            "labels": {"app.kubernetes.io/managed-by": "portcullis", "portcullis.dev/fleet": "gateway.web"},
            "ownerReferences": [{"kind": "Gateway", "name": "web", "uid": "u", "controller": true}],
        },
    });
    Manifest { resource, name: "web".to_owned(), may_be_foreign: false, body }
}

fn desired_fleet(manifests: Vec<Manifest>) -> DesiredFleet {
    DesiredFleet::Objects { uid: "u".into(), manifests: manifests.into() }
}

/// A fully listed cluster with these objects.
fn observed(objects: &[(Resource, Value)]) -> ObservedState {
    let mut observed = ObservedState::default();
    for resource in Resource::ALL {
        let target = WatchTarget::Resource(resource);
        observed.handle_event(target.into(), Event::Listing);
        for (_, object) in objects.iter().filter(|(kind, _)| *kind == resource) {
            observed.handle_event(target.into(), Event::Listed(raw(object)));
        }
        observed.handle_event(target.into(), Event::Complete);
    }
    assert!(
        Resource::ALL.iter().all(|&resource| observed.is_listed(&WatchTarget::Resource(resource).into()))
    );
    observed
}

fn raw(object: &Value) -> RawObject {
    serde_json::from_value(object.clone()).unwrap()
}

/// The object as the API server stores it after the action, with the top-level fields in `extra_fields` set.
fn applied(action: &Action, extra_fields: &Value) -> (Resource, Value) {
    let (Action::Create { id, body, .. } | Action::Update { id, body, .. }) = action else {
        panic!("{action:?}")
    };
    let mut object = body.clone();
    object["metadata"]["uid"] = "1".into();
    object["spec"]["clusterIP"] = "10.96.0.1".into();
    for (field, value) in extra_fields.as_object().into_iter().flatten() {
        object[field] = value.clone();
    }
    (id.resource, object)
}

#[test]
fn an_object_is_applied_once_and_again_after_it_drifts() {
    let desired = desired_fleet(vec![manifest(Resource::Service, &json!({"ports": [{"port": 80}]}))]);
    let first = actions(&observed(&[]), OUR_CONTROLLER, &desired);
    assert!(matches!(first.as_slice(), [Action::Create { may_be_foreign: false, .. }]), "{first:?}");
    let (resource, mut object) = applied(&first[0], &json!({}));
    assert_eq!(actions(&observed(&[(resource, object.clone())]), OUR_CONTROLLER, &desired), []);
    object["spec"]["ports"][0]["port"] = 81.into();
    let again = actions(&observed(&[(resource, object)]), OUR_CONTROLLER, &desired);
    let [Action::Update { body, .. }] = again.as_slice() else { panic!("{again:?}") };
    assert_eq!(body["metadata"]["uid"], "1", "the update is conditional on the uid");
}

/// The live object still has every desired field, so only the hash shows the difference.
#[test]
fn a_removed_field_triggers_an_update() {
    let before =
        desired_fleet(vec![manifest(Resource::Service, &json!({"ports": [], "sessionAffinity": "None"}))]);
    let object = applied(&actions(&observed(&[]), OUR_CONTROLLER, &before)[0], &json!({}));
    let now = desired_fleet(vec![manifest(Resource::Service, &json!({"ports": []}))]);
    assert!(matches!(
        actions(&observed(&[object]), OUR_CONTROLLER, &now).as_slice(),
        [Action::Update { .. }]
    ));
}

#[test]
fn objects_of_other_owners_are_neither_changed_nor_deleted() {
    let desired = desired_fleet(vec![manifest(Resource::Service, &json!({}))]);
    let our_object = applied(&actions(&observed(&[]), OUR_CONTROLLER, &desired)[0], &json!({}));
    let owners = BTreeSet::from(["u"]);
    let with = |pointer: &str, value: Value| {
        let (resource, mut object) = our_object.clone();
        *object.pointer_mut(pointer).unwrap() = value;
        observed(&[(resource, object)])
    };
    let other_owner = with("/metadata/ownerReferences/0/uid", "other".into());
    // Create reads the object first, and so finds that it exists.
    assert!(matches!(actions(&other_owner, OUR_CONTROLLER, &desired).as_slice(), [Action::Create { .. }]));
    assert_eq!(orphaned(&other_owner, OUR_CONTROLLER, &owners).len(), 1, "its owner no longer has a fleet");
    let mut renamed = manifest(Resource::Service, &json!({}));
    renamed.name = "renamed".to_owned();
    let renamed = desired_fleet(vec![renamed]);
    let deletions = |observed: &ObservedState| -> Vec<String> {
        let uid = |action| match action {
            Action::Delete { deletion, .. } => Some(deletion.uid),
            _ => None,
        };
        actions(observed, OUR_CONTROLLER, &renamed).into_iter().filter_map(uid).collect()
    };
    assert_eq!(
        deletions(&with("/metadata/annotations/portcullis.dev~1controller", "theirs".into())),
        [""; 0]
    );
    assert_eq!(deletions(&with("/metadata/labels/app.kubernetes.io~1managed-by", "helm".into())), [""; 0]);
    assert_eq!(deletions(&observed(std::slice::from_ref(&our_object))), ["1"]);
    assert_eq!(orphaned(&observed(&[our_object]), OUR_CONTROLLER, &owners), []);
}

#[test]
fn only_an_object_of_this_very_fleet_without_a_controller_is_adopted() {
    let desired = desired_fleet(vec![manifest(Resource::Service, &json!({}))]);
    let (resource, mut restored) = applied(&actions(&observed(&[]), OUR_CONTROLLER, &desired)[0], &json!({}));
    restored["metadata"]["ownerReferences"] = json!([]);
    for (pointer, value, expected) in [
        ("/ownerReferences", json!([]), true),
        ("/ownerReferences", json!([{"kind": "Application", "uid": "a"}]), true),
        ("/ownerReferences", json!([{"kind": "Application", "uid": "a", "controller": true}]), false),
        ("/labels/portcullis.dev~1fleet", json!("gateway.other"), false),
        ("/labels/app.kubernetes.io~1managed-by", json!("helm"), false),
        ("/annotations/portcullis.dev~1controller", json!("example.com/other"), false),
        ("/annotations/portcullis.dev~1fleet-applied", Value::Null, false),
    ] {
        let mut object = restored.clone();
        *object["metadata"].pointer_mut(pointer).unwrap() = value.clone();
        let actions = actions(&observed(&[(resource, object)]), OUR_CONTROLLER, &desired);
        assert_eq!(matches!(actions.as_slice(), [Action::Adopt { .. }]), expected, "{pointer}: {value}");
    }
}

#[test]
fn an_autoscaled_deployment_starts_at_the_minimum_and_may_then_be_scaled() {
    let desired = desired_fleet(vec![
        manifest(Resource::Deployment, &json!({})),
        manifest(Resource::HorizontalPodAutoscaler, &json!({"minReplicas": 3})),
    ]);
    let creations = actions(&observed(&[]), OUR_CONTROLLER, &desired);
    let mut objects: Vec<_> = creations.iter().map(|creation| applied(creation, &json!({}))).collect();
    assert_eq!(objects[0].1["spec"]["replicas"], 3);
    objects[0].1["spec"]["replicas"] = 7.into();
    assert_eq!(actions(&observed(&objects), OUR_CONTROLLER, &desired), []);
}

#[test]
fn a_fleet_with_unusable_settings_is_left_unchanged() {
    let desired = desired_fleet(vec![manifest(Resource::Service, &json!({}))]);
    let object = applied(&actions(&observed(&[]), OUR_CONTROLLER, &desired)[0], &json!({}));
    let stay = DesiredFleet::Stay { uid: "u".into(), why: "no such EnvoyProxy".into() };
    let observed = observed(&[object]);
    assert_eq!(actions(&observed, OUR_CONTROLLER, &stay), []);
    assert_eq!(orphaned(&observed, OUR_CONTROLLER, &BTreeSet::from(["u"])), []);
    assert_eq!(status_of(&observed, &stay, None).1.unwrap(), "no such EnvoyProxy");
}

/// A fleet with a ready pod and the address 198.51.100.1.
fn running_fleet() -> (ObservedState, Vec<Manifest>) {
    let manifests = vec![
        manifest(Resource::Service, &json!({"type": "LoadBalancer"})),
        manifest(Resource::Deployment, &json!({})),
    ];
    let status =
        json!({"status": {"loadBalancer": {"ingress": [{"ip": "198.51.100.1"}]}, "readyReplicas": 1}});
    let creations = actions(&observed(&[]), OUR_CONTROLLER, &desired_fleet(manifests.clone()));
    let objects: Vec<_> = creations.iter().map(|creation| applied(creation, &status)).collect();
    (observed(&objects), manifests)
}

#[test]
fn a_running_fleet_that_cannot_be_updated_keeps_its_addresses_and_reports_why() {
    let (observed, manifests) = running_fleet();
    let desired = desired_fleet(manifests);
    let gateway = ObjectKey::new(Kind::Gateway, "n", "web");
    let why: Arc<str> = "invalid".into();
    let expected = FleetStatus {
        update_error: Some(Arc::clone(&why)),
        ..fleet_status(&observed, &gateway, &desired, None)
    };
    assert_eq!((expected.addresses.as_ref().unwrap().len(), &expected.awaits), (1, &None));
    assert_eq!(fleet_status(&observed, &gateway, &desired, Some(&why)), expected);
    assert_eq!(
        fleet_status(&observed, &gateway, &DesiredFleet::Stay { uid: "u".into(), why }, None),
        expected
    );
}

#[test]
fn a_fleet_without_a_listener_keeps_its_service_and_address() {
    let (observed, mut manifests) = running_fleet();
    manifests.retain(|manifest| manifest.resource != Resource::Service);
    let desired = desired_fleet(manifests);
    assert_eq!(actions(&observed, OUR_CONTROLLER, &desired), []);
    assert_eq!(status_of(&observed, &desired, None), (Some("[Ip(198.51.100.1)]".into()), None));
}

#[test]
fn a_list_replaces_newer_objects_but_only_once_it_is_complete() {
    let service = |name: &str, version: &str| json!({"metadata": {"namespace": "n", "name": name, "resourceVersion": version}});
    let mut observed =
        observed(&[(Resource::Service, service("a", "8")), (Resource::Service, service("b", "9"))]);
    let mut versions_after = |event| -> Vec<String> {
        observed.handle_event(WatchTarget::Resource(Resource::Service).into(), event);
        observed.objects().map(|(_, object)| object.resource_version().to_owned()).collect()
    };
    assert_eq!(versions_after(Event::Listing), ["8", "9"]);
    assert_eq!(versions_after(Event::Listed(raw(&service("a", "2")))), ["8", "9"]);
    assert_eq!(versions_after(Event::Complete), ["2"]);
}

#[test]
fn a_gateway_that_was_created_again_has_neither_the_address_nor_the_pods_of_the_old_one() {
    let (observed, manifests) = running_fleet();
    let old = desired_fleet(manifests.clone());
    assert_eq!(status_of(&observed, &old, None), (Some("[Ip(198.51.100.1)]".into()), None));

    let new = DesiredFleet::Objects { uid: "new".into(), manifests: manifests.into() };
    assert_eq!(status_of(&observed, &new, None), (None, Some("Deployment n/web is being created".into())));
}

/// A fleet whose Service exists with this spec and status.
fn with_service(spec: &Value, status: &Value) -> (ObservedState, DesiredFleet) {
    let desired = desired_fleet(vec![manifest(Resource::Service, spec)]);
    let service = applied(&actions(&observed(&[]), OUR_CONTROLLER, &desired)[0], &json!({"status": status}));
    (observed(&[service]), desired)
}

/// The fleet's addresses, and the reason why it is not ready (`awaits`), both as text.
fn status_of(
    observed: &ObservedState,
    desired_fleet: &DesiredFleet,
    failure: Option<&Arc<str>>,
) -> (Option<String>, Option<String>) {
    let gateway = ObjectKey::new(Kind::Gateway, "n", "web");
    let FleetStatus { addresses, awaits, .. } = fleet_status(observed, &gateway, desired_fleet, failure);
    (addresses.map(|addresses| format!("{addresses:?}")), awaits.map(|awaits| awaits.to_string()))
}

#[test]
fn addresses_come_from_the_load_balancer_the_nodes_or_the_cluster_ip() {
    let addresses_for = |spec: Value, status: Value| {
        let desired = desired_fleet(vec![manifest(Resource::Service, &spec)]);
        let object =
            applied(&actions(&observed(&[]), OUR_CONTROLLER, &desired)[0], &json!({"status": status}));
        let (resource, mut object) = object;
        object["spec"]["clusterIPs"] = json!(["10.96.0.1"]);
        let mut observed = observed(&[(resource, object)]);
        for (name, address) in [("a", "192.0.2.1"), ("b", "192.0.2.2")] {
            let addresses =
                json!([{"type": "InternalIP", "address": address}, {"type": "Hostname", "address": name}]);
            let status = json!({"addresses": addresses, "conditions": [{"type": "Ready", "status": "True"}]});
            let node = json!({"metadata": {"name": name}, "status": status});
            observed.handle_event(WatchTarget::Nodes.into(), Event::Listed(raw(&node)));
        }
        observed.handle_event(WatchTarget::Nodes.into(), Event::Complete);
        observed.handle_event(WatchTarget::Slices.into(), Event::Complete);
        status_of(&observed, &desired, None).0.unwrap()
    };
    let balancer = json!({"loadBalancer": {"ingress": [{"ip": "198.51.100.1"}, {"hostname": "lb.example"}]}});
    assert_eq!(
        addresses_for(json!({"type": "LoadBalancer"}), balancer),
        "[Ip(198.51.100.1), Hostname(\"lb.example\")]"
    );
    assert_eq!(addresses_for(json!({"type": "LoadBalancer"}), json!({})), "[]", "it has none yet");
    assert_eq!(addresses_for(json!({"type": "NodePort"}), json!({})), "[Ip(192.0.2.1), Ip(192.0.2.2)]");
    assert_eq!(addresses_for(json!({"type": "ClusterIP"}), json!({})), "[Ip(10.96.0.1)]");
}

#[test]
fn a_fleet_without_a_ready_pod_reports_why() {
    let desired = desired_fleet(vec![manifest(Resource::Deployment, &json!({}))]);
    let not_ready_reason = |status: Value, failure: Option<&str>| {
        let object =
            applied(&actions(&observed(&[]), OUR_CONTROLLER, &desired)[0], &json!({"status": status}));
        status_of(&observed(&[object]), &desired, failure.map(Arc::from).as_ref()).1
    };
    assert_eq!(status_of(&observed(&[]), &desired, None).1.unwrap(), "Deployment n/web is being created");
    assert_eq!(not_ready_reason(json!({}), None).unwrap(), "no pod of Deployment n/web is ready");
    let failing = json!({"conditions": [
        {"type": "ReplicaFailure", "status": "True", "message": "pods are forbidden: exceeded quota"},
        {"type": "Available", "status": "False", "message": "not enough"},
    ]});
    assert_eq!(
        not_ready_reason(failing, None).unwrap(),
        "no pod of Deployment n/web is ready: pods are forbidden: exceeded quota"
    );
    assert_eq!(not_ready_reason(json!({"readyReplicas": 1}), None), None);
    assert_eq!(not_ready_reason(json!({}), Some("denied")).unwrap(), "denied");
}
