//! Finds the listeners whose hostnames or certificate names overlap those of another listener on the same port. They get
//! the `OverlappingTLSConfig` condition.
//!
//! Listeners are compared within a *group*: the Gateways that share addresses or are merged, and their ListenerSets.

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

/// How a listener overlaps others of its port. `None` if it does not, or does not terminate TLS.
pub(crate) fn overlap(view: &View<'_>, owner: &ObjectKey, listener: &DeclaredListener) -> Option<Overlap> {
    // Only listeners that terminate TLS can overlap. For any other, this returns `None`.
    listener.tls.as_ref()?;

    // A listener that is not served has no entry here, and so overlaps nothing.
    let all_names = view.get(&TlsNamesOf { owner: owner.clone() });
    let names = all_names.iter().find(|names| *names.listener == *listener.name.as_str())?;
    let group_key = view.get(&GroupOf { gateway: parent_of(view, owner)? }).key().cloned()?;

    let overlapping = view.get(&Overlaps { group_key, port: listener.port });
    if overlapping.certificates.overlaps_any(&names.certificates) {
        Some(Overlap::Certificates)
    } else if overlapping.hostnames.overlaps_any(slice::from_ref(&names.hostname)) {
        Some(Overlap::Hostnames)
    } else {
        None
    }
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
        let owner = &self.owner;
        // A *rank* is an object's precedence among those that share a port. Only a served Gateway or an attached
        // ListenerSet has one, so an object without a rank has no listeners in use.
        if view.get(&RankOf { owner: owner.clone() }).is_none() {
            return Vec::new();
        }

        let listeners = view.get(&DeclaredListeners { owner: owner.clone() });
        let decisions = view.get(&Decisions { owner: owner.clone() });
        let mut names = Vec::with_capacity(listeners.len());
        for (index, (listener, decision)) in listeners.iter().zip(decisions.iter()).enumerate() {
            if listener.tls.is_none() || !decision.holds_port() {
                continue;
            }
            let tls = view.get(&ListenerTls { owner: owner.clone(), index });
            let certificates = tls.server.as_ref().map_or_default(|server| server.certificates.as_slice());
            names.push(TlsNames {
                listener: listener.name.shared(),
                port: listener.port,
                hostname: listener.hostname.clone(),
                certificates: certificates
                    .iter()
                    .flat_map(|certificate| certificate.names())
                    .cloned()
                    .collect(),
            });
        }
        names
    }
}

/// Two values of the same type for one port: one for its listeners' hostnames, and one for the names in their
/// certificates.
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
        // Each listener's names, with the change of their counts.
        let removed = old.map_or_default(Vec::as_slice).iter().map(|names| (names, -1));
        let added = new.map_or_default(Vec::as_slice).iter().map(|names| (names, 1));
        let changes = removed.chain(added);

        let ports: BTreeSet<u16> = changes.clone().map(|(names, _)| names.port).collect();
        for port in ports {
            let on_port = changes.clone().filter(|(names, _)| names.port == port);
            let ByNameKind { hostnames, certificates } = combined.entry(port).or_default();
            hostnames.count(on_port.clone().map(|(names, delta)| (slice::from_ref(&names.hostname), delta)));
            certificates.count(on_port.map(|(names, delta)| (names.certificates.as_slice(), delta)));

            // Every listener is counted under its hostname. So if no hostname is left, the port has no TLS listener left.
            if hostnames.is_empty() {
                combined.remove(&port);
            }
        }
    }
}

/// Query: the names at which a port's listeners overlap. It leaves out the counts, so that its result changes rarely.
/// For example, one more listener under a wildcard that already overlaps does not rerun other listeners' statuses.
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
        // The cache reruns a query that has a `barrier` as soon as its inputs change, even if nobody needs it any more. So
        // this may run after its group has merged into another, when `group_key` is no longer the key of any group.
        if group.key() != Some(&self.group_key) {
            return ByNameKind::default();
        }

        let names = view.get(&AggregateOf(AllNames { gateways: group.gateways() }));
        let Some(on_port) = names.combined.get(&self.port) else { return ByNameKind::default() };
        ByNameKind {
            hostnames: on_port.hostnames.overlapping.clone(),
            certificates: on_port.certificates.overlapping.clone(),
        }
    }
}
