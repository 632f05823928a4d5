//! Tracks for which owner (a Gateway or GatewayClass) the objects of each fleet have been observed.
//!
//! The store keeps a fleet's addresses under the name of its owner. A Gateway that is deleted and created again has the same name, but
//! must not show the address of the deleted Gateway's Service. Only the uid tells the two Gateways apart.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_cluster::FleetObservation;
use portcullis_store::{ChangeSet, Store};

/// The owners of the fleets that are planned, and of those that have been observed.
#[derive(Default)]
pub(super) struct FleetOwners {
    planned: BTreeSet<ObjectKey>,
    /// The uid that each owner had in the latest observation of its fleet.
    observed: BTreeMap<ObjectKey, Arc<str>>,
}

impl FleetOwners {
    /// Sets the owners that should have a fleet.
    pub(super) fn set_planned(&mut self, owners: BTreeSet<ObjectKey>) {
        self.planned = owners;
    }

    /// Whether the objects of every planned fleet have been observed.
    pub(super) fn are_all_observed(&self) -> bool {
        self.planned.iter().all(|owner| self.observed.contains_key(owner))
    }

    /// Records an observation, unless it was made for an owner that has been replaced since. Returns whether it was recorded.
    pub(super) fn record(&mut self, store: &Store, observation: &FleetObservation) -> bool {
        let owner = &observation.status.fleet;
        let Some(uid) = &observation.owner_uid else {
            self.observed.remove(owner);
            return true;
        };
        if is_replaced(store, owner, uid) {
            return false;
        }
        self.observed.insert(owner.clone(), Arc::clone(uid));
        true
    }

    /// Forgets and returns the owners that the changes have replaced with new objects of the same name.
    pub(super) fn take_replaced(&mut self, store: &Store, changes: &ChangeSet) -> Vec<ObjectKey> {
        let mut replaced = Vec::new();
        for key in &changes.objects {
            if self.observed.get(key).is_some_and(|uid| is_replaced(store, key, uid)) {
                self.observed.remove(key);
                replaced.push(key.clone());
            }
        }
        replaced
    }
}

/// Whether the store has an object with this key, but with another uid.
fn is_replaced(store: &Store, owner: &ObjectKey, uid: &str) -> bool {
    store.get(owner).is_some_and(|object| object.metadata().uid.as_deref() != Some(uid))
}
