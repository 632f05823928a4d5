//! A load balancer that refuses TCP and UDP on one Service. The test writes what such a cloud's controller does.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Event, Service};
use kube::{
    Api,
    api::{Patch, PatchParams, PostParams},
};
use portcullis_testkit::wait_for_async;
use serde_json::{Value, json};
use tokio::{net::UdpSocket, time::timeout};

use super::{has_ip_versions, with_service};
use crate::controller::{
    fixture::{Fixture, condition},
    site::SITE,
};

const ERROR_CONDITION: &str = "portcullis.dev/LoadBalancerError";
const FLEETS_DOC: &str = include_str!("../../../../../../docs/tasks/fleets.md");
const CLOUD_ERROR: &str = "mixed protocol is not supported for LoadBalancer";

impl Fixture {
    fn services(&self) -> Api<Service> {
        Api::namespaced(self.client.clone(), SITE)
    }

    /// Records an event about a Service, once it exists.
    async fn record_event(&self, service: &str, kind: &str, reason: &str, message: &str) {
        let found =
            wait_for_async("the Service exists", async || self.services().get_opt(service).await.unwrap());
        let uid = found.await.metadata.uid;
        let event = json!({
            "metadata": {"generateName": "event-"}, "source": {"component": "service-controller"},
            "involvedObject": {"kind": "Service", "namespace": SITE, "name": service, "uid": uid},
            "type": kind, "reason": reason, "message": message,
        });
        let event: Event = serde_json::from_value(event).unwrap();
        Api::namespaced(self.client.clone(), SITE).create(&PostParams::default(), &event).await.unwrap();
    }

    async fn patch_service_status(&self, service: &str, status: Value) {
        let patch = Patch::Merge(json!({"status": status}));
        self.services().patch_status(service, &PatchParams::default(), &patch).await.unwrap();
    }

    /// Waits until a Gateway's condition has this reason and message, or is absent.
    async fn assert_condition(&self, gateway: &str, kind: &str, expected: Option<[&str; 2]>) {
        let is_expected = |status: &Value| {
            condition(status, kind)
                .map(|found| ["reason", "message"].map(|field| found[field].as_str().unwrap()))
                == expected
        };
        self.wait_for_status("Gateway", SITE, gateway, &format!("{expected:?}"), is_expected).await;
    }

    pub(super) async fn assert_load_balancer_errors_are_reported(&self, class: &str) {
        // No load balancer of this class assigns an address.
        self.apply_gateway(
            "refused",
            class,
            with_service(&json!({"loadBalancerClass": "example.com/a"})),
            "echo",
        );
        let service = format!("refused-{class}");
        self.record_event(&service, "Warning", "SyncLoadBalancerFailed", CLOUD_ERROR).await;
        let message = format!(
            "the load balancer of Service {SITE}/{service} reports: SyncLoadBalancerFailed: {CLOUD_ERROR}"
        );
        self.assert_condition("refused", "Programmed", Some(["AddressNotAssigned", &message])).await;
        self.record_event(&service, "Normal", "EnsuredLoadBalancer", "Ensured load balancer").await;
        self.assert_condition("refused", ERROR_CONDITION, None).await;

        let backend = UdpSocket::bind((self.cluster.network().machine_address(), 0)).await.unwrap();
        self.cluster.apply(&mixed_gateway(class, &backend)).unwrap();
        let addresses = self.wait_for_addresses("web", has_ip_versions(&[4, 6])).await;
        let service = format!("web-{class}");
        let ports = json!([{"port": 443, "protocol": "UDP", "error": "example.com/Unsupported"}]);
        let failing = json!({
            "loadBalancer": {"ingress": [{"ip": addresses[0], "ports": ports}, {"ip": addresses[1]}]},
            "conditions": [{
                "type": "LoadBalancerPortsError", "status": "True", "reason": "Mixed", "message": CLOUD_ERROR,
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            }],
        });
        self.patch_service_status(&service, failing).await;
        let errors = format!("port 443/UDP: example.com/Unsupported; Mixed: {CLOUD_ERROR}");
        let message = format!("the load balancer of Service {SITE}/{service} reports: {errors}");
        self.assert_condition("web", ERROR_CONDITION, Some(["LoadBalancerFailed", &message])).await;

        self.split_as_documented(&service).await;
        let ingress = json!([{"ip": addresses[0]}, {"ip": addresses[1]}]);
        self.patch_service_status(
            &service,
            json!({"loadBalancer": {"ingress": ingress}, "conditions": null}),
        )
        .await;
        self.assert_condition("web", ERROR_CONDITION, None).await;
        self.assert_responds(addresses[0], 443, "/").await;
        self.assert_datagrams_reach(&backend).await;
    }

