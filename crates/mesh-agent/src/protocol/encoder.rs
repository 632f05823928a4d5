//! Turns each desired state into edits of the previous one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use super::{Edit, SetId};
use crate::limits::{FRONTENDS_PER_MESSAGE, MAX_FRONTENDS, MAX_PODS, MAX_TOTAL_FRONTENDS, MAX_UID_BYTES};
use crate::{DesiredPods, Frontends, PodUid};

/// Why a pod is left out. The agent would close the connection, which affects all pods.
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
    /// The edits that lead to `desired`, which a commit must follow, and the pods that exceed a limit.
    pub(crate) fn update(&mut self, desired: &DesiredPods) -> (Vec<Edit>, BTreeMap<PodUid, Rejection>) {
        let (pods, rejected) = admit(desired);
        let removed = self.pods.keys().filter(|pod| !pods.contains_key(*pod));
        let mut edits: Vec<Edit> = removed.map(|pod| Edit::RemovePod { pod: pod.clone() }).collect();
        for (pod, frontends) in &pods {
            let previous = self.pods.get(pod).cloned();
            if previous.as_ref() != Some(frontends) {
                let known = self.sets.get(frontends).copied();
                let set = known.unwrap_or_else(|| self.create_set(frontends, previous, &mut edits));
                edits.push(Edit::SetPod { pod: pod.clone(), set });
            }
        }
        let used: BTreeSet<&Frontends> = pods.values().collect();
        self.sets.retain(|frontends, _| used.contains(frontends));
        self.pods = pods;
        (edits, rejected)
    }

    fn create_set(&mut self, frontends: &Frontends, base: Option<Frontends>, edits: &mut Vec<Edit>) -> SetId {
        let set = self.next_set;
        self.next_set += 1;
        edits
            .push(Edit::CreateSet { set, base: base.as_ref().and_then(|base| self.sets.get(base)).copied() });
        let base = base.unwrap_or_default();
        edits.extend(
            chunks(base.difference(frontends)).map(|frontends| Edit::RemoveFrontends { set, frontends }),
        );
        edits.extend(
            chunks(frontends.difference(&base)).map(|frontends| Edit::AddFrontends { set, frontends }),
        );
        self.sets.insert(frontends.clone(), set);
        set
    }
}

fn chunks<'a>(mut frontends: impl Iterator<Item = &'a SocketAddr>) -> impl Iterator<Item = Vec<SocketAddr>> {
    std::iter::repeat_with(move || {
        frontends.by_ref().take(FRONTENDS_PER_MESSAGE).copied().collect::<Vec<_>>()
    })
    .take_while(|chunk| !chunk.is_empty())
}

fn admit(desired: &DesiredPods) -> (DesiredPods, BTreeMap<PodUid, Rejection>) {
    let (mut pods, mut rejected) = (DesiredPods::new(), BTreeMap::new());
    let (mut sets, mut total) = (BTreeSet::new(), 0);
    for (pod, frontends) in desired {
        let added = if sets.contains(frontends) { 0 } else { frontends.len() };
        let rejection = if pod.len() > MAX_UID_BYTES {
            Rejection::Uid
        } else if pods.len() == MAX_PODS {
            Rejection::Pods
        } else if frontends.len() > MAX_FRONTENDS {
            Rejection::Frontends
        } else if total + added > MAX_TOTAL_FRONTENDS {
            Rejection::TotalFrontends
        } else {
            total += added;
            sets.insert(frontends);
            pods.insert(pod.clone(), frontends.clone());
            continue;
        };
        rejected.insert(pod.clone(), rejection);
    }
    (pods, rejected)
}
