//! Which listeners of a group of Gateways overlap others in TLS names.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;
use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::HostPattern;

use super::decisions::Decisions;
use super::declared::{DeclaredListener, DeclaredListeners, parent_of};
use super::overlap::{NameCounts, Overlap, OverlappingNames};
use crate::aggregate::{Aggregate, Total};
use crate::certificates::ListenerTls;
use crate::gateways::GroupOf;
use crate::listener_sets::RankOf;
use crate::memo::{Barrier, Query};
use crate::view::View;

/// How a listener overlaps others of its port, if it does.
pub(super) fn overlap(view: &View<'_>, owner: &ObjectKey, listener: &DeclaredListener) -> Option<Overlap> {
    listener.tls.as_ref()?;
    let names = view.get(&TlsNamesOf { owner: owner.clone() });
    let names = names.iter().find(|names| *names.listener == *listener.name.as_str())?;
    let leader = view.get(&GroupOf { gateway: parent_of(view, owner)? }).leader().cloned()?;
    let overlapping = view.get(&Overlaps { leader, port: listener.port });
    let by_hostname =
        || overlapping.hostnames.overlaps_any(slice::from_ref(&names.hostname)).then_some(Overlap::Hostnames);
    overlapping
        .certificates
        .overlaps_any(&names.certificates)
        .then_some(Overlap::Certificates)
        .or_else(by_hostname)
}

/// The hostname and certificate names of an accepted listener that terminates TLS.
#[derive(PartialEq, Eq)]
struct TlsNames {
    listener: Arc<str>,
    port: u16,
    hostname: HostPattern,
    certificates: Vec<HostPattern>,
}

/// The TLS names of the listeners of a served Gateway or attached ListenerSet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct TlsNamesOf {
    owner: ObjectKey,
}

impl Query for TlsNamesOf {
    type Value = Vec<TlsNames>;

    fn compute(&self, view: &View<'_>) -> Vec<TlsNames> {
        let owner = || self.owner.clone();
        if view.get(&RankOf { owner: owner() }).is_none() {
            return Vec::new();
        }
        let listeners = view.get(&DeclaredListeners { owner: owner() });
        let decisions = view.get(&Decisions { owner: owner() });
        let mut names = Vec::with_capacity(listeners.len());
        for (index, (listener, decision)) in listeners.iter().zip(decisions.iter()).enumerate() {
            if listener.tls.is_some() && decision.holds_port() {
                let tls = view.get(&ListenerTls { owner: owner(), index });
                let certificates = tls.server.iter().flat_map(|server| server.certificates.iter());
                names.push(TlsNames {
                    listener: listener.name.shared(),
                    port: listener.port,
                    hostname: listener.hostname.clone(),
                    certificates: certificates.flat_map(|one| one.names().iter().cloned()).collect(),
                });
            }
        }
        names
    }
}

/// One value for a port's hostnames and one for the names in its certificates.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct ByNameKind<T> {
    hostnames: T,
    certificates: T,
}

/// The TLS names of some Gateways and their ListenerSets, by port.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct AllNames {
    gateways: Arc<[ObjectKey]>,
}

impl Aggregate for AllNames {
    type Part = TlsNamesOf;
    type Sum = BTreeMap<u16, ByNameKind<NameCounts>>;

    const WITH_PARENTS: bool = true;

    fn parents(&self) -> &[ObjectKey] {
        &self.gateways
    }

    fn part(owner: ObjectKey) -> TlsNamesOf {
        TlsNamesOf { owner }
    }

    fn object(part: &TlsNamesOf) -> &ObjectKey {
        &part.owner
    }

    fn replace(&self, sum: &mut Self::Sum, old: Option<&Vec<TlsNames>>, new: Option<&Vec<TlsNames>>) {
        let removed = old.into_iter().flatten().map(|names| (names, -1));
        let all = removed.chain(new.into_iter().flatten().map(|names| (names, 1)));
        for port in all.clone().map(|(names, _)| names.port).collect::<BTreeSet<u16>>() {
            let on_port = || all.clone().filter(|(names, _)| names.port == port);
            let ByNameKind { hostnames, certificates } = sum.entry(port).or_default();
            hostnames.count(on_port().map(|(names, delta)| (slice::from_ref(&names.hostname), delta)));
            certificates.count(on_port().map(|(names, delta)| (names.certificates.as_slice(), delta)));
            if hostnames.is_empty() {
                sum.remove(&port);
            }
        }
    }
}

/// The names at which a port's listeners overlap. Adding a listener under a wildcard that already overlaps
/// invalidates nothing else.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Overlaps {
    pub(super) leader: ObjectKey,
    pub(super) port: u16,
}

impl Query for Overlaps {
    type Value = ByNameKind<OverlappingNames>;

    fn barrier(&self) -> Option<Barrier> {
        Some(Barrier::Overlaps)
    }

    fn compute(&self, view: &View<'_>) -> ByNameKind<OverlappingNames> {
        let group = view.get(&GroupOf { gateway: self.leader.clone() });
        // A barrier runs even after its group has merged into another.
        let is_leader = group.leader() == Some(&self.leader);
        let names = is_leader.then(|| view.get(&Total(AllNames { gateways: group.gateways() })));
        let on_port = names.and_then(|names| names.sum.get(&self.port).cloned()).unwrap_or_default();
        ByNameKind {
            hostnames: on_port.hostnames.overlapping,
            certificates: on_port.certificates.overlapping,
        }
    }
}