    /// Applies the manual's manifests, and waits until the fleet's Service has only its TCP port.
    async fn split_as_documented(&self, service: &str) {
        let manifests = FLEETS_DOC
            .split("```")
            .find_map(|block| block.strip_prefix("yaml\n").filter(|yaml| yaml.contains("tcp-only")));
        self.cluster
            .apply(&manifests.unwrap().replace("metadata:\n", &format!("metadata:\n  namespace: {SITE}\n")))
            .unwrap();
        let reference = json!({"group": "gateway.envoyproxy.io", "kind": "EnvoyProxy", "name": "tcp-only"});
        let patch = json!({"spec": {"infrastructure": {"parametersRef": reference}}}).to_string();
        self.kubectl(&["patch", "gateway/web", "--namespace", SITE, "--type=merge", "--patch", &patch]);
        wait_for_async("the Service has only TCP", async || {
            let ports = self.services().get(service).await.unwrap().spec?.ports?;
            ports.iter().map(|port| port.name.as_deref()).eq([Some("tcp-443")]).then_some(())
        })
        .await;
    }

    /// Datagrams to the manual's second Service reach the backend.
    async fn assert_datagrams_reach(&self, backend: &UdpSocket) {
        let client = UdpSocket::bind((self.cluster.network().machine_address(), 0)).await.unwrap();
        let mut buffer = [0; 16];
        let length = wait_for_async("a datagram arrives", async || {
            let ingress = self.services().get("web-udp").await.unwrap().status?.load_balancer?.ingress?;
            client.send_to(b"hello", (ingress.first()?.ip.as_deref()?, 443)).await.ok()?;
            timeout(Duration::from_secs(1), backend.recv(&mut buffer)).await.ok()?.ok()
        })
        .await;
        assert_eq!(&buffer[..length], b"hello");
    }
}

/// The Gateway `web` with TCP and UDP on port 443, and a route for each.
fn mixed_gateway(class: &str, backend: &UdpSocket) -> String {
    let backend = backend.local_addr().unwrap();
    let (host, port) = (backend.ip(), backend.port());
    format!(
        "apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{namespace: {SITE}, name: web}}
spec:
  gatewayClassName: {class}
  listeners: [{{name: tcp, protocol: HTTP, port: 443}}, {{name: udp, protocol: UDP, port: 443}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{namespace: {SITE}, name: web}}
spec: {{parentRefs: [{{name: web}}], rules: [{{backendRefs: [{{name: echo, port: 80}}]}}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: UDPRoute
metadata: {{namespace: {SITE}, name: web}}
spec: {{parentRefs: [{{name: web}}], rules: [{{backendRefs: [{{name: datagrams, port: 53}}]}}]}}
---
apiVersion: v1
kind: Service
metadata: {{namespace: {SITE}, name: datagrams}}
spec: {{ports: [{{port: 53, protocol: UDP}}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {{namespace: {SITE}, name: datagrams, labels: {{kubernetes.io/service-name: datagrams}}}}
addressType: IPv4
endpoints: [{{addresses: [{host}]}}]
ports: [{{port: {port}, protocol: UDP}}]
"
    )
}
