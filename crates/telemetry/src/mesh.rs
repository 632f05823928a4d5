//! The admin endpoint's report on the mesh. In mesh mode, a proxy on each node intercepts the outgoing calls of that node's
//! pods, in the namespaces that are *enrolled* in the mesh.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The JSON body of `/mesh`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeshReport {
    /// The name of the proxy's node.
    pub node: String,
    /// The pods of that node in enrolled namespaces, whether or not their own state is `Enrolled` yet.
    pub pods: Vec<ReportedPod>,
}

/// A client of the mesh.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedPod {
    /// The pod's namespace.
    pub namespace: Arc<str>,
    /// The pod's name.
    pub name: Arc<str>,
    /// Whether the pod's calls are intercepted.
    pub state: PodState,
    /// Why interception has failed, if it has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// Whether a pod's calls are intercepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PodState {
    /// The pod's calls are intercepted.
    Enrolled,
    /// The pod's calls are not intercepted yet: the pod has not started, or the node's mesh agent is not connected.
    Pending,
    /// The pod's calls cannot be intercepted.
    Failed,
    /// The pod's calls are intercepted by the proxy that replaces this one.
    HandedOver,
}

impl PodState {
    /// Every state, with its name in JSON and metrics.
    pub const ALL: [(PodState, &str); 4] = [
        (PodState::Enrolled, "enrolled"),
        (PodState::Pending, "pending"),
        (PodState::Failed, "failed"),
        (PodState::HandedOver, "handed_over"),
    ];
}

impl MeshReport {
    /// The number of pods in a state.
    #[must_use]
    pub fn count(&self, state: PodState) -> usize {
        self.pods.iter().filter(|pod| pod.state == state).count()
    }
}
