//! A write to an object that we did not create changes only our own fields.

use std::{collections::BTreeMap, process::Command};

use portcullis_api::Kind;
use portcullis_cluster_testing::Bundle;
use portcullis_testkit::{wait_for, workspace};
use portcullis_workspace::releases;
use serde_json::{Value, json};

use crate::{
    controller::fixture::{CONTROLLER, Fixture},
    services::output,
};

/// The namespace of the objects in `verbs.yaml`, and the name of its GatewayClass and IngressClass.
const TEAM: &str = "team";

/// In everything that the other controller writes.
const OTHER: &str = "example.com/Other";

/// An object of each kind whose status we write.
const OBJECTS: [(Kind, &str); 20] = [
    (Kind::GatewayClass, TEAM),
    (Kind::Gateway, "web"),
    (Kind::ListenerSet, "more"),
    (Kind::HttpRoute, "http"),
    (Kind::GrpcRoute, "grpc"),
    (Kind::TlsRoute, "tls"),
    (Kind::TcpRoute, "tcp"),
    (Kind::UdpRoute, "udp"),
    (Kind::BackendTlsPolicy, "to-echo"),
    (Kind::XBackend, "external"),
    (Kind::XBackendTrafficPolicy, "budget"),
    (Kind::XTelemetryPolicy, "traces"),
    (Kind::Backend, "external"),
    (Kind::EnvoyProxy, "settings"),
    (Kind::SecurityPolicy, "policy"),
    (Kind::ClientTrafficPolicy, "policy"),
    (Kind::BackendTrafficPolicy, "policy"),
    (Kind::EnvoyExtensionPolicy, "policy"),
    (Kind::EnvoyPatchPolicy, "policy"),
    (Kind::Ingress, "served"),
];

/// An object as kubectl names it.
pub(crate) struct Object {
    pub(crate) namespace: &'static str,
    /// `RESOURCE/NAME`.
    pub(crate) name: String,
}

impl Object {
    fn new(kind: Kind, name: &str) -> Self {
        Self { namespace: TEAM, name: format!("{}.{}/{name}", kind.plural(), kind.group()) }
    }

    fn kubectl(&self, fixture: &Fixture, verb: &str) -> Command {
        let mut kubectl = fixture.cluster.kubectl();
        kubectl.args([verb, "--namespace", self.namespace, &self.name]);
        kubectl
    }

    pub(crate) fn get(&self, fixture: &Fixture) -> Value {
        let text = output(self.kubectl(fixture, "get").args(["--output=json", "--show-managed-fields"]));
        serde_json::from_str(&text.unwrap()).unwrap()
    }

    fn patch(&self, fixture: &Fixture, patch: &Value) {
        let mut kubectl = self.kubectl(fixture, "patch");
        if patch.get("status").is_some() {
            kubectl.arg("--subresource=status");
        }
        output(kubectl.args(["--type=merge", "--patch", &patch.to_string()])).unwrap();
    }

    /// Adds what other users and controllers put on an object.
    pub(crate) fn add_foreign_fields(&self, fixture: &Fixture, status: &Value) {
        let owner = Object { namespace: "default", name: "namespace/default".to_owned() }.get(fixture);
        let metadata = json!({
            "annotations": {"example.com/note": "kept", "kubectl.kubernetes.io/last-applied-configuration": "{}"},
            "labels": {"example.com/team": "a"},
            "finalizers": ["example.com/keep"],
            "ownerReferences": [{
                "apiVersion": "v1", "kind": "Namespace", "name": "default", "uid": owner["metadata"]["uid"],
                "blockOwnerDeletion": true,
            }],
        });
        self.patch(fixture, &json!({"metadata": metadata}));
        self.patch(fixture, &json!({"status": status}));
    }

    /// The whole object, except what we may write and the API server's records of that.
    pub(crate) fn foreign_part(&self, fixture: &Fixture) -> Value {
        let mut object = self.get(fixture);
        let metadata = &mut object["metadata"];
        metadata["resourceVersion"].take();
        retain(&mut metadata["finalizers"], |name| name != FINALIZER);
        retain(&mut metadata["managedFields"], |entry| {
            entry["manager"] != "portcullis" && entry["subresource"] != "status"
        });
        let lists = ["conditions", "parents", "ancestors"].map(|list| object["status"][list].take());
        let entries = lists.iter().filter_map(Value::as_array).flatten();
        object["status"] = entries.filter(|entry| is_foreign(entry)).cloned().collect();
        object
    }
}

const FINALIZER: &str = "gateway-exists-finalizer.gateway.networking.k8s.io";

fn retain(list: &mut Value, keep: impl Fn(&Value) -> bool) {
    if let Some(list) = list.as_array_mut() {
        list.retain(keep);
    }
}

fn is_foreign(entry: &Value) -> bool {
    entry.to_string().contains(OTHER)
}

/// A status with a condition of a type that we do not define.
pub(crate) fn foreign_conditions() -> Value {
    let condition = json!({
        "type": OTHER, "status": "True", "reason": "Other", "message": "", "lastTransitionTime": "2020-01-01T00:00:00Z",
    });
    json!({"conditions": [condition]})
}

