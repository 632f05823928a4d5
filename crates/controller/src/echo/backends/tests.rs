//! Tests which Services and ports get an echo backend, and when it is removed.

use std::net::Ipv4Addr;

use portcullis_api::admit;
use serde_json::{Value, json};

use super::*;

fn object(value: Value) -> Change {
    let admitted = admit(value);
    Change::Put(admitted.object.unwrap_or_else(|| panic!("{:?}", admitted.diagnostics)))
}

fn service(name: &str, spec: &Value) -> Change {
    let metadata = json!({"name": name, "namespace": "shop"});
    object(json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}))
}

fn slice(service: &str, addresses: &[&str]) -> Change {
    let endpoints: Vec<Value> = addresses.iter().map(|address| json!({"addresses": [address]})).collect();
    object(json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": {"name": "s", "namespace": "shop", "labels": {"kubernetes.io/service-name": service}},
        "endpoints": endpoints, "ports": [{"port": 80}],
    }))
}

/// Applies changes and syncs the echo backends. Returns the names of the Services that have one.
async fn apply_and_sync(
    store: &mut Store,
    echo_backends: &mut EchoBackends,
    changes: Vec<Change>,
) -> Vec<String> {
    let set = store.apply(changes);
    assert!(EchoBackends::is_affected_by(&set));
    let adjusted = echo_backends.sync(store).await.unwrap();
    store.apply(adjusted);
    let slices = store.list(Kind::EndpointSlice).filter(|slice| EchoBackends::owns(slice));
    slices.map(|slice| label(slice, SERVICE_NAME).unwrap().to_owned()).collect()
}

#[test]
fn an_echo_backend_exists_only_while_a_service_has_no_endpoints() {
    crate::runtime().unwrap().block_on(async {
        let mut store = Store::new();
        let mut echo_backends = EchoBackends::new(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)));
        let cart = service("cart", &json!({"ports": [{"port": 80}]}));
        assert_eq!(
            apply_and_sync(&mut store, &mut echo_backends, vec![cart, slice("cart", &[])]).await,
            ["cart"]
        );
        assert_eq!(
            apply_and_sync(&mut store, &mut echo_backends, vec![slice("cart", &["192.0.2.1"])]).await,
            [""; 0]
        );
        assert_eq!(echo_backends.count(), 0);
        assert_eq!(apply_and_sync(&mut store, &mut echo_backends, vec![slice("cart", &[])]).await, ["cart"]);
        let removal = Change::Remove(ObjectKey::new(Kind::Service, "shop", "cart"));
        assert_eq!(apply_and_sync(&mut store, &mut echo_backends, vec![removal]).await, [""; 0]);
    });
}

#[test]
fn each_port_gets_a_server_and_external_name_services_get_none() {
    crate::runtime().unwrap().block_on(async {
        let mut store = Store::new();
        let mut echo_backends = EchoBackends::new(SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)));
        let ports = json!({"ports": [
            {"name": "web", "port": 80}, {"name": "admin", "port": 81},
            {"name": "dns", "port": 53, "protocol": "UDP"}, {"name": "none", "port": 5, "protocol": "SCTP"},
        ]});
        let external = json!({"type": "ExternalName", "externalName": "a.test", "ports": [{"port": 80}]});
        let changes = vec![service("cart", &ports), service("other", &external)];
        assert_eq!(apply_and_sync(&mut store, &mut echo_backends, changes).await, ["cart"]);
        let key = ObjectKey::new(Kind::Service, "shop", "cart");
        let Some(Object::EndpointSlice(slice)) = store.get(&slice_key(&key)) else { panic!("no slice") };
        let named: Vec<_> = slice.ports.iter().flatten().map(|port| port.name.as_deref()).collect();
        assert_eq!(named, [Some("web"), Some("admin"), Some("dns")]);
        let addresses: Vec<_> =
            slice.endpoints.iter().flatten().flat_map(|endpoint| &endpoint.addresses).collect();
        assert_eq!(addresses, ["127.0.0.1"], "a wildcard listener is reached on loopback");
        assert_eq!(echo_backends.count(), 3);
    });
}
