//! Compares the live and the desired Kubernetes objects of a fleet, and computes the writes that make them equal.
//!
//! A *fleet* is a set of proxy pods with its Deployment, Service and so on. Its *owner* is the Gateway or GatewayClass that it
//! serves. An object's *controlling owner* is the entry of its `ownerReferences` that has `controller: true`. We also
//! annotate the objects that we create with our `controllerName`.

use std::collections::BTreeSet;

use portcullis_api::{Kind, ObjectKey};
use portcullis_fleet::cluster::{FLEET, MANAGED_BY, Manifest, Resource};
use portcullis_store::CONTROLLER_ANNOTATION;
use serde_json::Value;

use super::DesiredFleet;
use super::json::{items, text};
use super::observed::{ObjectId, ObservedState};
use crate::applied::{contains_desired, hash, insert};
use crate::contention::WriteIntent;
use crate::deletions::{Deletion, Owner};
use crate::raw::RawObject;

/// The annotation that holds a hash of the body that we applied. `contains_desired` ignores extra fields in the live object, so
/// it would miss a field that we no longer want. Removing a field changes this hash, and so causes an update.
const APPLIED_HASH_ANNOTATION: &str = "portcullis.dev/fleet-applied";
/// Kubernetes' default for a Deployment's `replicas` and an autoscaler's `minReplicas`.
const DEFAULT_REPLICAS: i64 = 1;

/// A write to one object.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Action {
    /// Creates an object, because we own none with this name. If someone else's object has the name, that is an error, unless
    /// `may_be_foreign` is set: then that object is used as it is.
    Create { id: ObjectId, body: Value, may_be_foreign: bool },
    /// Updates an object that belongs to the fleet but differs. The body includes its uid.
    ///
    /// `min_replicas` is set if the object is a Deployment that an autoscaler or a user scales. The update then keeps the live
    /// number of replicas, unless that is below `min_replicas`.
    Update { id: ObjectId, body: Value, min_replicas: Option<i64> },
    /// Like `Update`, for an object of the fleet that was restored from a backup without its owner reference. Also sets the owner.
    Adopt { id: ObjectId, body: Value, min_replicas: Option<i64> },
    /// The object belongs to the fleet but is no longer desired.
    Delete { id: ObjectId, deletion: Deletion },
}

impl Action {
    pub(super) fn id(&self) -> &ObjectId {
        match self {
            Self::Create { id, .. }
            | Self::Update { id, .. }
            | Self::Adopt { id, .. }
            | Self::Delete { id, .. } => id,
        }
    }

    /// Describes this write for `Contention`, which notices when we have to make the same write again and again.
    ///
    /// The description uses the hash in `APPLIED_HASH_ANNOTATION` and not the whole body, which may contain a uid.
    /// So a write still counts as the same if someone deletes the object and we create it again.
    pub(super) fn intent(&self, observed: &ObservedState) -> WriteIntent {
        let ObjectId { resource, namespace, name } = self.id();
        let object = format!("{}/{namespace}/{name}", resource.kind());
        let applied_hash =
            |body: &Value| body.pointer("/metadata/annotations")?.get(APPLIED_HASH_ANNOTATION).cloned();
        match self {
            Self::Create { body, .. } => WriteIntent::new(object, &applied_hash(body)),
            Self::Update { id, body, .. } | Self::Adopt { id, body, .. } => {
                WriteIntent::new(object, &applied_hash(body))
                    .replacing(observed.get(id).map(RawObject::resource_version))
            }

            // A deletion has no content. A second deletion counts as a repeat only if the object has another uid by then.
            Self::Delete { deletion, .. } => WriteIntent::new(object, &()).replacing(Some(&deletion.uid)),
        }
    }
}

