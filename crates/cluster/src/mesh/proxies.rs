//! Asks each proxy of the service mesh which pods it serves. There is one such proxy on every node.
//!
//! The requests go through the API server's `pods/proxy`, so they also work from outside the cluster.

use futures::{StreamExt, stream};
use k8s_openapi::api::core::v1::Pod;
use kube::Client;
use serde_json::Value;
use tokio::time::timeout;

use crate::limits::READ_TIMEOUT;
use crate::requests::{ApiError, get, list_at};

/// The label selector for the proxies' pods, `portcullis.dev/component=mesh-proxy`, percent-encoded for a query string.
const SELECTOR: &str = "portcullis.dev%2Fcomponent%3Dmesh-proxy";
/// The admin port of the mesh's proxies.
const PORT: u16 = 19001;
const CONCURRENT_REQUESTS: usize = 16;

/// What one proxy of the mesh reports.
#[derive(Debug)]
pub struct MeshProxyResponse {
    /// The name of the proxy's node, or else of its pod.
    pub node: String,
    /// The body of the proxy's `/mesh`, or why that cannot be read.
    pub report: Result<Value, String>,
}

/// Reads `/mesh` of each proxy that is not being deleted. That needs `list` on pods, and `get` on `pods/proxy`.
///
/// # Errors
/// If the pods cannot be listed.
pub async fn read_mesh_proxies(
    client: &Client,
) -> Result<Vec<MeshProxyResponse>, impl std::error::Error + use<>> {
    let items = list_at(client, &format!("/api/v1/pods?labelSelector={SELECTOR}")).await?;
    let decoded: Result<Vec<Pod>, _> = items.into_iter().map(serde_json::from_value).collect();
    let pods = decoded.map_err(|error| ApiError::NoResponse(error.to_string()))?;

    let not_terminating = pods.into_iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    let reads = stream::iter(not_terminating).map(|pod| read_proxy(client, pod));
    Ok::<_, ApiError>(reads.buffered(CONCURRENT_REQUESTS).collect().await)
}

async fn read_proxy(client: &Client, pod: Pod) -> MeshProxyResponse {
    let namespace = pod.metadata.namespace.unwrap_or_default();
    let name = pod.metadata.name.unwrap_or_default();
    let path = format!("/api/v1/namespaces/{namespace}/pods/{name}:{PORT}/proxy/mesh");

    let report = match timeout(READ_TIMEOUT, get(client, &path)).await {
        Ok(response) => response.map_err(|error| format!("cannot query pod {namespace}/{name}: {error}")),
        Err(_) => Err(format!("pod {namespace}/{name} did not respond within {READ_TIMEOUT:?}")),
    };
    MeshProxyResponse { node: pod.spec.and_then(|spec| spec.node_name).unwrap_or(name), report }
}
