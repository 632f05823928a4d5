//! Reads objects directly from the API server, in addition to the watches.
//!
//! Each kind has its own watch, so a route may arrive before the Service that it refers to. The watch cache then holds the route back,
//! and asks for a read to find out quickly whether the Service exists.

use crate::backoff::Backoff;
use crate::collection::Collection;
use crate::kinds::resource;
use crate::limits::{INITIAL_READ_BACKOFF, READ_TIMEOUT};
use crate::message::{ReadError, WatcherMessage};
use crate::raw::RawObject;
use kube::Client;
use portcullis_api::{Kind, ObjectKey};
use portcullis_store::SERVICE_NAME;
use std::sync::Arc;
use tokio::sync::mpsc::Sender;
use tokio::time::{Instant, sleep_until};

/// Something that must be read before an object can be resolved.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Dependency {
    /// One object, or the confirmation that it does not exist.
    Object(ObjectKey),
    /// The EndpointSlices of a Service.
    EndpointsOf(ObjectKey),
    /// The objects of a kind in a namespace.
    InNamespace(Kind, Arc<str>),
}

impl Dependency {
    /// The kind that is read.
    pub(crate) fn kind(&self) -> Kind {
        match self {
            Self::Object(key) => key.kind,
            Self::EndpointsOf(_) => Kind::EndpointSlice,
            Self::InNamespace(kind, _) => *kind,
        }
    }

    /// The namespace that is read. Empty for a kind without one.
    pub(crate) fn namespace(&self) -> &Arc<str> {
        match self {
            Self::Object(key) | Self::EndpointsOf(key) => &key.namespace,
            Self::InNamespace(_, namespace) => namespace,
        }
    }
}

/// A read that the cache asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Read {
    pub(crate) dependency: Dependency,
    /// The API version in which the dependency's kind is read.
    pub(crate) version: &'static str,
    /// Tags the read's messages, to tell them from those of an earlier read.
    pub(crate) task_id: u64,
    /// The read must not begin before this time. Objects that arrive until then and need the same dependency share this
    /// read, so its result must not be older than they are.
    pub(crate) starts_at: Instant,
}

/// Retries a read until it succeeds, and sends the result. Failures are sent too.
pub(crate) async fn run(client: Client, read: Read, messages: Sender<WatcherMessage>) {
    let Read { dependency, version, task_id, starts_at } = read;
    if starts_at > Instant::now() {
        sleep_until(starts_at).await;
    }

    let mut backoff = Backoff::new(INITIAL_READ_BACKOFF);
    loop {
        let failure = match fetch(&client, &dependency, version).await {
            Ok(found) => {
                // Sending fails only if the watcher was dropped.
                let _ = messages.send(WatcherMessage::Read { dependency, task_id, found }).await;
                return;
            }
            Err(failure) => failure,
        };
        let message =
            WatcherMessage::ReadFailed { dependency: dependency.clone(), task_id, failure: failure.clone() };
        if messages.send(message).await.is_err() {
            return;
        }
        backoff.wait_after(&failure).await;
    }
}

/// Reads the objects of a dependency once. An object that does not exist gives an empty list.
async fn fetch(client: &Client, dependency: &Dependency, version: &str) -> Result<Vec<RawObject>, ReadError> {
    let namespace: &str = dependency.namespace();
    let namespace = if namespace.is_empty() { None } else { Some(namespace) };
    let collection = Collection::new(client.clone(), namespace, &resource(dependency.kind(), version))
        .with_response_timeout(READ_TIMEOUT);

    match dependency {
        Dependency::Object(key) => match collection.get(&key.name).await? {
            Some(object) => Ok(vec![RawObject::from(object)]),
            None => Ok(Vec::new()),
        },
        Dependency::EndpointsOf(service) => {
            collection.with_labels(&format!("{SERVICE_NAME}={}", service.name)).list().await
        }
        Dependency::InNamespace(..) => collection.list().await,
    }
}
