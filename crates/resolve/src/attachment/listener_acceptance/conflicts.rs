//! Resolves conflicts between listeners that share addresses and a port.
//!
//! A *group* is a set of Gateways that share addresses or are merged. A listener's *claim* is its port, protocol and
//! hostname.

use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use portcullis_api::ObjectKey;
use portcullis_model::HostPattern;

use crate::attachment::gateways::Relation;
use crate::attachment::listeners::{Candidate, Claim, Conflict, conflict};
use crate::base::protocol::Protocol;

/// A Gateway's index in its group, oldest first.
pub(crate) type GatewayIndex = usize;

/// A Gateway or ListenerSet with its listeners on one port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Claimant {
    pub(crate) owner: ObjectKey,
    pub(crate) gateway_index: GatewayIndex,
    /// The object's listeners on the port.
    pub(crate) entries: Vec<Candidate>,
}

/// Why a listener lost its port or hostname.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Loss {
    /// The listener conflicts with one of the same Gateway, of a merged Gateway, or of one of their ListenerSets.
    Conflict(Conflict),
    /// An older Gateway on the same address has a conflicting listener. If several do, this is the oldest.
    PortTakenByOlderGateway(GatewayIndex),
}

/// The listeners that lost, each as its claimant's index, its name and the reason.
pub(crate) type Losses = Vec<(usize, Arc<str>, Loss)>;

/// The conflicts of one listener with the accepted ones.
#[derive(Default)]
struct FoundConflicts {
    /// The most severe conflict with a listener of its own Gateway, or of a merged one.
    within_gateway: Option<Conflict>,
    /// The oldest other Gateway that has a conflicting listener on the same address.
    oldest_other_gateway: Option<GatewayIndex>,
}

impl FoundConflicts {
    /// Records a conflict with a listener of the Gateway `holder`, which has this `relation` to the listener's own Gateway.
    fn add(&mut self, conflict: Conflict, holder: GatewayIndex, relation: Relation) {
        match relation {
            Relation::Merged => self.within_gateway = self.within_gateway.max(Some(conflict)),
            Relation::SharedAddress => {
                if self.oldest_other_gateway.is_none_or(|oldest| holder < oldest) {
                    self.oldest_other_gateway = Some(holder);
                }
            }
            Relation::Unrelated => {}
        }
    }
}

/// The listeners accepted so far, indexed for conflict lookup.
pub(crate) struct AcceptedListeners<'a> {
    /// How two Gateways are related.
    relation: &'a dyn Fn(GatewayIndex, GatewayIndex) -> Relation,
    /// A hostname that no listener can have. If a claim conflicts with one that has this hostname, the cause can only be
    /// the protocols.
    unused_hostname: HostPattern,
    /// The protocol and Gateway of the accepted listeners, by hostname.
    by_host: HashMap<HostPattern, Vec<(Protocol, GatewayIndex)>, FixedState>,
    /// The Gateways that have an accepted listener of each protocol.
    by_protocol: HashMap<Protocol, Vec<GatewayIndex>, FixedState>,
}

impl<'a> AcceptedListeners<'a> {
    pub(crate) fn new(relation: &'a dyn Fn(GatewayIndex, GatewayIndex) -> Relation) -> AcceptedListeners<'a> {
        let unused_hostname = HostPattern::parse("*.*"); // not a valid hostname in any spec
        AcceptedListeners {
            relation,
            unused_hostname,
            by_host: HashMap::default(),
            by_protocol: HashMap::default(),
        }
    }

    /// Records an accepted listener of a Gateway.
    fn add(&mut self, claim: &Claim, gateway_index: GatewayIndex) {
        self.by_host.entry(claim.hostname.clone()).or_default().push((claim.protocol, gateway_index));
        let gateways = self.by_protocol.entry(claim.protocol).or_default();
        if !gateways.contains(&gateway_index) {
            gateways.push(gateway_index);
        }
    }

    /// Why a claim of the Gateway at `gateway_index` loses to the accepted listeners, if it does. A conflict within its own
    /// Gateway takes precedence over one with an older Gateway.
    fn loss(&self, claim: &Claim, gateway_index: GatewayIndex) -> Option<Loss> {
        let mut conflicts = FoundConflicts::default();

        // The listeners with the same hostname.
        if let Some(holders) = self.by_host.get(&claim.hostname) {
            for &(protocol, holder) in holders {
                if let Some(conflict) = conflict(claim, &Claim { protocol, ..claim.clone() }) {
                    conflicts.add(conflict, holder, self.relation_between(gateway_index, holder));
                }
            }
        }

        // The listeners whose protocol conflicts whatever their hostname is.
        for (&protocol, holders) in &self.by_protocol {
            let other_host = Claim { port: claim.port, protocol, hostname: self.unused_hostname.clone() };
            let Some(conflict) = conflict(claim, &other_host) else { continue };
            for &holder in holders {
                conflicts.add(conflict, holder, self.relation_between(gateway_index, holder));
            }
        }

        match conflicts.within_gateway {
            Some(conflict) => Some(Loss::Conflict(conflict)),
            None => conflicts.oldest_other_gateway.map(Loss::PortTakenByOlderGateway),
        }
    }

    /// How two Gateways are related. A Gateway counts as merged with itself.
    fn relation_between(&self, one: GatewayIndex, other: GatewayIndex) -> Relation {
        if one == other { Relation::Merged } else { (self.relation)(one, other) }
    }

    /// Decides the conflicts of `claimants`, which must be in order of precedence, and returns the listeners that lose.
    ///
    /// Between two objects, the listener of the earlier one wins. Within one object, all conflicting listeners lose. The
    /// listeners that neither lose nor are invalid are added to the accepted ones, which later calls check against too.
    ///
    /// Source: GEP-1713 (precedence between objects), `Gateway.spec.listeners` "Handling indistinct
    /// Listeners" (no winner inside an object).
    pub(crate) fn evaluate(&mut self, claimants: &[Claimant]) -> Losses {
        let mut losses = Losses::new();
        for (claimant_index, claimant) in claimants.iter().enumerate() {
            // First check the object's listeners against those of the earlier objects.
            let mut remaining: Vec<&Candidate> = Vec::new();
            for entry in &claimant.entries {
                match self.loss(&entry.claim, claimant.gateway_index) {
                    Some(loss) => losses.push((claimant_index, Arc::clone(&entry.name), loss)),
                    // An invalid listener is never served, so it must not make another listener lose.
                    None if entry.rejected => {}
                    None => remaining.push(entry),
                }
            }

            // Then check the remaining listeners against each other.
            for (index, entry) in remaining.iter().enumerate() {
                let others = remaining.iter().enumerate().filter(|(other, _)| *other != index);
                let conflicts = others.filter_map(|(_, other)| conflict(&entry.claim, &other.claim));
                match conflicts.max() {
                    Some(most_severe) => {
                        losses.push((claimant_index, Arc::clone(&entry.name), Loss::Conflict(most_severe)));
                    }
                    None => self.add(&entry.claim, claimant.gateway_index),
                }
            }
        }
        losses
    }
}

#[cfg(test)]
mod tests {
    use portcullis_api::Kind;
    use proptest::prelude::*;

