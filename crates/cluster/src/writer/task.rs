//! Performs the API requests for one object's status: writing it, reading it again after a conflict, or *withdrawing* it. To withdraw is to
//! remove our part of the status from an object that is no longer ours.

use std::sync::Arc;
use std::time::Duration;

use kube::Client;
use portcullis_api::kind::{ENVOY_GATEWAY, GATEWAY_API, GATEWAY_API_EXPERIMENTAL};
use portcullis_api::{Kind, ObjectKey, admit};
use serde_json::{Value, json};

use super::status_manager;
use crate::deletions::{LiveClass, class_of};
use crate::requests::{self, ApiError};
use crate::statuses::{MergeContext, MergeResult, keep_addresses, withdraw};
use crate::{ObservedObject, PackedJson};

/// The timeout for a task's requests.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The requests to make.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Task {
    /// Write this status. The write fails with a conflict if the object has changed since `observed`.
    Put { observed: ObservedObject, status: Value },
    /// Read the object again.
    Get { version: &'static str },
    /// Read the object again and withdraw the fields that only we own.
    Withdraw { kind: Kind, observed: ObservedObject },
}

/// The result of a task.
#[derive(Debug)]
pub(super) enum TaskResult {
    /// `status` was written, and `observed` is the object as stored.
    Written { status: Value, observed: ObservedObject },
    /// The object as read.
    Read(ObservedObject),
    /// There was nothing of ours to withdraw.
    NothingToWithdraw(ObservedObject),
    /// Only the addresses are left to withdraw, and they stay because the Gateway's class is missing or invalid.
    AddressesKept(ObservedObject),
    /// The object was modified concurrently.
    Conflict,
    /// The object does not exist.
    NotFound,
    /// Any other error.
    Failed(ApiError),
}

/// Performs a task.
pub(super) async fn perform(
    client: Client,
    key: ObjectKey,
    task: Task,
    controllers: Arc<[Arc<str>]>,
) -> TaskResult {
    let manager = status_manager(&controllers);
    let work = async {
        match task {
            Task::Put { observed, status } => put(&client, &manager, &key, &observed, status).await,
            Task::Get { version } => {
                let (_, observed) = get(&client, &key, version).await?;
                Ok(TaskResult::Read(observed))
            }
            Task::Withdraw { kind, observed } => {
                withdraw_status(&client, &manager, &key, kind, observed.version, &controllers).await
            }
        }
    };

    match tokio::time::timeout(REQUEST_TIMEOUT, work).await {
        Ok(Ok(result)) => result,
        Ok(Err(ApiError::Conflict)) => TaskResult::Conflict,
        Ok(Err(ApiError::NotFound)) => TaskResult::NotFound,
        Ok(Err(error)) => TaskResult::Failed(error),
        Err(_) => TaskResult::Failed(ApiError::timeout(REQUEST_TIMEOUT)),
    }
}

/// Reads an object with its `managedFields`, and withdraws the parts of its status that only we own.
async fn withdraw_status(
    client: &Client,
    manager: &str,
    key: &ObjectKey,
    kind: Kind,
    version: &'static str,
    controllers: &[Arc<str>],
) -> Result<TaskResult, ApiError> {
    let (object, observed) = get(client, key, version).await?;
    match status_after_withdrawal(kind, &object, &observed, controllers) {
        MergeResult::Write(status) if kind == Kind::Gateway => {
            let class = class_of(client, &object, controllers).await?;
            withdraw_from_gateway(client, manager, key, observed, status, class).await
        }
        MergeResult::Write(status) => put(client, manager, key, &observed, status).await,
        MergeResult::Unchanged | MergeResult::Stale => Ok(TaskResult::NothingToWithdraw(observed)),
    }
}

/// Withdraws our part of a Gateway's status. `status` is what would remain.
///
/// Removing a Gateway's addresses can remove its DNS records, so we first look at its `class`, freshly read from the API server:
///
/// - If the class is another controller's, everything is withdrawn.
/// - If the class is missing or invalid, the addresses stay, since someone may correct the class.
/// - If the class is ours and valid, our cache was wrong. Nothing is written, and the error is `Unconfirmed`.
async fn withdraw_from_gateway(
    client: &Client,
    manager: &str,
    key: &ObjectKey,
    observed: ObservedObject,
    mut status: Value,
    class: LiveClass,
) -> Result<TaskResult, ApiError> {
    let is_class_missing_or_invalid = match &class {
        LiveClass::Missing(_) => true,
        LiveClass::Ours(class) => admit(class.clone()).object.is_none(),
        LiveClass::Foreign(_) => false,
    };
    if is_class_missing_or_invalid {
        let live = observed.status();
        let fields = status.as_object_mut().ok_or_else(ApiError::not_an_object)?;
        keep_addresses(&live, fields);
        if status == live {
            return Ok(TaskResult::AddressesKept(observed));
        }
        return put(client, manager, key, &observed, status).await;
    }

    // This fails with `Unconfirmed` if the class is ours.
    let reason = class.confirm_foreign()?;
    let result = put(client, manager, key, &observed, status).await?;
    tracing::info!(object = %key, reason, "withdrew the status and addresses");
    Ok(result)
}

