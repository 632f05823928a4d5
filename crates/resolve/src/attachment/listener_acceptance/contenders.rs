//! Finds the ListenerSets that need a conflict check on a port.
//!
//! A Gateway may have thousands of ListenerSets, and checking them all after every edit would be slow. A set can be
//! skipped if no other listener claims its hostnames, and all protocols on the port can share that port.
//!
//! The types, from smallest to largest:
//!
//! - `Claim`: the port, protocol and hostname of one listener.
//! - `Candidate`: one listener, with its name and its `Claim`. Fields named `entries` are lists of these.
//! - `PortClaim`: all candidates of one ListenerSet on one port, as stored in the index `PortClaims`.
//! - `Claimant`: the same for a Gateway or a ListenerSet, in the form that the conflict check takes.
//!
//! A *contender* is a ListenerSet that cannot be skipped. The index is updated one set at a time.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::{HostPattern, SharedMap};

use super::conflicts::Claimant;
use super::listener_sets::{Rank, RankOf};
use crate::attachment::gateways::Group;
use crate::attachment::listeners::{Candidate, DeclaredListener, DeclaredListeners, can_share};
use crate::base::aggregate::{Aggregate, AggregateOf};
use crate::base::memo::Query;
use crate::base::protocol::Protocol;
use crate::base::view::View;

/// The listeners of an object, by port.
pub(super) fn candidates(view: &View<'_>, owner: &ObjectKey) -> BTreeMap<u16, Vec<Candidate>> {
    let mut by_port: BTreeMap<u16, Vec<Candidate>> = BTreeMap::new();
    let listeners = view.get(&DeclaredListeners { owner: owner.clone() });
    for candidate in listeners.iter().filter_map(DeclaredListener::candidate) {
        by_port.entry(candidate.claim.port).or_default().push(candidate);
    }
    by_port
}

/// The ListenerSets that may have a conflict on a port, in order of precedence. `group` holds the Gateways that share the
/// port's addresses, and `gateways` holds their own listeners on the port.
pub(super) fn contenders(view: &View<'_>, group: &Group, port: u16, gateways: &[Claimant]) -> Vec<Claimant> {
    let port_claims = view.get(&AggregateOf(AllPortClaims { gateways: group.gateways() }));
    let Some(port_claims) = port_claims.combined.get(&port) else { return Vec::new() };

    let contenders = port_claims.contenders(gateways);
    let mut claimants = Vec::with_capacity(contenders.len());
    for port_claim in contenders {
        let PortClaim { rank, entries } = &**port_claim;
        let Some(gateway_index) = group.members.iter().position(|member| member.gateway == rank.gateway)
        else {
            continue;
        };
        claimants.push(Claimant {
            owner: rank.creation_order.key.clone(),
            gateway_index,
            entries: entries.clone(),
        });
    }
    claimants
}

/// A ListenerSet's listeners on one port.
#[derive(PartialEq, Eq)]
struct PortClaim {
    /// Identifies the set and its Gateway, and orders sets by precedence.
    rank: Arc<Rank>,
    entries: Vec<Candidate>,
}

/// Query: a ListenerSet's claims, if it is attached.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PortClaimsOf {
    set: ObjectKey,
}

impl Query for PortClaimsOf {
    type Value = Vec<Arc<PortClaim>>;

    fn compute(&self, view: &View<'_>) -> Vec<Arc<PortClaim>> {
        let rank = view.get(&RankOf { owner: self.set.clone() });
        let Some(rank) = rank.as_ref() else { return Vec::new() };
        let port_claim = |mut entries: Vec<Candidate>| {
            // Save memory: this list stays in the index, and there may be thousands of sets.
            entries.shrink_to_fit();
            Arc::new(PortClaim { rank: Arc::clone(rank), entries })
        };
        candidates(view, &self.set).into_values().map(port_claim).collect()
    }
}

/// The listeners that claim one hostname. The key is the rank of a listener's ListenerSet and the listener's name.
/// The value is that set's whole `PortClaim`.
type ListenersOfHost = SharedMap<(Arc<Rank>, Arc<str>), Arc<PortClaim>>;

