//! The accepted listeners of Gateways and their ListenerSets, by port and in order of precedence.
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

/// The rank of a listener's object, and the listener's index in it.
type Position = (Arc<Rank>, usize);

type PositionedListeners = Vec<(Position, Arc<Listener>)>;

impl Query for ServedListenersOf {
    type Value = PositionedListeners;

    fn compute(&self, view: &View<'_>) -> PositionedListeners {
        let rank = view.get(&RankOf { owner: self.owner.clone() });
        let Some(rank) = rank.as_ref() else { return PositionedListeners::new() };
        let declared = view.get(&DeclaredListeners { owner: self.owner.clone() });
        let served = declared.iter().enumerate().filter_map(|(index, listener)| {
            let (gateway, owner, name) = (rank.gateway.clone(), self.owner.clone(), listener.name.shared());
            Some(((Arc::clone(rank), index), (*view.get(&ServedListener { gateway, owner, name })).clone()?))
        });
        served.collect()
    }
}

/// A port, with the position of each of its listeners.
#[derive(Clone, Default)]
pub(super) struct MergedPort {
    pub(super) port: Arc<Port>,
    /// Sorted and parallel to `port.listeners`, so a search here gives the index there.
    positions: SharedList<Position>,
}

impl MergedPort {
    /// Inserts or replaces the listener at a position, or removes it if `None`.
    fn set(&mut self, position: &Position, listener: Option<&Arc<Listener>>) {
        let slot = self.positions.search(|other| other.cmp(position));
        if slot.is_ok() != listener.is_some() {
            self.positions.set(slot, listener.map(|_| Arc::new(position.clone())));
        }
        Arc::make_mut(&mut self.port).listeners.set(slot, listener.cloned());
    }
}

/// The ports that these Gateways serve. Addresses covered by the same Gateways share the result.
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
        let (old, new) = (by_port_and_position(old), by_port_and_position(new));
        let added_or_changed = new.keys().filter(|key| old.get(key) != new.get(key));
        for key @ (port_key, position) in
            added_or_changed.chain(old.keys().filter(|key| !new.contains_key(key)))
        {
            let merged = combined.entry(*port_key).or_default();
            merged.set(position, new.get(key).copied());
            if merged.positions.is_empty() {
                combined.remove(port_key);
            }
        }
    }
}

type ByPortAndPosition<'p> = BTreeMap<((u16, Transport), &'p Position), &'p Arc<Listener>>;

fn by_port_and_position(positioned: Option<&PositionedListeners>) -> ByPortAndPosition<'_> {
    let mut by_port_and_position = ByPortAndPosition::new();
    for (position, listener) in positioned.into_iter().flatten() {
        for transport in listener.protocol.transports() {
            by_port_and_position.insert(((listener.port, *transport), position), listener);
        }
    }
    by_port_and_position
}