    use super::*;

    /// The reference implementation: compares all pairs with the plain rule.
    fn oracle(claimants: &[Claimant], relation: &dyn Fn(GatewayIndex, GatewayIndex) -> Relation) -> Losses {
        let mut accepted: Vec<(Claim, GatewayIndex)> = Vec::new();
        let mut losses = Losses::new();
        for (claimant_index, claimant) in claimants.iter().enumerate() {
            let mut remaining = Vec::new();
            for entry in &claimant.entries {
                let conflict_with =
                    |holder: &(Claim, GatewayIndex)| conflict(&entry.claim, &holder.0).map(|c| (c, holder.1));
                let conflicts: Vec<_> = accepted.iter().filter_map(conflict_with).collect();
                let own_conflict = conflicts
                    .iter()
                    .filter(|(_, gateway_index)| {
                        relation(claimant.gateway_index, *gateway_index) == Relation::Merged
                    })
                    .map(|(found, _)| *found)
                    .max();
                let older_gateway =
                    conflicts.iter().map(|(_, gateway_index)| *gateway_index).filter(|gateway_index| {
                        relation(claimant.gateway_index, *gateway_index) == Relation::SharedAddress
                    });
                match own_conflict
                    .map(Loss::Conflict)
                    .or(older_gateway.min().map(Loss::PortTakenByOlderGateway))
                {
                    Some(loss) => losses.push((claimant_index, Arc::clone(&entry.name), loss)),
                    None if !entry.rejected => remaining.push(entry),
                    None => {}
                }
            }
            for entry in &remaining {
                let others = remaining.iter().filter(|other| other.name != entry.name);
                match others.filter_map(|other| conflict(&entry.claim, &other.claim)).max() {
                    Some(found) => {
                        losses.push((claimant_index, Arc::clone(&entry.name), Loss::Conflict(found)));
                    }
                    None => accepted.push((entry.claim.clone(), claimant.gateway_index)),
                }
            }
        }
        losses
    }

    /// A claimant's Gateway and its listeners: protocol, hostname and whether it is rejected.
    type GeneratedClaimant = (GatewayIndex, Vec<(Protocol, &'static str, bool)>);

    fn claimants() -> impl Strategy<Value = Vec<Claimant>> {
        use Protocol::{Http, Http3, Https, Tcp, Tls, Udp};
        let protocol = prop::sample::select(vec![Http, Https, Tls, Tcp, Udp, Http3]);
        let hostname = prop::sample::select(vec!["", "a.test", "*.test"]);
        let candidate = (protocol, hostname, prop::bool::weighted(0.2));
        let claimant = (0_usize..4, prop::collection::vec(candidate, 1..4));
        prop::collection::vec(claimant, 0..6).prop_map(|list| {
            let claimant =
                |(claimant_index, (gateway_index, entries)): (usize, GeneratedClaimant)| Claimant {
                    owner: ObjectKey::new(Kind::ListenerSet, "default", format!("s{claimant_index}")),
                    gateway_index,
                    entries: entries
                        .into_iter()
                        .enumerate()
                        .map(|(index, (protocol, hostname, rejected))| {
                            let pattern = HostPattern::parse(hostname);
                            let hostname = if protocol.has_hostname() { pattern } else { HostPattern::Any };
                            let name = format!("l{index}").into();
                            Candidate { name, claim: Claim { port: 443, protocol, hostname }, rejected }
                        })
                        .collect(),
                };
            list.into_iter().enumerate().map(claimant).collect()
        })
    }

    proptest! {
        /// The index finds what comparing all pairs finds. Gateways 0 and 1 share an address, 1 and 3 are merged,
        /// and 2 is unrelated.
        #[test]
        fn agrees_with_comparing_all_pairs(claimants in claimants()) {
            let relation = |one: usize, other: usize| match (one.min(other), one.max(other)) {
                (one, other) if one == other => Relation::Merged,
                (1, 3) => Relation::Merged,
                (0, 1 | 3) => Relation::SharedAddress,
                _ => Relation::Unrelated,
            };
            prop_assert_eq!(AcceptedListeners::new(&relation).evaluate(&claimants), oracle(&claimants, &relation));
        }
    }
}
