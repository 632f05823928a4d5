//! Follows the model's listeners, and keeps what each route loses to other routes.
//!
//! This is not a query: the status of every route would read it, and each change of it would run them all again. The
//! resolver passes a route's overlaps to its status query as an argument instead.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use foldhash::fast::RandomState;
use hashbrown::HashMap;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{Listener, ListenerChange, ListenerId, Origin, Port, Ports};
use portcullis_routing::{ListenerOverlaps, Overlap};

use crate::assembly::served_listeners::Bindings;
use crate::attachment::mesh::mesh_fleet;
use crate::base::route_kinds::RouteKind;

/// What one route loses, on each listener where it loses anything.
pub(crate) type Losses = BTreeMap<ListenerId, Vec<Overlap>>;

#[derive(Default)]
pub(crate) struct RouteOverlaps {
    bindings: Arc<Bindings>,
    listeners: HashMap<ListenerId, TrackedListener, RandomState>,
    by_route: HashMap<ObjectKey, Arc<Losses>, RandomState>,
}

#[derive(Default)]
struct TrackedListener {
    /// How many bound addresses serve it.
    addresses: usize,
    overlaps: ListenerOverlaps,
}

impl RouteOverlaps {
    pub(crate) fn of(&self, route: &ObjectKey) -> Option<Arc<Losses>> {
        self.by_route.get(route).cloned()
    }

    /// Moves to new bindings, and returns the routes whose losses have changed.
    pub(crate) fn update(&mut self, bindings: &Arc<Bindings>) -> BTreeSet<ObjectKey> {
        let old = std::mem::replace(&mut self.bindings, Arc::clone(bindings));
        let mut changes = listener_changes(&old.local, &bindings.local);
        let none = Arc::default();
        for (fleet, old, new) in pairs(&old.fleets, &bindings.fleets, &none) {
            // In the mesh, each namespace has listeners of its own.
            if *fleet != mesh_fleet() {
                changes.extend(listener_changes(old, new));
            }
        }
        // A listener that moves to another address keeps its state if it is added first.
        changes.sort_by_key(|change| change.new.is_none());
        let mut changed = BTreeSet::new();
        for change in changes {
            match (change.old, change.new) {
                (old, Some(new)) => self.set_listener(&new, old.is_none(), &mut changed),
                (Some(old), None) => self.release_listener(&old.id, &mut changed),
                (None, None) => {}
            }
        }
        changed
    }

    fn set_listener(&mut self, listener: &Arc<Listener>, is_added: bool, changed: &mut BTreeSet<ObjectKey>) {
        let tracked = self.listeners.entry(listener.id.clone()).or_default();
        tracked.addresses += usize::from(is_added);
        let routes = tracked.overlaps.update(listener, |origin| route_kind(origin).is_some());
        let with_overlaps = |route| {
            let overlaps = tracked.overlaps.of(&route).cloned().collect();
            (route, overlaps)
        };
        let losses: Vec<(Origin, Vec<Overlap>)> = routes.into_iter().map(with_overlaps).collect();
        for (route, overlaps) in losses {
            self.set_losses(&route, &listener.id, overlaps, changed);
        }
    }

    fn release_listener(&mut self, id: &ListenerId, changed: &mut BTreeSet<ObjectKey>) {
        let Some(mut tracked) = self.listeners.remove(id) else { return };
        if tracked.addresses > 1 {
            tracked.addresses -= 1;
            self.listeners.insert(id.clone(), tracked);
            return;
        }
        for route in tracked.overlaps.losers() {
            self.set_losses(route, id, Vec::new(), changed);
        }
    }

    fn set_losses(
        &mut self,
        route: &Origin,
        listener: &ListenerId,
        overlaps: Vec<Overlap>,
        changed: &mut BTreeSet<ObjectKey>,
    ) {
        let Some(kind) = route_kind(route) else { return };
        let key = ObjectKey::new(kind, Arc::clone(&route.namespace), Arc::clone(&route.name));
        let known = self.by_route.get(&key).and_then(|losses| losses.get(listener));
        if known.map_or(&[][..], Vec::as_slice) == overlaps {
            return;
        }
        let losses = Arc::make_mut(self.by_route.entry(key.clone()).or_default());
        if overlaps.is_empty() {
            losses.remove(listener);
        } else {
            losses.insert(listener.clone(), overlaps);
        }
        if losses.is_empty() {
            self.by_route.remove(&key);
        }
        changed.insert(key);
    }
}

/// `None` for a route that no object defines, such as that of an ACME challenge.
fn route_kind(origin: &Origin) -> Option<Kind> {
    RouteKind::ALL.into_iter().map(RouteKind::kind).find(|kind| kind.as_str() == &*origin.kind)
}

fn listener_changes(old: &Ports, new: &Ports) -> Vec<ListenerChange> {
    let none = Arc::new(Port::default());
    pairs(old, new, &none).flat_map(|(_, old, new)| new.since(old)).collect()
}

/// The keys whose values differ by pointer, with both values. `none` stands for a missing one.
fn pairs<'m, K: Ord, V>(
    old: &'m BTreeMap<K, Arc<V>>,
    new: &'m BTreeMap<K, Arc<V>>,
    none: &'m Arc<V>,
) -> impl Iterator<Item = (&'m K, &'m Arc<V>, &'m Arc<V>)> {
    let present = new.iter().map(move |(key, value)| (key, old.get(key).unwrap_or(none), value));
    let removed = old.iter().filter(|(key, _)| !new.contains_key(key));
    let all = present.chain(removed.map(move |(key, value)| (key, value, none)));
    all.filter(|(_, old, new)| !Arc::ptr_eq(old, new))
}
