//! Emits events, and remembers the pods for which a `Removed` is still due.

use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::mpsc;

use super::AgentEvent;
use crate::PodUid;
use crate::protocol::Rejection;

pub(super) struct Events {
    sender: mpsc::UnboundedSender<AgentEvent>,
    /// The pods that the agent has reported as enrolled or failed.
    reported: BTreeSet<PodUid>,
    /// The desired pods that the agent was not told about, each with the reason.
    rejected: BTreeMap<PodUid, Rejection>,
}

impl Events {
    pub(super) fn new(sender: mpsc::UnboundedSender<AgentEvent>) -> Self {
        Self { sender, reported: BTreeSet::new(), rejected: BTreeMap::new() }
    }

    /// Emits an event of the agent about `pod`, for which a `Removed` is then due.
    pub(super) fn report(&mut self, pod: PodUid, event: AgentEvent) {
        self.reported.insert(pod);
        self.emit(event);
    }

    /// Emits `Removed` for a pod, followed by `Failed` if the pod is among the rejected ones.
    pub(super) fn remove(&mut self, pod: &PodUid) {
        self.reported.remove(pod);
        self.emit(AgentEvent::Removed { pod: pod.clone() });
        if let Some(rejection) = self.rejected.get(pod) {
            self.emit(AgentEvent::Failed { pod: pod.clone(), reason: rejection.to_string() });
        }
    }

    /// Removes every pod that the agent has reported, for when the connection is lost.
    pub(super) fn remove_all(&mut self) {
        for pod in std::mem::take(&mut self.reported) {
            self.remove(&pod);
        }
    }

    /// Replaces the rejected pods. Emits `Removed` for those that no longer are rejected, and `Failed` for those that
    /// newly are or have a new reason.
    ///
    /// A pod that the agent has reported is left to [`Self::remove`], so that it does not fail while it is enrolled.
    pub(super) fn set_rejected(&mut self, rejected: BTreeMap<PodUid, Rejection>) {
        for pod in self.rejected.keys() {
            if !rejected.contains_key(pod) && !self.reported.contains(pod) {
                self.emit(AgentEvent::Removed { pod: pod.clone() });
            }
        }

        for (pod, rejection) in &rejected {
            if self.rejected.get(pod) != Some(rejection) && !self.reported.contains(pod) {
                self.emit(AgentEvent::Failed { pod: pod.clone(), reason: rejection.to_string() });
            }
        }
        self.rejected = rejected;
    }

    fn emit(&self, event: AgentEvent) {
        // Without a receiver, the event's listeners are closed.
        let _ = self.sender.send(event);
    }
}
