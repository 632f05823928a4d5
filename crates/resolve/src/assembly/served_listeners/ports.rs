//! The served listeners of Gateways and their ListenerSets, by port and in order of precedence.
//!
//! An [`Aggregate`] combines one query result (its `Part`) per object. When one object changes, only its part is
//! replaced.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::{Listener, Port, SharedList, Transport};

use super::ServedListener;
use crate::attachment::listener_acceptance::{Rank, RankOf};
use crate::attachment::listeners::DeclaredListeners;
use crate::base::aggregate::Aggregate;
use crate::base::memo::Query;
use crate::base::view::View;

/// Query: the listeners that a Gateway or ListenerSet adds to the model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct ServedListenersOf {
    owner: ObjectKey,
}

/// The sort key of a listener on its port: first the rank (precedence) of its Gateway or ListenerSet, and then its index
/// in that object.
type Position = (Arc<Rank>, usize);

type PositionedListeners = Vec<(Position, Arc<Listener>)>;

impl Query for ServedListenersOf {
    type Value = PositionedListeners;

    fn compute(&self, view: &View<'_>) -> PositionedListeners {
        let rank = view.get(&RankOf { owner: self.owner.clone() });

        // Only a served Gateway or an attached ListenerSet has a rank.
        let Some(rank) = rank.as_ref() else { return PositionedListeners::new() };
        let declared = view.get(&DeclaredListeners { owner: self.owner.clone() });

        let mut served = PositionedListeners::new();
        for (index, listener) in declared.iter().enumerate() {
            let query = ServedListener {
                gateway: rank.gateway.clone(),
                owner: self.owner.clone(),
                name: listener.name.shared(),
            };
            if let Some(listener) = &*view.get(&query) {
                let position = (Arc::clone(rank), index);
                served.push((position, Arc::clone(listener)));
            }
        }
        served
    }
}

/// A port, with the position of each of its listeners.
#[derive(Clone, Default)]
pub(super) struct MergedPort {
    pub(super) port: Arc<Port>,
    /// The position of each listener in `port.listeners`, at the same index. The list is sorted, so searching it for a
    /// position gives the index of that listener.
    positions: SharedList<Position>,
}

impl MergedPort {
    /// Inserts or replaces the listener at a position, or removes it if `None`.
    fn set(&mut self, position: &Position, listener: Option<&Arc<Listener>>) {
        let slot = self.positions.search(|other| other.cmp(position));

        // Replacing a listener keeps its position, so `positions` needs no change then.
        let is_insertion_or_removal = slot.is_ok() != listener.is_some();
        if is_insertion_or_removal {
            let entry = listener.is_some().then(|| Arc::new(position.clone()));
            self.positions.set(slot, entry);
        }
        Arc::make_mut(&mut self.port).listeners.set(slot, listener.cloned());
    }
}

/// The ports that these Gateways serve. This is keyed by the Gateways and not by an address, so all addresses that
/// have the same Gateways share one result.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PortsOf {
    pub(super) gateways: Arc<[ObjectKey]>,
}

impl Aggregate for PortsOf {
    type Part = ServedListenersOf;
    type Combined = BTreeMap<(u16, Transport), MergedPort>;

    const WITH_PARENTS: bool = true;

    fn parents(&self) -> &[ObjectKey] {
        &self.gateways
    }

    fn part(owner: ObjectKey) -> ServedListenersOf {
        ServedListenersOf { owner }
    }

    fn object(part: &ServedListenersOf) -> &ObjectKey {
        &part.owner
    }

    fn replace(
        &self,
        combined: &mut Self::Combined,
        old: Option<&PositionedListeners>,
        new: Option<&PositionedListeners>,
    ) {
        let old_listeners = by_port_and_position(old);
        let new_listeners = by_port_and_position(new);
        let added_or_changed =
            new_listeners.keys().filter(|key| old_listeners.get(key) != new_listeners.get(key));
        let removed = old_listeners.keys().filter(|key| !new_listeners.contains_key(key));

        for key in added_or_changed.chain(removed) {
            let (port_key, position) = key;
            let merged = combined.entry(*port_key).or_default();
            merged.set(position, new_listeners.get(key).copied());
            if merged.positions.is_empty() {
                combined.remove(port_key);
            }
        }
    }
}

type ByPortAndPosition<'p> = BTreeMap<((u16, Transport), &'p Position), &'p Arc<Listener>>;

/// Indexes an object's listeners by port, transport and position. An HTTP/3 listener is there for both transports.
fn by_port_and_position(positioned: Option<&PositionedListeners>) -> ByPortAndPosition<'_> {
    let mut listeners = ByPortAndPosition::new();
    let Some(positioned) = positioned else { return listeners };
    for (position, listener) in positioned {
        for transport in listener.protocol.transports() {
            listeners.insert(((listener.port, *transport), position), listener);
        }
    }
    listeners
}
