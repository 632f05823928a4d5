//! The accepted listeners of Gateways and their ListenerSets, by port and in order of precedence.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::{Listener, Port, SharedList, Transport};

use super::declared::DeclaredListeners;
use super::served::ServedListener;
use crate::aggregate::Aggregate;
use crate::listener_sets::{Rank, RankOf};
use crate::memo::Query;
use crate::view::View;

/// The listeners that a Gateway or ListenerSet adds to the model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct ServedBy {
    owner: ObjectKey,
}

/// The rank of a listener's object, and the listener's index in it.
type Position = (Arc<Rank>, usize);

type Placed = Vec<(Position, Arc<Listener>)>;

impl Query for ServedBy {
    type Value = Placed;

    fn compute(&self, view: &View<'_>) -> Placed {
        let rank = view.get(&RankOf { owner: self.owner.clone() });
        let Some(rank) = rank.as_ref() else { return Placed::new() };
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
pub(super) struct Merged {
    pub(super) port: Arc<Port>,
    positions: SharedList<Position>,
}

impl Merged {
    fn set(&mut self, position: &Position, listener: Option<&Arc<Listener>>) {
        let place = self.positions.search(|other| other.cmp(position));
        if place.is_ok() != listener.is_some() {
            self.positions.set(place, listener.map(|_| Arc::new(position.clone())));
        }
        Arc::make_mut(&mut self.port).listeners.set(place, listener.cloned());
    }
}

/// The ports that these Gateways serve. Addresses covered by the same Gateways share the result.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PortsOf {
    pub(super) gateways: Arc<[ObjectKey]>,
}

impl Aggregate for PortsOf {
    type Part = ServedBy;
    type Sum = BTreeMap<(u16, Transport), Merged>;

    const WITH_PARENTS: bool = true;

    fn parents(&self) -> &[ObjectKey] {
        &self.gateways
    }

    fn part(owner: ObjectKey) -> ServedBy {
        ServedBy { owner }
    }

    fn object(part: &ServedBy) -> &ObjectKey {
        &part.owner
    }

    fn replace(&self, sum: &mut Self::Sum, old: Option<&Placed>, new: Option<&Placed>) {
        let (old, new) = (by_place(old), by_place(new));
        let come = new.keys().filter(|place| old.get(place) != new.get(place));
        for place @ (at, position) in come.chain(old.keys().filter(|place| !new.contains_key(place))) {
            let merged = sum.entry(*at).or_default();
            merged.set(position, new.get(place).copied());
            if merged.positions.is_empty() {
                sum.remove(at);
            }
        }
    }
}

type ByPlace<'p> = BTreeMap<((u16, Transport), &'p Position), &'p Arc<Listener>>;

fn by_place(placed: Option<&Placed>) -> ByPlace<'_> {
    let mut by_place = ByPlace::new();
    for (position, listener) in placed.into_iter().flatten() {
        for transport in listener.protocol.transports() {
            by_place.insert(((listener.port, *transport), position), listener);
        }
    }
    by_place
}
