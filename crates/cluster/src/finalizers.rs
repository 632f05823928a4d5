//! The finalizer that keeps a GatewayClass from being deleted while Gateways use it.
//!
//! Without their class, Gateways are not served. Source: the documentation of `GatewayClass`.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use kube::Client;
use portcullis_api::k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_store::{ChangeSet, ReportKey, Store};
use serde::Deserialize;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::deletions::{Namespaces, confirm_class_is_unused};
use crate::requests::{self, ApiError};
use crate::write_tasks::{CancellationToken, WriteTasks};
use crate::writer::{FIELD_MANAGER, retry};

const FINALIZER: &str = "gateway-exists-finalizer.gateway.networking.k8s.io";
/// The timeout for reading and patching one class.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Keeps the finalizer on those of our GatewayClasses that have Gateways, and removes it from our other classes, while
/// this controller is the leader. If only some namespaces are watched, the finalizer is removed only from a class that is
/// being deleted.
pub struct ClassFinalizer {
    client: Client,
    controllers: Vec<Arc<str>>,
    leading: watch::Receiver<bool>,
    /// The writes that were started, and whose effect our cache of the cluster (the store) does not show yet.
    started: BTreeMap<ObjectKey, Write>,
    tasks: WriteTasks<ObjectKey>,
}

/// Adds or removes the finalizer of one class.
#[derive(Clone, PartialEq)]
struct Write {
    /// Whether Gateways use the class, so that the finalizer is added. Otherwise it is removed.
    is_in_use: bool,
    /// The version of the class that this write is based on. If the class changes, the write is started again.
    observed: Object,
    /// The namespaces in which the class's Gateways are looked for before the finalizer is removed.
    namespaces: Namespaces,
}

impl ClassFinalizer {
    /// Creates the writer, which writes nothing yet. `controllers` are the `controllerName`s of our classes.
    #[must_use]
    pub fn new(client: Client, controllers: Vec<Arc<str>>, leading: watch::Receiver<bool>) -> Self {
        Self { client, controllers, leading, started: BTreeMap::new(), tasks: WriteTasks::new() }
    }

    /// Whether these changes can affect a finalizer.
    #[must_use]
    pub fn is_affected_by(changes: &ChangeSet) -> bool {
        let is_relevant = |key: &ObjectKey| matches!(key.kind, Kind::Gateway | Kind::GatewayClass);
        let is_relevant_rejection =
            |report: &ReportKey| matches!(report, ReportKey::Refused(key) if is_relevant(key));
        changes.objects.iter().any(is_relevant) || changes.reports.iter().any(is_relevant_rejection)
    }

    /// Starts the needed writes on the current runtime.
    ///
    /// Call it with a synced store, after each change that affects it and after each change of leadership.
    pub fn update(&mut self, store: &Store) {
        let previous = std::mem::take(&mut self.started);
        if !*self.leading.borrow() {
            return self.tasks.abort();
        }

        let used = used_classes(store);
        for object in store.list(Kind::GatewayClass) {
            let Object::GatewayClass(class) = object else { continue };
            let key = object.key();
            let write = Write {
                is_in_use: used.contains(&*key.name),
                observed: object.clone(),
                namespaces: store.watched_namespaces().cloned(),
            };

            // If we watch only some namespaces, the class may have Gateways that we cannot see. So we leave its finalizer alone
            // even if the class looks unused. Only when someone deletes the class do we remove the finalizer, which would
            // otherwise block the deletion for ever.
            let is_limited = store.watched_namespaces().is_some();
            if is_limited && !write.is_in_use && class.metadata.deletion_timestamp.is_none() {
                continue;
            }

            let is_ours = self.controllers.iter().any(|ours| **ours == *class.spec.controller_name.as_str());
            if !is_ours || changed_finalizers(&class.metadata, write.is_in_use).is_none() {
                continue;
            }

            // If the same write was started by an earlier call, its task is still retrying, or has just succeeded.
            if previous.get(&key) != Some(&write) {
                self.tasks
                    .spawn(key.clone(), |cancellation| write.clone().run(self.client.clone(), cancellation));
            }
            self.started.insert(key, write);
        }
        self.tasks.retain(|key| self.started.contains_key(key));
    }
}

