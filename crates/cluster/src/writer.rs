//! [`StatusWriter`]: reconciles the statuses in the cluster with the desired ones.
//!
//! It tracks each object's live state ([`Observation`]) and its desired status, and writes when the two differ. An object has at most one
//! write in flight. If its desired status changes several times meanwhile, only the newest is written. Each write is conditional on the
//! `resourceVersion` that we last saw, so that it cannot overwrite what another controller has just added.
//!
//! Only the leader writes. The other replicas track the same state, so that a new leader can start immediately.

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

/// The field manager under which the installation with these `controllerName`s writes statuses.
///
/// When a Gateway is no longer ours, we remove our part of its status, and only the field manager tells which part that is. If two
/// installations used the same field manager, they would remove each other's statuses. So an installation with a custom controller name
/// adds that name. It is hashed, because a field manager may have only 128 characters.
pub(crate) fn status_manager(controllers: &[Arc<str>]) -> String {
    match own_controller_name(controllers) {
        // 8 is the length of the hash in bytes.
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
    /// `controllers` are the `controllerName`s whose entries in `parents` and `ancestors` are ours. The first is this installation's own
    /// name, and any others are names whose classes it also serves.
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

    /// Sets the desired statuses, without `lastTransitionTime`s. `None` removes our part of a status.
    ///
    /// An object is not written until it has been passed here once. An object that was deleted and created again must be passed
    /// again, after it has been [observed](Self::observe).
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
