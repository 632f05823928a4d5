//! [`Adoption`]: restores the owner reference of an object that we generated, such as a Gateway's Service.
//!
//! When a backup tool restores a Gateway, the Gateway gets a new uid. The old `ownerReferences` would be invalid, so the
//! tool restores the generated objects without them. Without an owner, those objects would not be garbage collected when
//! the Gateway is deleted.

use kube::Client;
use portcullis_api::k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use portcullis_api::{Kind, ObjectKey};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::requests::{self, ApiError};
use crate::writer::FIELD_MANAGER;

/// An adoption in progress.
///
/// The caller calls [`begin`](Self::begin), applies the desired object (its *body*) to the cluster, and then calls
/// [`finish`](Self::finish), which sets the owner. The owner is set last so that an interruption does no harm: the object
/// still has no owner, and is therefore adopted again.
pub(crate) struct Adoption {
    /// The object's own uid.
    uid: Option<String>,
    owner: OwnerReference,
}

impl Adoption {
    /// Confirms that the owner named in `body` exists, and removes the owner references from `body`.
    ///
    /// `body` must contain the uid of the live object, so that we notice if that object is replaced during the adoption.
    pub(crate) async fn begin(client: &Client, body: &mut Value) -> Result<Adoption, ApiError> {
        let metadata = metadata(body)?;
        let owner = controller(&metadata).ok_or_else(ApiError::not_an_object)?.clone();
        confirm_owner(client, metadata.namespace.as_deref().unwrap_or_default(), &owner).await?;

        if let Some(fields) = body.get_mut("metadata").and_then(Value::as_object_mut) {
            fields.remove("ownerReferences");
        }
        Ok(Adoption { uid: metadata.uid, owner })
    }

    /// Sets the owner of the object at `path`. `object` names it in the log.
    pub(crate) async fn finish(&self, client: &Client, path: &str, object: &str) -> Result<(), ApiError> {
        requests::retry_on_conflict(|| self.set_owner(client, path, object)).await
    }

    /// One attempt to add the owner. Does nothing if the object was replaced meanwhile, or already has a controlling owner.
    async fn set_owner(&self, client: &Client, path: &str, object: &str) -> Result<(), ApiError> {
        let live = metadata(&requests::get(client, path).await?)?;
        if live.uid != self.uid || controller(&live).is_some() {
            return Ok(());
        }

        let mut owners = live.owner_references.unwrap_or_default();
        owners.push(self.owner.clone());

        // In `managedFields`, the backup tool is the manager of every field that it restored. Server-side apply keeps a field
        // while anyone else manages it, so we could never remove such a field, for example a port. So we drop the entries of
        // other managers, except those for subresources such as the status. The fields that we do not set stay in the object,
        // without a manager.
        let mut managers = live.managed_fields.unwrap_or_default();
        managers
            .retain(|entry| entry.manager.as_deref() == Some(FIELD_MANAGER) || entry.subresource.is_some());

        let patch = json!({"metadata": {
            "resourceVersion": live.resource_version, "ownerReferences": owners, "managedFields": managers,
        }});
        requests::merge_patch(client, &format!("{path}?fieldManager={FIELD_MANAGER}"), &patch).await?;
        tracing::info!(object, "adopted an object that had lost its owner");
        Ok(())
    }
}

/// Succeeds if the owner, a GatewayClass or a Gateway, exists and is not being deleted.
///
/// If we pointed an object at an owner that is gone, the garbage collector would delete the object, even if the user had
/// chosen to keep it with `kubectl delete --cascade=orphan`.
pub(crate) async fn confirm_owner(
    client: &Client,
    namespace: &str,
    owner: &OwnerReference,
) -> Result<(), ApiError> {
    let key = if owner.kind == Kind::GatewayClass.as_str() {
        ObjectKey::new(Kind::GatewayClass, "", owner.name.as_str())
    } else {
        ObjectKey::new(Kind::Gateway, namespace, owner.name.as_str())
    };

    let live_owner = requests::find(client, &key).await?;
    let live_metadata = live_owner.as_ref().map(metadata).transpose()?;
    match live_metadata {
        Some(live) if live.uid.as_ref() == Some(&owner.uid) && live.deletion_timestamp.is_none() => Ok(()),
        _ => Err(ApiError::Unconfirmed(format!("{key} is gone or being deleted"))),
    }
}

/// The one owner that controls an object, if it has one.
pub(crate) fn controller(metadata: &ObjectMeta) -> Option<&OwnerReference> {
    metadata.owner_references.iter().flatten().find(|owner| owner.controller == Some(true))
}

fn metadata(object: &Value) -> Result<ObjectMeta, ApiError> {
    let metadata = object.get("metadata").and_then(|metadata| ObjectMeta::deserialize(metadata).ok());
    metadata.ok_or_else(ApiError::not_an_object)
}
