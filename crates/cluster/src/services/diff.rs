//! Compares the live Services and EndpointSlices of Gateways with the desired ones, and plans the writes that make them equal.
//!
//! We only ever change objects that we created. Several installations of Portcullis may share a cluster, so this file also works out
//! which installation created an object, and for which *owner* (a Gateway or an XBackend).

use std::collections::HashSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use portcullis_api::gateway::{Gateway, GatewayAddress};
use portcullis_api::gateway_class::{NATIVE_CONTROLLER, own_controller_name};
use portcullis_api::k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_fleet::cluster::{GATEWAY_NAME, MANAGED_BY};
use portcullis_store::{BindFailure, BindOutcome, BindPoint, CONTROLLER_ANNOTATION, Store, Transport};
use serde_json::Value;

use super::desired::DesiredObjects;
use super::names;
use crate::addresses::is_ours;
use crate::adoption::controller;
use crate::applied::{contains_desired, hash, insert};
use crate::contention::WriteIntent;
use crate::deletions::{Basis, Deletion, DeletionReason, Owner};
use crate::fleets::declared_ports;

/// The annotation that holds a hash of the body that we applied. `matches_desired` ignores extra fields in the live object, so it
/// would miss a field that we no longer want. Removing a field changes this hash, and so causes an update.
const APPLIED_HASH_ANNOTATION: &str = "portcullis.dev/applied";

/// A write to one object.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Action {
    /// Creates an object, because none has this name.
    Create { key: ObjectKey, body: Value },
    /// Updates an object that is ours but differs. The body includes its uid.
    Update { key: ObjectKey, body: Value },
    /// Like `Update`, for an object that was restored from a backup without its owner reference. Also sets the owner.
    Adopt { key: ObjectKey, body: Value },
    /// Deletes an object that is ours but is no longer desired, after checking `deletion_reason` against the API server.
    Delete { key: ObjectKey, deletion: Deletion, deletion_reason: DeletionReason },
}

impl Action {
    pub(super) fn key(&self) -> &ObjectKey {
        match self {
            Self::Create { key, .. }
            | Self::Update { key, .. }
            | Self::Adopt { key, .. }
            | Self::Delete { key, .. } => key,
        }
    }

    /// Describes this write for `Contention`, which notices when we have to make the same write again and again.
    ///
    /// The description uses the hash in `APPLIED_HASH_ANNOTATION` and not the whole body, which may contain a uid. So a write
    /// still counts as the same if someone deletes the object and we create it again.
    pub(super) fn intent(&self) -> WriteIntent {
        let object = self.key().to_string();
        match self {
            Self::Create { body, .. } | Self::Update { body, .. } | Self::Adopt { body, .. } => {
                let annotations = body.pointer("/metadata/annotations");
                let applied_hash =
                    annotations.and_then(|annotations| annotations.get(APPLIED_HASH_ANNOTATION));
                WriteIntent::new(object, &applied_hash)
            }

            // A deletion has no content. A second deletion counts as a repeat only if the object has another uid by then.
            Self::Delete { deletion, .. } => WriteIntent::new(object, &()).replacing(Some(&deletion.uid)),
        }
    }
}

/// The objects that should exist, and the writes that are needed.
#[derive(Debug, Default)]
pub(super) struct WritePlan {
    pub(super) desired: HashSet<ObjectKey>,
    pub(super) actions: Vec<Action>,
}

impl WritePlan {
    /// Adds an object that should exist. If a live object has its name, that object is changed only if `is_owned` accepts its metadata.
    pub(super) fn apply(
        &mut self,
        store: &Store,
        key: ObjectKey,
        body: Value,
        is_owned: impl Fn(&ObjectMeta) -> bool,
    ) {
        if let Some(action) = write_action(store, &key, body, is_owned) {
            self.actions.push(action);
        }
        self.desired.insert(key);
    }

