//! IP families in a dual-stack cluster, and a controller on a kernel without IPv6.

use std::net::Ipv4Addr;

use portcullis_cluster_testing::controller::CLASS;
use serde_json::json;

use super::has_ip_versions;
use crate::controller::{
    fixture::{CONTROLLER, Fixture},
    site::SITE,
};

/// Executes its arguments under a seccomp filter that fails `socket(AF_INET6, …)` with `EAFNOSUPPORT`, as a kernel
/// booted with `ipv6.disable=1` does.
const WITHOUT_IPV6: &str = "import ctypes, errno, os, platform, socket, struct, sys
LOAD, JUMP_IF_EQUAL, RETURN, ERRNO, ALLOW = 0x20, 0x15, 0x06, 0x50000, 0x7fff0000
PR_SET_SECCOMP, SECCOMP_MODE_FILTER = 22, 2
SOCKET = {'x86_64': 41, 'aarch64': 198}[platform.machine()]
steps = [(LOAD, 0, 0, 0), (JUMP_IF_EQUAL, 0, 3, SOCKET), (LOAD, 0, 0, 16), (JUMP_IF_EQUAL, 0, 1, socket.AF_INET6),
         (RETURN, 0, 0, ERRNO | errno.EAFNOSUPPORT), (RETURN, 0, 0, ALLOW)]
code = ctypes.create_string_buffer(b''.join(struct.pack('HBBI', *step) for step in steps))
program = struct.pack('HP', len(steps), ctypes.addressof(code))
assert ctypes.CDLL(None).prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, program, 0, 0) == 0
os.execv(sys.argv[1], sys.argv[1:])";

impl Fixture {
    /// Replaces the controller by one that has no IPv6, and listens on the addresses that the chart gives it.
    pub(super) async fn restart_without_ipv6(&mut self, engine: &str) {
        assert!(self.cluster.terminate(CONTROLLER));
        let address = self.cluster.network().address();
        let mut command = self.cluster.network().command("python3");
        command.args(["-c", WITHOUT_IPV6]).arg(&self.program);
        command.args(["controller", "--data-plane=fleet", "--engine", engine, "--admin=[::]:9975"]);
        command.arg(format!("--xds-address={address}:18000")).arg("--kubeconfig").arg(&self.kubeconfig);
        self.cluster.run(CONTROLLER, &mut command).unwrap();
        self.assert_responds(address.into(), 9975, "/readyz").await;
    }

    /// By default both families are listed and served. With `ipFamily`, only that one is listed.
    pub(super) async fn assert_fleets_serve_listed_families(&self, name: &str, class: &str) {
        let ipv6_gateway = format!("{name}-six");
        self.apply_gateway(name, class, json!({}), "echo");
        self.apply_gateway(&ipv6_gateway, class, json!({"ipFamily": "IPv6"}), "echo");
        for (gateway, versions) in [(name, &[4, 6][..]), (&ipv6_gateway, &[6])] {
            for address in self.wait_for_addresses(gateway, has_ip_versions(versions)).await {
                self.assert_responds(address, 80, "/").await;
            }
        }
    }

    /// Of a dual-stack Service in front of the node, only the families that the node binds are listed.
    pub(super) async fn assert_embedded_mode_serves_listed_families(&mut self) {
        assert!(self.cluster.terminate(CONTROLLER));
        // They would all bind port 80.
        self.kubectl(&["delete", "gateways", "--all", "--namespace", SITE]);
        let node = self.cluster.network().address();
        self.cluster.apply(&front_service(node)).unwrap();
        let mut command = self.cluster.network().command(&self.program);
        command.args([
            "controller",
            &format!("--publish-service={SITE}/front"),
            &format!("--node-address={node}"),
        ]);
        self.cluster.run(CONTROLLER, command.arg("--kubeconfig").arg(&self.kubeconfig)).unwrap();
        let second_address = "jsonpath={.status.loadBalancer.ingress[1].ip}";
        self.cluster.wait(&["service/front", "--namespace", SITE], second_address).unwrap();
        self.apply_gateway("embedded", CLASS, json!({}), "echo");
        let addresses = self.wait_for_addresses("embedded", has_ip_versions(&[4])).await;
        self.assert_responds(addresses[0], 80, "/").await;
    }
}

/// A dual-stack load balancer in front of port 80 of a node's IPv4 address.
fn front_service(node: Ipv4Addr) -> String {
    format!(
        "apiVersion: v1
kind: Service
metadata: {{namespace: {SITE}, name: front}}
spec: {{type: LoadBalancer, ipFamilyPolicy: RequireDualStack, ports: [{{port: 80}}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {{namespace: {SITE}, name: front, labels: {{kubernetes.io/service-name: front}}}}
addressType: IPv4
endpoints: [{{addresses: [{node}]}}]
ports: [{{port: 80}}]
"
    )
}
