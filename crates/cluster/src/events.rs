//! Writes Kubernetes Events for the problems of Ingresses and IngressClasses.
//!
//! Other objects show their problems in status conditions. These two kinds have no conditions, so an Event is how a user sees
//! the problem in `kubectl describe`.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use jiff::Timestamp;
use kube::Client;
use portcullis_api::{Diagnostic, Kind, Object, ObjectKey, Severity};
use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::requests::{self, ApiError};
use crate::writer::FIELD_MANAGER;

/// The most Events for one version of an object. If it has more problems, errors are preferred to warnings.
const MAX_EVENTS: usize = 10;
const MAX_MESSAGE_CHARS: usize = 1000;
/// The pause after each request.
const INTERVAL: Duration = Duration::from_millis(50);
/// The additional pause after a request that failed and will be retried.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Writes Events while this controller is the leader.
///
/// An Event's name is a hash of its content. After a restart or a change of leader, the same Event gets the same name, so the
/// API server rejects the duplicate.
pub struct EventWriter {
    updates: mpsc::UnboundedSender<(ObjectKey, Vec<Value>)>,
    _task: JoinSet<()>,
}

impl EventWriter {
    /// Starts a task on the current runtime, which ends when this is dropped.
    #[must_use]
    pub fn start(client: Client, leading: watch::Receiver<bool>) -> EventWriter {
        let (updates, received) = mpsc::unbounded_channel();
        let mut task = JoinSet::new();
        task.spawn(write_all(client, leading, received));
        EventWriter { updates, _task: task }
    }

    /// Whether objects of this kind get Events.
    #[must_use]
    pub fn reports(kind: Kind) -> bool {
        matches!(kind, Kind::Ingress | Kind::IngressClass)
    }

    /// The namespace of an object's Events. For a cluster-scoped object, the API server accepts only `default`.
    #[must_use]
    pub fn namespace(about: &ObjectKey) -> &str {
        if about.namespace.is_empty() { "default" } else { &about.namespace }
    }

    /// Queues an Event for each of an object's errors and warnings. Any Events still queued for that object are discarded.
    pub fn update(&self, object: &Object, diagnostics: &[Diagnostic]) {
        let errors = diagnostics.iter().filter(|diagnostic| diagnostic.severity() == Severity::Error);
        let warnings = diagnostics.iter().filter(|diagnostic| diagnostic.severity() == Severity::Warning);
        let events =
            errors.chain(warnings).take(MAX_EVENTS).map(|diagnostic| event(object, diagnostic)).collect();
        // Sending fails only if the task has ended with its runtime.
        let _ = self.updates.send((object.key(), events));
    }
}

/// The body of the Event for one diagnostic.
fn event(object: &Object, diagnostic: &Diagnostic) -> Value {
    let key = object.key();
    let uid = &object.metadata().uid;
    let now = Timestamp::now().to_string();
    let text = format!("{}: {}", diagnostic.rule.summary, diagnostic.message);

    let mut hasher = DefaultHasher::new();
    (uid, diagnostic.rule.code, &text).hash(&mut hasher);

    json!({
        "metadata": {"name": format!("portcullis.{:016x}", hasher.finish())},
        "involvedObject": {
            "apiVersion": key.kind.api_version(), "kind": key.kind.as_str(),
            "namespace": &*key.namespace, "name": &*key.name, "uid": uid,
        },
        "type": "Warning",
        "reason": diagnostic.rule.code,
        "message": text.chars().take(MAX_MESSAGE_CHARS).collect::<String>(),
        "source": {"component": FIELD_MANAGER},
        "count": 1, "firstTimestamp": now, "lastTimestamp": now,
    })
}

/// The Events that have yet to be written. Objects take turns, so that one with many Events does not delay the others.
#[derive(Default)]
struct EventQueue {
    pending: BTreeMap<ObjectKey, Vec<Value>>,
    /// The keys of `pending`, in the order of their turns.
    turns: VecDeque<ObjectKey>,
}

impl EventQueue {
    /// Replaces an object's Events. An object that is not queued yet gets the last turn.
    fn set(&mut self, key: ObjectKey, events: Vec<Value>) {
        let is_new = self.pending.insert(key.clone(), events).is_none();
        if is_new {
            self.turns.push_back(key);
        }
    }

    /// Takes the object whose turn it is out of the queue, with its Events.
    fn pop(&mut self) -> Option<(ObjectKey, Vec<Value>)> {
        let key = self.turns.pop_front()?;
        self.pending.remove_entry(&key)
    }
}

/// Writes one Event at a time, until the `EventWriter` is dropped.
async fn write_all(
    client: Client,
    leading: watch::Receiver<bool>,
    mut updates: mpsc::UnboundedReceiver<(ObjectKey, Vec<Value>)>,
) {
    let mut queue = EventQueue::default();
    let mut has_warned = false;
    loop {
        // Wait for an update only if there is nothing to write. Then take all updates that have arrived.
        if queue.turns.is_empty()
            && let Some((key, events)) = updates.recv().await
        {
            queue.set(key, events);
        }
        while let Ok((key, events)) = updates.try_recv() {
            queue.set(key, events);
        }

        // The queue can only be empty here if the `EventWriter` was dropped.
        let Some((key, mut events)) = queue.pop() else { return };

        // The object is not queued again if it has no Event left, or if this controller is not the leader.
        let Some(event) = events.pop() else { continue };
        if !*leading.borrow() {
            continue;
        }

        match create(&client, &key, &event).await {
            // Neither error is worth a retry. `Conflict` means that the Event exists already, and `NotFound` that its namespace is gone.
            Ok(()) | Err(ApiError::Conflict | ApiError::NotFound) => {}
            Err(ApiError::NoResponse(_) | ApiError::Status { code: 429 | 500.., .. }) => {
                events.push(event);
                sleep(RETRY_INTERVAL).await;
            }

            // Any other error, such as a missing permission, would probably recur for every Event. So it is logged only once.
            Err(error) if !has_warned => {
                has_warned = true;
                tracing::warn!(object = %key, "cannot write an Event: {error}");
            }
            Err(_) => {}
        }
        sleep(INTERVAL).await;
        queue.set(key, events);
    }
}

async fn create(client: &Client, involved_object: &ObjectKey, event: &Value) -> Result<(), ApiError> {
    let path = format!("/api/v1/namespaces/{}/events", EventWriter::namespace(involved_object));
    match timeout(REQUEST_TIMEOUT, requests::post::<Value>(client, &path, event)).await {
        Ok(created) => created.map(drop),
        Err(_) => Err(ApiError::timeout(REQUEST_TIMEOUT)),
    }
}