fn status_after_withdrawal(
    kind: Kind,
    object: &Value,
    observed: &ObservedObject,
    controllers: &[Arc<str>],
) -> MergeResult {
    let managed_fields = object.pointer("/metadata/managedFields").unwrap_or(&Value::Null);

    // A withdrawal writes no new condition, so it needs neither the time nor the fields that the CRD lacks.
    let context = MergeContext { controllers, now: "", pruned: &Default::default() };
    let status = &observed.status();
    withdraw(kind, observed.generation, status, managed_fields, &context)
}

/// Replaces the status, and nothing else.
///
/// It is a PUT and not a PATCH, because the RBAC roles that Portcullis has shipped allow only `update` on statuses.
async fn put(
    client: &Client,
    manager: &str,
    key: &ObjectKey,
    observed: &ObservedObject,
    mut status: Value,
) -> Result<TaskResult, ApiError> {
    // Usually the request only has to name the object. We must send the whole object if the API server would also store
    // other parts of the request, such as its labels. We also need the whole object for an XListenerSet, the former name of
    // ListenerSet, because its status repeats the ports from its spec.
    let is_former_kind = key.kind.former().is_some_and(|former| former.version == observed.version);
    let mut object = if is_former_kind || !takes_only_status(key.kind) {
        get_unchanged(client, key, observed).await?
    } else {
        identity(key, observed)
    };

    if is_former_kind {
        add_listener_ports(&mut status, &object);
    }
    let fields = object.as_object_mut().ok_or_else(ApiError::not_an_object)?;
    fields.insert("status".to_owned(), status.clone());

    let path = requests::path(key, observed.version);
    let response = requests::put(client, &format!("{path}/status?fieldManager={manager}"), &object).await?;
    let observed = observed_object(&response, observed.version).ok_or_else(ApiError::not_an_object)?;
    Ok(TaskResult::Written { status, observed })
}

/// Whether a PUT to `/status` ignores everything but the status, so that the object need not be read first.
///
/// Only custom resources guarantee that, and these three groups have only custom resources. For a built-in kind such as Ingress, the
/// API server also stores the request's labels, annotations, finalizers and owners, so a request without them would erase them.
///
/// Source: Kubernetes documentation, "Extend the Kubernetes API with CustomResourceDefinitions", "Status subresource".
fn takes_only_status(kind: Kind) -> bool {
    [GATEWAY_API, GATEWAY_API_EXPERIMENTAL, ENVOY_GATEWAY].contains(&kind.group())
}

/// An object with only the fields that name it and its version.
fn identity(key: &ObjectKey, observed: &ObservedObject) -> Value {
    let namespace = key.kind.is_namespaced().then_some(&*key.namespace);
    let metadata = json!({
        "name": &*key.name, "namespace": namespace, "uid": &*observed.uid, "resourceVersion": &*observed.resource_version,
    });
    let names = crate::kinds::resource(key.kind, observed.version);
    json!({"apiVersion": names.api_version, "kind": names.kind, "metadata": metadata})
}

/// Reads the whole object. Fails with [`ApiError::Conflict`] if it is no longer the version that the status was merged
/// with.
async fn get_unchanged(
    client: &Client,
    key: &ObjectKey,
    observed: &ObservedObject,
) -> Result<Value, ApiError> {
    let (object, current) = get(client, key, observed.version).await?;
    if current.resource_version != observed.resource_version {
        return Err(ApiError::Conflict);
    }
    Ok(object)
}

/// Copies each listener's port from the object's spec into the status, as an XListenerSet requires. The status of a
/// ListenerSet has no such field.
fn add_listener_ports(status: &mut Value, object: &Value) {
    let Some(listeners) = object.pointer("/spec/listeners").and_then(Value::as_array) else { return };
    let Some(entries) = status.get_mut("listeners").and_then(Value::as_array_mut) else { return };
    for entry in entries.iter_mut().filter_map(Value::as_object_mut) {
        let listener = listeners.iter().find(|listener| listener.get("name") == entry.get("name"));
        if let Some(port) = listener.and_then(|listener| listener.get("port")) {
            entry.insert("port".to_owned(), port.clone());
        }
    }
}

/// Reads an object. Returns the whole object, and the parts of it that the writer keeps.
async fn get(
    client: &Client,
    key: &ObjectKey,
    version: &'static str,
) -> Result<(Value, ObservedObject), ApiError> {
    let object = requests::get(client, &requests::path(key, version)).await?;
    let observed = observed_object(&object, version).ok_or_else(ApiError::not_an_object)?;
    Ok((object, observed))
}

/// Extracts what the writer needs from an API response.
fn observed_object(object: &Value, version: &'static str) -> Option<ObservedObject> {
    let metadata = object.get("metadata")?;
    Some(ObservedObject {
        version,
        uid: metadata.get("uid")?.as_str()?.into(),
        resource_version: metadata.get("resourceVersion")?.as_str()?.into(),
        generation: metadata.get("generation").and_then(Value::as_i64).unwrap_or(1),
        status: object.get("status").map(PackedJson::new),
    })
}
