//! Tests that the manifests in `deploy/` for embedded mode, where the proxy runs inside the controller's pod, are consistent and grant
//! exactly the permissions that the code needs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use portcullis_api::Kind;
use serde_json::{Value, json};

/// Permissions by group and resource.
type Permissions = BTreeMap<(String, String), BTreeSet<String>>;

/// The objects in the manifests of embedded mode.
fn objects() -> Vec<Value> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy");
    let mut objects = Vec::new();
    for file in ["embedded/controller.yaml", "gateway-class.yaml", "rbac.yaml"] {
        let text = std::fs::read_to_string(folder.join(file)).unwrap();
        objects.extend(text.split("\n---\n").map(|text| serde_saphyr::from_str::<Value>(text).unwrap()));
    }
    objects
}

fn all_of_kind(kind: &str) -> Vec<Value> {
    objects().into_iter().filter(|object| object["kind"] == kind).collect()
}

/// The only object of this kind.
fn object(kind: &str) -> Value {
    let mut found = all_of_kind(kind);
    assert_eq!(found.len(), 1, "{kind}");
    found.remove(0)
}

fn strings(list: &Value) -> impl Iterator<Item = String> + use<'_> {
    list.as_array().unwrap().iter().map(|item| item.as_str().unwrap().to_owned())
}

fn permissions(role: &Value) -> Permissions {
    let mut permissions = Permissions::new();
    for rule in role["rules"].as_array().unwrap() {
        for group in strings(&rule["apiGroups"]) {
            for resource in strings(&rule["resources"]) {
                permissions.entry((group.clone(), resource)).or_default().extend(strings(&rule["verbs"]));
            }
        }
    }
    permissions
}

fn permit(permissions: &mut Permissions, group: &str, resource: &str, verbs: &[&str]) {
    let verbs = verbs.iter().map(|verb| (*verb).to_owned());
    permissions.entry((group.to_owned(), resource.to_owned())).or_default().extend(verbs);
}

/// Every kind is watched and read. Gateway API statuses, Services and EndpointSlices are written.
#[test]
fn the_cluster_role_permits_what_the_controller_does_and_no_more() {
    let mut needed = Permissions::new();
    for kind in Kind::ALL.iter().copied() {
        permit(&mut needed, kind.group(), kind.plural(), &["list", "watch"]);
        // We `get` an object when another object refers to it, or when an object that it refers to is deleted. Neither happens to
        // these two kinds.
        if !matches!(kind, Kind::ReferenceGrant | Kind::EnvoyPatchPolicy) {
            permit(&mut needed, kind.group(), kind.plural(), &["get"]);
        }
        let has_our_status = kind.has_rules()
            || kind.is_policy()
            || matches!(kind, Kind::GatewayClass | Kind::Gateway | Kind::ListenerSet)
            || matches!(kind, Kind::EnvoyProxy | Kind::Backend | Kind::XBackend | Kind::InferencePool);
        if has_our_status {
            permit(&mut needed, kind.group(), &format!("{}/status", kind.plural()), &["update"]);
        }

        // A kind that was renamed is also read under its former name.
        if let Some(former) = kind.former() {
            permit(&mut needed, former.group, former.plural, &["get", "list", "watch"]);
            permit(&mut needed, former.group, &format!("{}/status", former.plural), &["update"]);
        }
        if matches!(kind, Kind::Service | Kind::EndpointSlice) {
            permit(&mut needed, kind.group(), kind.plural(), &["create", "delete", "patch"]);
        }
    }
    permit(&mut needed, Kind::GatewayClass.group(), "gatewayclasses", &["patch"]); // the finalizer
    permit(&mut needed, "", "pods", &["list", "watch"]); // the members of pools
    permit(&mut needed, "", "nodes", &["get"]); // its own node, for the zone
    permit(&mut needed, "", "events", &["create"]); // the problems of Ingresses
    permit(&mut needed, "apiextensions.k8s.io", "customresourcedefinitions", &["list", "watch"]);
    assert_eq!(permissions(&object("ClusterRole")), needed);
}

#[test]
fn the_roles_permit_the_lease_and_the_oidc_key_of_their_namespace() {
    let mut lease = Permissions::new();
    let mut oidc_key = Permissions::new();
    permit(&mut lease, "coordination.k8s.io", "leases", &["create", "get", "update"]);
    permit(&mut oidc_key, "", "secrets", &["create"]);
    assert_eq!(all_of_kind("Role").iter().map(permissions).collect::<Vec<_>>(), [lease, oidc_key]);
}

#[test]
fn all_roles_are_bound_to_the_controllers_service_account() {
    let deployment = object("Deployment");
    let namespace = &deployment["metadata"]["namespace"];
    let account = &deployment["spec"]["template"]["spec"]["serviceAccountName"];
    assert_eq!(object("Namespace")["metadata"]["name"], *namespace);
    let metadata = object("ServiceAccount")["metadata"].clone();
    assert_eq!((&metadata["name"], &metadata["namespace"]), (account, namespace));
    for (binding, role) in [("ClusterRoleBinding", "ClusterRole"), ("RoleBinding", "Role")] {
        assert_eq!(all_of_kind(binding).len(), all_of_kind(role).len());
        for (bound, granted) in all_of_kind(binding).iter().zip(all_of_kind(role)) {
            assert_eq!(
                bound["subjects"],
                json!([{"kind": "ServiceAccount", "name": account, "namespace": namespace}])
            );
            assert_eq!(
                (&bound["roleRef"]["kind"], &bound["roleRef"]["name"]),
                (&json!(role), &granted["metadata"]["name"])
            );
        }
    }
    let labels = &deployment["spec"]["template"]["metadata"]["labels"];
    assert_eq!(*labels, deployment["spec"]["selector"]["matchLabels"]);
}

#[test]
fn the_class_passes_admission() {
    let class = object("GatewayClass");
    assert_eq!(class["spec"]["controllerName"], "portcullis.dev/gateway-controller");
    assert_eq!(portcullis_api::admit(class).diagnostics, []);
}
