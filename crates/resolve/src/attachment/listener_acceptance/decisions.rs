//! Which listeners of an object are accepted.
//!
//! Conflicts are decided per port within a *group*: the Gateways that share addresses or are merged. `group_key` is
//! the key of its oldest Gateway.

use std::collections::BTreeMap;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use portcullis_api::{Kind, ObjectKey};

use super::conflicts::{AcceptedListeners, Claimant, Loss};
use super::contenders::{candidates, contenders};
use super::listener_sets::{SetAttachment, SetAttachmentOf};
use crate::attachment::gateways::{Group, GroupOf, is_eligible};
use crate::attachment::listeners::DeclaredListeners;
use crate::base::memo::{Barrier, Query};
use crate::base::view::View;

/// Whether a listener is accepted, judging by the configuration alone. The proxy may still fail to bind its port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Decision {
    Accepted,
    /// The listener lost a conflict with another one.
    Lost(Loss),
    /// The listener has an error in a security setting, so it serves nothing. It keeps its port and hostname, so that a
    /// broader listener does not serve its clients without that setting.
    ///
    /// Every handshake fails if its minimum TLS version cannot be enforced, or it has no usable client CA. Every request
    /// fails if a filter cannot be run.
    FailClosed,
    /// The listener's own spec is invalid.
    Rejected,
    /// The listener was not evaluated, because its ListenerSet is not attached.
    Undecided,
}

/// Query: the decisions about the listeners of a Gateway or ListenerSet, in their order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Decisions {
    pub(crate) owner: ObjectKey,
}

impl Decision {
    /// Whether the listener holds its port and hostname against other listeners.
    pub(crate) fn holds_port(self) -> bool {
        matches!(self, Decision::Accepted | Decision::FailClosed)
    }
}

impl Query for Decisions {
    type Value = Vec<Decision>;

    fn compute(&self, view: &View<'_>) -> Vec<Decision> {
        let listeners = view.get(&DeclaredListeners { owner: self.owner.clone() });
        let for_listener_sets = self.owner.kind == Kind::ListenerSet;
        let gateway = if for_listener_sets {
            match &*view.get(&SetAttachmentOf { set: self.owner.clone() }) {
                SetAttachment::Attached(gateway) => gateway.clone(),
                _ => return vec![Decision::Undecided; listeners.len()],
            }
        } else {
            self.owner.clone()
        };
        let Some(group_key) = view.get(&GroupOf { gateway }).key().cloned() else {
            return vec![Decision::Undecided; listeners.len()];
        };

        let mut decisions = Vec::with_capacity(listeners.len());
        for listener in listeners.iter() {
            let losses =
                view.get(&Losses { group_key: group_key.clone(), port: listener.port, for_listener_sets });
            let listener_key = (self.owner.clone(), listener.name.shared());
            decisions.push(match losses.get(&listener_key) {
                Some(loss) => Decision::Lost(*loss),
                None if !listener.errors.is_empty() => Decision::Rejected,
                None if !listener.fail_closed.is_empty() => Decision::FailClosed,
                None => Decision::Accepted,
            });
        }
        decisions
    }
}

/// Query: the listeners that lost a conflict on a port. If `for_listener_sets` is true, these are listeners of
/// ListenerSets, which rank after all Gateways. If it is false, they are the Gateways' own listeners.
///
/// Only losers are listed. So adding or removing a listener without conflicts leaves the result unchanged, and no
/// decision about another listener has to be computed again.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Losses {
    pub(crate) group_key: ObjectKey,
    pub(crate) port: u16,
    pub(crate) for_listener_sets: bool,
}

/// Keyed by the listener's Gateway or ListenerSet and the listener's name.
type LossesByListener = HashMap<(ObjectKey, Arc<str>), Loss, FixedState>;

impl Query for Losses {
    type Value = LossesByListener;

    /// Thousands of ListenerSets may read this result. As a barrier, it is recomputed at once after a change, and its
    /// readers are invalidated only if it differs.
    fn barrier(&self) -> Option<Barrier> {
        self.for_listener_sets.then_some(Barrier::Losses)
    }

    fn compute(&self, view: &View<'_>) -> LossesByListener {
        let group = view.get(&GroupOf { gateway: self.group_key.clone() });
        let group: &Group = &group;
        if group.key() != Some(&self.group_key) {
            // This key no longer identifies a group, for example because its group has merged into another. Nobody needs the
            // result, but a barrier query is recomputed even then.
            return LossesByListener::default();
        }

        // Whether the Gateways at two indices of `group.members` are merged, share an address, or are unrelated.
        let gateway_relation = |index: usize, other_index: usize| group.relation(index, other_index);
        let gateway_claims = view.get(&GatewayClaimsOf { group_key: self.group_key.clone() });
        let gateway_claims = gateway_claims.get(&self.port).map_or_default(Vec::as_slice);
        let mut accepted = AcceptedListeners::new(&gateway_relation);
        // Evaluate the Gateways' own listeners even if only the ListenerSets' losses are wanted. That fills `accepted` with the
        // listeners to which a set can lose.
        let losses = accepted.evaluate(gateway_claims);
        if !self.for_listener_sets {
            return by_listener(gateway_claims, losses);
        }

        let sets = contenders(view, group, self.port, gateway_claims);
        let losses = accepted.evaluate(&sets);
        by_listener(&sets, losses)
    }
}

/// Indexes `losses`, which refer to `claimants` by position, by the listener's owner and name.
fn by_listener(claimants: &[Claimant], losses: Vec<(usize, Arc<str>, Loss)>) -> LossesByListener {
    let mut by_listener = LossesByListener::default();
    for (index, name, loss) in losses {
        if let Some(claimant) = claimants.get(index) {
            by_listener.insert((claimant.owner.clone(), name), loss);
        }
    }
    by_listener
}

/// Query: the claims of a group's Gateways, without ListenerSets, by port and in order of precedence.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct GatewayClaimsOf {
    group_key: ObjectKey,
}

impl Query for GatewayClaimsOf {
    type Value = BTreeMap<u16, Vec<Claimant>>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let mut by_port = Self::Value::new();
        let group = view.get(&GroupOf { gateway: self.group_key.clone() });
        for (gateway_index, member) in group.members.iter().enumerate() {
            for (port, entries) in candidates(view, &member.gateway) {
                by_port.entry(port).or_default().push(Claimant {
                    owner: member.gateway.clone(),
                    gateway_index,
                    entries,
                });
            }
        }
        by_port
    }
}

/// Query: whether a Gateway is served, provided that it gets an address. That requires valid settings (`is_eligible`), and
/// at least one accepted listener of its own. Only then can ListenerSets attach to it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct IsServed {
    pub(crate) gateway: ObjectKey,
}

impl Query for IsServed {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        is_eligible(view, &self.gateway)
            && view.get(&Decisions { owner: self.gateway.clone() }).contains(&Decision::Accepted)
    }
}
