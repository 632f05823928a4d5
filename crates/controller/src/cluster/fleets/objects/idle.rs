//! Fleets that stay deployed although resolution has nothing for them: their Gateway is rejected, or lacks its class.
//!
//! Proxies without a published snapshot keep their configuration. Those of such an *idle* fleet must stop serving, so
//! they get an empty snapshot.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_ads::Audience;
use portcullis_ads::SnapshotUpdate;
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_controller_core::object_key;
use portcullis_fleet::identity;
use portcullis_store::Store;

use crate::cluster::fleets::Fleets;

/// The owners for which an empty snapshot is published.
#[derive(Default)]
pub(super) struct IdleFleets(BTreeSet<ObjectKey>);

impl IdleFleets {
    /// Publishes an empty snapshot for each owner that has become idle, and withdraws those that are no longer needed.
    /// Call it after the model of this store was applied.
    pub(super) fn update(&mut self, fleets: &Fleets, store: &Store) {
        let served: BTreeSet<ObjectKey> = fleets.ports.borrow().keys().filter_map(object_key).collect();
        let mut idle = possible_owners(store);
        idle.retain(|owner| !served.contains(owner));

        let audience = |owner: &ObjectKey| Audience::Cluster(identity::name(owner).into());

        // An owner that is served now has a real snapshot, which must stay.
        for owner in self.0.difference(&idle).filter(|owner| !served.contains(owner)) {
            fleets.server.withdraw(&audience(owner));
        }
        for owner in idle.difference(&self.0) {
            let empty = fleets.translation.new_translator().update(&Arc::default());
            fleets.server.update(SnapshotUpdate::new(audience(owner), Arc::new(empty)));
        }
        self.0 = idle;
    }
}

/// The objects that may own a fleet which the model lacks: Gateways that are rejected or lack their class, and every
/// GatewayClass, since it may merge only such Gateways. Empty unless the API server serves both kinds.
fn possible_owners(store: &Store) -> BTreeSet<ObjectKey> {
    let kinds = [Kind::Gateway, Kind::GatewayClass];
    if !kinds.into_iter().all(|kind| store.is_served(kind)) {
        return BTreeSet::new();
    }

    let lacks_class = |object: &&Object| {
        let Object::Gateway(gateway) = object else { return false };
        let class = ObjectKey::new(Kind::GatewayClass, "", gateway.spec.gateway_class_name.as_str());
        store.get(&class).is_none()
    };
    let admitted = store.list(Kind::Gateway).filter(lacks_class).chain(store.list(Kind::GatewayClass));
    let rejected = store.rejected_keys().filter(|key| kinds.contains(&key.kind));
    admitted.map(Object::key).chain(rejected.cloned()).collect()
}
