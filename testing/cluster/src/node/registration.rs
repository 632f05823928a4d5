//! The Node object and its heartbeat lease.

use std::{fs, net::IpAddr, thread};

use ipnet::IpNet;
use jiff::Timestamp;
use k8s_openapi::{
    api::{coordination::v1::Lease, core::v1::Node},
    apimachinery::pkg::apis::meta::v1::MicroTime,
};
use kube::{
    Api, Client,
    api::{Patch, PatchParams},
};
use serde_json::json;
use tokio::time::{MissedTickBehavior, interval};

use super::limits::HEARTBEAT;

/// The field manager for server-side apply.
const MANAGER: &str = "portcullis-test-node";

/// The namespace of node leases.
const LEASES: &str = "kube-node-lease";

/// The pod capacity. One machine could not run a pod for every address.
const MAX_PODS: &str = "500";

/// The kubelet version that the node reports.
const KUBELET_VERSION: &str = "v1.37.2";

/// The contents of the Node object.
#[derive(Clone, Debug)]
pub(crate) struct Registration {
    pub(crate) name: String,
    /// The node's address of each family, the primary one first.
    pub(crate) hosts: Vec<IpAddr>,
    pub(crate) pods: Vec<IpNet>,
    /// The port of the log endpoint.
    pub(crate) port: u16,
}

impl Registration {
    /// Creates the Node or takes over an existing one.
    pub(crate) async fn register(&self, client: &Client) -> kube::Result<()> {
        let nodes: Api<Node> = Api::all(client.clone());
        let apply = PatchParams::apply(MANAGER).force();
        let pods: Vec<String> = self.pods.iter().map(IpNet::to_string).collect();
        let labels = json!({
            "kubernetes.io/hostname": self.name,
            "kubernetes.io/os": "linux",
            "kubernetes.io/arch": architecture(),
        });
        let node = json!({
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": self.name, "labels": labels},
            "spec": {"podCIDR": pods.first(), "podCIDRs": pods},
        });
        nodes.patch(&self.name, &apply, &Patch::Apply(node)).await?;
        // Server-side apply rejects two addresses of one type, which a dual-stack node has.
        nodes.patch_status(&self.name, &PatchParams::default(), &Patch::Merge(self.status())).await?;
        // Admission taints a new node as not ready, and the controller that would remove the taint is not running.
        let untainted = json!({"spec": {"taints": null}});
        nodes.patch(&self.name, &PatchParams::default(), &Patch::Merge(untainted)).await?;
        Ok(())
    }

    fn status(&self) -> serde_json::Value {
        let now = Timestamp::from_second(Timestamp::now().as_second()).unwrap_or_default();
        let condition = |kind: &str, status: &str, reason: &str| {
            json!({
                "type": kind, "status": status, "reason": reason, "message": "",
                "lastHeartbeatTime": now, "lastTransitionTime": now,
            })
        };
        let processors = thread::available_parallelism().map_or(1, usize::from).to_string();
        let resources = json!({"cpu": processors, "memory": "8Gi", "pods": MAX_PODS});
        let internal = self.hosts.iter().map(|host| json!({"type": "InternalIP", "address": host}));
        let addresses: Vec<_> = internal.chain([json!({"type": "Hostname", "address": self.name})]).collect();
        json!({
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": self.name},
            "status": {
                "addresses": addresses,
                "daemonEndpoints": {"kubeletEndpoint": {"Port": self.port}},
                "nodeInfo": info(),
                "capacity": resources,
                "allocatable": resources,
                "conditions": [
                    condition("Ready", "True", "KubeletReady"),
                    condition("MemoryPressure", "False", "KubeletHasSufficientMemory"),
                    condition("DiskPressure", "False", "KubeletHasNoDiskPressure"),
                    condition("PIDPressure", "False", "KubeletHasSufficientPID"),
                ],
            },
        })
    }

    /// Renews the node's lease until dropped.
    pub(crate) async fn keep_alive(&self, client: &Client) {
        let leases: Api<Lease> = Api::namespaced(client.clone(), LEASES);
        let apply = PatchParams::apply(MANAGER).force();
        let mut beats = interval(HEARTBEAT);
        beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            beats.tick().await;
            let lease = json!({
                "apiVersion": "coordination.k8s.io/v1",
                "kind": "Lease",
                "metadata": {"name": self.name},
                "spec": {
                    "holderIdentity": self.name,
                    "leaseDurationSeconds": HEARTBEAT.as_secs() * 4,
                    "renewTime": MicroTime(Timestamp::now()),
                },
            });
            if let Err(error) = leases.patch(&self.name, &apply, &Patch::Apply(lease)).await {
                tracing::warn!(%error, "cannot renew the node's lease");
            }
        }
    }
}

/// What `kubectl get nodes -o wide` shows of the machine.
fn info() -> serde_json::Value {
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    json!({
        "kubeletVersion": KUBELET_VERSION, "kubeProxyVersion": "",
        "operatingSystem": "linux", "architecture": architecture(),
        "osImage": "processes of this machine", "containerRuntimeVersion": "process://1",
        "kernelVersion": kernel.trim(), "bootID": "", "machineID": "", "systemUUID": "",
    })
}

/// The machine's architecture as a `GOARCH` value.
fn architecture() -> &'static str {
    if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" }
}
