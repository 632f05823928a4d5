//! How what is to be done goes.

use std::sync::Arc;
use std::time::Duration;

use kube::Client;
use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::sync::mpsc::Sender;
use tokio::time::{sleep, timeout};

use super::difference::Action;
use super::held::{Id, path};
use super::work::Told;
use crate::flights::Clearance;
use crate::requests::{self, Refusal};
use crate::writer::{FIELD_MANAGER, pace};

/// How long an answer is waited for: admission webhooks may take up to 30 s (`timeoutSeconds`).
const PATIENCE: Duration = Duration::from_secs(35);
/// The longest pause before something that failed is tried again.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// What all flights share.
#[derive(Clone)]
pub(super) struct Airspace {
    pub(super) client: Client,
    /// Requests in flight at once.
    pub(super) permits: Arc<Semaphore>,
    pub(super) tell: Sender<Told>,
}

impl Airspace {
    /// Does one after the other, each until it succeeds, and tells of the first that fails in the meantime.
    pub(super) async fn carry_out(self, owner: Arc<str>, actions: Vec<Action>, mut clearance: Clearance) {
        for action in &actions {
            let mut delays = pace::delays();
            loop {
                let Some(outcome) = self.attempt(action, &mut clearance).await else { return };
                let Err(refusal) = outcome else { break };
                let why: Arc<str> = told(action, &refusal).into();
                tracing::warn!(owner = &*owner, "a fleet is not as it should be; it is tried again: {why}");
                let _ = self.tell.send(Told::Failed(Arc::clone(&owner), why)).await;
                clearance.wait(sleep(delays.next().unwrap_or(LONGEST_PAUSE))).await;
            }
        }
        let _ = self.tell.send(Told::Done(owner)).await;
    }

    /// Nothing if the flight is called off before its turn.
    async fn attempt(&self, action: &Action, clearance: &mut Clearance) -> Option<Result<(), Refusal>> {
        let _permit = clearance.wait(self.permits.acquire()).await?.ok()?;
        let asked = timeout(PATIENCE, ask(&self.client, action)).await;
        Some(asked.unwrap_or_else(|_| Err(Refusal::silence(PATIENCE))))
    }
}

async fn ask(client: &Client, action: &Action) -> Result<(), Refusal> {
    let path = path(action.id());
    match action {
        Action::Create { body, may_be_foreign, .. } => {
            match requests::get::<Value>(client, &path).await {
                Err(Refusal::Gone) => {}
                Err(refusal) => return Err(refusal),
                Ok(_) if *may_be_foreign => return Ok(()),
                // Ours, which the watch is about to tell of, or another's.
                Ok(held) if is_ours(&held, body) => return Ok(()),
                Ok(_) => return Err(Refusal::Conflict),
            }
            // Not forced, so that fields of an object that appears in this very moment are not taken over.
            requests::apply(client, &format!("{path}?fieldManager={FIELD_MANAGER}"), body).await
        }
        Action::Update { body, .. } => {
            let path = format!("{path}?fieldManager={FIELD_MANAGER}&force=true");
            match requests::apply(client, &path, body).await {
                // It is another one by now: the watch tells of it.
                Err(Refusal::Conflict | Refusal::Gone) => Ok(()),
                other => other,
            }
        }
        Action::Delete { uid, .. } => match requests::delete(client, &path, uid).await {
            Err(Refusal::Gone | Refusal::Conflict) => Ok(()),
            other => other,
        },
    }
}

fn is_ours(held: &Value, body: &Value) -> bool {
    let owner = |object: &Value| object.pointer("/metadata/ownerReferences/0/uid").cloned();
    let managed = |object: &Value| {
        let label = |name| object.pointer("/metadata/labels").and_then(|labels| labels.get(name)).cloned();
        label(portcullis_fleet::cluster::FLEET)
    };
    owner(held).is_some() && owner(held) == owner(body) && managed(held) == managed(body)
}

fn told(action: &Action, refusal: &Refusal) -> String {
    let Id { resource, namespace, name } = action.id();
    let object = format!("{} {namespace}/{name}", resource.kind());
    match (action, refusal) {
        (Action::Create { .. }, Refusal::Conflict) => {
            format!("{object} exists and was not made for this Gateway")
        }
        (Action::Delete { .. }, refusal) => format!("{object} cannot be deleted: {refusal}"),
        (_, refusal) => format!("{object} cannot be written: {refusal}"),
    }
}
