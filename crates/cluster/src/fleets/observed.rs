//! Watches the live Kubernetes objects of fleets, and keeps a copy of them.
//!
//! A *fleet* is a set of proxy pods with its Deployment, Service and so on. The reconciler compares this copy with the desired
//! objects. To compute a fleet's status, it also needs the fleet's pods and some Nodes, EndpointSlices and Events.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{self as core, Node, Pod, Secret};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::Client;
use kube::core::ApiResource;
use portcullis_fleet::cluster::{FLEET, Resource};
use tokio::sync::mpsc::Sender;

use super::json::text;
use super::load_balancer::Attempt;
use super::nodes::{NodeState, SliceState, node_port_addresses};
use super::pods::{FleetPods, ObservedPod};
use super::reconciler::Message;
use super::rollouts::UnsettledPod;
use crate::collection::Collection;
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

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", self.resource.kind(), self.namespace, self.name)
    }
}

/// What a watch covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WatchTarget {
    /// Objects of this resource that have our label.
    Resource(Resource),
    /// Nodes, whose addresses are published for a `NodePort` Service.
    Nodes,
    /// The EndpointSlices of fleets' Services, which say on which nodes their pods are ready.
    Slices,
    /// Events about Services, in which load balancers report errors.
    Events,
    /// The pods of fleets, from which the dashboard reads traffic, and which show why a rollout has stalled.
    Pods,
    /// The metadata of fleets' Secrets. None of it is kept: the reconciler only announces that Secrets were deleted or listed.
    Secrets,
}

/// One watch.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FleetWatch {
    pub(super) target: WatchTarget,
    /// `None` for the whole cluster.
    pub(super) namespace: Option<Arc<str>>,
}

impl From<WatchTarget> for FleetWatch {
    fn from(target: WatchTarget) -> Self {
        Self { target, namespace: None }
    }
}

/// A namespace and a name.
type NamespacedName = (String, String);

/// The live state, built from watch events.
#[derive(Debug, Default)]
pub(super) struct ObservedState {
    objects: BTreeMap<ObjectId, RawObject>,
    nodes: BTreeMap<String, NodeState>,
    slices: BTreeMap<NamespacedName, SliceState>,
    /// What Events report about provisioning the Services' load balancers, by the name of the Event.
    attempts: BTreeMap<NamespacedName, Attempt>,
    /// The pods that are running.
    pods: BTreeMap<NamespacedName, ObservedPod>,
    /// The pods that are not ready, or are being deleted.
    unsettled_pods: BTreeMap<NamespacedName, UnsettledPod>,
    /// Objects of lists that are still in progress.
    listing: BTreeMap<FleetWatch, Vec<RawObject>>,
    /// The watches that have completed a list.
    complete: BTreeSet<FleetWatch>,
}

impl ObservedState {
    /// Whether a watch has completed a list.
    pub(super) fn is_listed(&self, watch: &FleetWatch) -> bool {
        self.complete.contains(watch)
    }

    /// Drops everything that a stopped watch has received.
    pub(super) fn forget(&mut self, watch: &FleetWatch) {
        self.clear(watch);
        self.listing.remove(watch);
        self.complete.remove(watch);
    }

    pub(super) fn get(&self, id: &ObjectId) -> Option<&RawObject> {
        self.objects.get(id)
    }

    pub(super) fn objects(&self) -> impl Iterator<Item = (&ObjectId, &RawObject)> {
        self.objects.iter()
    }

    /// The addresses at which a NodePort Service takes traffic. `is_local` is whether its
    /// `externalTrafficPolicy` is `Local`. `None` until nodes and EndpointSlices have been listed.
    pub(super) fn node_addresses(&self, service: &ObjectId, is_local: bool) -> Option<Vec<IpAddr>> {
        // EndpointSlices are watched either in the whole cluster or in each namespace.
        let has_slices_of_cluster = self.is_listed(&WatchTarget::Slices.into());
        let namespace = Some(service.namespace.as_str().into());
        let has_slices =
            has_slices_of_cluster || self.is_listed(&FleetWatch { target: WatchTarget::Slices, namespace });
        if !has_slices || !self.is_listed(&WatchTarget::Nodes.into()) {
            return None;
        }

        if !is_local {
            // With the policy `Cluster`, every node forwards traffic, whether or not it has a pod.
            return Some(node_port_addresses(&self.nodes, None));
        }
        let slices =
            in_namespace(&self.slices, &service.namespace).filter(|slice| slice.service == service.name);
        let nodes_with_pods: BTreeSet<&str> =
            slices.flat_map(|slice| &slice.nodes).map(String::as_str).collect();
        Some(node_port_addresses(&self.nodes, Some(&nodes_with_pods)))
    }

    /// What Events report about the attempts to provision the load balancer of the Service with this uid.
    pub(super) fn attempts(&self, namespace: &str, uid: &str) -> impl Iterator<Item = &Attempt> {
        in_namespace(&self.attempts, namespace).filter(move |attempt| attempt.service == uid)
    }

    pub(super) fn pods(&self) -> FleetPods {
        let mut pods = FleetPods::default();
        for ((namespace, _), pod) in &self.pods {
            pods.insert(namespace, pod);
        }
        pods
    }

    pub(super) fn unsettled_pods(&self, namespace: &str) -> impl Iterator<Item = &UnsettledPod> {
        in_namespace(&self.unsettled_pods, namespace)
    }

