//! On the controller: encodes ports, and finds the listeners that changed on them.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use portcullis_ads::{Resource, ResourceType, Snapshot};
use portcullis_model::{BindAddress, ListenerChange, ListenerId, Origin, Port, Ports};

use crate::body::PortBody;
use crate::{cbor, names};

/// The ports of the last model.
#[derive(Default)]
pub(super) struct PortIndex(BTreeMap<BindAddress, IndexedPort>);

#[derive(Default)]
struct IndexedPort {
    port: Arc<Port>,
    /// The index of each listener in the port's list.
    positions: HashMap<ListenerId, usize>,
}

impl PortIndex {
    /// Updates the ports' resources. Returns the listeners that changed at each address.
    pub(super) fn update(
        &mut self,
        ports: &Ports,
        snapshot: &mut Snapshot,
    ) -> Vec<(BindAddress, ListenerChange)> {
        let mut all_changes = Vec::new();
        for (address, removed) in self.0.extract_if(.., |address, _| !ports.contains_key(address)) {
            // `names::listener` names a port by its address. Comparing with an empty port lists every listener as removed.
            snapshot.remove(ResourceType::NativePort, &names::listener(&address));
            let removals = Port::default().since(&removed.port);
            all_changes.extend(removals.into_iter().map(|change| (address, change)));
        }
        for (address, port) in ports {
            let is_new = !self.0.contains_key(address);
            let indexed = self.0.entry(*address).or_default();
            if Arc::ptr_eq(&indexed.port, port) {
                continue;
            }

            // The resource only lists the listeners' names, so a change within a listener does not affect it.
            let changes = port.since(&indexed.port);
            if is_new || !indexed.has_same_listener_order(port, &changes) {
                let ids = port.listeners.iter().map(|listener| listener.id.clone());
                indexed.positions = ids.zip(0..).collect();
                snapshot.insert(ResourceType::NativePort, encode(address, port));
            }
            indexed.port = Arc::clone(port);
            all_changes.extend(changes.into_iter().map(|change| (*address, change)));
        }
        all_changes
    }
}

impl IndexedPort {
    /// Whether `later`, a later version of this port, lists the same listeners in the same order.
    ///
    /// `changes` are the listeners that were added, changed or removed between this version and `later`. They do not
    /// include listeners that only moved. So this function applies the changes to the old list without moving anything,
    /// and checks whether the result equals the new list. The comparison is cheap, because the two lists are trees that
    /// share their unchanged nodes.
    fn has_same_listener_order(&self, later: &Port, changes: &[ListenerChange]) -> bool {
        let mut listeners = self.port.listeners.clone();
        for change in changes {
            // A removed or an added listener changes the list.
            let Some(new) = &change.new else { return false };
            let Some(position) = self.positions.get(&new.id) else { return false };
            listeners.replace(*position, Arc::clone(new));
        }
        listeners == later.listeners
    }
}

fn encode(address: &BindAddress, port: &Port) -> Arc<Resource> {
    let ids = || port.listeners.iter().map(|listener| &listener.id);
    let body = PortBody { listeners: ids().map(|id| names::listener_id(id).into()).collect() };
    let owners: BTreeSet<Origin> = ids().map(|id| id.owner.clone()).collect();
    cbor::resource(ResourceType::NativePort, names::listener(address), &body, owners.into_iter().collect())
}
