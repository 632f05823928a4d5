//! Writes and deletes the Kubernetes objects of a fleet (a set of proxy pods), as computed in `diff.rs`, with retries.

use std::sync::Arc;
use std::time::Duration;

use kube::Client;
use portcullis_fleet::cluster::FLEET;
use serde_json::Value;
use tokio::sync::mpsc::Sender;

use super::diff::Action;
use super::json::text;
use super::observed::path;
use super::reconciler::Message;
use crate::adoption::Adoption;
use crate::applied::insert;
use crate::contention::WriteIntent;
use crate::deletions::{DeletionReason, Effect};
use crate::requests::{self, ApiError};
use crate::write_attempts::{FailedAttempt, WriteLimits};
use crate::write_tasks::CancellationToken;
use crate::writer::FIELD_MANAGER;

/// The request timeout. Admission webhooks may take up to 30 s (`timeoutSeconds`).
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(35);

/// State shared by all write tasks.
#[derive(Clone)]
pub(super) struct Executor {
    pub(super) client: Client,
    pub(super) limits: WriteLimits,
    pub(super) sender: Sender<Message>,
}

impl Executor {
    /// Runs the actions for one fleet in order. Each is retried until it succeeds, and each failed attempt goes to `report`.
    ///
    /// `owner` is the uid of the fleet's Gateway or GatewayClass. Before each deletion, `deletion_reason` is checked against
    /// the API server.
    pub(super) async fn execute(
        self,
        owner: Arc<str>,
        actions: Vec<(Action, WriteIntent)>,
        deletion_reason: DeletionReason,
        mut cancellation: CancellationToken,
    ) {
        for (action, intent) in &actions {
            let attempt = || send(&self.client, action, &deletion_reason);
            let report = |failed| self.report(&owner, action, failed);
            let outcome = self.limits.retry(intent, &mut cancellation, attempt, report).await;
            if outcome.is_none() {
                return; // cancelled
            }
        }
        let _ = self.sender.send(Message::Done(owner)).await;
    }

    /// Logs a failed attempt if its error is new. Also tells the reconciler, unless the error is `Unconfirmed`.
    async fn report(
        &self,
        owner: &Arc<str>,
        action: &Action,
        FailedAttempt { error, is_new }: FailedAttempt,
    ) {
        let reason = failure_message(action, &error);
        // The API server did not confirm the reason for a deletion, so the object stays for now. A leftover object does not make
        // the fleet outdated, so this is not reported as a failure. The same goes for an adoption whose owner is gone.
        if matches!(error, ApiError::Unconfirmed(_)) {
            if is_new {
                tracing::info!(owner = &**owner, "{reason}");
            }
            return;
        }

        if is_new {
            tracing::warn!(owner = &**owner, "cannot reconcile a fleet, retrying: {reason}");
        }
        let _ = self.sender.send(Message::Failed(Arc::clone(owner), reason.into())).await;
    }
}

/// Makes one attempt of an action.
async fn send(
    client: &Client,
    action: &Action,
    deletion_reason: &DeletionReason,
) -> Result<Effect, ApiError> {
    let path = path(action.id());
    match action {
        Action::Create { body, may_be_foreign, .. } => create(client, &path, body, *may_be_foreign).await,
        Action::Update { body, min_replicas, .. } => update(client, &path, body, *min_replicas).await,
        // The object was restored from a backup without its owner reference. Update it, and then set the owner again.
        Action::Adopt { id, body, min_replicas } => {
            let mut body = body.clone();
            let adoption = Adoption::begin(client, &mut body).await?;
            let effect = update(client, &path, &body, *min_replicas).await?;
            if effect == Effect::Written {
                adoption.finish(client, &path, &id.to_string()).await?;
            }
            Ok(effect)
        }
        Action::Delete { id, deletion } => {
            deletion.execute(client, &path, &id.to_string(), deletion_reason).await
        }
    }
}

