//! Topology-aware routing in fleets.

use std::collections::BTreeSet;

use portcullis_testkit::wait_for_async;
use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpListener,
    task::JoinSet,
};

use super::has_ip_versions;
use crate::controller::{client::get, fixture::Fixture, site::SITE};

/// The name, node and zone of each backend. The proxies run on the node `node`, in the zone `a`.
const BACKENDS: [(&str, &str, &str); 3] =
    [("same-node", "node", "a"), ("same-zone", "idle", "a"), ("far", "down", "b")];

/// Responds to every request with `name`.
async fn respond(listener: TcpListener, name: &'static str) {
    while let Ok((stream, _)) = listener.accept().await {
        tokio::spawn(async move {
            let mut lines = BufReader::new(stream).lines();
            while lines.next_line().await?.is_some_and(|line| !line.is_empty()) {}
            let head = format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}", name.len());
            lines.into_inner().write_all(format!("{head}\r\n\r\n{name}").as_bytes()).await
        });
    }
}

impl Fixture {
    /// Labels the node with its zone, and serves the endpoints of the Service `zoned` until the result is dropped.
    pub(super) async fn start_zoned_backends(&self) -> JoinSet<()> {
        self.kubectl(&["label", "node", "node", "topology.kubernetes.io/zone=a"]);
        let host = self.cluster.network().machine_address();
        let mut backends = JoinSet::new();
        for (name, node, zone) in BACKENDS {
            let listener = TcpListener::bind((host, 0)).await.unwrap();
            let slice = json!({
                "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
                "metadata": {"namespace": SITE, "name": name, "labels": {"kubernetes.io/service-name": "zoned"}},
                "endpoints": [{"addresses": [host], "nodeName": node, "zone": zone}],
                "ports": [{"port": listener.local_addr().unwrap().port()}],
            });
            self.cluster.apply(&slice.to_string()).unwrap();
            backends.spawn(respond(listener, name));
        }
        backends
    }

    /// The proxies follow `trafficDistribution` as it changes.
    pub(super) async fn assert_fleets_prefer_near_endpoints(&self, name: &str, class: &str) {
        self.apply_gateway(name, class, json!({}), "zoned");
        let address = self.wait_for_addresses(name, has_ip_versions(&[4, 6])).await[0].to_string();
        for (distribution, expected) in [
            (Some("PreferSameZone"), &["same-node", "same-zone"][..]),
            (Some("PreferSameNode"), &["same-node"]),
            (None, &["far", "same-node", "same-zone"]),
        ] {
            let service = json!({
                "apiVersion": "v1", "kind": "Service", "metadata": {"namespace": SITE, "name": "zoned"},
                "spec": {"ports": [{"port": 80}], "trafficDistribution": distribution},
            });
            self.cluster.apply(&service.to_string()).unwrap();
            wait_for_async(&format!("{name} sends only to {expected:?}"), async || {
                let mut reached = BTreeSet::new();
                for _ in 0..60 {
                    reached.insert(get(&address, "zoned.example", "/").await?.1);
                }
                if reached.iter().eq(expected) { Ok(()) } else { Err(format!("{reached:?}")) }
            })
            .await;
        }
    }
}
