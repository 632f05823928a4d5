//! The roles and arguments of a release that watches only some namespaces.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::rbac::v1::PolicyRule;
use portcullis_api::Kind;
use portcullis_cluster_testing::{
    chart,
    rights::{self, Permission},
};
use serde_json::Value;

use super::{arguments, rendered};

/// What the roles of a release grant, by namespace. The empty one stands for the whole cluster.
fn permissions(values: &str) -> BTreeMap<String, BTreeSet<Permission>> {
    let mut granted: BTreeMap<String, BTreeSet<Permission>> = BTreeMap::new();
    for document in chart::render("edge", "edge", values).unwrap().split("\n---\n") {
        let object: Value = serde_saphyr::from_str(document).unwrap();
        let Some(rules) = object.get("rules") else { continue };
        let rules: Vec<PolicyRule> = serde_json::from_value(rules.clone()).unwrap();
        let namespace = object["metadata"].get("namespace").map_or("", |name| name.as_str().unwrap());
        granted.entry(namespace.to_owned()).or_default().extend(rules.iter().flat_map(rights::of_rule));
    }
    granted
}

fn is_cluster_scoped(permission: &Permission) -> bool {
    let plural = permission.resource.trim_end_matches("/status");
    ["customresourcedefinitions", "nodes"].contains(&plural)
        || Kind::ALL.iter().any(|kind| kind.plural() == plural && !kind.is_namespaced())
}

#[test]
fn a_list_moves_the_permissions_for_namespaced_kinds_into_roles() {
    if !portcullis_golang::is_usable() {
        return;
    }
    for data_plane in ["dataPlane: fleet", "dataPlane: embedded"] {
        let mut unlimited = permissions(data_plane);
        let (cluster, namespaced): (BTreeSet<_>, BTreeSet<_>) =
            unlimited.remove("").unwrap().into_iter().partition(is_cluster_scoped);
        let own = &unlimited["edge"] | &namespaced;
        let expected = [("", cluster), ("123", namespaced.clone()), ("edge", own), ("shop", namespaced)];
        let expected = BTreeMap::from(expected.map(|(namespace, granted)| (namespace.to_owned(), granted)));
        assert_eq!(permissions(&format!("{data_plane}\nwatchNamespaces: [shop, '123']")), expected);
    }
}

#[test]
fn a_selector_keeps_the_cluster_roles() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let values = "watchNamespaces: [shop, blog]\nwatchNamespaceSelector: tier in (web, api)";
    assert_eq!(permissions(values), permissions(""));
    let mut arguments = arguments(&rendered("edge", "edge", values), "edge");
    arguments.retain(|argument| argument.starts_with("--watch"));
    assert_eq!(arguments, ["--watch-namespaces=shop,blog", "--watch-namespace-selector=tier in (web, api)"]);
}

#[test]
fn the_mesh_needs_all_namespaces() {
    if !portcullis_golang::is_usable() {
        return;
    }
    for limit in ["watchNamespaces: [shop]", "watchNamespaceSelector: team"] {
        let values = format!("fleet: {{engine: native}}\nmesh: {{enabled: true}}\n{limit}");
        let error = chart::render("edge", "edge", &values).unwrap_err().to_string();
        assert!(error.contains("mesh.enabled needs all namespaces"), "{error}");
    }
}
