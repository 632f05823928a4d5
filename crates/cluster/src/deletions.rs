//! The only place that deletes Kubernetes objects.
//!
//! A wrong deletion is costly: a deleted Service takes its load balancer and its address with it. And our caches can be wrong
//! about what is still needed, because a watch may lag, or a starting API server may hide a kind.
//!
//! So a writer only proposes a [`Deletion`], together with a [`DeletionReason`]. This module checks that reason against
//! fresh reads from the API server. If they do not confirm it, the deletion fails with [`ApiError::Unconfirmed`]. Like any failed
//! write, it is then retried for as long as the writer proposes it.
//!
//! Read in this order: [`Deletion`], [`Basis`] (the settings from which we concluded that an object is not needed), and `owners`
//! (which controller a Gateway or GatewayClass belongs to).

mod basis;
mod owners;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;

use kube::Client;
use portcullis_api::ObjectKey;
use serde_json::Value;

use crate::requests::{self, ApiError};
pub(crate) use basis::Basis;
pub(crate) use owners::{LiveClass, class_of, confirm_class_is_unused};

/// The namespaces that we may read. `None` for all.
pub(crate) type Namespaces = Option<Arc<BTreeSet<Arc<str>>>>;

/// The proposed deletion of an object that we created.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Deletion {
    /// The object's own uid.
    pub(crate) uid: String,
    pub(crate) owner: Owner,
}

/// The object on whose behalf we created another, such as the Gateway of a generated Service. It is the entry of
/// `ownerReferences` that has `controller: true`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Owner {
    pub(crate) key: ObjectKey,
    pub(crate) uid: String,
}

/// Why the caches suggest a deletion.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum DeletionReason {
    /// The owner is ours, and its settings no longer ask for the object.
    Unneeded(Basis),
    /// The owner is a Gateway whose GatewayClass has none of these `controllerName`s, which are ours.
    NotOurs(Vec<Arc<str>>),
    /// The object is part of a *fleet*: the proxy pods that we run for a Gateway or a GatewayClass, with their Service and other
    /// objects. The owner should no longer have a fleet, for example because it now belongs to another controller.
    NoFleet { controllers: Vec<Arc<str>>, namespaces: Namespaces },
}

/// What a write did.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The API server has carried out the write.
    Written,
    /// The object was no longer as it had been observed, or is left to the garbage collector.
    Skipped,
}

impl Deletion {
    /// Deletes the object at `path` if live reads confirm its reason. `object` names it in the log.
    ///
    /// Skips the deletion if the owner is gone, or was replaced by one with another uid.
    pub(crate) async fn execute(
        &self,
        client: &Client,
        path: &str,
        object: &str,
        deletion_reason: &DeletionReason,
    ) -> Result<Effect, ApiError> {
        let owner = requests::find(client, &self.owner.key).await?;
        let Some(owner) = owner.filter(|owner| text(owner, "/metadata/uid") == self.owner.uid) else {
            tracing::debug!(object, owner = %self.owner.key, "its owner is gone, so it is left to the garbage collector");
            return Ok(Effect::Skipped);
        };
        let reason = deletion_reason.confirm(client, &self.owner.key, &owner).await?;

        match requests::delete(client, path, &self.uid).await {
            Ok(()) => {
                tracing::info!(object, owner = %self.owner.key, reason, "deleted an object");
                Ok(Effect::Written)
            }
            Err(ApiError::NotFound | ApiError::Conflict) => Ok(Effect::Skipped),
            Err(error) => Err(error),
        }
    }
}

impl DeletionReason {
    /// Confirms this reason with live reads, and returns it as text for the log. `owner` is the object `key`, which was
    /// just read.
    async fn confirm(&self, client: &Client, key: &ObjectKey, owner: &Value) -> Result<String, ApiError> {
        match self {
            Self::Unneeded(basis) => {
                basis.confirm(client).await?;
                Ok("its owner's settings no longer ask for it".to_owned())
            }
            Self::NotOurs(controllers) => class_of(client, owner, controllers).await?.confirm_foreign(),
            Self::NoFleet { controllers, namespaces } => {
                owners::confirm_no_fleet(client, key, owner, controllers, namespaces).await
            }
        }
    }
}

/// The string at a JSON pointer, or an empty one.
fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}