/// Creates an object, unless an object with its name exists. An existing object that is not ours causes a conflict, unless
/// `may_be_foreign` is set: then that object is used as it is.
async fn create(client: &Client, path: &str, body: &Value, may_be_foreign: bool) -> Result<Effect, ApiError> {
    match requests::get::<Value>(client, path).await {
        Err(ApiError::NotFound) => {}
        Err(error) => return Err(error),
        Ok(_) if may_be_foreign => return Ok(Effect::Skipped),
        // It is ours, and the watch has not delivered it yet.
        Ok(observed) if is_same_fleet(&observed, body) => return Ok(Effect::Skipped),
        Ok(_) => return Err(ApiError::Conflict),
    }

    // Not forced, so that the fields of a concurrently created object are not taken over.
    requests::apply(client, &format!("{path}?fieldManager={FIELD_MANAGER}"), body).await?;
    Ok(Effect::Written)
}

/// Applies a body to the live object that has the body's uid. `min_replicas` is set for a Deployment that an autoscaler or
/// a user scales.
async fn update(
    client: &Client,
    path: &str,
    body: &Value,
    min_replicas: Option<i64>,
) -> Result<Effect, ApiError> {
    if let Some(min_replicas) = min_replicas {
        return requests::retry_on_conflict(|| update_scaled(client, path, body, min_replicas)).await;
    }
    match force_apply(client, path, body).await {
        // The object was replaced or deleted; the watch will report it.
        Err(ApiError::Conflict | ApiError::NotFound) => Ok(Effect::Skipped),
        other => other.map(|()| Effect::Written),
    }
}

/// Updates a Deployment that an autoscaler or a user scales.
///
/// We cannot simply leave `replicas` out. If we applied that field before, server-side apply would remove it, and so reset it
/// to 1. Instead we read the live number and apply that. The resource version makes the write fail if the number changes in
/// between.
async fn update_scaled(
    client: &Client,
    path: &str,
    body: &Value,
    min_replicas: i64,
) -> Result<Effect, ApiError> {
    let live: Value = match requests::get(client, path).await {
        Err(ApiError::NotFound) => return Ok(Effect::Skipped),
        result => result?,
    };
    if text(&live, "/metadata/uid") != text(body, "/metadata/uid") {
        return Ok(Effect::Skipped);
    }

    let replicas = live.pointer("/spec/replicas").and_then(Value::as_i64).unwrap_or_default();
    let mut body = body.clone();
    insert(&mut body, "/spec", "replicas", replicas.max(min_replicas));
    insert(&mut body, "/metadata", "resourceVersion", text(&live, "/metadata/resourceVersion"));
    force_apply(client, path, &body).await?;
    Ok(Effect::Written)
}

async fn force_apply(client: &Client, path: &str, body: &Value) -> Result<(), ApiError> {
    requests::apply(client, &format!("{path}?fieldManager={FIELD_MANAGER}&force=true"), body).await
}

/// Whether the live object has the same owner and fleet label as the one we would create.
fn is_same_fleet(observed: &Value, body: &Value) -> bool {
    let owner = |object: &Value| object.pointer("/metadata/ownerReferences/0/uid").cloned();
    let fleet_label = |object: &Value| object.pointer("/metadata/labels")?.get(FLEET).cloned();
    owner(observed).is_some() && owner(observed) == owner(body) && fleet_label(observed) == fleet_label(body)
}

fn failure_message(action: &Action, error: &ApiError) -> String {
    let object = action.id();
    match (action, error) {
        (Action::Create { .. }, ApiError::Conflict) => {
            format!("{object} exists and was not created for this Gateway")
        }
        (_, ApiError::Unconfirmed(why)) => format!("{object} is kept: {why}"),
        (Action::Delete { .. }, error) => format!("{object} cannot be deleted: {error}"),
        (_, error) => format!("{object} cannot be written: {error}"),
    }
}
