//! The pods that can be clients of the mesh.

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

/// The pods that have a node, and may still open connections.
const FIELDS: &str = "spec.nodeName!=,status.phase!=Succeeded,status.phase!=Failed";
/// Parts of the names of runtime classes whose pods have a network stack of their own.
const SANDBOXES: [&str; 3] = ["gvisor", "kata", "runsc"];
const QUEUED_EVENTS: usize = 256;

/// A pod that is a client of the mesh if its namespace is enrolled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientPod {
    /// Its namespace.
    pub namespace: Arc<str>,
    /// Its name.
    pub name: Arc<str>,
    /// The name of its node.
    pub node: Arc<str>,
}

/// By UID.
pub type ClientPods = Arc<BTreeMap<Arc<str>, ClientPod>>;

/// All that is kept of a pod: its UID, and the rest unless it is excluded.
struct ObservedPod(Arc<str>, Option<ClientPod>);

impl From<DecodedObject> for ObservedPod {
    fn from(pod: DecodedObject) -> ObservedPod {
        let pod = RawObject::from(pod);
        let text = |pointer| pod.content.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        let manager = pod.content.pointer("/metadata/labels").and_then(|labels| labels.get(MANAGED_BY.0));
        let is_excluded = manager.is_some_and(|manager| manager == MANAGED_BY.1)
            || pod.content.pointer("/spec/hostNetwork") == Some(&Value::Bool(true))
            || SANDBOXES.iter().any(|name| text("/spec/runtimeClassName").contains(name));
        let client = ClientPod {
            namespace: text("/metadata/namespace").into(),
            name: pod.name().into(),
            node: text("/spec/nodeName").into(),
        };
        ObservedPod(pod.uid().into(), (!is_excluded).then_some(client))
    }
}

/// Watches the pods without the label `label=disabled`, on the current runtime until the receiver is dropped. The value is `None`
/// until they have been listed.
#[must_use]
pub fn watch_client_pods(client: Client, label: &str) -> watch::Receiver<Option<ClientPods>> {
    let ((events, received), (sender, pods)) = (mpsc::channel(QUEUED_EVENTS), watch::channel(None));
    let collection = Collection::new(client, None, &ApiResource::erase::<Pod>(&()))
        .with_labels(&format!("{label}!=disabled"))
        .with_fields(FIELDS);
    tokio::spawn(async move {
        let watching = run(collection, events, |event| event);
        tokio::select! {
            () = watching => {}
            () = collect(received, &sender) => {}
            () = sender.closed() => {}
        }
    });
    pods
}

async fn collect(mut events: mpsc::Receiver<Event<ObservedPod>>, sender: &watch::Sender<Option<ClientPods>>) {
    let mut listed = BTreeMap::new();
    let set = |uid: Arc<str>, pod: Option<ClientPod>| {
        sender.send_if_modified(|pods| {
            let Some(pods) = pods.as_mut().filter(|pods| pods.get(&uid) != pod.as_ref()) else {
                return false;
            };
            match pod {
                Some(pod) => Arc::make_mut(pods).insert(uid, pod),
                None => Arc::make_mut(pods).remove(&uid),
            };
            true
        });
    };
    while let Some(event) = events.recv().await {
        match event {
            Event::Listing => listed.clear(),
            Event::Listed(ObservedPod(uid, pod)) => listed.extend(pod.map(|pod| (uid, pod))),
            Event::Complete => drop(sender.send_replace(Some(Arc::new(std::mem::take(&mut listed))))),
            Event::Applied(ObservedPod(uid, pod)) => set(uid, pod),
            Event::Deleted(ObservedPod(uid, _)) => set(uid, None),
            Event::Failed(error) => {
                tracing::warn!("cannot watch pods for the mesh, retrying: {}", error.message);
            }
        }
    }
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
            let ObservedPod(uid, client) = DecodedObject { value: pod.clone(), error: None }.into();
            assert_eq!((&*uid, client.is_some()), ("1", is_client), "{pod}");
        }
    }
}
