//! Watches the pods that can be clients of the service mesh.
//!
//! The mesh's proxy on each node intercepts a client's connections inside that pod's network namespace. So it must know which pods run
//! on its node. Whether a pod's namespace is *enrolled* in the mesh is decided elsewhere.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use kube::Client;
use kube::core::ApiResource;
use portcullis_fleet::cluster::MANAGED_BY;
use serde_json::Value;
use tokio::sync::{mpsc, watch};

use crate::collection::Collection;
use crate::decoding::DecodedObject;
use crate::message::Event;
use crate::raw::RawObject;
use crate::watch::run;

/// The field selector for the pods that have a node, and may still open connections.
const FIELD_SELECTOR: &str = "spec.nodeName!=,status.phase!=Succeeded,status.phase!=Failed";
/// A pod runs in a sandbox if the name of its runtime class contains one of these. A sandbox has its own network stack, in which the
/// mesh cannot intercept connections.
const SANDBOX_RUNTIMES: [&str; 3] = ["gvisor", "kata", "runsc"];
const QUEUED_EVENTS: usize = 256;

/// A pod that is a client of the mesh if its namespace is enrolled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientPod {
    /// The pod's namespace.
    pub namespace: Arc<str>,
    /// The pod's name.
    pub name: Arc<str>,
    /// The name of the pod's node.
    pub node: Arc<str>,
}

/// The pods that can be clients of the mesh, by UID.
pub type ClientPods = Arc<BTreeMap<Arc<str>, ClientPod>>;

/// All that is kept of a pod.
struct ObservedPod {
    uid: Arc<str>,
    /// `None` if the pod cannot be a client: it is one of our proxies, uses the host's network, or runs in a sandbox.
    client: Option<ClientPod>,
}

impl From<DecodedObject> for ObservedPod {
    fn from(pod: DecodedObject) -> ObservedPod {
        let pod = RawObject::from(pod);
        let text = |pointer| pod.content.pointer(pointer).and_then(Value::as_str).unwrap_or_default();

        let (manager_label, our_value) = MANAGED_BY;
        let manager = pod.content.pointer("/metadata/labels").and_then(|labels| labels.get(manager_label));
        let is_our_proxy = manager.is_some_and(|manager| manager == our_value);
        let uses_host_network = pod.content.pointer("/spec/hostNetwork") == Some(&Value::Bool(true));
        let is_sandboxed = SANDBOX_RUNTIMES.iter().any(|name| text("/spec/runtimeClassName").contains(name));
        if is_our_proxy || uses_host_network || is_sandboxed {
            return ObservedPod { uid: pod.uid().into(), client: None };
        }

        let client = ClientPod {
            namespace: text("/metadata/namespace").into(),
            name: pod.name().into(),
            node: text("/spec/nodeName").into(),
        };
        ObservedPod { uid: pod.uid().into(), client: Some(client) }
    }
}

/// Watches all pods except those that have opted out of the mesh by setting the label `label` to `disabled`. The watch runs on
/// the current runtime until the receiver is dropped. The value is `None` until the pods have been listed.
#[must_use]
pub fn watch_client_pods(client: Client, label: &str) -> watch::Receiver<Option<ClientPods>> {
    let (event_sender, events) = mpsc::channel(QUEUED_EVENTS);
    let (sender, pods) = watch::channel(None);
    let collection = Collection::new(client, None, &ApiResource::erase::<Pod>(&()))
        .with_labels(&format!("{label}!=disabled"))
        .with_fields(FIELD_SELECTOR);

    tokio::spawn(async move {
        let watching = run(collection, event_sender, |event| event);
        tokio::select! {
            () = watching => {}
            () = collect(events, &sender) => {}
            () = sender.closed() => {}
        }
    });
    pods
}

/// Keeps the published pods up to date with the watch's events. A list is published only when it is complete.
async fn collect(mut events: mpsc::Receiver<Event<ObservedPod>>, sender: &watch::Sender<Option<ClientPods>>) {
    let mut listed = BTreeMap::new();
    while let Some(event) = events.recv().await {
        match event {
            Event::Listing => listed.clear(),
            Event::Listed(pod) => {
                if let Some(client) = pod.client {
                    listed.insert(pod.uid, client);
                }
            }
            Event::Complete => {
                let pods = Arc::new(std::mem::take(&mut listed));
                sender.send_replace(Some(pods));
            }
            Event::Applied(pod) => publish_pod(sender, pod.uid, pod.client),
            Event::Deleted(pod) => publish_pod(sender, pod.uid, None),
            Event::Failed(error) => {
                tracing::warn!("cannot watch pods for the mesh, retrying: {}", error.message);
            }
        }
    }
}

/// Sets one of the published pods, or removes it if `pod` is `None`. The receivers are woken only if that changes something.
fn publish_pod(sender: &watch::Sender<Option<ClientPods>>, uid: Arc<str>, pod: Option<ClientPod>) {
    sender.send_if_modified(|published| {
        let Some(pods) = published else { return false };
        if pods.get(&uid) == pod.as_ref() {
            return false;
        }

        match pod {
            Some(pod) => Arc::make_mut(pods).insert(uid, pod),
            None => Arc::make_mut(pods).remove(&uid),
        };
        true
    });
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn fleet_pods_and_those_without_a_network_namespace_of_the_kernel_are_no_clients() {
        for (labels, spec, is_client) in [
            (json!({"app.kubernetes.io/managed-by": "Helm"}), json!({"runtimeClassName": "nvidia"}), true),
            (json!({"app.kubernetes.io/managed-by": "portcullis"}), json!({}), false),
            (json!({}), json!({"hostNetwork": true}), false),
            (json!({}), json!({"runtimeClassName": "kata-qemu"}), false),
        ] {
            let pod = json!({"metadata": {"name": "a", "namespace": "shop", "uid": "1", "labels": labels}, "spec": spec});
            let ObservedPod { uid, client } = DecodedObject { value: pod.clone(), error: None }.into();
            assert_eq!((&*uid, client.is_some()), ("1", is_client), "{pod}");
        }
    }
}
