//! The live objects of fleets.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use k8s_openapi::api::core::v1::Node;
use kube::Client;
use kube::core::ApiResource;
use portcullis_fleet::cluster::{FLEET, Resource};
use serde_json::Value;
use tokio::sync::mpsc::Sender;

use super::reconciler::Message;
use crate::message::Event;
use crate::raw::RawObject;
use crate::watch;

/// Identifies an object of a fleet.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct ObjectId {
    pub(super) resource: Resource,
    pub(super) namespace: String,
    pub(super) name: String,
}

/// What a watch covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WatchTarget {
    /// Objects of this resource that have our label.
    Resource(Resource),
    /// Nodes, whose addresses are those of `NodePort` Services.
    Nodes,
}

/// The live state, built from watch events.
#[derive(Debug, Default)]
pub(super) struct ObservedState {
    objects: BTreeMap<ObjectId, RawObject>,
    nodes: BTreeMap<String, Vec<IpAddr>>,
    /// Objects of lists that are still in progress.
    listing: BTreeMap<WatchTarget, Vec<RawObject>>,
    complete: BTreeSet<WatchTarget>,
}

impl ObservedState {
    /// Whether every fleet resource has been listed.
    pub(super) fn is_complete(&self) -> bool {
        Resource::ALL.iter().all(|resource| self.complete.contains(&WatchTarget::Resource(*resource)))
    }

    pub(super) fn get(&self, id: &ObjectId) -> Option<&RawObject> {
        self.objects.get(id)
    }

    pub(super) fn objects(&self) -> impl Iterator<Item = (&ObjectId, &RawObject)> {
        self.objects.iter()
    }

    /// The usable addresses of all nodes, deduplicated.
    pub(super) fn nodes(&self) -> Vec<IpAddr> {
        let addresses: BTreeSet<IpAddr> = self.nodes.values().flatten().copied().collect();
        addresses.into_iter().collect()
    }

    /// Handles a watch event.
    pub(super) fn handle_event(&mut self, target: WatchTarget, event: Event) {
        match event {
            Event::Listing => drop(self.listing.insert(target, Vec::new())),
            Event::Listed(object) => self.listing.entry(target).or_default().push(object),
            Event::Complete => {
                self.clear(target);
                for object in self.listing.remove(&target).unwrap_or_default() {
                    self.put(target, object);
                }
                self.complete.insert(target);
            }
            Event::Applied(object) => self.put(target, object),
            Event::Deleted(object) => match target {
                WatchTarget::Resource(resource) => drop(self.objects.remove(&id(resource, &object))),
                WatchTarget::Nodes => drop(self.nodes.remove(object.name())),
            },
            Event::Failed(failure) => {
                tracing::warn!(
                    subject = ?target,
                    "cannot watch fleet objects, retrying: {}",
                    failure.message
                );
            }
        }
    }

    fn clear(&mut self, target: WatchTarget) {
        match target {
            WatchTarget::Resource(resource) => self.objects.retain(|id, _| id.resource != resource),
            WatchTarget::Nodes => self.nodes.clear(),
        }
    }

    fn put(&mut self, target: WatchTarget, object: RawObject) {
        match target {
            WatchTarget::Resource(resource) => drop(self.objects.insert(id(resource, &object), object)),
            WatchTarget::Nodes => drop(self.nodes.insert(object.name().to_owned(), addresses(&object))),
        }
    }
}

fn id(resource: Resource, object: &RawObject) -> ObjectId {
    let namespace = object.content.pointer("/metadata/namespace").and_then(Value::as_str);
    ObjectId { resource, namespace: namespace.unwrap_or_default().to_owned(), name: object.name().to_owned() }
}

/// The external addresses of a node, else its internal ones.
fn addresses(node: &RawObject) -> Vec<IpAddr> {
    let addresses = node.status.as_ref().and_then(|status| status.get("addresses")?.as_array());
    let of_type = |kind: &str| {
        let entries = addresses
            .into_iter()
            .flatten()
            .filter(|entry| entry.get("type").is_some_and(|address_type| address_type == kind));
        entries.filter_map(|entry| entry.get("address")?.as_str()?.parse().ok()).collect::<Vec<IpAddr>>()
    };
    let external = of_type("ExternalIP");
    if external.is_empty() { of_type("InternalIP") } else { external }
}

/// Watches until the receiver is dropped.
pub(super) async fn start_watch(client: Client, target: WatchTarget, sender: Sender<Message>) {
    let (resource, labels) = match target {
        WatchTarget::Resource(resource) => (api_resource(resource), Some(FLEET)),
        WatchTarget::Nodes => (ApiResource::erase::<Node>(&()), None),
    };
    let api = watch::all::<RawObject>(client, &resource);
    watch::run(api, labels, sender, |event| Message::Watch(target, event)).await;
}

/// The API path of an object.
pub(super) fn path(id: &ObjectId) -> String {
    use kube::Resource as _;
    format!("{}/{}", RawObject::url_path(&api_resource(id.resource), Some(&id.namespace)), id.name)
}

fn api_resource(resource: Resource) -> ApiResource {
    ApiResource {
        group: resource.group().to_owned(),
        version: resource.version().to_owned(),
        api_version: resource.api_version(),
        kind: resource.kind().to_owned(),
        plural: resource.plural(),
    }
}
