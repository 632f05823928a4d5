//! Which listeners of a group of Gateways overlap others in TLS names.
//!
//! This decides the `OverlappingTLSConfig` condition. A group is the Gateways that share addresses or are merged.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;
use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::HostPattern;

use super::name_counts::{NameCounts, Overlap, OverlappingNames};
use super::tls::ListenerTls;
use crate::attachment::gateways::{GroupOf, parent_of};
use crate::attachment::listener_acceptance::{Decisions, RankOf};
use crate::attachment::listeners::{DeclaredListener, DeclaredListeners};
use crate::base::aggregate::{Aggregate, AggregateOf};
use crate::base::memo::{Barrier, Query};
use crate::base::view::View;

/// How a listener overlaps others of its port, if it does.
pub(crate) fn overlap(view: &View<'_>, owner: &ObjectKey, listener: &DeclaredListener) -> Option<Overlap> {
    listener.tls.as_ref()?;
    let names = view.get(&TlsNamesOf { owner: owner.clone() });
    let names = names.iter().find(|names| *names.listener == *listener.name.as_str())?;
    let group_key = view.get(&GroupOf { gateway: parent_of(view, owner)? }).key().cloned()?;
    let overlapping = view.get(&Overlaps { group_key, port: listener.port });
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

/// Query: the TLS names of the listeners of a served Gateway or attached ListenerSet.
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
    type Combined = BTreeMap<u16, ByNameKind<NameCounts>>;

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

    fn replace(
        &self,
        combined: &mut Self::Combined,
        old: Option<&Vec<TlsNames>>,
        new: Option<&Vec<TlsNames>>,
    ) {
        let removed = old.into_iter().flatten().map(|names| (names, -1));
        let all = removed.chain(new.into_iter().flatten().map(|names| (names, 1)));
        for port in all.clone().map(|(names, _)| names.port).collect::<BTreeSet<u16>>() {
            let on_port = || all.clone().filter(|(names, _)| names.port == port);
            let ByNameKind { hostnames, certificates } = combined.entry(port).or_default();
            hostnames.count(on_port().map(|(names, delta)| (slice::from_ref(&names.hostname), delta)));
            certificates.count(on_port().map(|(names, delta)| (names.certificates.as_slice(), delta)));
            if hostnames.is_empty() {
                combined.remove(&port);
            }
        }
    }
}

/// Query: the names at which a port's listeners overlap. Adding a listener under a wildcard that already overlaps
/// invalidates nothing else.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Overlaps {
    pub(super) group_key: ObjectKey,
    pub(super) port: u16,
}

impl Query for Overlaps {
    type Value = ByNameKind<OverlappingNames>;

    fn barrier(&self) -> Option<Barrier> {
        Some(Barrier::Overlaps)
    }

    fn compute(&self, view: &View<'_>) -> ByNameKind<OverlappingNames> {
        let group = view.get(&GroupOf { gateway: self.group_key.clone() });
        // Barrier queries are refreshed even after their group has merged into another, which changes its key.
        let is_current_key = group.key() == Some(&self.group_key);
        let names = is_current_key.then(|| view.get(&AggregateOf(AllNames { gateways: group.gateways() })));
        let on_port = names.and_then(|names| names.combined.get(&self.port).cloned()).unwrap_or_default();
        ByNameKind {
            hostnames: on_port.hostnames.overlapping,
            certificates: on_port.certificates.overlapping,
        }
    }
}
