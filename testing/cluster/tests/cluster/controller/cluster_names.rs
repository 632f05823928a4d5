//! Backends that are reached through cluster DNS and ClusterIPs, by each data plane.

use std::net::SocketAddr;

use portcullis_cluster_testing::{
    IpFamilies, Networking,
    controller::{CLASS, ENVOY_CLASS},
};
use portcullis_testkit::wait_for;
use serde_json::{Value, json};

use crate::{
    controller::fixture::{CONTROLLER, Fixture},
    services::{POD, addresses, deploy_shop, output},
};

const ENVOY_GATEWAY: &str = "gateway.envoyproxy.io/v1alpha1";
const GATEWAY_API: &str = "gateway.networking.k8s.io/v1";

/// The Service port that only the route with `routingType: Service` uses. The pod's port is another.
const ROUTED_PORT: u16 = 81;

/// The FQDN Backends, with their ports. The last two need the search domains of resolv.conf.
const NAMES: [(&str, u16); 4] = [
    ("cart.shop.svc.cluster.local", 80),
    ("headless.shop.svc.cluster.local", 3000),
    ("cart.shop.svc", 80),
    ("cart.shop", 80),
];

#[tokio::test]
async fn every_data_plane_reaches_backends_by_cluster_name_and_cluster_ip() {
    let Some(mut fixture) = start("names", IpFamilies::Ipv4).await else { return };
    fixture.start_controller();
    assert_serves(&fixture, "embedded", CLASS).await;
    fixture.cluster.install_fleets().unwrap();
    for (engine, class) in [("native", CLASS), ("envoy", ENVOY_CLASS)] {
        assert!(fixture.cluster.terminate(CONTROLLER));
        fixture.start_controller_in_fleet_mode(engine);
        assert_serves(&fixture, engine, class).await;
    }
}

#[tokio::test]
async fn backends_are_reached_by_cluster_name_and_cluster_ip_without_ipv4() {
    let Some(mut fixture) = start("names-ipv6", IpFamilies::Ipv6).await else { return };
    fixture.start_controller();
    assert_serves(&fixture, "embedded", CLASS).await;
}

async fn start(name: &str, families: IpFamilies) -> Option<Fixture> {
    let fixture = Fixture::with_networking(name, Networking { families, dns: true }).await?;
    fixture.install_crds(&["backends", "envoyproxies"]);
    deploy_shop(&fixture.cluster);
    Some(fixture)
}

/// Creates a Gateway with a route to each kind of backend, asserts that the pod responds to all, and deletes it.
async fn assert_serves(fixture: &Fixture, gateway: &str, class: &str) {
    let cluster_ip = addresses(&fixture.cluster, "service/cart", ".spec.clusterIP")[0];
    let names = NAMES.map(|(name, port)| (name, json!({"fqdn": {"hostname": name, "port": port}})));
    let by_ip = ("cluster-ip", json!({"ip": {"address": cluster_ip, "port": 80}}));
    count_connections(fixture, gateway);
    let mut objects = gateway_objects(gateway, class).to_vec();
    let mut hosts = vec!["service"];
    objects.push(route(gateway, "service", &json!({"name": "cart", "port": ROUTED_PORT})));
    for (name, endpoint) in names.into_iter().chain([by_ip]) {
        objects.push(object(ENVOY_GATEWAY, "Backend", name, &json!({"endpoints": [endpoint]})));
        objects.push(route(
            gateway,
            name,
            &json!({"group": "gateway.envoyproxy.io", "kind": "Backend", "name": name}),
        ));
        hosts.push(name);
    }
    fixture
        .cluster
        .apply(&json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string())
        .unwrap();
    let address = SocketAddr::new(fixture.address("shop", gateway).await.parse().unwrap(), 80);
    for host in hosts {
        let mut curl = fixture.cluster.command("curl");
        curl.args([
            "-sSfg",
            "--max-time",
            "10",
            "--header",
            &format!("Host: {host}"),
            &format!("http://{address}/"),
        ]);
        let response = wait_for(&format!("{gateway} serves {host}"), || output(&mut curl));
        let response: Value = serde_json::from_str(&response).unwrap();
        assert_eq!((&response["pod"], &response["host"]), (&json!(POD), &json!(host)));
    }
    assert!(connections(fixture, gateway) > 0, "{gateway} bypassed the ClusterIP");
    fixture.kubectl(&["delete", "--namespace=shop", "gateway", gateway]);
}

/// Adds an nftables table to the cluster's namespace that counts new connections to [`ROUTED_PORT`].
fn count_connections(fixture: &Fixture, table: &str) {
    let rules = format!(
        "add table inet {table}; add counter inet {table} connections; \
         add chain inet {table} postrouting {{ type filter hook postrouting priority 0; }}; \
         add rule inet {table} postrouting meta l4proto tcp ct state new ct original proto-dst {ROUTED_PORT} \
         counter name connections"
    );
    output(fixture.cluster.command("nft").arg(rules)).unwrap();
}

fn connections(fixture: &Fixture, table: &str) -> u64 {
    let list = ["--json", "list", "counter", "inet", table, "connections"];
    let listed: Value =
        serde_json::from_str(&output(fixture.cluster.command("nft").args(list)).unwrap()).unwrap();
    listed["nftables"][1]["counter"]["packets"].as_u64().unwrap()
}

/// A Gateway that routes to Services' ClusterIPs, and its EnvoyProxy.
fn gateway_objects(name: &str, class: &str) -> [Value; 2] {
    let gateway = json!({
        "gatewayClassName": class,
        "infrastructure": {"parametersRef": {"group": "gateway.envoyproxy.io", "kind": "EnvoyProxy", "name": name}},
        "listeners": [{"name": "http", "protocol": "HTTP", "port": 80}],
    });
    [
        object(ENVOY_GATEWAY, "EnvoyProxy", name, &json!({"routingType": "Service"})),
        object(GATEWAY_API, "Gateway", name, &gateway),
    ]
}

fn route(gateway: &str, host: &str, backend: &Value) -> Value {
    let spec = json!({"parentRefs": [{"name": gateway}], "hostnames": [host], "rules": [{"backendRefs": [backend]}]});
    object(GATEWAY_API, "HTTPRoute", host, &spec)
}

fn object(api_version: &str, kind: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": api_version, "kind": kind, "metadata": {"namespace": "shop", "name": name}, "spec": spec})
}
