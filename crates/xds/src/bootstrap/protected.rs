//! Checks that a user's change to Envoy's bootstrap leaves the *protected* parts alone: the node's identity, the admin
//! endpoint, and the settings that connect Envoy to its controller.

use serde_json::{Map, Value};

/// Fails with the name of a protected part that was changed. The user sees it as "NAME must not be changed".
pub(super) fn check(before: &Value, after: &Value) -> Result<(), String> {
    for field in ["node", "admin"] {
        if before.get(field) != after.get(field) {
            return Err(field.to_owned());
        }
    }
    if dynamic_resources(before) != dynamic_resources(after) {
        return Err("dynamic_resources".to_owned());
    }

    for name in controller_clusters(before) {
        let load_assignment =
            |bootstrap| cluster(bootstrap, name).and_then(|cluster| cluster.get("load_assignment"));
        if load_assignment(before) != load_assignment(after) {
            return Err(format!("the load_assignment of cluster {name}"));
        }
    }
    Ok(())
}

/// A bootstrap's `dynamic_resources` without the initial fetch timeouts, which users may change.
fn dynamic_resources(bootstrap: &Value) -> Option<Map<String, Value>> {
    let mut resources = bootstrap.get("dynamic_resources")?.as_object()?.clone();
    for source in ["cds_config", "lds_config"] {
        if let Some(source) = resources.get_mut(source).and_then(Value::as_object_mut) {
            source.remove("initial_fetch_timeout");
        }
    }
    Some(resources)
}

/// The names of the static clusters through which Envoy reaches its controller.
fn controller_clusters(bootstrap: &Value) -> impl Iterator<Item = &str> {
    let services = bootstrap.pointer("/dynamic_resources/ads_config/grpc_services").and_then(Value::as_array);
    services.into_iter().flatten().filter_map(|service| service.pointer("/envoy_grpc/cluster_name")?.as_str())
}

/// The static cluster with this name. `None` unless there is exactly one, so that adding a second cluster of the same
/// name counts as a change.
fn cluster<'b>(bootstrap: &'b Value, name: &str) -> Option<&'b Value> {
    let clusters = bootstrap.pointer("/static_resources/clusters")?.as_array()?;
    let mut with_name =
        clusters.iter().filter(|cluster| cluster.get("name").and_then(Value::as_str) == Some(name));
    let first = with_name.next()?;
    if with_name.next().is_some() { None } else { Some(first) }
}
