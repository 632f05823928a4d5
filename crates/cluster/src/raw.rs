//! [`RawObject`]: an unvalidated object from the API server.
//!
//! It holds any JSON, and also an object that could be decoded only in part. A malformed object is reported on its own
//! and never breaks the watch of its kind.

use crate::decoding::{DecodeError, DecodedObject};
use kube::core::{ApiResource, DynamicResourceScope, ObjectMeta, Resource};
use portcullis_api::{Kind, ObjectKey};
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};
use std::borrow::Cow;
use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;

/// `kubectl apply` leaves a copy of the whole object in this annotation. We have no use for the copy, so it is removed.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// An unvalidated object from the API server.
#[derive(Clone)]
pub(crate) struct RawObject {
    /// Only the metadata that identifies the object and its version.
    identity: Box<ObjectMeta>,
    /// The object without its status and without bookkeeping metadata that changes on every write.
    pub(crate) content: Value,
    /// The status, if any.
    pub(crate) status: Option<Value>,
    /// A hash of `content` and `decode_error`. It does not change when only the status does, so it tells whether the configuration changed.
    pub(crate) fingerprint: u64,
    /// Why `content` or `status` is incomplete, if it is.
    pub(crate) decode_error: Option<Box<DecodeError>>,
}

impl RawObject {
    fn new(mut content: Value, decode_error: Option<Box<DecodeError>>) -> Self {
        let status = content.as_object_mut().and_then(|fields| fields.remove("status"));
        let identity = Box::new(identity(&content));

        if let Some(metadata) = content.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.remove("resourceVersion");
            metadata.remove("managedFields");
            if let Some(annotations) = metadata.get_mut("annotations").and_then(Value::as_object_mut) {
                annotations.remove(LAST_APPLIED);
            }
        }

        Self {
            fingerprint: fingerprint(&content, decode_error.as_deref()),
            identity,
            content,
            status,
            decode_error,
        }
    }

    /// Reduces a Pod to the few fields that our own [`Pod`](portcullis_api::pod::Pod) type has.
    ///
    /// Unlike for other kinds, some of these fields are in the status: the phase, the IP address and the readiness. They are moved into
    /// `content`, so that the fingerprint changes exactly when a field that we use changes.
    pub(crate) fn into_pod(self) -> Self {
        let status = self.status.as_ref().unwrap_or(&Value::Null);
        let conditions = status.get("conditions").and_then(Value::as_array).map_or_default(Vec::as_slice);
        // `conditions` must be present even if it is empty. A Pod without that field counts as ready, which is meant for Pods that are
        // written by hand in files.
        let ready: Vec<Value> = conditions
            .iter()
            .filter(|condition| condition.get("type").is_some_and(|name| name == "Ready"))
            .map(|condition| json!({"type": "Ready", "status": condition.get("status")}))
            .collect();

        let content = json!({
            "metadata": {
                "name": self.identity.name,
                "namespace": self.identity.namespace,
                "labels": self.content.pointer("/metadata/labels"),
                "deletionTimestamp": self.content.pointer("/metadata/deletionTimestamp"),
            },
            "status": {"phase": status.get("phase"), "podIP": status.get("podIP"), "conditions": ready},
        });
        let fingerprint = fingerprint(&content, self.decode_error.as_deref());
        Self { fingerprint, content, status: None, ..self }
    }

    /// The name, or an empty string if there is none.
    pub(crate) fn name(&self) -> &str {
        self.identity.name.as_deref().unwrap_or_default()
    }

    /// The object's key, given its kind.
    pub(crate) fn key(&self, kind: Kind) -> ObjectKey {
        ObjectKey::new(kind, self.identity.namespace.as_deref().unwrap_or_default(), self.name())
    }

    pub(crate) fn uid(&self) -> &str {
        self.identity.uid.as_deref().unwrap_or_default()
    }

    pub(crate) fn resource_version(&self) -> &str {
        self.identity.resource_version.as_deref().unwrap_or_default()
    }

    pub(crate) fn generation(&self) -> i64 {
        self.identity.generation.unwrap_or(1)
    }
}

/// The metadata that identifies an object and its version.
fn identity(object: &Value) -> ObjectMeta {
    let metadata = object.get("metadata");
    let field = |name| metadata.and_then(|metadata| metadata.get(name));
    let text = |name| field(name).and_then(Value::as_str).map(str::to_owned);
    ObjectMeta {
        name: text("name"),
        namespace: text("namespace"),
        uid: text("uid"),
        resource_version: text("resourceVersion"),
        generation: field("generation").and_then(Value::as_i64),
        ..ObjectMeta::default()
    }
}

/// Hashes an object with keys that are random for each process, so that nobody can craft a collision.
fn fingerprint(content: &Value, decode_error: Option<&DecodeError>) -> u64 {
    static KEYS: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    KEYS.hash_one((content, decode_error))
}

impl fmt::Debug for RawObject {
    /// Prints only the name, so that no Secret is leaked.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl<'de> Deserialize<'de> for RawObject {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Value::deserialize(deserializer).map(|value| Self::new(value, None))
    }
}

impl From<DecodedObject> for RawObject {
    fn from(object: DecodedObject) -> Self {
        Self::new(object.value, object.error.map(Box::new))
    }
}

impl Resource for RawObject {
    type DynamicType = ApiResource;
    type Scope = DynamicResourceScope;

    fn kind(resource: &ApiResource) -> Cow<'_, str> {
        resource.kind.as_str().into()
    }

    fn group(resource: &ApiResource) -> Cow<'_, str> {
        resource.group.as_str().into()
    }

    fn version(resource: &ApiResource) -> Cow<'_, str> {
        resource.version.as_str().into()
    }

    fn plural(resource: &ApiResource) -> Cow<'_, str> {
        resource.plural.as_str().into()
    }

    fn meta(&self) -> &ObjectMeta {
        &self.identity
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.identity
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn raw(value: Value) -> RawObject {
        serde_json::from_value(value).expect("any JSON fits")
    }

    #[test]
    fn any_json_deserializes() {
        for value in [json!(null), json!([1]), json!({"metadata": 3}), json!({"metadata": {"name": 7}})] {
            assert_eq!(raw(value).name(), "");
        }
    }

    #[test]
    fn the_fingerprint_ignores_status_and_bookkeeping_metadata() {
        let object = |version: &str, port: u16, status: &str| {
            raw(json!({
                "metadata": {"name": "a", "namespace": "n", "resourceVersion": version,
                    "managedFields": [{"time": version}], "annotations": {LAST_APPLIED: version, "k": "v"}},
                "spec": {"port": port},
                "status": {"phase": status},
            }))
        };
        assert_eq!(object("1", 80, "x").fingerprint, object("2", 80, "y").fingerprint);
        assert_ne!(object("1", 80, "x").fingerprint, object("2", 81, "x").fingerprint);
        assert_eq!(object("1", 80, "x").resource_version(), "1");
        assert_eq!(object("1", 80, "x").status, Some(json!({"phase": "x"})));
        assert_eq!(object("1", 80, "x").content["metadata"]["annotations"], json!({"k": "v"}));
    }
}
