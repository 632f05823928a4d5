//! The addresses of a Gateway with a NodePort Service.

use std::net::IpAddr;

use k8s_openapi::api::core::v1::{Node, Service};
use kube::{Api, api::PostParams};
use serde_json::json;

use super::with_service;
use crate::controller::{fixture::Fixture, site::SITE};

/// The address of a ready node that runs no pods. Nothing is sent to it.
const IDLE_NODE_ADDRESS: &str = "192.0.2.101";

impl Fixture {
    /// Registers two nodes without kubelets: one is ready, and the other is not.
    pub(super) async fn add_nodes(&self) {
        for (name, address, ready) in [("idle", IDLE_NODE_ADDRESS, "True"), ("down", "192.0.2.102", "False")]
        {
            let status = json!({
                "addresses": [{"type": "InternalIP", "address": address}],
                "conditions": [{"type": "Ready", "status": ready}],
            });
            let node: Node =
                serde_json::from_value(json!({"metadata": {"name": name}, "status": status})).unwrap();
            Api::all(self.client.clone()).create(&PostParams::default(), &node).await.unwrap();
        }
    }

    /// With the policy `Local`, only the node with the pod is listed. With `Cluster`, every ready node is.
    pub(super) async fn assert_node_ports_are_listed_where_they_serve(&self, name: &str, class: &str) {
        let mut expected: Vec<IpAddr> = self.cluster.network().ranges().map(|ranges| ranges.node).collect();
        self.apply_gateway(name, class, with_service(&json!({"type": "NodePort"})), "echo");
        self.wait_for_addresses(name, |addresses| addresses == expected).await;
        let services: Api<Service> = Api::namespaced(self.client.clone(), SITE);
        let ports = services.get(&format!("{name}-{class}")).await.unwrap().spec.unwrap().ports.unwrap();
        for address in &expected {
            self.assert_responds(*address, ports[0].node_port.unwrap().try_into().unwrap(), "/").await;
        }

        let cluster_policy = json!({"type": "NodePort", "externalTrafficPolicy": "Cluster"});
        self.apply_gateway(name, class, with_service(&cluster_policy), "echo");
        expected.insert(1, IDLE_NODE_ADDRESS.parse().unwrap());
        self.wait_for_addresses(name, |addresses| addresses == expected).await;
    }
}
