//! Events for the problems of objects that have no conditions: Ingresses and their classes.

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

/// The most Events for one version of an object, errors first.
const MAX_EVENTS: usize = 10;
const MAX_MESSAGE_CHARS: usize = 1000;
/// The pause after each request, and after one that failed.
const INTERVAL: Duration = Duration::from_millis(50);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Writes Events while this controller is the leader.
///
/// An Event's name is a hash of its content, so a restart or a new leader does not repeat one that still exists.
pub struct EventWriter {
    updates: mpsc::UnboundedSender<(ObjectKey, Vec<Value>)>,
    _task: JoinSet<()>,
}

impl EventWriter {
    /// Starts a task on the current runtime, which ends when this is dropped.
    #[must_use]
    pub fn start(client: Client, leading: watch::Receiver<bool>) -> EventWriter {
        let ((updates, received), mut task) = (mpsc::unbounded_channel(), JoinSet::new());
        task.spawn(write_all(client, leading, received));
        EventWriter { updates, _task: task }
    }

    /// Whether objects of this kind get Events.
    #[must_use]
    pub fn reports(kind: Kind) -> bool {
        matches!(kind, Kind::Ingress | Kind::IngressClass)
    }

    /// The namespace of an object's Events. The API server takes those of an object without one only in `default`.
    #[must_use]
    pub fn namespace(about: &ObjectKey) -> &str {
        if about.namespace.is_empty() { "default" } else { &about.namespace }
    }

    /// Replaces what has yet to be written about an object.
    pub fn update(&self, object: &Object, diagnostics: &[Diagnostic]) {
        let with = |severity| diagnostics.iter().filter(move |found| found.severity() == severity);
        let events = with(Severity::Error).chain(with(Severity::Warning)).take(MAX_EVENTS);
        let _ = self.updates.send((object.key(), events.map(|found| event(object, found)).collect()));
    }
}

fn event(object: &Object, found: &Diagnostic) -> Value {
    let (key, uid, now) = (object.key(), &object.metadata().uid, Timestamp::now().to_string());
    let text = format!("{}: {}", found.rule.summary, found.message);
    let mut hasher = DefaultHasher::new();
    (uid, found.rule.code, &text).hash(&mut hasher);
    json!({
        "metadata": {"name": format!("portcullis.{:016x}", hasher.finish())},
        "involvedObject": {
            "apiVersion": key.kind.api_version(), "kind": key.kind.as_str(), "namespace": &*key.namespace, "name": &*key.name, "uid": uid,
        },
        "type": "Warning",
        "reason": found.rule.code,
        "message": text.chars().take(MAX_MESSAGE_CHARS).collect::<String>(),
        "source": {"component": FIELD_MANAGER},
        "count": 1, "firstTimestamp": now, "lastTimestamp": now,
    })
}

/// Objects take turns, with one Event each.
async fn write_all(
    client: Client,
    leading: watch::Receiver<bool>,
    mut updates: mpsc::UnboundedReceiver<(ObjectKey, Vec<Value>)>,
) {
    let (mut pending, mut turns, mut has_warned) = (BTreeMap::new(), VecDeque::new(), false);
    loop {
        while let Some((key, events)) =
            if turns.is_empty() { updates.recv().await } else { updates.try_recv().ok() }
        {
            turns.extend(pending.insert(key.clone(), events).is_none().then_some(key));
        }
        let Some((key, mut events)) = turns.pop_front().and_then(|key| pending.remove_entry(&key)) else {
            return;
        };
        let Some(event) = events.pop().filter(|_| *leading.borrow()) else { continue };
        match create(&client, &key, &event).await {
            Ok(()) | Err(ApiError::Conflict | ApiError::NotFound) => {}
            Err(ApiError::NoResponse(_) | ApiError::Status { code: 429 | 500.., .. }) => {
                events.push(event);
                sleep(RETRY_INTERVAL).await;
            }
            Err(error) if !std::mem::replace(&mut has_warned, true) => {
                tracing::warn!(object = %key, "cannot write an Event: {error}");
            }
            Err(_) => {}
        }
        sleep(INTERVAL).await;
        turns.push_back(key.clone());
        pending.insert(key, events);
    }
}

async fn create(client: &Client, about: &ObjectKey, event: &Value) -> Result<(), ApiError> {
    let path = format!("/api/v1/namespaces/{}/events", EventWriter::namespace(about));
    let created = timeout(REQUEST_TIMEOUT, requests::post::<Value>(client, &path, event)).await;
    created.unwrap_or_else(|_| Err(ApiError::timeout(REQUEST_TIMEOUT))).map(drop)
}
