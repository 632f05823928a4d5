//! How clients reach fleets, and fleets their backends: IP families, node ports, load balancers and zones.
//!
//! Each test needs a cluster of its own, which is slow to start, so each covers several rules.
//!
//! A fleet is the proxy pods that the controller deploys for a Gateway. The submodules add their checks to `Fixture`.

mod families;
mod load_balancers;
mod node_ports;
mod zones;

use std::net::IpAddr;

use portcullis_cluster_testing::{
    IpFamilies, Networking, chart,
    controller::{CLASS, ENVOY_CLASS},
};
use portcullis_testkit::wait_for_async;
use serde_json::{Value, json};

use crate::controller::{
    fixture::{Fixture, condition, condition_status, our_parent, status},
    site::SITE,
};

/// Each engine, and the class that its controller serves.
const ENGINES: [(&str, &str); 2] = [("native", CLASS), ("envoy", ENVOY_CLASS)];

/// A Python script that prints the status of a GET request. Its arguments are the host, port and path.
const GET: &str = "import http.client, sys
connection = http.client.HTTPConnection(sys.argv[1], int(sys.argv[2]), timeout=5)
connection.request('GET', sys.argv[3])
print(connection.getresponse().status, end='')";

impl Fixture {
    /// Waits until a client in the cluster's network gets 200.
    async fn assert_responds(&self, address: IpAddr, port: u16, path: &str) {
        wait_for_async(&format!("{address} serves port {port}"), async || {
            let mut client = self.cluster.network().command("python3");
            let output = client.args(["-c", GET, &address.to_string(), &port.to_string(), path]).output();
            let output = output.unwrap();
            if output.stdout == b"200" { Ok(()) } else { Err(format!("{output:?}")) }
        })
        .await;
    }

    /// Waits until a Gateway is programmed with addresses that `are_expected`, and returns them.
    async fn wait_for_addresses(
        &self,
        gateway: &str,
        are_expected: impl Fn(&[IpAddr]) -> bool,
    ) -> Vec<IpAddr> {
        let is_ready = |status: &Value| {
            condition_status(status, "Programmed") == Some("True") && are_expected(&addresses(status))
        };
        addresses(status(&self.wait_for_status("Gateway", SITE, gateway, "at its addresses", is_ready).await))
    }

    /// Applies a Gateway with an HTTP listener on port 80, an EnvoyProxy of the same name with `settings`, and a
    /// route to the Service `backend`.
    fn apply_gateway(&self, name: &str, class: &str, mut settings: Value, backend: &str) {
        settings["concurrency"] = 1.into();
        settings["shutdown"] = json!({"drainTimeout": "1s", "minDrainDuration": "1s"});
        let objects = format!(
            "apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {{namespace: {SITE}, name: {name}}}
spec: {settings}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{namespace: {SITE}, name: {name}}}
spec:
  gatewayClassName: {class}
  infrastructure: {{parametersRef: {{group: gateway.envoyproxy.io, kind: EnvoyProxy, name: {name}}}}}
  listeners: [{{name: http, protocol: HTTP, port: 80}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{namespace: {SITE}, name: {name}}}
spec: {{parentRefs: [{{name: {name}}}], rules: [{{backendRefs: [{{name: {backend}, port: 80}}]}}]}}
"
        );
        self.cluster.apply(&objects).unwrap();
    }

