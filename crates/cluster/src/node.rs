//! Looks up the zone of the node that this process runs on, so that the proxy can prefer endpoints in the same zone.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Node;
use kube::Client;
use kube::core::ApiResource;

use crate::backoff::Backoff;
use crate::collection::Collection;
use crate::limits::{INITIAL_BACKOFF, READ_TIMEOUT};
use crate::message::ReadError;

/// The well-known node label that names the zone.
const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

/// A node's zone, or `None` if it has no zone label. Retries until the Node can be read.
pub async fn zone_of(client: Client, node: &str) -> Option<Arc<str>> {
    let nodes =
        Collection::new(client, None, &ApiResource::erase::<Node>(&())).with_response_timeout(READ_TIMEOUT);

    let mut backoff = Backoff::new(INITIAL_BACKOFF);
    let mut last_failure = None;
    loop {
        let failure = match nodes.get(node).await {
            Ok(Some(object)) => {
                let labels = object.value.pointer("/metadata/labels");
                let zone = labels.and_then(|labels| labels.get(ZONE_LABEL)?.as_str());
                tracing::info!(node, zone, "preferring endpoints with topology hints for this node and zone");
                return zone.map(Into::into);
            }
            Ok(None) => ReadError::with_status(404, "the Node does not exist"),
            Err(failure) => failure,
        };

        if last_failure.as_ref() != Some(&failure) {
            tracing::warn!(node, "cannot determine the zone of this node: {}", failure.message);
        }
        backoff.wait_after(&failure).await;
        last_failure = Some(failure);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::mock::Cluster;

    #[tokio::test(start_paused = true)]
    async fn the_zone_lookup_retries_until_the_node_can_be_read() {
        let cluster = Cluster::default();
        cluster.fail_with(&[403, 503]);
        let late = cluster.clone();
        tokio::spawn(async move {
            tokio::time::sleep(std::time::Duration::from_secs(60)).await;
            let labels = json!({"topology.kubernetes.io/zone": "one", "other": "x"});
            late.put("/api/v1/nodes/here", json!({"metadata": {"name": "here", "labels": labels}}));
        });
        assert_eq!(zone_of(cluster.client(), "here").await.as_deref(), Some("one"));
        cluster.put("/api/v1/nodes/bare", json!({"metadata": {"name": "bare"}}));
        assert_eq!(zone_of(cluster.client(), "bare").await, None);
    }
}