    /// Handles a watch event. The objects of a list replace the earlier ones only when the list is complete.
    pub(super) fn handle_event(&mut self, watch: FleetWatch, event: Event) {
        let target = watch.target;
        match event {
            Event::Listing => {
                self.listing.insert(watch, Vec::new());
            }
            Event::Listed(object) => self.listing.entry(watch).or_default().push(object),
            Event::Complete => {
                self.clear(&watch);
                for object in self.listing.remove(&watch).unwrap_or_default() {
                    self.put(target, object);
                }
                self.complete.insert(watch);
            }
            Event::Applied(object) => self.put(target, object),
            Event::Deleted(object) => self.remove(target, &object),
            Event::Failed(failure) => {
                tracing::warn!(
                    subject = ?target,
                    "cannot watch fleet objects, retrying: {}",
                    failure.message
                );
            }
        }
    }

    /// Drops the state that a watch covers. If the watch is limited to one namespace, the state of other namespaces stays.
    fn clear(&mut self, watch: &FleetWatch) {
        let is_outside =
            |namespace: &str| watch.namespace.as_deref().is_some_and(|watched| watched != namespace);
        match watch.target {
            WatchTarget::Resource(resource) => {
                self.objects.retain(|id, _| id.resource != resource || is_outside(&id.namespace));
            }
            WatchTarget::Nodes => self.nodes.clear(),
            WatchTarget::Slices => self.slices.retain(|(namespace, _), _| is_outside(namespace)),
            WatchTarget::Events => self.attempts.retain(|(namespace, _), _| is_outside(namespace)),
            WatchTarget::Pods => {
                self.pods.retain(|(namespace, _), _| is_outside(namespace));
                self.unsettled_pods.retain(|(namespace, _), _| is_outside(namespace));
            }
            WatchTarget::Secrets => {}
        }
    }

    /// Keeps what is needed of a new or changed object.
    fn put(&mut self, target: WatchTarget, object: RawObject) {
        match target {
            WatchTarget::Resource(resource) => {
                self.objects.insert(id(resource, &object), object);
            }
            WatchTarget::Nodes => {
                self.nodes.insert(object.name().to_owned(), NodeState::from_node(&object));
            }
            WatchTarget::Slices => {
                self.slices.insert(name(&object), SliceState::from_slice(&object));
            }
            WatchTarget::Events => {
                if let Some(attempt) = Attempt::from_event(&object) {
                    self.attempts.insert(name(&object), attempt);
                }
            }
            WatchTarget::Pods => {
                insert_or_remove(&mut self.pods, name(&object), ObservedPod::from_pod(&object));
                insert_or_remove(&mut self.unsettled_pods, name(&object), UnsettledPod::from_pod(&object));
            }
            WatchTarget::Secrets => {}
        }
    }

    fn remove(&mut self, target: WatchTarget, object: &RawObject) {
        match target {
            WatchTarget::Resource(resource) => {
                self.objects.remove(&id(resource, object));
            }
            WatchTarget::Nodes => {
                self.nodes.remove(object.name());
            }
            WatchTarget::Slices => {
                self.slices.remove(&name(object));
            }
            WatchTarget::Events => {
                self.attempts.remove(&name(object));
            }
            WatchTarget::Pods => {
                self.pods.remove(&name(object));
                self.unsettled_pods.remove(&name(object));
            }
            WatchTarget::Secrets => {}
        }
    }
}

fn insert_or_remove<T>(map: &mut BTreeMap<NamespacedName, T>, name: NamespacedName, value: Option<T>) {
    match value {
        Some(value) => map.insert(name, value),
        None => map.remove(&name),
    };
}

fn id(resource: Resource, object: &RawObject) -> ObjectId {
    let (namespace, name) = name(object);
    ObjectId { resource, namespace, name }
}

fn name(object: &RawObject) -> NamespacedName {
    (text(&object.content, "/metadata/namespace").to_owned(), object.name().to_owned())
}

/// The values of a map whose names are in this namespace.
fn in_namespace<'a, T>(map: &'a BTreeMap<NamespacedName, T>, namespace: &str) -> impl Iterator<Item = &'a T> {
    let from_namespace_start = map.range((namespace.to_owned(), String::new())..);
    from_namespace_start
        .take_while(move |((entry_namespace, _), _)| entry_namespace == namespace)
        .map(|(_, value)| value)
}

/// Runs one watch and sends its events to the reconciler, until the receiver is dropped.
pub(super) async fn run_watch(client: Client, key: FleetWatch, sender: Sender<Message>) {
    let collection_of = |resource| Collection::new(client, key.namespace.as_deref(), &resource);
    let collection = match key.target {
        WatchTarget::Resource(resource) => collection_of(api_resource(resource)).with_labels(FLEET),
        WatchTarget::Nodes => collection_of(ApiResource::erase::<Node>(&())),
        WatchTarget::Slices => collection_of(ApiResource::erase::<EndpointSlice>(&())).with_labels(FLEET),
        WatchTarget::Events => {
            collection_of(ApiResource::erase::<core::Event>(&())).with_fields("involvedObject.kind=Service")
        }
        WatchTarget::Pods => collection_of(ApiResource::erase::<Pod>(&())).with_labels(FLEET),
        WatchTarget::Secrets => {
            collection_of(ApiResource::erase::<Secret>(&())).with_labels(FLEET).metadata_only()
        }
    };
    watch::run(collection, sender, |event| Message::Watch(key.clone(), event)).await;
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