/// The names of the classes that Gateways refer to. A Gateway that fails our validation counts too, since it still exists.
fn used_classes(store: &Store) -> HashSet<&str> {
    let admitted = store.list(Kind::Gateway).filter_map(|object| match object {
        Object::Gateway(gateway) => Some(gateway.spec.gateway_class_name.as_str()),
        _ => None,
    });
    let rejected_keys = store.rejected_keys().filter(|key| key.kind == Kind::Gateway);
    let rejected = rejected_keys.filter_map(|key| {
        let written = &store.admission_error(key)?.written;
        written.pointer("/spec/gatewayClassName")?.as_str()
    });
    admitted.chain(rejected).collect()
}

/// The list of finalizers that a class should get, or `None` if its list needs no change.
fn changed_finalizers(class: &ObjectMeta, is_in_use: bool) -> Option<Vec<&str>> {
    let finalizers = class.finalizers.iter().flatten().map(String::as_str);
    let has_finalizer = finalizers.clone().any(|finalizer| finalizer == FINALIZER);
    // No finalizer can be added once the deletion has begun.
    let is_being_deleted = class.deletion_timestamp.is_some();

    if is_in_use && !has_finalizer && !is_being_deleted {
        Some(finalizers.chain([FINALIZER]).collect())
    } else if !is_in_use && has_finalizer {
        Some(finalizers.filter(|finalizer| *finalizer != FINALIZER).collect())
    } else {
        None
    }
}

impl Write {
    /// Retries the write until it succeeds or is cancelled. Even a denied write is retried, because the permission may be granted
    /// later. A failure is logged only if its status code differs from the last one logged.
    async fn run(self, client: Client, mut cancellation: CancellationToken) {
        let mut delays = retry::delays();
        let mut delay = Duration::ZERO;
        let mut logged_code = None;
        while cancellation.wait(sleep(delay)).await.is_some() {
            let result = timeout(REQUEST_TIMEOUT, self.attempt(&client)).await;
            match result.unwrap_or_else(|_| Err(ApiError::timeout(REQUEST_TIMEOUT))) {
                Ok(()) => return,
                // The class was changed or deleted between the read and the patch.
                Err(ApiError::Conflict | ApiError::NotFound) => {}
                Err(error) if logged_code != Some(error.code()) => {
                    logged_code = Some(error.code());
                    let consequence = if self.is_in_use {
                        "add the finalizer, so deleting the class would stop its Gateways"
                    } else {
                        "remove the finalizer, so the class cannot be deleted"
                    };
                    tracing::warn!(object = %self.observed.key(), "cannot {consequence}: {error}");
                }
                Err(_) => {}
            }
            delay = delays.next().unwrap_or(REQUEST_TIMEOUT);
        }
    }

    /// Reads the class, and patches its finalizers if they still need the change.
    ///
    /// A merge patch replaces the whole list of finalizers. So the patch names the resource version that was read, and fails if
    /// someone else has changed the class since.
    async fn attempt(&self, client: &Client) -> Result<(), ApiError> {
        let key = self.observed.key();
        let Some(class) = requests::find(client, &key).await? else { return Ok(()) };
        let metadata = class.get("metadata").and_then(|metadata| ObjectMeta::deserialize(metadata).ok());
        let metadata = metadata.ok_or_else(ApiError::not_an_object)?;

        let was_replaced = metadata.uid != self.observed.metadata().uid;
        if was_replaced {
            return Ok(());
        }
        let Some(finalizers) = changed_finalizers(&metadata, self.is_in_use) else { return Ok(()) };

        // Our cache may lack a Gateway that was just created, so ask the API server before removing the protection.
        if !self.is_in_use {
            confirm_class_is_unused(client, &key.name, &self.namespaces).await?;
        }

        let path = requests::path(&key, "v1");
        let patch =
            json!({"metadata": {"resourceVersion": metadata.resource_version, "finalizers": finalizers}});
        requests::merge_patch(client, &format!("{path}?fieldManager={FIELD_MANAGER}"), &patch).await?;
        if !self.is_in_use {
            tracing::info!(object = %key, reason = "it has no Gateway", "removed the finalizer");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_finalizer_is_added_or_removed() {
        let other = "example.com/other";
        for (finalizers, is_deleted, is_in_use, expected) in [
            (vec![other], false, true, Some(vec![other, FINALIZER])),
            (vec![other], true, true, None),
            (vec![other], false, false, None),
            (vec![FINALIZER], true, true, None),
            (vec![FINALIZER, other], true, false, Some(vec![other])),
        ] {
            let deleted = is_deleted.then_some("2026-01-01T00:00:00Z");
            let class = json!({"finalizers": finalizers, "deletionTimestamp": deleted});
            let metadata = serde_json::from_value(class.clone()).unwrap();
            assert_eq!(changed_finalizers(&metadata, is_in_use), expected, "{class}");
        }
    }
}