fn foreign_status(kind: Kind) -> Value {
    let conditions = &foreign_conditions()["conditions"];
    let other = json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "other"});
    match kind {
        Kind::GatewayClass | Kind::Gateway | Kind::ListenerSet | Kind::Backend => foreign_conditions(),
        Kind::Ingress => json!({"loadBalancer": {"ingress": [{"hostname": "previous.example"}]}}),
        Kind::EnvoyProxy => json!({"ancestors": [{"ancestorRef": other, "conditions": conditions}]}),
        kind if kind.is_route() => {
            json!({"parents": [{"parentRef": other, "controllerName": OTHER, "conditions": conditions}]})
        }
        _ => {
            json!({"ancestors": [{"ancestorRef": other, "controllerName": OTHER, "conditions": conditions}]})
        }
    }
}

/// Runs the controller until `await_writes` returns, and asserts that it changed nothing that is not its own.
fn assert_only_our_fields_change(fixture: &mut Fixture, write: &str, await_writes: impl Fn(&Fixture)) {
    let foreign_parts = |fixture: &Fixture| {
        let objects = OBJECTS.map(|(kind, name)| Object::new(kind, name));
        BTreeMap::from(objects.map(|object| (object.name.clone(), object.foreign_part(fixture))))
    };
    let before = foreign_parts(fixture);
    fixture.start_controller();
    await_writes(fixture);
    assert!(fixture.cluster.terminate(CONTROLLER));
    for (name, after) in foreign_parts(fixture) {
        assert_eq!(after, before[&name], "{write}: {name}");
    }
}

/// Waits until an object has a part that we wrote, or until it has none.
fn await_our_status(fixture: &Fixture, object: &Object, expected: bool) {
    wait_for(&format!("{} has our status: {expected}", object.name), || {
        let status = object.get(fixture)["status"].take();
        let is_written = status.to_string().contains("observedGeneration");
        if is_written == expected { Ok(()) } else { Err(status) }
    });
}

fn await_ingress_address(fixture: &Fixture, address: &str) {
    let expected = json!({"loadBalancer": {"ingress": [{"ip": address}]}});
    wait_for("the Ingress has the address", || {
        let status = Object::new(Kind::Ingress, "served").get(fixture)["status"].take();
        if status == expected { Ok(()) } else { Err(status) }
    });
}

fn await_class_finalizers(fixture: &Fixture, expected: &[&str]) {
    let class = Object::new(Kind::GatewayClass, TEAM);
    wait_for("the class has its finalizers", || {
        class.get(fixture)["metadata"]["finalizers"] == json!(expected)
    });
}

/// The roles are those of 0.2.0, which can update a status but not patch it.
#[tokio::test(flavor = "multi_thread")]
async fn statuses_finalizers_and_withdrawals_change_only_our_own_fields() {
    let Some(mut fixture) = Fixture::dedicated("foreign-fields", Bundle::default()).await else { return };
    let mut released_roles = Command::new("git");
    released_roles.args(["show", &format!("{}:deploy/rbac.yaml", releases::THIRD)]);
    fixture.cluster.apply(&output(released_roles.current_dir(workspace::root())).unwrap()).unwrap();
    fixture.install_crds(&["backends", "envoyproxies", "httproutefilters"]);
    fixture.install_policies();
    fixture.cluster.apply(&include_str!("verbs.yaml").replace("NAMESPACE", TEAM)).unwrap();
    for (kind, name) in OBJECTS {
        Object::new(kind, name).add_foreign_fields(&fixture, &foreign_status(kind));
    }
    let gateway = Object::new(Kind::Gateway, "web");
    let mut addresses =
        fixture.cluster.network().gateway_addresses().hosts().map(|address| address.to_string());
    let with_conditions = || OBJECTS.into_iter().filter(|(kind, _)| *kind != Kind::Ingress);

    for write in ["the first statuses and the finalizer", "a second address"] {
        let address = addresses.nth(10).unwrap();
        gateway
            .patch(&fixture, &json!({"spec": {"gatewayClassName": TEAM, "addresses": [{"value": address}]}}));
        assert_only_our_fields_change(&mut fixture, write, |fixture| {
            with_conditions()
                .for_each(|(kind, name)| await_our_status(fixture, &Object::new(kind, name), true));
            await_ingress_address(fixture, &address);
            await_class_finalizers(fixture, &["example.com/keep", FINALIZER]);
        });
    }

    gateway.patch(&fixture, &json!({"spec": {"gatewayClassName": "of-nobody"}}));
    assert_only_our_fields_change(&mut fixture, "the withdrawal", |fixture| {
        // These do not depend on a Gateway.
        let staying = [Kind::GatewayClass, Kind::EnvoyProxy, Kind::Backend];
        for (kind, name) in with_conditions().filter(|(kind, _)| !staying.contains(kind)) {
            await_our_status(fixture, &Object::new(kind, name), false);
        }
        await_class_finalizers(fixture, &["example.com/keep"]);
    });
}
