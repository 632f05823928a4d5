//! A cluster with the mesh and the objects of `site.yaml`, and functions to add clients and to reach the DaemonSet.

use std::{
    fs,
    net::{IpAddr, SocketAddr},
    process::Command,
};

use k8s_openapi::api::core::v1::{Pod, Service};
use kube::Api;
use portcullis_cluster_testing::{
    Additions, IpFamilies, controller, is_possible,
    mesh::{self, ECHO_IMAGE, ENROLMENT_LABEL},
};
use portcullis_testkit::wait_for;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::client::{Response, get};
use crate::{controller::fixture::Fixture, shared::ClusterGuard};

/// The enrolled namespace.
pub(super) const SHOP: &str = "shop";

/// The endpoint of the Service `web`.
pub(super) const STABLE: &str = "stable";

/// The backend of its route.
pub(super) const CANARY: &str = "canary";

pub(super) struct Mesh {
    pub(super) fixture: Fixture,
    /// The routed address and port of `web`, in the primary family.
    pub(super) web: SocketAddr,
}

/// A container of the DaemonSet's pod.
pub(super) struct Container {
    /// The Portcullis process.
    pub(super) process: i32,
    /// Its parent, which reports its exit to containerd.
    shim: i32,
}

impl Mesh {
    /// `None` if this machine cannot run clusters.
    pub(super) async fn start(name: &str, families: IpFamilies) -> Option<Self> {
        Self::start_with(name, families, Additions::default()).await
    }

    /// Like [`Self::start`], in a cluster with these additions.
    pub(super) async fn start_with(name: &str, families: IpFamilies, additions: Additions) -> Option<Self> {
        if !is_possible() {
            return None;
        }
        let cluster = ClusterGuard::for_mesh(name, families, additions).await;
        let (client, kubeconfig) = (cluster.client().await.unwrap(), cluster.kubeconfig());
        let fixture = Fixture { cluster, client, program: controller::program().unwrap(), kubeconfig };
        fixture.kubectl(&["create", "namespace", SHOP]);
        fixture.kubectl(&["label", "namespace", SHOP, ENROLMENT_LABEL]);
        fixture.cluster.apply(include_str!("site.yaml")).unwrap();
        let mesh = Self { web: SocketAddr::new(cluster_ips(&fixture, "web").await[0], 80), fixture };
        for server in [STABLE, CANARY] {
            let probe = json!({"tcpSocket": {"port": 8080}, "periodSeconds": 1});
            let echo = json!({"name": "echo", "image": ECHO_IMAGE, "args": ["--port=8080"], "readinessProbe": probe});
            mesh::create_pod(&mesh.pods(SHOP), server, json!({"app": server}), echo).await;
        }
        mesh.fixture.cluster.install_mesh().unwrap();
        mesh.await_servers().await;
        Some(mesh)
    }

    /// Waits until kube-proxy and the proxy both know the servers, so that tests need not retry.
    async fn await_servers(&self) {
        let (outside, inside) =
            (self.idle_pod("default", "first", json!({})).await, self.client("first").await);
        for (service, port, server) in [("web", 80, STABLE), ("web", 81, STABLE), (CANARY, 80, CANARY)] {
            for address in cluster_ips(&self.fixture, service).await {
                self.await_server(&outside, SocketAddr::new(address, port), server);
            }
        }
        for address in cluster_ips(&self.fixture, "web").await {
            self.await_server(&inside, SocketAddr::new(address, 80), CANARY);
        }
    }

    pub(super) fn pods(&self, namespace: &str) -> Api<Pod> {
        Api::namespaced(self.fixture.client.clone(), namespace)
    }

    /// Starts a pod that does nothing, in whose network the test opens connections.
    pub(super) async fn idle_pod(&self, namespace: &str, name: &str, labels: Value) -> Pod {
        mesh::start_idle_pod(&self.pods(namespace), name, labels).await.unwrap()
    }

    /// Starts a pod and waits until it is enrolled. It has not called a backend through the proxy.
    pub(super) async fn client(&self, name: &str) -> Pod {
        let pod = self.idle_pod(SHOP, name, json!({})).await;
        self.await_enrolment(&pod);
        pod
    }

    pub(super) fn await_enrolment(&self, pod: &Pod) {
        wait_for("the pod is enrolled", || match self.inside(pod, || get(self.web, "/enrolled")) {
            Ok(Response { status: 302, .. }) => Ok(()),
            other => Err(format!("{other:?}")),
        });
    }

    /// Waits until a pod's calls to an address reach this server.
    pub(super) fn await_server(&self, pod: &Pod, address: SocketAddr, server: &str) {
        wait_for(&format!("{server} serves {address}"), || match self.inside(pod, || get(address, "/")) {
            Ok(response) if response.server() == Some(server) => Ok(()),
            other => Err(format!("{other:?}")),
        });
    }

    /// Calls a function in a pod's network namespace.
    pub(super) fn inside<T: Send>(&self, pod: &Pod, function: impl FnOnce() -> T + Send) -> T {
        self.fixture.cluster.in_pod_network(pod, function).unwrap()
    }

    /// Requests `/` from a pod.
    pub(super) fn get(&self, pod: &Pod, address: SocketAddr) -> Response {
        self.inside(pod, || get(address, "/")).unwrap()
    }

    /// The nftables tables of a pod, one a line.
    pub(super) fn tables(&self, pod: &Pod) -> String {
        let output = self.inside(pod, || Command::new("nft").args(["list", "tables"]).output()).unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// The DaemonSet's only pod.
    pub(super) async fn daemon_pod(&self) -> Pod {
        mesh::daemon_pod(self.fixture.client.clone()).await.unwrap()
    }

    /// Its container `agent` or `proxy`.
    pub(super) async fn container(&self, name: &str) -> Container {
        let process = self.fixture.cluster.container_process(&self.daemon_pod().await, name).unwrap();
        let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap();
        let parent = status.lines().find_map(|line| line.strip_prefix("PPid:")).unwrap();
        Container { process, shim: parent.trim().parse().unwrap() }
    }
}

impl Drop for Mesh {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.fixture.cluster.mesh_logs().unwrap_or_else(|error| error.to_string()));
        }
    }
}

impl Container {
    pub(super) fn kill(&self) {
        signal(self.process, Signal::KILL);
    }

    /// Kills it, and keeps it from restarting until [`Self::restart`]: the kubelet cannot see the exit while the shim is stopped.
    pub(super) fn kill_and_hold(&self) {
        signal(self.shim, Signal::STOP);
        self.kill();
    }

    pub(super) fn restart(&self) {
        signal(self.shim, Signal::CONT);
    }
}

fn signal(process: i32, signal: Signal) {
    kill_process(Pid::from_raw(process).unwrap(), signal).unwrap();
}

/// The ClusterIPs of a Service in [`SHOP`], the primary one first.
pub(super) async fn cluster_ips(fixture: &Fixture, service: &str) -> Vec<IpAddr> {
    let service = Api::<Service>::namespaced(fixture.client.clone(), SHOP).get(service).await.unwrap();
    service.spec.unwrap().cluster_ips.unwrap().iter().map(|address| address.parse().unwrap()).collect()
}

/// The addresses of a running pod, the primary one first.
pub(super) fn addresses(pod: &Pod) -> Vec<IpAddr> {
    let addresses = pod.status.iter().flat_map(|status| status.pod_ips.iter().flatten());
    addresses.map(|address| address.ip.parse().unwrap()).collect()
}
