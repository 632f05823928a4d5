//! The proxy's side of the protocol: turns each desired state into edits of the previous one, so that only the changes
//! are sent to the agent. The *desired state* lists the pods whose connections are to be redirected, each with its
//! *frontends* (ClusterIP and port). Pods with equal frontends share a numbered *set*, which is sent only once.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use super::{Edit, SetId};
use crate::limits::{FRONTENDS_PER_MESSAGE, MAX_FRONTENDS, MAX_PODS, MAX_TOTAL_FRONTENDS, MAX_UID_BYTES};
use crate::{DesiredPods, Frontends, PodUid};

/// Why a pod is left out of the state that the agent gets. The agent closes the connection when a state exceeds one of
/// its limits, and that would affect all pods. So the proxy checks the same limits first.
#[derive(Clone, Copy, Debug, PartialEq, thiserror::Error)]
pub(crate) enum Rejection {
    #[error("the pod's UID is longer than {MAX_UID_BYTES} bytes")]
    Uid,
    #[error("the node has more than {MAX_PODS} pods in the mesh")]
    Pods,
    #[error("the pod has more than {MAX_FRONTENDS} frontends")]
    Frontends,
    #[error("the node's pods have more than {MAX_TOTAL_FRONTENDS} frontends")]
    TotalFrontends,
}

/// What the agent has been sent on one connection.
#[derive(Default)]
pub(crate) struct StateEncoder {
    pods: DesiredPods,
    sets: BTreeMap<Frontends, SetId>,
    next_set: SetId,
}

impl StateEncoder {
    /// Returns the edits that lead to `desired`, and the pods that are left out because they exceed a limit. A commit
    /// must follow the edits.
    pub(crate) fn update(&mut self, desired: &DesiredPods) -> (Vec<Edit>, BTreeMap<PodUid, Rejection>) {
        let (pods, rejected) = admit(desired);
        let removed = self.pods.keys().filter(|pod| !pods.contains_key(*pod));
        let mut edits: Vec<Edit> = removed.map(|pod| Edit::RemovePod { pod: pod.clone() }).collect();

        for (pod, frontends) in &pods {
            let previous = self.pods.get(pod).cloned();
            if previous.as_ref() == Some(frontends) {
                continue;
            }
            let set = match self.sets.get(frontends) {
                Some(existing) => *existing,
                None => self.create_set(frontends, previous, &mut edits),
            };
            edits.push(Edit::SetPod { pod: pod.clone(), set });
        }

        // At the commit, the agent forgets the sets that no pod uses. Forget them here too, so that no later edit
        // refers to one of them.
        let used: BTreeSet<&Frontends> = pods.values().collect();
        self.sets.retain(|frontends, _| used.contains(frontends));
        self.pods = pods;
        (edits, rejected)
    }

    /// Adds the edits that create a set of `frontends`, and returns its ID. With a `base`, the set starts as a copy of
    /// that one, so that only the difference is sent.
    fn create_set(&mut self, frontends: &Frontends, base: Option<Frontends>, edits: &mut Vec<Edit>) -> SetId {
        let set = self.next_set;
        self.next_set += 1;
        let base_id = base.as_ref().and_then(|base| self.sets.get(base)).copied();
        edits.push(Edit::CreateSet { set, base: base_id });

        let base = base.unwrap_or_default();
        for removed in message_sized_chunks(base.difference(frontends)) {
            edits.push(Edit::RemoveFrontends { set, frontends: removed });
        }
        for added in message_sized_chunks(frontends.difference(&base)) {
            edits.push(Edit::AddFrontends { set, frontends: added });
        }

        self.sets.insert(frontends.clone(), set);
        set
    }
}

/// Splits frontends into lists that each fit in a message.
fn message_sized_chunks<'a>(
    mut frontends: impl Iterator<Item = &'a SocketAddr>,
) -> impl Iterator<Item = Vec<SocketAddr>> {
    std::iter::from_fn(move || {
        let chunk: Vec<SocketAddr> = frontends.by_ref().take(FRONTENDS_PER_MESSAGE).copied().collect();
        if chunk.is_empty() { None } else { Some(chunk) }
    })
}

/// Splits the desired pods into those that fit in the agent's limits, and the rejected ones. Pods are considered in the
/// order of their UIDs, so that order decides which are left out when the node has too many.
fn admit(desired: &DesiredPods) -> (DesiredPods, BTreeMap<PodUid, Rejection>) {
    let mut admitted = DesiredPods::new();
    let mut rejected = BTreeMap::new();
    let mut distinct_sets = BTreeSet::new();
    let mut total_frontends = 0;

    for (pod, frontends) in desired {
        // Pods with equal frontends share a set, which counts once.
        let added_frontends = if distinct_sets.contains(frontends) { 0 } else { frontends.len() };
        if pod.len() > MAX_UID_BYTES {
            rejected.insert(pod.clone(), Rejection::Uid);
        } else if admitted.len() == MAX_PODS {
            rejected.insert(pod.clone(), Rejection::Pods);
        } else if frontends.len() > MAX_FRONTENDS {
            rejected.insert(pod.clone(), Rejection::Frontends);
        } else if total_frontends + added_frontends > MAX_TOTAL_FRONTENDS {
            rejected.insert(pod.clone(), Rejection::TotalFrontends);
        } else {
            total_frontends += added_frontends;
            distinct_sets.insert(frontends);
            admitted.insert(pod.clone(), frontends.clone());
        }
    }
    (admitted, rejected)
}
