//! [`KindState`]: what we know about the objects of a kind, and what follows from it.
//!
//! | decision | needs |
//! |---|---|
//! | The initial sync completes | Every kind is known, or [left out](WatchCache::is_left_out) |
//! | A namespace enters the scope | The same in that namespace |
//! | A new or widened route is delivered | The protecting kinds are known |
//! | A missing reference is reported | Its kind is known |
//! | Objects are removed | A watch event, a complete list, or [`KindState::Absent`] |

use super::WatchCache;
use super::kinds::served;
use crate::freshness::ClusterView;
use crate::kinds::{is_dispensable, is_needed_at_start, is_used_by_reference};
use crate::limits::{MAX_DENIAL_AT_START, MAX_FAILURE_AT_START, UNSERVED_GRACE};
use crate::message::{Availability, ReadError, WatchKey};
use portcullis_api::Kind;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::Instant;

/// What we know about the objects of a kind, in the cluster or in one namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KindState {
    /// They have not been listed yet.
    Unlisted,
    /// They were listed, and a watch follows them.
    Current,
    /// The connection was lost, or they are being listed again.
    Stale,
    /// The API server has responded with this status since then.
    Unreadable { code: u16, since: Instant },
    /// We may not read them, and serve the rest because that leaves nothing unprotected.
    NotPermitted,
    /// A ready API server has confirmed that it does not serve the kind.
    Absent,
}

impl KindState {
    /// Whether an object that we lack may be treated as missing.
    pub(super) const fn is_known(self) -> bool {
        matches!(self, Self::Current | Self::NotPermitted | Self::Absent)
    }

    /// The state once a list has begun. A failure lasts until the list completes.
    pub(super) const fn listing(self) -> Self {
        if matches!(self, Self::Current) { Self::Stale } else { self }
    }

    /// The state after a failed request for this kind.
    pub(super) fn failed(self, kind: Kind, failure: &ReadError, now: Instant) -> Self {
        let Some(code) = failure.code else { return Self::Stale };
        // Neither says anything about this kind.
        if failure.is_expired() || failure.throttled_for.is_some() {
            return Self::Stale;
        }
        if failure.is_forbidden() && is_dispensable(kind) {
            return Self::NotPermitted;
        }
        match self {
            Self::Unreadable { code: previous, .. } if previous == code => self,
            _ => Self::Unreadable { code, since: now },
        }
    }

    /// Whether a failure in this state is a problem. An expired version is routine, and so is a 404 until discovery has had
    /// the time to confirm that the CRD was deleted.
    pub(super) fn is_problem(self, failure: &ReadError, now: Instant) -> bool {
        match self {
            Self::Unreadable { code: 404, since } => since + UNSERVED_GRACE <= now,
            _ => !failure.is_expired(),
        }
    }

    fn is_denied_for_long(self, now: Instant) -> bool {
        matches!(self, Self::Unreadable { code: 401 | 403, since } if since + MAX_DENIAL_AT_START <= now)
    }
}

/// The kinds of the policies without which their targets must not be served.
pub(super) fn protecting_kinds() -> impl Iterator<Item = Kind> {
    Kind::ALL.iter().copied().filter(|kind| kind.can_protect())
}

impl WatchCache {
    /// The state of a kind in a namespace. One outside the scope has no objects, as far as we are concerned.
    pub(super) fn state(&self, kind: Kind, namespace: &Arc<str>) -> KindState {
        match self.discovered.get(&kind) {
            Some(Availability::Absent) => KindState::Absent,
            Some(Availability::NotPermitted) => KindState::NotPermitted,
            Some(Availability::Unknown) => KindState::Unlisted,
            Some(Availability::Served(_)) | None => {
                let watch = self.watches.get(&self.namespaces.watch_of(kind, namespace));
                watch.map_or(KindState::Unlisted, |watch| watch.state)
            }
        }
    }

    /// Whether every kind is either served or known not to be.
    fn is_discovered(&self) -> bool {
        !self.discovered.is_empty() && !self.discovered.values().any(|found| *found == Availability::Unknown)
    }

    /// Whether the others are served without a kind that the API server keeps failing to serve.
    ///
    /// A broken conversion webhook fails lists with 500, and watches with the 429 of a watch cache that is not ready.
    pub(super) fn is_left_out(&self, kind: Kind, state: KindState) -> bool {
        let KindState::Unreadable { code: 429 | 500, since } = state else { return false };
        // A snapshot's reader would take the missing objects as absent.
        !self.is_for_snapshot && !is_needed_at_start(kind) && since + MAX_FAILURE_AT_START <= self.now
    }

    fn is_known_or_left_out(&self, kind: Kind, state: KindState) -> bool {
        state.is_known() || self.is_left_out(kind, state)
    }

    /// Whether nothing that was delivered would change if the objects of a kind were known.
    fn is_unused(&self, kind: Kind) -> bool {
        is_used_by_reference(kind) && !self.referrers.keys().any(|target| target.kind == kind)
    }

    /// Whether every kind is known, except in the namespaces that we may not read.
    pub(super) fn is_cluster_known(&self) -> bool {
        let denied = self.watches.iter().filter(|(_, watch)| watch.state.is_denied_for_long(self.now));
        let denied: BTreeSet<&Arc<str>> = denied.filter_map(|(key, _)| key.namespace.as_ref()).collect();
        let is_denied = |key: &WatchKey| key.namespace.as_ref().is_some_and(|name| denied.contains(name));
        let mut watches = self.watches.iter();
        self.is_discovered()
            && watches.all(|(key, watch)| self.is_known_or_left_out(key.kind, watch.state) || is_denied(key))
    }

    /// Whether every kind is known in a namespace.
    pub(super) fn is_namespace_known(&self, namespace: &Arc<str>) -> bool {
        let mut namespaced = served(&self.discovered).filter(|(kind, _)| kind.is_namespaced());
        self.is_discovered()
            && namespaced.all(|(kind, _)| self.is_known_or_left_out(kind, self.state(kind, namespace)))
    }

    /// Whether the policies that may protect the objects of a namespace are known.
    pub(super) fn are_protections_known(&self, namespace: &Arc<str>) -> bool {
        let is_ignored =
            self.namespaces.is_limited() && (namespace.is_empty() || !self.namespaces.is_watched(namespace));
        is_ignored || protecting_kinds().all(|kind| self.state(kind, namespace).is_known())
    }

    /// How far the delivered objects can be trusted.
    pub(crate) fn view(&self) -> ClusterView {
        if !self.is_synced() {
            return ClusterView::Starting;
        }
        let undiscovered = self.discovered.iter().filter(|(_, found)| **found == Availability::Unknown);
        let undiscovered = undiscovered.map(|(kind, _)| view_without(kind.can_protect()));
        let unknown = self.watches.iter().filter(|(key, watch)| {
            let is_delivered = key.namespace.as_ref().is_none_or(|name| self.namespaces.is_watched(name));
            is_delivered && !watch.state.is_known() && !self.is_unused(key.kind)
        });
        let unknown = unknown.map(|(key, watch)| {
            // The owner of a namespace can revoke our Role there, which must not cut off the other namespaces' proxies.
            let is_local = key.namespace.is_some() && matches!(watch.state, KindState::Unreadable { .. });
            view_without(key.kind.can_protect() && !is_local)
        });
        undiscovered.chain(unknown).max().unwrap_or(ClusterView::Current)
    }
}

const fn view_without(is_protection: bool) -> ClusterView {
    if is_protection { ClusterView::Outdated } else { ClusterView::Partial }
}
