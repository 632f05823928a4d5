//! Which listeners of an object are accepted.

use std::collections::BTreeMap;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use portcullis_api::ObjectKey;

use super::declared::DeclaredListeners;
use super::judgement::{Claimant, Loss, Standing};
use super::rivals::{candidates, rivals};
use crate::gateways::{Group, GroupOf};
use crate::listener_sets::{Place, PlaceOf};
use crate::memo::{Dam, Query};
use crate::view::View;

/// What is decided about a listener, before the engine is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Decision {
    /// It is served as far as it can be.
    Accepted,
    /// Another listener stands in its way.
    Lost(Loss),
    /// Nobody can be let in or served: its TLS floor cannot be enforced or no CA certificate for its clients can be used,
    /// so that every handshake fails, or a filter cannot be run, so that every request does. It keeps its port and
    /// hostname.
    Shut,
    /// Something of its own refuses it.
    Refused,
    /// Its ListenerSet is not taken, so that nobody has judged it.
    Undecided,
}

/// The decisions about the listeners of a Gateway or ListenerSet, in their order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Decisions {
    pub(crate) owner: ObjectKey,
}

impl Decision {
    /// Whether the listener has its port and hostname, so that nobody else has them.
    pub(crate) fn stands(self) -> bool {
        matches!(self, Decision::Accepted | Decision::Shut)
    }
}

impl Query for Decisions {
    type Value = Vec<Decision>;

    fn compute(&self, view: &View<'_>) -> Vec<Decision> {
        let listeners = view.get(&DeclaredListeners { owner: self.owner.clone() });
        let (gateway, sets) = match self.owner.kind {
            portcullis_api::Kind::ListenerSet => match &*view.get(&PlaceOf { set: self.owner.clone() }) {
                Place::Attached(gateway) => (gateway.clone(), true),
                _ => return vec![Decision::Undecided; listeners.len()],
            },
            _ => (self.owner.clone(), false),
        };
        let Some(leader) = view.get(&GroupOf { gateway }).leader().cloned() else {
            return vec![Decision::Undecided; listeners.len()];
        };
        let mut decisions = Vec::with_capacity(listeners.len());
        for listener in listeners.iter() {
            let losses = view.get(&Losses { leader: leader.clone(), port: listener.port, sets });
            let name = (self.owner.clone(), listener.name.shared());
            decisions.push(match losses.get(&name) {
                Some(loss) => Decision::Lost(*loss),
                None if !listener.refusals.is_empty() => Decision::Refused,
                None if !listener.shut.is_empty() => Decision::Shut,
                None => Decision::Accepted,
            });
        }
        decisions
    }
}

/// The listeners of a port that lost: those of Gateways, or those of ListenerSets, which are judged after all
/// Gateways' own. Only losers are named, so that a listener more or less disturbs nobody else.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Losses {
    pub(super) leader: ObjectKey,
    pub(super) port: u16,
    pub(super) sets: bool,
}

type LossesByListener = HashMap<(ObjectKey, Arc<str>), Loss, FixedState>;

impl Query for Losses {
    type Value = LossesByListener;

    fn dam(&self) -> Option<Dam> {
        self.sets.then_some(Dam::Losses)
    }

    fn compute(&self, view: &View<'_>) -> LossesByListener {
        let group = view.get(&GroupOf { gateway: self.leader.clone() });
        let group: &Group = &group;
        if group.leader() != Some(&self.leader) {
            return LossesByListener::default(); // a dam is asked even when its group has merged into another
        }
        let relation = |one: usize, other: usize| group.relation(one, other);
        let own = view.get(&Claims { leader: self.leader.clone() });
        let own = own.get(&self.port).map(Vec::as_slice).unwrap_or_default();
        let mut standing = Standing::new(&relation);
        let losses = standing.judge(own);
        if !self.sets {
            return by_listener(own, losses);
        }
        let sets = rivals(view, group, self.port, own);
        let losses = standing.judge(&sets);
        by_listener(&sets, losses)
    }
}

fn by_listener(claimants: &[Claimant], losses: Vec<(usize, Arc<str>, Loss)>) -> LossesByListener {
    let owner = |place: usize| claimants.get(place).map(|claimant| claimant.owner.clone());
    losses.into_iter().filter_map(|(place, name, loss)| Some(((owner(place)?, name), loss))).collect()
}

/// What a group's Gateways themselves claim: by port, in merged order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Claims {
    leader: ObjectKey,
}

impl Query for Claims {
    type Value = BTreeMap<u16, Vec<Claimant>>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let mut by_port = Self::Value::new();
        for (gateway, member) in
            view.get(&GroupOf { gateway: self.leader.clone() }).members.iter().enumerate()
        {
            for (port, entries) in candidates(view, &member.gateway) {
                by_port.entry(port).or_default().push(Claimant {
                    owner: member.gateway.clone(),
                    gateway,
                    entries,
                });
            }
        }
        by_port
    }
}