    /// Applies the Service `echo`, for the backend at `address`.
    fn apply_echo(&self, address: IpAddr) {
        let family = if address.is_ipv4() { "IPv4" } else { "IPv6" };
        let objects = format!(
            "apiVersion: v1
kind: Namespace
metadata: {{name: {SITE}}}
---
apiVersion: v1
kind: Service
metadata: {{namespace: {SITE}, name: echo}}
spec: {{ports: [{{port: 80}}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {{namespace: {SITE}, name: echo, labels: {{kubernetes.io/service-name: echo}}}}
addressType: {family}
endpoints: [{{addresses: ['{address}']}}]
ports: [{{port: 3000}}]
"
        );
        self.cluster.apply(&objects).unwrap();
    }

    /// The API server accepts the status of a route whose 256 backends are all invalid and have long names.
    async fn assert_long_messages_are_stored(&self, gateway: &str) {
        let backend = |rule: usize, index: usize| json!({"name": format!("{:x<63}", format!("s{rule}-{index}")), "namespace": "n".repeat(63), "port": 80});
        let rule = |rule: usize| {
            let backends: Vec<Value> = (0..16).map(|index| backend(rule, index)).collect();
            json!({"matches": [{"path": {"value": format!("/{rule}")}}], "backendRefs": backends})
        };
        let route = json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
            "metadata": {"namespace": SITE, "name": "long"},
            "spec": {"parentRefs": [{"name": gateway}], "rules": (0..16).map(rule).collect::<Vec<Value>>()},
        });
        self.cluster.apply(&route.to_string()).unwrap();
        let route = self.accepted(SITE, "long").await;
        let resolved = condition(our_parent(status(&route)).unwrap(), "ResolvedRefs").unwrap();
        let message = resolved["message"].as_str().unwrap();
        // 32,768 is the API's maximum length of a condition message.
        assert_eq!((message.len(), message.ends_with("(truncated)")), (32_768, true));
    }
}

fn addresses(status: &Value) -> Vec<IpAddr> {
    let entries = status["addresses"].as_array().into_iter().flatten();
    entries.map(|entry| entry["value"].as_str().unwrap().parse().unwrap()).collect()
}

/// Whether there is exactly one address of each of these IP versions.
fn has_ip_versions(versions: &[u8]) -> impl Fn(&[IpAddr]) -> bool {
    move |addresses| addresses.iter().map(|ip| if ip.is_ipv4() { 4 } else { 6 }).eq(versions.iter().copied())
}

/// EnvoyProxy settings with this `envoyService`.
fn with_service(service: &Value) -> Value {
    json!({"provider": {"type": "Kubernetes", "kubernetes": {"envoyService": service}}})
}

/// The kubelet probes controllers and proxies at IPv6 addresses, and proxies find their controller by its AAAA record.
#[tokio::test(flavor = "multi_thread")]
async fn default_releases_serve_in_an_ipv6_only_cluster() {
    let networking = Networking { families: IpFamilies::Ipv6, dns: true };
    let Some(mut fixture) = Fixture::with_networking("ipv6-fleets", networking).await else { return };
    fixture.install_crds(&["envoyproxies"]);
    let node = fixture.cluster.network().primary().node;
    let mut echo = fixture.cluster.network().command(&fixture.program);
    fixture.cluster.run("echo", echo.args(["echo", &format!("[{node}]:3000")])).unwrap();
    fixture.apply_echo(node);
    for (engine, class) in ENGINES {
        let values = format!("{{replicas: 1, fleet: {{engine: {engine}}}}}");
        fixture.kubectl(&["create", "namespace", engine]);
        fixture.cluster.apply(&chart::render(engine, engine, &values).unwrap()).unwrap();
        fixture.apply_gateway(engine, class, json!({}), "echo");
    }
    for (engine, _) in ENGINES {
        fixture.cluster.wait(&["deployment", engine, "--namespace", engine], "condition=Available").unwrap();
        let addresses = fixture.wait_for_addresses(engine, has_ip_versions(&[6])).await;
        fixture.assert_responds(addresses[0], 80, "/").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn gateways_list_what_serves_them_in_a_dual_stack_cluster() {
    let networking = Networking { families: IpFamilies::DualStack, dns: false };
    let Some(fixture) = Fixture::with_networking("dual-stack-fleets", networking).await else { return };
    let mut fixture = fixture.with_fleets("native");
    fixture.apply_echo(fixture.cluster.network().address().into());
    let _backends = fixture.start_zoned_backends().await;
    fixture.add_nodes().await;
    for (engine, class) in ENGINES {
        // Switching engines needs a restart, which also tests a controller on a kernel without IPv6.
        if engine == "envoy" {
            fixture.restart_without_ipv6(engine).await;
        }
        fixture.assert_fleets_serve_listed_families(engine, class).await;
        fixture.assert_fleets_prefer_near_endpoints(engine, class).await;
        fixture.assert_node_ports_are_listed_where_they_serve(engine, class).await;
        if engine == "native" {
            fixture.assert_load_balancer_errors_are_reported(class).await;
            fixture.assert_long_messages_are_stored(engine).await;
        }
    }
    fixture.assert_embedded_mode_serves_listed_families().await;
}
