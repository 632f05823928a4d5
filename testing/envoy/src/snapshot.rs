//! Converts xDS snapshots to static resources, so that Envoy can validate them without a management server.

use std::collections::{HashMap, HashSet};

use serde_json::{Map, Value, json};

/// The keys of [`Snapshot::resources`].
const TYPES: [&str; 5] = ["secrets", "clusters", "endpoints", "listeners", "routes"];

/// A complete set of xDS resources.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// A description for error messages.
    pub what: String,
    /// `secrets`, `clusters`, `endpoints`, `listeners` and `routes`, each a list of resources in Envoy's JSON
    /// format: the output of `portcullis translate --to xds`, plus the private keys.
    pub resources: Value,
}

/// Merges several snapshots into one set of static resources, giving each distinct names and ports.
pub(crate) fn merge(snapshots: &[Snapshot]) -> Value {
    let mut ports = 1..=u16::MAX;
    let mut all: [Vec<Value>; 3] = Default::default();
    for (number, snapshot) in snapshots.iter().enumerate() {
        let resources = renamed(&snapshot.resources, &names(&snapshot.resources), number);
        for (all, own) in all.iter_mut().zip(to_static(&resources, &mut ports)) {
            all.extend(own);
        }
    }
    let [secrets, clusters, listeners] = all;
    json!({ "secrets": secrets, "clusters": clusters, "listeners": listeners })
}

/// The static secrets, clusters and listeners of one snapshot.
fn to_static(resources: &Value, ports: &mut impl Iterator<Item = u16>) -> [Vec<Value>; 3] {
    let [secrets, mut clusters, endpoints, mut listeners, routes] = TYPES.map(|kind| list(resources, kind));
    let tables: HashMap<&str, &Value> = routes.iter().map(|table| (name(table), table)).collect();
    let endpoints: HashMap<&str, &Value> = endpoints.iter().map(|one| (name(one), one)).collect();
    for listener in &mut listeners {
        if let Some(port) = listener.pointer_mut("/address/socket_address/port_value") {
            *port = json!(ports.next().unwrap_or_default());
        }
        each_object(listener, &mut |object| inline(object, &tables));
    }
    for cluster in &mut clusters {
        each_object(cluster, &mut |object| inline(object, &tables));
        inline_endpoints(cluster, &endpoints);
    }
    [secrets, clusters, listeners]
}

/// Inlines an RDS route table. Removing `sds_config` makes Envoy look up the secret among the static ones.
fn inline(object: &mut Map<String, Value>, tables: &HashMap<&str, &Value>) {
    object.remove("sds_config");
    if let Some(looked_up) = object.remove("rds") {
        let name = looked_up.get("route_config_name").and_then(Value::as_str).unwrap_or_default();
        object.insert("route_config".to_owned(), tables.get(name).copied().cloned().unwrap_or_default());
    }
}

/// Turns an EDS cluster into a static cluster with the same endpoints.
fn inline_endpoints(cluster: &mut Value, endpoints: &HashMap<&str, &Value>) {
    let own = cluster["name"].clone();
    let Some(fields) = cluster.as_object_mut() else { return };
    let Some(discovered) = fields.remove("eds_cluster_config") else { return };
    let known = discovered.get("service_name").and_then(Value::as_str).and_then(|name| endpoints.get(name));
    let assignment = known.map_or_else(|| json!({ "cluster_name": own }), |known| (*known).clone());
    fields.insert("type".to_owned(), json!("STATIC"));
    fields.insert("load_assignment".to_owned(), assignment);
}

fn each_object(value: &mut Value, change: &mut impl FnMut(&mut Map<String, Value>)) {
    match value {
        Value::Object(fields) => {
            change(fields);
            fields.values_mut().for_each(|value| each_object(value, change));
        }
        Value::Array(items) => items.iter_mut().for_each(|item| each_object(item, change)),
        _ => {}
    }
}

/// Prefixes every occurrence of a resource name with the snapshot's number.
fn renamed(value: &Value, names: &HashSet<&str>, number: usize) -> Value {
    match value {
        Value::String(text) if names.contains(&**text) => Value::from(format!("{number} {text}")),
        Value::Array(items) => items.iter().map(|item| renamed(item, names, number)).collect(),
        Value::Object(fields) => {
            let renamed = |(key, value): (&String, &Value)| (key.clone(), renamed(value, names, number));
            Value::Object(fields.iter().map(renamed).collect())
        }
        other => other.clone(),
    }
}

fn names(resources: &Value) -> HashSet<&str> {
    let lists = TYPES.iter().filter_map(|kind| resources.get(*kind)?.as_array());
    lists.flatten().map(name).collect()
}

/// The name of a resource. A ClusterLoadAssignment is named after its cluster.
fn name(resource: &Value) -> &str {
    let name = resource.get("name").or_else(|| resource.get("cluster_name"));
    name.and_then(Value::as_str).unwrap_or_default()
}

fn list(resources: &Value, kind: &str) -> Vec<Value> {
    resources.get(kind).and_then(Value::as_array).cloned().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot() -> Snapshot {
        let rds = json!({ "rds": { "config_source": { "ads": {} }, "route_config_name": "table" } });
        let certificate = json!({ "tls": [{ "name": "secret", "sds_config": { "ads": {} } }] });
        let address = json!({ "socket_address": { "address": "127.0.0.1", "port_value": 80 } });
        Snapshot {
            what: "a test".to_owned(),
            resources: json!({
                "secrets": [{ "name": "secret" }],
                "clusters": [
                    { "name": "cluster", "type": "EDS", "eds_cluster_config": { "service_name": "service" } },
                    { "name": "lonely", "type": "EDS", "eds_cluster_config": { "service_name": "none" } },
                ],
                "endpoints": [{ "cluster_name": "service", "endpoints": [] }],
                "listeners": [{ "name": "web", "address": address, "filter": rds, "socket": certificate }],
                "routes": [{ "name": "table", "cluster": "cluster" }],
            }),
        }
    }

    /// Discovered resources are inlined, and names and ports are distinct among snapshots.
    #[test]
    fn discovered_resources_are_inlined() {
        let all = merge(&[snapshot(), snapshot()]);
        assert_eq!(all["secrets"][1]["name"], "1 secret");
        let listener = &all["listeners"][1];
        assert_eq!(
            listener["filter"],
            json!({ "route_config": { "name": "1 table", "cluster": "1 cluster" } })
        );
        assert_eq!(listener["socket"]["tls"], json!([{ "name": "1 secret" }]));
        assert_eq!(listener["address"]["socket_address"]["port_value"], 2);
        let clusters = all["clusters"].as_array().unwrap();
        assert_eq!(clusters[2]["load_assignment"]["cluster_name"], "1 service");
        assert_eq!(clusters[3]["load_assignment"], json!({ "cluster_name": "1 lonely" }));
        assert!(clusters.iter().all(|cluster| cluster["type"] == "STATIC"));
    }
}
