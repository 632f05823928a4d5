//! Sends the writes that Services and EndpointSlices need, while this controller is the leader.

use std::collections::{HashMap, HashSet};
use std::future::ready;
use std::time::Duration;

use kube::Client;
use portcullis_api::{Object, ObjectKey};
use portcullis_store::Store;
use serde_json::Value;
use tokio::sync::watch;
use tracing::{info, warn};

use super::diff::{Action, WritePlan};
use crate::adoption::Adoption;
use crate::deletions::Effect;
use crate::requests::{self, ApiError};
use crate::write_attempts::{FailedAttempt, WriteLimits};
use crate::write_tasks::{CancellationToken, WriteTasks};
use crate::writer::FIELD_MANAGER;

/// The maximum number of concurrent requests.
const MAX_CONCURRENT_REQUESTS: usize = 8;
/// The request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// An action, and the state of the object that it was based on.
#[derive(Debug, PartialEq)]
struct SentAction {
    action: Action,
    observed: Option<Object>,
}

/// Executes the actions of a plan. The plan is computed again after every change, and an action stays in it until the watch shows its
/// result in the store, our cache of the cluster. So this remembers which actions it has sent, and sends each only once.
pub(super) struct PlanExecutor {
    client: Client,
    leading: watch::Receiver<bool>,
    /// The objects that should exist.
    desired: HashSet<ObjectKey>,
    /// The actions whose effect the store does not reflect yet.
    sent: HashMap<ObjectKey, SentAction>,
    tasks: WriteTasks<ObjectKey>,
    limits: WriteLimits,
}

impl PlanExecutor {
    pub(super) fn new(client: Client, leading: watch::Receiver<bool>) -> PlanExecutor {
        PlanExecutor {
            client,
            leading,
            desired: HashSet::new(),
            sent: HashMap::new(),
            tasks: WriteTasks::new(),
            limits: WriteLimits::new("Services", MAX_CONCURRENT_REQUESTS, REQUEST_TIMEOUT),
        }
    }

    /// Whether the object should exist, or is being deleted.
    pub(super) fn tracks(&self, key: &ObjectKey) -> bool {
        self.desired.contains(key) || self.sent.contains_key(key)
    }

    /// Starts the plan's new actions on the current runtime, and cancels the actions that are no longer in the plan. If this controller is
    /// not the leader, it cancels everything, and `plan` is not called.
    pub(super) fn run(&mut self, store: &Store, plan: impl FnOnce() -> WritePlan) {
        if !*self.leading.borrow_and_update() {
            self.tasks.abort();
            self.sent.clear();
            return;
        }

        let WritePlan { desired, actions } = plan();
        self.desired = desired;
        let previous = std::mem::take(&mut self.sent);

        for action in actions {
            let key = action.key().clone();
            let current = SentAction { action, observed: store.get(&key).cloned() };
            // If both the action and the live object are the same as last time, the action is not sent again: the write is under
            // way, or the watch has yet to show it.
            if previous.get(&key) != Some(&current) {
                self.tasks.spawn(key.clone(), |cancellation| {
                    execute(
                        self.client.clone(),
                        self.limits.clone(),
                        self.leading.clone(),
                        cancellation,
                        current.action.clone(),
                    )
                });
            }
            self.sent.insert(key, current);
        }
        self.tasks.retain(|key| self.sent.contains_key(key));
    }
}

/// Retries until the action succeeds, is skipped (see `attempt`) or is cancelled, or until leadership is lost.
async fn execute(
    client: Client,
    limits: WriteLimits,
    mut leading: watch::Receiver<bool>,
    mut cancellation: CancellationToken,
    action: Action,
) {
    let intent = action.intent();
    let report = |failed| {
        log_failure(&action, failed);
        ready(())
    };
    tokio::select! {
        _ = limits.retry(&intent, &mut cancellation, || attempt(&client, &action), report) => {}
        _ = leading.wait_for(|leading| !*leading) => {}
    }
}

/// Logs a failed attempt, unless the failure was logged before.
fn log_failure(action: &Action, FailedAttempt { error, is_new }: FailedAttempt) {
    if !is_new {
        return;
    }
    match error {
        ApiError::Unconfirmed(why) => info!("{} is kept: {why}", action.key()),
        error => warn!(object = %action.key(), refusal = %error, "cannot write a Service, retrying"),
    }
}

/// Makes one attempt of an action. A conflict or a missing object is not retried.
async fn attempt(client: &Client, action: &Action) -> Result<Effect, ApiError> {
    match send(client, action).await {
        // Another client won the race. The watch will report it, and the object is then reconciled again.
        Err(error @ (ApiError::Conflict | ApiError::NotFound)) => {
            warn!(object = %action.key(), refusal = %error, "cannot write a Service");
            Ok(Effect::Skipped)
        }
        result => result.map(|()| Effect::Written),
    }
}

async fn send(client: &Client, action: &Action) -> Result<(), ApiError> {
    let path = requests::path(action.key(), "v1");
    let forced_path = format!("{path}?fieldManager={FIELD_MANAGER}&force=true");
    match action {
        Action::Create { body, .. } => {
            // Server-side apply would also update an existing object, which may belong to someone else. So check first that there is none.
            match requests::get::<Value>(client, &path).await {
                Err(ApiError::NotFound) => {}
                Err(error) => return Err(error),
                Ok(_) => return Err(ApiError::Conflict),
            }
            // Not forced, so that the fields of a concurrently created object are not taken over.
            requests::apply(client, &format!("{path}?fieldManager={FIELD_MANAGER}"), body).await
        }
        Action::Update { body, .. } => requests::apply(client, &forced_path, body).await,
        Action::Adopt { key, body } => {
            let mut body = body.clone();
            let adoption = Adoption::begin(client, &mut body).await?;
            requests::apply(client, &forced_path, &body).await?;
            adoption.finish(client, &path, &key.to_string()).await
        }
        Action::Delete { key, deletion, deletion_reason } => {
            deletion.execute(client, &path, &key.to_string(), deletion_reason).await.map(drop)
        }
    }
}
