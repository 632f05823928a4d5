//! Makes the proxies of a broken Gateway stop serving.
//!
//! If a Gateway becomes invalid or loses its GatewayClass, we keep its proxy pods (its *fleet*) and their address, in case the mistake is
//! corrected. But the Gateway is no longer in the *model*, the computed configuration, so nothing is published for its fleet. Its proxies
//! would go on serving their last configuration. So we publish an empty xDS snapshot for such an *idle* fleet.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_ads::Audience;
use portcullis_ads::SnapshotUpdate;
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_controller_core::object_key;
use portcullis_fleet::identity;
use portcullis_store::Store;

use crate::cluster::fleets::Fleets;

/// The Gateways and GatewayClasses (the *owners* of fleets) for which an empty snapshot is published.
#[derive(Default)]
pub(super) struct IdleFleets(BTreeSet<ObjectKey>);

impl IdleFleets {
    /// Publishes an empty snapshot for each owner that has become idle, and withdraws the empty snapshots that are no longer needed.
    ///
    /// Call this after the model that was computed from `store` has been applied, because it reads from `fleets` which owners are served.
    pub(super) fn update(&mut self, fleets: &Fleets, store: &Store) {
        let served: BTreeSet<ObjectKey> = fleets.ports.borrow().keys().filter_map(object_key).collect();
        let mut idle = possible_owners(store);
        idle.retain(|owner| !served.contains(owner));

        let audience = |owner: &ObjectKey| Audience::Cluster(identity::name(owner).into());

        // An owner that is no longer idle because it is served again already has a real snapshot. That must not be withdrawn.
        for owner in self.0.difference(&idle).filter(|owner| !served.contains(owner)) {
            fleets.server.withdraw(&audience(owner));
        }
        for owner in idle.difference(&self.0) {
            // The snapshot of an empty model.
            let empty = fleets.translation.new_translator().update(&Arc::default());
            fleets.server.update(SnapshotUpdate::new(audience(owner), Arc::new(empty)));
        }
        self.0 = idle;
    }
}

/// The objects that may own a fleet which the model lacks.
///
/// These are the Gateways that are invalid or lack their class, and all GatewayClasses. A class can own a fleet that its Gateways share,
/// and all those Gateways may be invalid. The result is empty unless the API server serves both kinds.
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