    /// Proposes to delete the objects of a kind that are ours, but were not added with `apply`. Given an object's owner,
    /// `reason_for_owner` returns the reason for the deletion, or `None` to keep the object.
    pub(super) fn prune(
        &mut self,
        store: &Store,
        kind: Kind,
        is_ours: impl Fn(&ObjectMeta) -> bool,
        reason_for_owner: impl Fn(&ObjectKey) -> Option<DeletionReason>,
    ) {
        for object in store.list(kind) {
            if !is_ours(object.metadata()) || self.desired.contains(&object.key()) {
                continue;
            }
            let Some(deletion) = deletion(object) else { continue };
            let Some(deletion_reason) = reason_for_owner(&deletion.owner.key) else { continue };
            self.actions.push(Action::Delete { key: object.key(), deletion, deletion_reason });
        }
    }
}

/// The plan for the Services of all our Gateways.
pub(super) fn plan(
    store: &Store,
    controllers: &[Arc<str>],
    accepted: &dyn Fn(&ObjectKey) -> bool,
    http3_ports: &dyn Fn(&ObjectKey) -> Vec<u16>,
) -> WritePlan {
    let own_name = own_controller_name(controllers);
    let mut plan = WritePlan::default();
    let mut gateways_without_ports = HashSet::new();
    for object in store.list(Kind::Gateway) {
        let Object::Gateway(gateway) = object else { continue };
        if !is_ours(store, gateway, controllers) {
            continue;
        }

        let desired = desired_objects(store, &object.key(), gateway, accepted, http3_ports);
        // A Service must have a port, so a Gateway without a valid listener has no desired Service. Its existing objects are kept as
        // they are, so that the Gateway does not lose its cluster IP.
        if desired.ports.is_empty() {
            gateways_without_ports.insert(object.key());
            continue;
        }

        let is_owned = |metadata: &ObjectMeta| {
            belongs_to(metadata, gateway) || is_restored(metadata, gateway, controllers)
        };
        let Some(service) = service_name(store, gateway, is_owned) else { continue };
        for (key, mut body) in desired.objects(&service) {
            if let Some(name) = own_name {
                insert(&mut body, "/metadata/annotations", CONTROLLER_ANNOTATION, name.to_string());
            }
            plan.apply(store, key, body, is_owned);
        }
    }

    prune_gateway_objects(&mut plan, store, controllers, &gateways_without_ports);
    plan
}

/// Proposes to delete the Services and EndpointSlices that this installation created for Gateways, but that the plan
/// lacks. The objects of the Gateways in `gateways_without_ports` are kept.
fn prune_gateway_objects(
    plan: &mut WritePlan,
    store: &Store,
    controllers: &[Arc<str>],
    gateways_without_ports: &HashSet<ObjectKey>,
) {
    let is_ours_to_delete = |metadata: &ObjectMeta| {
        is_created_for(metadata, Kind::Gateway) && is_created_by(metadata, controllers)
    };
    let reason_for_owner = |owner: &ObjectKey| {
        if gateways_without_ports.contains(owner) {
            return None;
        }
        match store.get(owner) {
            Some(Object::Gateway(gateway)) if is_ours(store, gateway, controllers) => {
                Some(DeletionReason::Unneeded(Basis::for_owner(store, owner)))
            }
            _ => Some(DeletionReason::NotOurs(controllers.to_vec())),
        }
    };

    for kind in [Kind::Service, Kind::EndpointSlice] {
        plan.prune(store, kind, is_ours_to_delete, reason_for_owner);
    }
}

/// Whether the installation with these `controllerName`s created an object. Only an installation with a custom name annotates its
/// objects, so an object without the annotation comes from an installation with the default name.
fn is_created_by(metadata: &ObjectMeta, controllers: &[Arc<str>]) -> bool {
    let annotation =
        metadata.annotations.as_ref().and_then(|annotations| annotations.get(CONTROLLER_ANNOTATION));
    let creator = annotation.map_or(NATIVE_CONTROLLER, String::as_str);
    controllers.iter().any(|name| **name == *creator)
}

