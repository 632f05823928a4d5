//! On the controller: encodes listeners. A listener that is bound at several addresses is still one resource.
//!
//! It also collects the listeners' default settings for TLS to backends, which are needed to encode clusters.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use portcullis_ads::{Resource, ResourceType, Snapshot};
use portcullis_model::{BackendTlsDefaults, BindAddress, Listener, ListenerChange, ListenerId};

use crate::body::{ListenerBody, ListenerDefaults, Reference};
use crate::{cbor, names, older_proxies};

/// A listener's ID and the name of its resource.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ListenerName {
    pub(super) id: ListenerId,
    pub(super) resource: Reference,
}

/// A listener that was added (`old` is `None`), changed, or removed (`new` is `None`).
pub(super) struct ListenerUpdate {
    pub(super) name: Arc<ListenerName>,
    pub(super) old: Option<Arc<Listener>>,
    pub(super) new: Option<Arc<Listener>>,
}

/// The listeners of the last model.
#[derive(Default)]
pub(super) struct ListenerIndex {
    by_id: HashMap<ListenerId, IndexedListener>,
    /// The listeners, grouped by their defaults for TLS to backends. Normally there is one group.
    by_tls_defaults: Vec<(Option<Arc<BackendTlsDefaults>>, BTreeSet<ListenerId>)>,
}

struct IndexedListener {
    name: Arc<ListenerName>,
    /// The listener as it is at each address where it is bound.
    by_address: BTreeMap<BindAddress, Arc<Listener>>,
}

impl IndexedListener {
    fn new(id: &ListenerId) -> IndexedListener {
        let name = ListenerName { id: id.clone(), resource: names::listener_id(id).into() };
        IndexedListener { name: Arc::new(name), by_address: BTreeMap::new() }
    }

    /// The version of the listener that is encoded: the one at its first address. `None` if it has no address left.
    fn current(&self) -> Option<Arc<Listener>> {
        self.by_address.values().next().cloned()
    }
}

impl ListenerIndex {
    /// Applies the changes at each address, and updates the listeners' resources. Returns one update for each listener
    /// that the changes touch.
    pub(super) fn update(
        &mut self,
        changes: Vec<(BindAddress, ListenerChange)>,
        snapshot: &mut Snapshot,
    ) -> Vec<ListenerUpdate> {
        // A listener may change at several addresses. Its update goes from before the first change to after the last.
        let mut updates: BTreeMap<Arc<ListenerName>, ListenerUpdate> = BTreeMap::new();
        for (address, change) in changes {
            let Some(id) = change.id().cloned() else { continue };
            let indexed = self.by_id.entry(id).or_insert_with_key(IndexedListener::new);
            let update = updates.entry(Arc::clone(&indexed.name)).or_insert_with_key(|name| ListenerUpdate {
                name: Arc::clone(name),
                old: indexed.current(),
                new: None,
            });

            match change.new {
                Some(new) => indexed.by_address.insert(address, new),
                None => indexed.by_address.remove(&address),
            };
            update.new = indexed.current();
        }

        for update in updates.values() {
            self.track_tls_defaults(update);
            let old_body = update.old.as_deref().map(ListenerBody::from_model);
            match update.new.as_deref().map(ListenerBody::from_model) {
                // The body does not include the listener's routes, so it stays the same if only they have changed.
                Some(body) if old_body.as_ref() == Some(&body) => {}
                Some(body) => snapshot.insert(ResourceType::NativeListener, encode(&update.name, body)),
                None => {
                    snapshot.remove(ResourceType::NativeListener, &update.name.resource);
                    self.by_id.remove(&update.name.id);
                }
            }
        }

        updates.into_values().collect()
    }

    /// The distinct TLS defaults, in the order of the first listener that has each.
    pub(super) fn tls_defaults(&self) -> ListenerDefaults {
        self.by_tls_defaults.iter().map(|(defaults, _)| defaults.clone()).collect()
    }

    /// Moves a listener to the group of its new TLS defaults, and keeps the groups sorted by their first listener.
    fn track_tls_defaults(&mut self, ListenerUpdate { name, old, new }: &ListenerUpdate) {
        let old_defaults = old.as_ref().map(|listener| &listener.backend_tls);
        let new_defaults = new.as_ref().map(|listener| &listener.backend_tls);
        if old_defaults == new_defaults {
            return;
        }

        // Take the listener out of its old group, and drop that group if it is now empty.
        let groups = &mut self.by_tls_defaults;
        groups.retain_mut(|(_, ids)| {
            ids.remove(&name.id);
            !ids.is_empty()
        });

        if let Some(new_defaults) = new_defaults {
            match groups.iter_mut().find(|(defaults, _)| defaults == new_defaults) {
                Some((_, ids)) => {
                    ids.insert(name.id.clone());
                }
                None => groups.push((new_defaults.clone(), [name.id.clone()].into())),
            }
        }
        groups.sort_by(|(_, one), (_, other)| one.first().cmp(&other.first()));
    }
}

/// Encodes a listener, with a downgrade for older proxies that lack one of its features.
fn encode(name: &ListenerName, body: ListenerBody) -> Arc<Resource> {
    cbor::downgradable_resource(
        ResourceType::NativeListener,
        Arc::clone(&name.resource),
        Arc::new(body),
        vec![name.id.owner.clone()],
        older_proxies::proxy_protocol::downgrade_listener,
    )
}
