//! Keeps track of each route's *losses*: those of its `matches` whose requests go to another route on the same listener,
//! because that route takes precedence. A route's status warns about them.
//!
//! Most of resolution consists of cached queries, which rerun when anything that they read changes. Losses depend on all
//! routes of a listener. If they were a query, a change to one route would rerun the status of every route. So this
//! module follows the changes of the model's listeners by itself, and the resolver passes each route's losses to that
//! route's status query as an argument.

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

/// The losses of all routes, as of the last `update`.
#[derive(Default)]
pub(crate) struct RouteOverlaps {
    /// The ports as of the last update. The next update compares the new ports with these.
    bindings: Arc<Bindings>,
    listeners: HashMap<ListenerId, TrackedListener, RandomState>,
    by_route: HashMap<ObjectKey, Arc<Losses>, RandomState>,
}

/// A listener of the model, with the overlaps among its routes.
#[derive(Default)]
struct TrackedListener {
    /// How many bound addresses serve the listener. The listener is forgotten when this drops to zero.
    address_count: usize,
    overlaps: ListenerOverlaps,
}

impl RouteOverlaps {
    /// What a route loses to others. `None` if it loses nothing.
    pub(crate) fn losses(&self, route: &ObjectKey) -> Option<Arc<Losses>> {
        self.by_route.get(route).cloned()
    }

    /// Moves to new bindings, and returns the routes whose losses have changed.
    pub(crate) fn update(&mut self, bindings: &Arc<Bindings>) -> BTreeSet<ObjectKey> {
        let old = std::mem::replace(&mut self.bindings, Arc::clone(bindings));
        let mut changes = listener_changes(&old.local, &bindings.local);
        let no_ports = Arc::default();
        for (fleet, old_ports, new_ports) in changed_entries(&old.fleets, &bindings.fleets, &no_ports) {
            // The mesh is left out: no losses are reported for its listeners, each of which has the routes of one namespace.
            if *fleet != mesh_fleet() {
                changes.extend(listener_changes(old_ports, new_ports));
            }
        }

        // A listener that moves to another address appears as one addition and one removal. Sort the removals last, so
        // that its count of addresses never drops to zero, which would discard its state.
        changes.sort_by_key(|change| change.new.is_none());

        let mut changed = BTreeSet::new();
        for change in changes {
            // There is one change for each bound address. An addition adds one address, and an edit adds none.
            match (change.old, change.new) {
                (None, Some(added)) => self.set_listener(&added, 1, &mut changed),
                (Some(_), Some(edited)) => self.set_listener(&edited, 0, &mut changed),
                (Some(removed), None) => self.release_listener(&removed.id, &mut changed),
                (None, None) => {}
            }
        }
        changed
    }

    /// Records the current version of a listener, which is now served at `added_addresses` more addresses. Adds the
    /// routes whose losses change to `changed`.
    fn set_listener(
        &mut self,
        listener: &Arc<Listener>,
        added_addresses: usize,
        changed: &mut BTreeSet<ObjectKey>,
    ) {
        let tracked = self.listeners.entry(listener.id.clone()).or_default();
        tracked.address_count += added_addresses;

        // Routes that no object defines are left out, because they have no status.
        let affected_routes = tracked.overlaps.update(listener, |origin| route_kind(origin).is_some());

        // The losses are copied out first, because `tracked` borrows from `self`.
        let mut losses: Vec<(Origin, Vec<Overlap>)> = Vec::with_capacity(affected_routes.len());
        for route in affected_routes {
            let overlaps = tracked.overlaps.of(&route).cloned().collect();
            losses.push((route, overlaps));
        }
        for (route, overlaps) in losses {
            self.set_losses(&route, &listener.id, overlaps, changed);
        }
    }

    /// Records that one address no longer serves a listener. With the last address, the losses on that listener end.
    fn release_listener(&mut self, id: &ListenerId, changed: &mut BTreeSet<ObjectKey>) {
        let Some(mut tracked) = self.listeners.remove(id) else { return };
        if tracked.address_count > 1 {
            tracked.address_count -= 1;
            self.listeners.insert(id.clone(), tracked);
            return;
        }
        for route in tracked.overlaps.losers() {
            self.set_losses(route, id, Vec::new(), changed);
        }
    }

    /// Replaces what a route loses on one listener. If that is a change, adds the route to `changed`.
    fn set_losses(
        &mut self,
        route: &Origin,
        listener: &ListenerId,
        overlaps: Vec<Overlap>,
        changed: &mut BTreeSet<ObjectKey>,
    ) {
        let Some(kind) = route_kind(route) else { return };
        let key = ObjectKey::new(kind, Arc::clone(&route.namespace), Arc::clone(&route.name));
        let old_overlaps = self.by_route.get(&key).and_then(|losses| losses.get(listener));
        if old_overlaps.map_or_default(Vec::as_slice) == overlaps {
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

/// The kind of a route's object. `None` for a route that no object defines, such as that of an ACME challenge.
fn route_kind(origin: &Origin) -> Option<Kind> {
    RouteKind::ALL.into_iter().map(RouteKind::kind).find(|kind| kind.as_str() == &*origin.kind)
}

/// The listeners that differ between two versions of some ports, once for each bound address.
fn listener_changes(old: &Ports, new: &Ports) -> Vec<ListenerChange> {
    let empty_port = Arc::new(Port::default());
    changed_entries(old, new, &empty_port)
        .flat_map(|(_, old_port, new_port)| new_port.since(old_port))
        .collect()
}

/// The entries that differ by pointer between two maps, each as its key, old value and new value. `missing` stands for
/// the value of a key that a map lacks.
fn changed_entries<'m, K: Ord, V>(
    old: &'m BTreeMap<K, Arc<V>>,
    new: &'m BTreeMap<K, Arc<V>>,
    missing: &'m Arc<V>,
) -> impl Iterator<Item = (&'m K, &'m Arc<V>, &'m Arc<V>)> {
    let present = new.iter().map(move |(key, value)| (key, old.get(key).unwrap_or(missing), value));
    let removed =
        old.iter().filter(|(key, _)| !new.contains_key(key)).map(move |(key, value)| (key, value, missing));
    present.chain(removed).filter(|(_, old_value, new_value)| !Arc::ptr_eq(old_value, new_value))
}
