//! Checks that an incremental update equals a full resolution and reports everything that changed.

use std::sync::Arc;

use portcullis_api::Kind;
use portcullis_resolve::{Engine, Resolved, Resolver};
use portcullis_store::{Bucket, Store};

use crate::expect;
use crate::universe::{self, Edit};

/// Applies edits, and reports where incremental and full resolution differ or a change went unreported. `observe` is
/// called with the result of each edit.
pub fn check_edits(
    engine: &Engine,
    edits: &[Edit],
    mut observe: impl FnMut(&Store, &Resolved),
) -> Result<(), String> {
    let mut store = Store::new();
    store.apply(universe::initial_objects());
    let mut resolver = Resolver::new(engine.clone(), &store);
    for edit in edits {
        let Some(changes) = edit.changes() else { continue };
        let changes = store.apply(changes);
        let before = Arc::clone(&resolver.resolved().model);
        let statuses = resolver.resolved().statuses.clone();
        let changed = resolver.update(&store, &changes);
        let fresh = Resolver::new(engine.clone(), &store);
        if let Some(difference) = expect::difference(resolver.resolved(), fresh.resolved()) {
            return Err(format!("{edit}: {difference}"));
        }
        // Queries between updates must not affect what is reported later.
        for gateway in store.keys(&Bucket::all(Kind::Gateway)) {
            if resolver.fleet_settings(&store, gateway) != fresh.fleet_settings(&store, gateway) {
                return Err(format!("{edit}: the fleet settings of {gateway} differ"));
            }
        }
        let resolved = resolver.resolved();
        if changed.model == Arc::ptr_eq(&before, &resolved.model) {
            return Err(format!("{edit}: whether the model has changed is reported wrongly"));
        }
        let unreported = resolved
            .statuses
            .iter()
            .find(|(key, status)| statuses.get(*key) != Some(*status) && !changed.objects.contains(*key));
        if let Some((key, _)) = unreported {
            return Err(format!("{edit}: the status of {key} changed silently"));
        }
        let removed = statuses.keys().find(|key| !resolved.statuses.contains_key(*key));
        if let Some(key) = removed.filter(|key| !changed.objects.contains(*key)) {
            return Err(format!("{edit}: {key} lost its status silently"));
        }
        observe(&store, resolved);
    }
    Ok(())
}
