//! [`StatusWriter`]: reconciles the statuses in the cluster with the desired ones.
//!
//! It tracks each object's live state ([`Observation`]) and desired status, and writes when they differ. Each
//! object has at most one write in flight, the newest desired status wins, concurrency is bounded, and each write
//! is conditional on the `resourceVersion` it was merged with. Only the leader writes. Followers track the same
//! state, so that a new leader can start immediately.

mod counts;
mod entry;
mod queue;
pub(crate) mod retry;
mod task;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use kube::Client;
use portcullis_api::ObjectKey;
use portcullis_api::gateway_class::own_controller_name;
use portcullis_fleet::cluster::digest;
use tokio::sync::{mpsc, watch};

use crate::{Observation, PackedJson};
pub use counts::WriteCounts;
use queue::WorkQueue;

/// Our field manager name in `metadata.managedFields`.
pub const FIELD_MANAGER: &str = "portcullis";

/// The field manager of the statuses that the controller with these names writes.
///
/// Nothing but the field manager tells who wrote the status of a Gateway, so installations that shared one would withdraw
/// each other's statuses. The name is hashed, because it may be longer than the 128 characters of a field manager.
pub(crate) fn status_manager(controllers: &[Arc<str>]) -> String {
    match own_controller_name(controllers) {
        Some(name) => format!("{FIELD_MANAGER}-{}", digest(name.as_bytes(), 8)),
        None => FIELD_MANAGER.to_owned(),
    }
}

/// A handle to the task that writes statuses. Dropping it stops the task.
#[derive(Debug)]
pub struct StatusWriter {
    messages: mpsc::UnboundedSender<Message>,
    counts: watch::Receiver<WriteCounts>,
}

/// A message to the writer's task.
#[derive(Debug)]
enum Message {
    Observed(Vec<Observation>),
    Desired(Vec<(ObjectKey, Option<PackedJson>)>),
}

impl StatusWriter {
    /// Starts writing, on the current runtime, whenever `leading` is true.
    ///
    /// `controllers` are the `controllerName`s whose entries in `parents` and `ancestors` are ours. The first is our
    /// own.
    #[must_use]
    pub fn start(client: Client, controllers: Vec<Arc<str>>, leading: watch::Receiver<bool>) -> StatusWriter {
        let (messages, inbox) = mpsc::unbounded_channel();
        let (counts_sender, counts) = watch::channel(WriteCounts::default());
        tokio::spawn(WorkQueue::new(client, controllers, leading, counts_sender).run(inbox));
        StatusWriter { messages, counts }
    }

    /// Records the live state of objects, in order.
    pub fn observe(&self, observations: Vec<Observation>) {
        self.send(Message::Observed(observations));
    }

    /// Sets the desired statuses, without `lastTransitionTime`s. `None` withdraws our part of a status.
    ///
    /// An object is not written until it has been passed here once.
    pub fn set_desired(&self, statuses: Vec<(ObjectKey, Option<PackedJson>)>) {
        self.send(Message::Desired(statuses));
    }

    /// The write counters, updated on every write.
    #[must_use]
    pub fn counts(&self) -> watch::Receiver<WriteCounts> {
        self.counts.clone()
    }

    fn send(&self, message: Message) {
        // The receiver lives as long as the runtime, so a failed send means shutdown.
        let _ = self.messages.send(message);
    }
}