/// The actions that a fleet needs, in order.
pub(super) fn actions(
    observed: &ObservedState,
    controller_name: &str,
    desired: &DesiredFleet,
) -> Vec<Action> {
    let DesiredFleet::Objects { uid, manifests } = desired else { return Vec::new() };
    let mut actions = Vec::new();
    let mut desired_ids = BTreeSet::new();
    for manifest in manifests.iter() {
        let id = id(manifest);
        let min_replicas = min_replicas(manifest, manifests);
        if let Some(action) = write_action(observed.get(&id), controller_name, uid, manifest, min_replicas) {
            actions.push(action);
        }
        desired_ids.insert(id);
    }

    // A Gateway without a valid listener has no desired Service. Deleting its old Service would lose the Gateway's address. So an
    // old Service is deleted only if another Service is desired, and the actions above create that one first.
    let has_service = desired_ids.iter().any(|id| id.resource == Resource::Service);
    for (id, object) in observed.objects() {
        let is_stale = !desired_ids.contains(id) && is_created_for(object, controller_name, uid);
        let must_keep_address = id.resource == Resource::Service && !has_service;
        if is_stale
            && !must_keep_address
            && let Some(action) = delete_action(id, object)
        {
            actions.push(action);
        }
    }
    actions
}

/// The deletions of the objects that we created for an owner that no longer has a fleet. `owners_with_fleet` has the
/// uids of the owners that still have one. Each deletion comes with the uid of the object's owner.
pub(super) fn orphaned(
    observed: &ObservedState,
    controller_name: &str,
    owners_with_fleet: &BTreeSet<&str>,
) -> Vec<(String, Action)> {
    let mut deletions = Vec::new();
    for (id, object) in observed.objects() {
        if !is_created_by(object, controller_name) {
            continue;
        }
        let Some(owner_uid) = owner(object) else { continue };
        if !owners_with_fleet.contains(owner_uid)
            && let Some(action) = delete_action(id, object)
        {
            deletions.push((owner_uid.to_owned(), action));
        }
    }
    deletions
}

/// The action that deletes an object. `None` unless a Gateway or GatewayClass controls the object.
fn delete_action(id: &ObjectId, object: &RawObject) -> Option<Action> {
    let (kind, reference) = owner_reference(object)?;
    let namespace = if kind.is_namespaced() { id.namespace.as_str() } else { "" };
    let key = ObjectKey::new(kind, namespace, text(reference, "/name"));
    let owner = Owner { key, uid: text(reference, "/uid").to_owned() };
    Some(Action::Delete { id: id.clone(), deletion: Deletion { uid: object.uid().to_owned(), owner } })
}

/// The live objects that were created for the owner with this uid.
pub(super) fn owned_by<'a>(
    observed: &'a ObservedState,
    uid: &'a str,
) -> impl Iterator<Item = (&'a ObjectId, &'a RawObject)> {
    observed.objects().filter(move |(_, object)| is_managed(object) && owner(object) == Some(uid))
}

pub(super) fn id(manifest: &Manifest) -> ObjectId {
    let namespace = manifest.body.pointer("/metadata/namespace").and_then(Value::as_str).unwrap_or_default();
    ObjectId { resource: manifest.resource, namespace: namespace.to_owned(), name: manifest.name.clone() }
}

/// The minimum number of replicas for a Deployment that an autoscaler or a user scales: the autoscaler's minimum, or else 0.
///
/// `None` if the manifest is not a Deployment, or if it sets a fixed number of replicas.
fn min_replicas(manifest: &Manifest, fleet_manifests: &[Manifest]) -> Option<i64> {
    if manifest.resource != Resource::Deployment || manifest.body.pointer("/spec/replicas").is_some() {
        return None;
    }
    let autoscaler = fleet_manifests.iter().find(|other| other.resource == Resource::HorizontalPodAutoscaler);
    let Some(autoscaler) = autoscaler else { return Some(0) };
    Some(autoscaler.body.pointer("/spec/minReplicas").and_then(Value::as_i64).unwrap_or(DEFAULT_REPLICAS))
}

