//! The cluster of the mesh benchmark: the chart, an enrolled client pod, and a backend pod behind two Services.

use std::net::{Ipv4Addr, SocketAddr};

use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::core::v1::{Namespace, Pod, Service};
use kube::{
    Api, Client,
    api::{Patch, PatchParams},
};
use serde_json::json;

use super::CONCURRENCY;
use crate::{Additions, Cluster, Error, IpFamilies, Options, mesh};

/// The namespace of [`MeshStage::start_pods`].
const IDLE: &str = "idle";

/// The benchmark fixture. Its pods do nothing: the benchmark runs programs in their network namespaces.
pub struct MeshStage {
    /// The cluster.
    pub cluster: Cluster,
    api: Client,
    /// An enrolled pod.
    pub client: Pod,
    /// The endpoint of the Services. It is not enrolled.
    pub backend: Pod,
    /// The DaemonSet's pod.
    pub daemon: Pod,
}

/// The ClusterIPs and ports that lead to the backend.
#[derive(Clone, Copy, Debug)]
pub struct Services {
    /// Has a route and no endpoints, so a call succeeds only through the proxy.
    pub routed: SocketAddr,
    /// Has no route.
    pub unrouted: SocketAddr,
}

impl MeshStage {
    /// Starts the cluster. The client may not be enrolled yet.
    ///
    /// # Errors
    /// If the cluster or the mesh does not start.
    pub async fn start() -> Result<Self, Error> {
        let options = Options { name: "bench-mesh".to_owned(), ..Options::default() };
        let cluster = Cluster::start_for_mesh(options, IpFamilies::Ipv4, Additions::default()).await?;
        cluster.install_mesh()?;
        let api = cluster.client().await?;
        enrol(&api, "default").await?;
        let pods = Api::default_namespaced(api.clone());
        let labels = json!({"app": "backend", "portcullis.dev/mesh": "disabled"});
        let backend = mesh::start_idle_pod(&pods, "backend", labels).await?;
        let client = mesh::start_idle_pod(&pods, "client", json!({})).await?;
        let daemon = mesh::daemon_pod(api.clone()).await?;
        Ok(Self { cluster, api, client, backend, daemon })
    }

    /// The address of the backend pod.
    ///
    /// # Errors
    /// If it has none.
    pub fn backend_ip(&self) -> Result<Ipv4Addr, Error> {
        parse_ip(self.backend.status.as_ref().and_then(|status| status.pod_ip.as_deref()))
    }

    /// The process ID of the DaemonSet's container `proxy` or `agent`.
    ///
    /// # Errors
    /// If it is not running.
    pub fn process(&self, container: &str) -> Result<u32, Error> {
        self.cluster.container_process(&self.daemon, container).map(i32::unsigned_abs)
    }

    /// Creates the Services and the route for a port of the backend pod. They take a moment to work.
    ///
    /// # Errors
    /// If the API server rejects them.
    pub async fn expose(&self, port: u16) -> Result<Services, Error> {
        self.cluster.apply(&include_str!("mesh.yaml").replace("@PORT@", &port.to_string()))?;
        let address = async |name| {
            let service = Api::<Service>::default_namespaced(self.api.clone()).get(name).await?;
            parse_ip(service.spec.and_then(|spec| spec.cluster_ip).as_deref()).map(|ip| (ip, 80).into())
        };
        Ok(Services { routed: address("routed").await?, unrouted: address("unrouted").await? })
    }

    /// Starts more pods, which are not enrolled until [`Self::enrol_pods`].
    ///
    /// # Errors
    /// If one does not start.
    pub async fn start_pods(&self, count: usize) -> Result<Vec<Pod>, Error> {
        self.cluster.apply(&format!("{{apiVersion: v1, kind: Namespace, metadata: {{name: {IDLE}}}}}"))?;
        let pods = Api::namespaced(self.api.clone(), IDLE);
        let start = async |number| mesh::start_idle_pod(&pods, &format!("pod-{number}"), json!({})).await;
        stream::iter(0..count).map(start).buffer_unordered(CONCURRENCY).try_collect().await
    }

    /// Labels the namespace of [`Self::start_pods`].
    ///
    /// # Errors
    /// If the API server rejects that.
    pub async fn enrol_pods(&self) -> Result<(), Error> {
        enrol(&self.api, IDLE).await
    }
}

async fn enrol(api: &Client, namespace: &str) -> Result<(), Error> {
    let patch = Patch::Merge(json!({"metadata": {"labels": {"portcullis.dev/mesh": "enabled"}}}));
    Api::<Namespace>::all(api.clone()).patch(namespace, &PatchParams::default(), &patch).await?;
    Ok(())
}

fn parse_ip(text: Option<&str>) -> Result<Ipv4Addr, Error> {
    let address = text.and_then(|text| text.parse().ok());
    address.ok_or_else(|| Error::Measurement(format!("{text:?} is not an IPv4 address")))
}