fn desired_objects<'a>(
    store: &Store,
    key: &ObjectKey,
    gateway: &'a Gateway,
    accepted: &dyn Fn(&ObjectKey) -> bool,
    http3_ports: &dyn Fn(&ObjectKey) -> Vec<u16>,
) -> DesiredObjects<'a> {
    let ports = declared_ports(store, key, gateway, accepted, http3_ports);
    DesiredObjects { gateway, ports, addresses: addresses(store, key, gateway) }
}

/// The addresses that the Gateway listens on, which become the endpoints of its Service.
fn addresses(store: &Store, key: &ObjectKey, gateway: &Gateway) -> Vec<IpAddr> {
    // First, the addresses that its spec names. Cluster IPs are not endpoints, and neither is an address that another
    // Gateway has.
    let entries = &gateway.spec.addresses;
    let spec_addresses = entries.iter().filter(|entry| !entry.is_in_cluster()).filter_map(GatewayAddress::ip);
    let cluster_ips = store.cluster_ips(key).unwrap_or_default();
    let mut addresses: Vec<IpAddr> = spec_addresses
        .filter(|ip| !store.conflicting_addresses(key).contains(ip) && !cluster_ips.contains(ip))
        .collect();

    // Then, if the Gateway leaves the choice to us, add its own addresses from the pool, or else those that all Gateways
    // share.
    let needs_assigned_address =
        entries.is_empty() || entries.iter().any(|entry| entry.is_unspecified() || entry.is_in_cluster());
    if needs_assigned_address {
        let assigned = store.allocated_addresses(key).or_else(|| store.default_addresses());
        addresses.extend(assigned.unwrap_or_default());
    }

    addresses.retain(|ip| !is_missing_on_node(store, gateway, *ip));
    addresses.sort_unstable();
    addresses.dedup();
    addresses
}

/// Whether binding one of the Gateway's listeners to this address failed because this node does not have the address.
fn is_missing_on_node(store: &Store, gateway: &Gateway, ip: IpAddr) -> bool {
    gateway.spec.listeners.iter().any(|listener| {
        let address = SocketAddr::new(ip, listener.port.get());
        let outcome = store.bind(BindPoint { transport: Transport::Tcp, address });
        matches!(outcome, Some(BindOutcome::Failed { failure: BindFailure::NotLocal, .. }))
    })
}

/// The name for the Gateway's Service. Someone else's Service may have the preferred name, so there are several candidates.
///
/// Returns the candidate that our existing Service has, or else the first that is free. `None` if others have taken them all.
fn service_name(store: &Store, gateway: &Gateway, is_owned: impl Fn(&ObjectMeta) -> bool) -> Option<String> {
    let gateway_name = gateway.metadata.name.as_deref()?;
    let namespace = gateway.metadata.namespace.as_deref()?;
    let candidates = names::service(gateway_name, gateway.spec.gateway_class_name.as_str());

    let mut first_free = None;
    for name in &candidates {
        match store.get(&ObjectKey::new(Kind::Service, namespace, name.as_str())) {
            Some(service) if is_owned(service.metadata()) => return Some(name.clone()),
            Some(_) => {}
            None => first_free = first_free.or(Some(name)),
        }
    }
    first_free.cloned()
}

/// Whether we created the object for this Gateway.
pub(super) fn belongs_to(metadata: &ObjectMeta, gateway: &Gateway) -> bool {
    let uid = gateway.metadata.uid.as_deref();
    gateway_owner_uids(metadata).any(|owner| uid == Some(owner))
}