/// The create or update that one manifest needs, or `None` if the live object is up to date.
fn write_action(
    observed: Option<&RawObject>,
    controller_name: &str,
    uid: &str,
    manifest: &Manifest,
    min_replicas: Option<i64>,
) -> Option<Action> {
    let id = id(manifest);
    let mut body = annotated_body(manifest, controller_name);
    match observed {
        Some(object) if owner(object) == Some(uid) && is_managed(object) => {
            if contains_desired(&object.content, &body) {
                return None;
            }
            insert(&mut body, "/metadata", "uid", object.uid().to_owned());
            Some(Action::Update { id, body, min_replicas })
        }
        Some(object) if is_restored(object, controller_name, &body) => {
            insert(&mut body, "/metadata", "uid", object.uid().to_owned());
            Some(Action::Adopt { id, body, min_replicas })
        }
        _ => {
            // Without `replicas`, a new Deployment would start with one pod, which is below the autoscaler's minimum.
            if let Some(replicas) = min_replicas
                && replicas > DEFAULT_REPLICAS
            {
                insert(&mut body, "/spec", "replicas", replicas);
            }
            Some(Action::Create { id, body, may_be_foreign: manifest.may_be_foreign })
        }
    }
}

/// A manifest's body with the two annotations that mark it as written by us: our `controllerName`, and a hash of the body.
fn annotated_body(manifest: &Manifest, controller_name: &str) -> Value {
    let mut body = manifest.body.clone();
    if let Some(metadata) = body.pointer_mut("/metadata").and_then(Value::as_object_mut) {
        metadata.entry("annotations").or_insert_with(|| Value::Object(serde_json::Map::new()));
    }

    insert(&mut body, "/metadata/annotations", CONTROLLER_ANNOTATION, controller_name.to_owned());
    let body_hash = hash(&body);
    insert(&mut body, "/metadata/annotations", APPLIED_HASH_ANNOTATION, body_hash);
    body
}

/// Whether the object looks as if it was restored from a backup: we created it for the same fleet as the desired `body`, but it
/// has no controlling owner now. An object that is being deleted does not count.
fn is_restored(object: &RawObject, controller_name: &str, body: &Value) -> bool {
    let fleet_label = |object: &Value| object.pointer("/metadata/labels")?.get(FLEET).cloned();
    is_created_by(object, controller_name)
        && fleet_label(&object.content) == fleet_label(body)
        && controller_reference(object).is_none()
        && object.content.pointer("/metadata/deletionTimestamp").is_none()
}

/// Whether this controller created the object for the owner with this uid.
fn is_created_for(object: &RawObject, controller_name: &str, uid: &str) -> bool {
    is_created_by(object, controller_name) && owner(object) == Some(uid)
}

/// Whether this controller created the object, for whichever owner.
fn is_created_by(object: &RawObject, controller_name: &str) -> bool {
    is_managed(object)
        && annotation(object, CONTROLLER_ANNOTATION) == Some(controller_name)
        && annotation(object, APPLIED_HASH_ANNOTATION).is_some()
}

/// Whether the object has our `managed-by` label.
fn is_managed(object: &RawObject) -> bool {
    let (label, our_value) = MANAGED_BY;
    let labels = object.content.pointer("/metadata/labels");
    labels.and_then(|labels| labels.get(label)).is_some_and(|value| value == our_value)
}

fn annotation<'a>(object: &'a RawObject, name: &str) -> Option<&'a str> {
    object.content.pointer("/metadata/annotations")?.get(name)?.as_str()
}

/// The uid of the Gateway or GatewayClass that controls an object.
pub(super) fn owner(object: &RawObject) -> Option<&str> {
    let (_, reference) = owner_reference(object)?;
    reference.get("uid")?.as_str()
}

/// The kind of an object's controlling owner, and the reference to it, if it is a Gateway or GatewayClass.
fn owner_reference(object: &RawObject) -> Option<(Kind, &Value)> {
    let reference = controller_reference(object)?;
    let kind_name = text(reference, "/kind");
    let kind = [Kind::Gateway, Kind::GatewayClass].into_iter().find(|kind| kind.as_str() == kind_name)?;
    Some((kind, reference))
}

/// The entry of `ownerReferences` that names the object's controlling owner. An object has at most one.
fn controller_reference(object: &RawObject) -> Option<&Value> {
    let mut owners = items(&object.content, "/metadata/ownerReferences");
    owners.find(|owner| owner.get("controller") == Some(&Value::Bool(true)))
}
