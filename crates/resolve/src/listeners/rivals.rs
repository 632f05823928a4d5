//! Which ListenerSets have to be judged at a port. One whose hostnames nobody else claims, among protocols that can share
//! the port, neither loses nor makes anybody lose.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::{HostPattern, SharedMap};

use super::claim::{Protocol, can_share};
use super::declared::{Declared, DeclaredListeners};
use super::judgement::{Candidate, Claimant};
use crate::gateways::Group;
use crate::listener_sets::{Rank, RankOf};
use crate::memo::Query;
use crate::tally::{Tally, Total};
use crate::view::View;

/// What the listeners of an object claim, by port.
pub(super) fn candidates(view: &View<'_>, owner: &ObjectKey) -> BTreeMap<u16, Vec<Candidate>> {
    let mut by_port: BTreeMap<u16, Vec<Candidate>> = BTreeMap::new();
    for candidate in
        view.get(&DeclaredListeners { owner: owner.clone() }).iter().filter_map(Declared::candidate)
    {
        by_port.entry(candidate.claim.port).or_default().push(candidate);
    }
    by_port
}

/// The ListenerSets of a group that may conflict at a port, with each other or with these Gateways, in merged order.
pub(super) fn rivals(view: &View<'_>, group: &Group, port: u16, gateways: &[Claimant]) -> Vec<Claimant> {
    let bids = view.get(&Total(AllBids { gateways: group.gateways() }));
    let Some(bids) = bids.sum.get(&port) else { return Vec::new() };
    let claimants = bids.rivals(gateways).into_iter().filter_map(|bid| {
        let gateway = group.members.iter().position(|member| member.gateway == bid.rank.gateway)?;
        Some(Claimant { owner: bid.rank.seniority.key.clone(), gateway, entries: bid.entries.clone() })
    });
    claimants.collect()
}

/// What a ListenerSet claims at one port.
#[derive(PartialEq, Eq)]
struct Bid {
    rank: Arc<Rank>,
    entries: Vec<Candidate>,
}

/// What a ListenerSet claims, if it is attached.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct BidsOf {
    set: ObjectKey,
}

impl Query for BidsOf {
    type Value = Vec<Arc<Bid>>;

    fn compute(&self, view: &View<'_>) -> Vec<Arc<Bid>> {
        let rank = view.get(&RankOf { owner: self.set.clone() });
        let Some(rank) = rank.as_ref() else { return Vec::new() };
        let bid = |mut entries: Vec<Candidate>| {
            entries.shrink_to_fit();
            Arc::new(Bid { rank: Arc::clone(rank), entries })
        };
        candidates(view, &self.set).into_values().map(bid).collect()
    }
}

/// Bids, each once for every entry of it.
type ByEntry = SharedMap<(Arc<Rank>, Arc<str>), Arc<Bid>>;

/// The bids for a port.
#[derive(Clone, Default)]
struct Bids {
    by_host: SharedMap<HostPattern, ByEntry>,
    /// The hostnames that have several.
    contested: BTreeSet<HostPattern>,
    /// How many entries have each.
    protocols: BTreeMap<Protocol, isize>,
}

impl Bids {
    fn rivals(&self, gateways: &[Claimant]) -> Vec<&Arc<Bid>> {
        let own = || gateways.iter().flat_map(|gateway| &gateway.entries).map(|entry| &entry.claim);
        let protocols: BTreeSet<Protocol> =
            own().map(|claim| claim.protocol).chain(self.protocols.keys().copied()).collect();
        let mut found: Vec<&Arc<Bid>> = if protocols
            .iter()
            .all(|one| protocols.iter().all(|other| can_share(*one, *other)))
        {
            let hostnames = self.contested.iter().chain(own().map(|claim| &claim.hostname));
            hostnames.filter_map(|hostname| self.by_host.get(hostname)).flat_map(SharedMap::values).collect()
        } else {
            self.by_host.values().flat_map(SharedMap::values).collect()
        };
        found.sort_by_key(|bid| &bid.rank);
        found.dedup();
        found
    }

    fn count(&mut self, bid: &Arc<Bid>, Candidate { claim, name, .. }: &Candidate, comes: bool) {
        *self.protocols.entry(claim.protocol).or_default() += if comes { 1 } else { -1 };
        self.protocols.retain(|_, count| *count > 0);
        self.by_host.update(claim.hostname.clone(), |bids| {
            let mut bids = bids.cloned().unwrap_or_default();
            bids.update((Arc::clone(&bid.rank), Arc::clone(name)), |_| comes.then(|| Arc::clone(bid)));
            match bids.len() {
                0 | 1 => self.contested.remove(&claim.hostname),
                _ => self.contested.insert(claim.hostname.clone()),
            };
            (!bids.is_empty()).then_some(bids)
        });
    }
}

/// The bids of the ListenerSets of some Gateways, by port.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct AllBids {
    gateways: Arc<[ObjectKey]>,
}

impl Tally for AllBids {
    type Part = BidsOf;
    type Sum = BTreeMap<u16, Bids>;

    fn parents(&self) -> &[ObjectKey] {
        &self.gateways
    }

    fn part(set: ObjectKey) -> BidsOf {
        BidsOf { set }
    }

    fn object(part: &BidsOf) -> &ObjectKey {
        &part.set
    }

    fn exchange(&self, sum: &mut Self::Sum, old: Option<&Vec<Arc<Bid>>>, new: Option<&Vec<Arc<Bid>>>) {
        for (bids, comes) in [(old, false), (new, true)] {
            for (bid, entry) in
                bids.into_iter().flatten().flat_map(|bid| std::iter::repeat(bid).zip(&bid.entries))
            {
                let here = sum.entry(entry.claim.port).or_default();
                here.count(bid, entry, comes);
                if here.protocols.is_empty() {
                    sum.remove(&entry.claim.port);
                }
            }
        }
    }
}
