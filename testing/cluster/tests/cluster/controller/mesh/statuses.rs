//! The statuses of routes with a Service parent, and of the XMesh.

use portcullis_cluster_testing::{IpFamilies, mesh::NAME};
use portcullis_testkit::wait_for;
use serde_json::{Value, json};

use super::fixture::{Mesh, SHOP};
use crate::controller::{
    fixture::{condition, our_parent, status},
    foreign_fields::{Object, foreign_conditions},
};

const HEADLESS: &str = "apiVersion: v1
kind: Service
metadata: {namespace: shop, name: headless}
spec: {clusterIP: None, ports: [{port: 80}]}
";

/// The features that the official suite has for meshes.
const MESH_FEATURES: [&str; 10] = [
    "Mesh",
    "MeshClusterIPMatching",
    "MeshConsumerRoute",
    "MeshHTTPRouteBackendRequestHeaderModification",
    "MeshHTTPRouteNamedRouteRule",
    "MeshHTTPRouteQueryParamMatching",
    "MeshHTTPRouteRedirectPath",
    "MeshHTTPRouteRedirectPort",
    "MeshHTTPRouteRewritePath",
    "MeshHTTPRouteSchemeRedirect",
];

/// A condition as `STATUS/REASON`.
fn verdict(owner: &Value, condition_type: &str) -> String {
    let condition = condition(owner, condition_type).unwrap();
    format!("{}/{}", condition["status"].as_str().unwrap(), condition["reason"].as_str().unwrap())
}

/// The names in the `supportedFeatures` of a status that begin with `Mesh`.
fn mesh_features(status: &Value) -> Vec<&str> {
    let names = status["supportedFeatures"]
        .as_array()
        .unwrap()
        .iter()
        .map(|feature| feature["name"].as_str().unwrap());
    names.filter(|name| name.starts_with("Mesh")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_route_has_a_status_for_its_service_parent() {
    let Some(mesh) = Mesh::start("mesh-routes", IpFamilies::Ipv4).await else { return };
    mesh.fixture.cluster.apply(HEADLESS).unwrap();
    for (name, service, port, backend, expected) in [
        ("attached", "web", 81, "canary", ["True/Accepted", "True/ResolvedRefs"]),
        ("no-backend", "canary", 80, "absent", ["True/Accepted", "False/BackendNotFound"]),
        ("no-service", "absent", 80, "canary", ["False/NoMatchingParent", "True/ResolvedRefs"]),
        ("no-port", "web", 82, "canary", ["False/NoMatchingParent", "True/ResolvedRefs"]),
        ("headless", "headless", 80, "canary", ["False/UnsupportedValue", "True/ResolvedRefs"]),
    ] {
        let parent = json!({"group": "", "kind": "Service", "name": service, "port": port});
        let route = json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
            "metadata": {"namespace": SHOP, "name": name},
            "spec": {"parentRefs": [parent], "rules": [{"backendRefs": [{"name": backend, "port": 80}]}]},
        });
        mesh.fixture.cluster.apply(&route.to_string()).unwrap();
        let is_expected = |status: &Value| {
            our_parent(status)
                .is_some_and(|ours| ["Accepted", "ResolvedRefs"].map(|kind| verdict(ours, kind)) == expected)
        };
        let route =
            mesh.fixture.wait_for_status("HTTPRoute", SHOP, name, &expected.join(" "), is_expected).await;
        let parents = status(&route)["parents"].as_array().unwrap();
        assert_eq!(parents.iter().map(|entry| &entry["parentRef"]).collect::<Vec<_>>(), [&parent], "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_xmesh_is_accepted_and_lists_the_features_that_the_class_does_not() {
    let Some(mesh) = Mesh::start("mesh-xmesh", IpFamilies::Ipv4).await else { return };
    let output =
        mesh.fixture.cluster.kubectl().args(["get", "xmesh", NAME, "--output=json"]).output().unwrap();
    let xmesh: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(xmesh["spec"]["controllerName"], "portcullis.dev/gateway-controller");
    assert_eq!(verdict(&xmesh["status"], "Accepted"), "True/Accepted");
    assert_eq!(condition(&xmesh["status"], "Accepted").unwrap()["observedGeneration"], 1);
    assert_eq!(mesh_features(&xmesh["status"]), MESH_FEATURES);

    let has_features = |status: &Value| status.get("supportedFeatures").is_some();
    let class =
        mesh.fixture.wait_for_status("GatewayClass", "", NAME, "listing features", has_features).await;
    assert_eq!(mesh_features(status(&class)), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn writing_the_status_of_the_xmesh_changes_only_our_own_fields() {
    let Some(mesh) = Mesh::start("mesh-foreign", IpFamilies::Ipv4).await else { return };
    let xmesh = Object { namespace: NAME, name: format!("xmesh/{NAME}") };
    // That replaces the conditions, so the controller writes its own again.
    xmesh.add_foreign_fields(&mesh.fixture, &foreign_conditions());
    let before = xmesh.foreign_part(&mesh.fixture);
    wait_for("it is accepted", || condition(&xmesh.get(&mesh.fixture)["status"], "Accepted").is_some());
    assert_eq!(xmesh.foreign_part(&mesh.fixture), before);
    assert_eq!(before["status"], foreign_conditions()["conditions"]);
}
