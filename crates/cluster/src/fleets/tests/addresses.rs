//! The addresses of a fleet with a NodePort Service.

use portcullis_store::PublishedAddress;

use super::*;

/// A ready node with these internal addresses. Each of `changes` overwrites the value at a JSON pointer.
fn node(name: &str, addresses: &[&str], changes: &[(&str, Value)]) -> Value {
    let addresses: Vec<Value> =
        addresses.iter().map(|ip| json!({"type": "InternalIP", "address": ip})).collect();
    let mut node = json!({
        "metadata": {"name": name, "labels": {}}, "spec": {},
        "status": {"addresses": addresses, "conditions": [{"type": "Ready", "status": "True"}]},
    });
    for (pointer, value) in changes {
        *node.pointer_mut(pointer).unwrap() = value.clone();
    }
    node
}

/// An EndpointSlice of a Service. Each pod is given as its node and whether it is ready.
fn slice(service: &str, pods: &[(&str, bool)]) -> Value {
    let pods = pods.iter().map(|(node, ready)| json!({"nodeName": node, "conditions": {"ready": ready}}));
    let labels = json!({"kubernetes.io/service-name": service});
    json!({"metadata": {"namespace": "n", "name": service, "labels": labels}, "endpoints": pods.collect::<Vec<_>>()})
}

/// The fleet's addresses, given its Service's `externalTrafficPolicy` and IP families.
fn published_addresses(policy: &str, families: &[&str], nodes: &[Value], slices: &[Value]) -> Vec<String> {
    let spec = json!({"type": "NodePort", "externalTrafficPolicy": policy, "ipFamilies": families});
    let (mut observed, desired) = with_service(&spec, &json!({}));
    for (target, objects) in [(WatchTarget::Nodes, nodes), (WatchTarget::Slices, slices)] {
        assert_eq!(status_of(&observed, &desired, None).0, None, "unknown until {target:?} are listed");
        objects.iter().for_each(|object| observed.handle_event(target.into(), Event::Listed(raw(object))));
        observed.handle_event(target.into(), Event::Complete);
    }
    let status = fleet_status(&observed, &ObjectKey::new(Kind::Gateway, "n", "web"), &desired, None);
    let text = |address: &PublishedAddress| match address {
        PublishedAddress::Ip(ip) => ip.to_string(),
        PublishedAddress::Hostname(name) => name.to_string(),
    };
    status.addresses.unwrap().iter().map(text).collect()
}

fn nodes() -> [Value; 5] {
    let excluded = json!({"node.kubernetes.io/exclude-from-external-load-balancers": ""});
    [
        node("plain", &["192.0.2.1", "2001:db8::1"], &[]),
        node("cordoned", &["192.0.2.2"], &[("/spec", json!({"unschedulable": true}))]),
        node("down", &["192.0.2.3"], &[("/status/conditions/0/status", "Unknown".into())]),
        node("excluded", &["192.0.2.4"], &[("/metadata/labels", excluded)]),
        node(
            "leaving",
            &["192.0.2.5"],
            &[("/spec", json!({"taints": [{"key": "ToBeDeletedByClusterAutoscaler"}]}))],
        ),
    ]
}

#[test]
fn ready_nodes_are_listed_in_the_families_of_the_service() {
    assert_eq!(published_addresses("Cluster", &["IPv4"], &nodes(), &[]), ["192.0.2.1", "192.0.2.2"]);
    assert_eq!(published_addresses("Cluster", &["IPv6"], &nodes(), &[]), ["2001:db8::1"]);
}

#[test]
fn the_local_policy_lists_only_nodes_with_a_ready_pod() {
    let with = |pods| {
        published_addresses(
            "Local",
            &["IPv4"],
            &nodes(),
            &[slice("web", pods), slice("other", &[("plain", true)])],
        )
    };
    assert_eq!(
        with(&[("plain", false), ("cordoned", true), ("down", true), ("excluded", true)]),
        ["192.0.2.2"]
    );
    assert_eq!(with(&[("excluded", true)]), ["192.0.2.4"], "no other node takes traffic");
    assert_eq!(with(&[]), [""; 0]);
}

#[test]
fn an_external_address_replaces_only_the_internal_one_of_its_family() {
    let external = ("/status/addresses/0/type", Value::from("ExternalIP"));
    let node = node("a", &["198.51.100.1", "192.0.2.1", "2001:db8::1"], &[external]);
    assert_eq!(
        published_addresses("Cluster", &["IPv4", "IPv6"], &[node], &[]),
        ["198.51.100.1", "2001:db8::1"]
    );
}

#[test]
fn both_families_share_the_sixteen_addresses_of_a_status() {
    let node = |n| node(&format!("n{n}"), &[&format!("192.0.2.{n}"), &format!("2001:db8::{n}")], &[]);
    let nodes: Vec<Value> = (1..=20).map(node).collect();
    let counts = |families| {
        let all = published_addresses("Cluster", families, &nodes, &[]);
        (all.len(), all.iter().filter(|ip| ip.contains(':')).count())
    };
    assert_eq!(
        [counts(&["IPv4", "IPv6"]), counts(&["IPv4"]), counts(&["IPv6"])],
        [(16, 8), (16, 0), (16, 16)]
    );
}