/// All ListenerSets' claims on a port.
#[derive(Clone, Default)]
struct PortClaims {
    by_host: SharedMap<HostPattern, ListenersOfHost>,
    /// The hostnames claimed by more than one listener.
    contested: BTreeSet<HostPattern>,
    /// The number of listeners of each protocol.
    protocols: BTreeMap<Protocol, isize>,
}

impl PortClaims {
    /// The sets that may have a conflict, in order of precedence.
    ///
    /// If all protocols on the port can share that port, only listeners with equal hostnames conflict. Then a set is
    /// included only if another listener, of a set or of one of the `gateways`, has one of its hostnames. If two of the
    /// protocols cannot share the port, all sets are included.
    fn contenders(&self, gateways: &[Claimant]) -> Vec<&Arc<PortClaim>> {
        let gateway_claims =
            || gateways.iter().flat_map(|gateway| &gateway.entries).map(|entry| &entry.claim);
        let protocols: BTreeSet<Protocol> =
            gateway_claims().map(|claim| claim.protocol).chain(self.protocols.keys().copied()).collect();
        let can_all_share = protocols.iter().all(|one| protocols.iter().all(|other| can_share(*one, *other)));

        let mut contenders: Vec<&Arc<PortClaim>> = if can_all_share {
            let hostnames = self.contested.iter().chain(gateway_claims().map(|claim| &claim.hostname));
            hostnames.filter_map(|hostname| self.by_host.get(hostname)).flat_map(SharedMap::values).collect()
        } else {
            self.by_host.values().flat_map(SharedMap::values).collect()
        };
        contenders.sort_by_key(|port_claim| &port_claim.rank);
        contenders.dedup();
        contenders
    }

    /// Adds one listener of a claim to the indexes, or removes it.
    fn apply(
        &mut self,
        change: Change,
        port_claim: &Arc<PortClaim>,
        Candidate { claim, name, .. }: &Candidate,
    ) {
        *self.protocols.entry(claim.protocol).or_default() += match change {
            Change::Add => 1,
            Change::Remove => -1,
        };
        self.protocols.retain(|_, count| *count > 0);

        // In both maps, an update that returns `None` removes the entry.
        self.by_host.update(claim.hostname.clone(), |listeners| {
            let mut listeners = listeners.cloned().unwrap_or_default();
            let key = (Arc::clone(&port_claim.rank), Arc::clone(name));
            listeners.update(key, |_| match change {
                Change::Add => Some(Arc::clone(port_claim)),
                Change::Remove => None,
            });

            if listeners.len() > 1 {
                self.contested.insert(claim.hostname.clone());
            } else {
                self.contested.remove(&claim.hostname);
            }
            if listeners.is_empty() { None } else { Some(listeners) }
        });
    }
}

#[derive(Clone, Copy)]
enum Change {
    Add,
    Remove,
}

/// Adds the claims of one ListenerSet to the indexes of their ports, or removes them. A port without claims is dropped.
fn apply_claims(by_port: &mut BTreeMap<u16, PortClaims>, change: Change, port_claims: &[Arc<PortClaim>]) {
    for port_claim in port_claims {
        for entry in &port_claim.entries {
            let on_port = by_port.entry(entry.claim.port).or_default();
            on_port.apply(change, port_claim, entry);
            if on_port.protocols.is_empty() {
                by_port.remove(&entry.claim.port);
            }
        }
    }
}

/// The index of the claims of these Gateways' ListenerSets, by port. As an `Aggregate`, it is updated in place: when one
/// set changes, `replace` removes that set's old claims and adds its new ones.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct AllPortClaims {
    gateways: Arc<[ObjectKey]>,
}

impl Aggregate for AllPortClaims {
    type Part = PortClaimsOf;
    type Combined = BTreeMap<u16, PortClaims>;

    fn parents(&self) -> &[ObjectKey] {
        &self.gateways
    }

    fn part(set: ObjectKey) -> PortClaimsOf {
        PortClaimsOf { set }
    }

    fn object(part: &PortClaimsOf) -> &ObjectKey {
        &part.set
    }

    fn replace(
        &self,
        combined: &mut Self::Combined,
        old: Option<&Vec<Arc<PortClaim>>>,
        new: Option<&Vec<Arc<PortClaim>>>,
    ) {
        if let Some(old) = old {
            apply_claims(combined, Change::Remove, old);
        }
        if let Some(new) = new {
            apply_claims(combined, Change::Add, new);
        }
    }
}
