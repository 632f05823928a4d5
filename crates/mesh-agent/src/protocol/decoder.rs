//! The agent's side of the protocol: rebuilds the desired state from the edits that the proxy sends. The *desired
//! state* lists the pods whose connections are to be redirected, each with a set of *frontends* (ClusterIP and port).
//! Several pods can share a set. The edits take effect together, at a *commit*.
//!
//! Sizes are checked as the edits arrive, so that the proxy cannot make the agent use unbounded memory.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use super::{Edit, ProtocolError, SetId};
use crate::limits::{MAX_FRONTENDS, MAX_PODS, MAX_TOTAL_FRONTENDS, MAX_UID_BYTES};
use crate::{DesiredPods, Frontends, PodUid};

/// The maximum number of sets between commits. The old state's sets are forgotten only at the commit, so until then
/// each pod may account for two: its old set and its new one.
const MAX_SETS: usize = 2 * MAX_PODS;
/// The maximum number of frontends in all sets between commits. The old and the new state may each have
/// `MAX_TOTAL_FRONTENDS`. There is room for one more set, because a new set starts as a copy of an old one, and so may
/// be larger than it will be at the commit.
const MAX_PENDING_FRONTENDS: usize = 2 * MAX_TOTAL_FRONTENDS + MAX_FRONTENDS;

/// The desired state that the edits on one connection have built so far.
#[derive(Default)]
pub(crate) struct StateDecoder {
    pods: BTreeMap<PodUid, SetId>,
    sets: BTreeMap<SetId, Frontends>,
}

impl StateDecoder {
    /// Applies an edit. Fails if it names an unknown set or exceeds a limit. After an error the decoder must not be used
    /// again.
    pub(crate) fn apply(&mut self, edit: Edit) -> Result<(), ProtocolError> {
        match edit {
            Edit::CreateSet { set, base } => {
                let frontends = match base {
                    Some(base) => self.set(base)?.clone(),
                    None => Frontends::default(),
                };
                self.sets.insert(set, frontends);
                check_limit(self.sets.len() <= MAX_SETS && self.total_frontends() <= MAX_PENDING_FRONTENDS)
            }
            Edit::AddFrontends { set, frontends } => {
                let set = self.set_mut(set)?;
                set.extend(frontends);
                check_limit(set.len() <= MAX_FRONTENDS && self.total_frontends() <= MAX_PENDING_FRONTENDS)
            }
            Edit::RemoveFrontends { set, frontends } => {
                let set = self.set_mut(set)?;
                for frontend in &frontends {
                    set.remove(frontend);
                }
                Ok(())
            }
            Edit::SetPod { pod, set } => {
                // Fails if the set does not exist.
                self.set(set)?;
                check_limit(pod.len() <= MAX_UID_BYTES)?;
                self.pods.insert(pod, set);
                check_limit(self.pods.len() <= MAX_PODS)
            }
            Edit::RemovePod { pod } => {
                self.pods.remove(&pod);
                Ok(())
            }
        }
    }

    /// Forgets the sets that no pod uses, and returns the desired state. Fails if it has too many frontends.
    pub(crate) fn commit(&mut self) -> Result<DesiredPods, ProtocolError> {
        let used: BTreeSet<SetId> = self.pods.values().copied().collect();
        self.sets.retain(|set, _| used.contains(set));
        check_limit(self.total_frontends() <= MAX_TOTAL_FRONTENDS)?;

        let mut desired = DesiredPods::new();
        for (pod, set) in &self.pods {
            desired.insert(pod.clone(), self.set(*set)?.clone());
        }
        Ok(desired)
    }

    fn total_frontends(&self) -> usize {
        self.sets.values().map(|set| set.len()).sum()
    }

    fn set(&self, set: SetId) -> Result<&Frontends, ProtocolError> {
        self.sets.get(&set).ok_or(ProtocolError::UnknownSet(set))
    }

    /// A set for editing. It is copied first if it is shared, with another set or with a committed state.
    fn set_mut(&mut self, set: SetId) -> Result<&mut BTreeSet<SocketAddr>, ProtocolError> {
        self.sets.get_mut(&set).map(Arc::make_mut).ok_or(ProtocolError::UnknownSet(set))
    }
}

fn check_limit(is_within_limit: bool) -> Result<(), ProtocolError> {
    if is_within_limit { Ok(()) } else { Err(ProtocolError::Limit) }
}
