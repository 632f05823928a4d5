//! Tells the proxy what happens to its pods, as a stream of `AgentEvent`s.
//!
//! The proxy keeps state for each pod that it has heard of, until it gets `Removed` for that pod. So this module
//! remembers those pods, and emits the `Removed` itself if the connection to the agent is lost.
//!
//! Most events come from the agent. The exception is a *rejected* pod: one that the client does not send to the agent,
//! because the pod exceeds a limit. The client reports such a pod as `Failed` itself.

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

    /// Emits an event that the agent has sent about `pod`, and remembers that the pod needs a `Removed` later.
    pub(super) fn report(&mut self, pod: PodUid, event: AgentEvent) {
        self.reported.insert(pod);
        self.emit(event);
    }

    /// Emits `Removed` for a pod. That makes the proxy forget any failure of the pod, so a rejected pod is then reported
    /// as `Failed`.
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
    /// Pods that the agent has reported are skipped. Such a pod may still be enrolled (its connections are redirected),
    /// and must not be reported as failed yet. [`Self::remove`] reports its rejection once the agent has removed it.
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
        // If the receiver has gone, the event is dropped, which closes any listeners in it.
        let _ = self.sender.send(event);
    }
}
