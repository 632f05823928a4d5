//! Rebuilds the desired state from the proxy's edits, within limits.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use super::{Edit, ProtocolError, SetId};
use crate::limits::{MAX_FRONTENDS, MAX_PODS, MAX_TOTAL_FRONTENDS, MAX_UID_BYTES};
use crate::{DesiredPods, Frontends, PodUid};

/// Before a commit there are the sets of the old state and of the new one.
const MAX_SETS: usize = 2 * MAX_PODS;
/// Both states, and a copy that has yet to shrink.
const MAX_PENDING_FRONTENDS: usize = 2 * MAX_TOTAL_FRONTENDS + MAX_FRONTENDS;

#[derive(Default)]
pub(crate) struct StateDecoder {
    pods: BTreeMap<PodUid, SetId>,
    sets: BTreeMap<SetId, Frontends>,
}

impl StateDecoder {
    /// After an error the decoder must not be used again.
    pub(crate) fn apply(&mut self, edit: Edit) -> Result<(), ProtocolError> {
        match edit {
            Edit::CreateSet { set, base } => {
                let frontends = base.map(|base| self.set(base).cloned()).transpose()?;
                self.sets.insert(set, frontends.unwrap_or_default());
                require(self.sets.len() <= MAX_SETS && self.total() <= MAX_PENDING_FRONTENDS)
            }
            Edit::AddFrontends { set, frontends } => {
                let set = self.set_mut(set)?;
                set.extend(frontends);
                require(set.len() <= MAX_FRONTENDS && self.total() <= MAX_PENDING_FRONTENDS)
            }
            Edit::RemoveFrontends { set, frontends } => {
                let set = self.set_mut(set)?;
                for frontend in &frontends {
                    set.remove(frontend);
                }
                Ok(())
            }
            Edit::SetPod { pod, set } => {
                self.set(set)?;
                require(pod.len() <= MAX_UID_BYTES)?;
                self.pods.insert(pod, set);
                require(self.pods.len() <= MAX_PODS)
            }
            Edit::RemovePod { pod } => {
                self.pods.remove(&pod);
                Ok(())
            }
        }
    }

    pub(crate) fn commit(&mut self) -> Result<DesiredPods, ProtocolError> {
        let used: BTreeSet<SetId> = self.pods.values().copied().collect();
        self.sets.retain(|set, _| used.contains(set));
        require(self.total() <= MAX_TOTAL_FRONTENDS)?;
        self.pods.iter().map(|(pod, set)| Ok((pod.clone(), self.set(*set)?.clone()))).collect()
    }

    fn total(&self) -> usize {
        self.sets.values().map(|set| set.len()).sum()
    }

    fn set(&self, set: SetId) -> Result<&Frontends, ProtocolError> {
        self.sets.get(&set).ok_or(ProtocolError::UnknownSet(set))
    }

    fn set_mut(&mut self, set: SetId) -> Result<&mut BTreeSet<SocketAddr>, ProtocolError> {
        self.sets.get_mut(&set).map(Arc::make_mut).ok_or(ProtocolError::UnknownSet(set))
    }
}

fn require(is_within_limits: bool) -> Result<(), ProtocolError> {
    is_within_limits.then_some(()).ok_or(ProtocolError::Limit)
}