/// Whether the object looks as if it was restored from a backup: this installation created it for a Gateway of this name, but it has no
/// controlling owner now. An object that is being deleted does not count.
fn is_restored(metadata: &ObjectMeta, gateway: &Gateway, controllers: &[Arc<str>]) -> bool {
    let gateway_label = metadata.labels.as_ref().and_then(|labels| labels.get(GATEWAY_NAME));
    is_applied_by_portcullis(metadata)
        && is_created_by(metadata, controllers)
        && gateway_label == gateway.metadata.name.as_deref().map(names::label).as_ref()
        && controller(metadata).is_none()
        && metadata.deletion_timestamp.is_none()
}

/// The uids of an object's owners, if we created it for a Gateway. Empty otherwise.
pub(super) fn gateway_owner_uids(metadata: &ObjectMeta) -> impl Iterator<Item = &str> {
    let references = if is_created_for(metadata, Kind::Gateway) {
        metadata.owner_references.as_deref().unwrap_or_default()
    } else {
        &[]
    };
    references.iter().map(|owner| owner.uid.as_str())
}

/// Whether Portcullis created the object for an owner of this kind.
pub(super) fn is_created_for(metadata: &ObjectMeta, kind: Kind) -> bool {
    is_applied_by_portcullis(metadata)
        && controller(metadata).is_some_and(|owner| owner.kind == kind.as_str())
}

/// Whether an object has our `managed-by` label and the hash of an applied body, from whichever installation.
fn is_applied_by_portcullis(metadata: &ObjectMeta) -> bool {
    let (manager_label, our_value) = MANAGED_BY;
    let manager = metadata.labels.as_ref().and_then(|labels| labels.get(manager_label));
    manager.is_some_and(|manager| manager == our_value)
        && metadata
            .annotations
            .as_ref()
            .is_some_and(|annotations| annotations.contains_key(APPLIED_HASH_ANNOTATION))
}

/// The create or update that one object needs. `None` if it is up to date or has another owner.
fn write_action(
    store: &Store,
    key: &ObjectKey,
    mut body: Value,
    is_owned: impl Fn(&ObjectMeta) -> bool,
) -> Option<Action> {
    let body_hash = hash(&body);
    insert(&mut body, "/metadata/annotations", APPLIED_HASH_ANNOTATION, body_hash);
    let Some(object) = store.get(key) else {
        return Some(Action::Create { key: key.clone(), body });
    };

    if !is_owned(object.metadata()) {
        return None;
    }
    // An object of ours without an owner was restored, and is adopted even if it is otherwise up to date.
    let has_owner = controller(object.metadata()).is_some();
    if has_owner && matches_desired(object, &body) {
        return None;
    }

    let uid = object.metadata().uid.clone()?;
    insert(&mut body, "/metadata", "uid", uid);
    let key = key.clone();
    Some(if has_owner { Action::Update { key, body } } else { Action::Adopt { key, body } })
}

/// The deletion of an object. `None` unless a Gateway or an XBackend controls the object.
fn deletion(object: &Object) -> Option<Deletion> {
    let metadata = object.metadata();
    let reference = controller(metadata)?;
    let kind = [Kind::Gateway, Kind::XBackend].into_iter().find(|kind| kind.as_str() == reference.kind)?;
    let key = ObjectKey::new(kind, metadata.namespace.as_deref()?, reference.name.as_str());
    Some(Deletion { uid: metadata.uid.clone()?, owner: Owner { key, uid: reference.uid.clone() } })
}

/// Whether the live object contains every desired field. Fields that others have added are ignored. The selector is the exception: an
/// added label there changes which pods are selected, so it must be equal.
fn matches_desired(object: &Object, body: &Value) -> bool {
    let serialized = match object {
        Object::Service(service) => serde_json::to_value(&**service),
        Object::EndpointSlice(slice) => serde_json::to_value(&**slice),
        _ => return false,
    };
    let Ok(observed) = serialized else { return false };

    let selector = body.pointer("/spec/selector");
    let has_same_selector = selector.is_none() || observed.pointer("/spec/selector") == selector;
    contains_desired(&observed, body) && has_same_selector
}
