//! [`KindState`]: what we know about the objects of a kind, and which decisions of the watch cache depend on that.
//!
//! If we lack an object, it either does not exist, or we have failed to read it. Confusing the two is dangerous: a route could
//! be served without its authentication policy. A kind is *known* if an object that we lack may be treated as nonexistent.
//!
//! | decision | requirement |
//! |---|---|
//! | The initial sync completes | Every kind is known, or has failed for so long that it is [left out](WatchCache::is_left_out) |
//! | A newly watched namespace is served | The same, within that namespace |
//! | A route that admits new traffic is *delivered* (passed to the store) | The kinds of policy that could protect it are known |
//! | A reference is reported as missing | The kind that it refers to is known |
//! | Objects are removed | A watch event, a complete list, or [`KindState::Absent`] says that they are gone |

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
    /// The objects have not been listed yet.
    Unlisted,
    /// The objects were listed, and a watch follows them.
    Current,
    /// The connection was lost, or the objects are being listed again.
    Stale,
    /// Every response of the API server since the time `since` has had the HTTP status `code`.
    Unreadable { code: u16, since: Instant },
    /// We may not read the objects, but we can do without this kind: no traffic is left unprotected if its objects are missing.
    NotPermitted,
    /// A ready API server has confirmed that it does not serve the kind.
    Absent,
}

impl KindState {
    /// Whether an object that we lack may be treated as nonexistent.
    pub(super) const fn is_known(self) -> bool {
        matches!(self, Self::Current | Self::NotPermitted | Self::Absent)
    }

    /// The state once a list has begun: `Current` becomes `Stale`. The other states stay, so a kind that has failed counts
    /// as failed until the list completes.
    pub(super) const fn listing(self) -> Self {
        if matches!(self, Self::Current) { Self::Stale } else { self }
    }

    /// The state after a failed request for this kind.
    pub(super) fn failed(self, kind: Kind, failure: &ReadError, now: Instant) -> Self {
        // Without a response, the fault lies with the connection and not with this kind.
        let Some(code) = failure.code else { return Self::Stale };
        // Neither an expired resource version nor the throttling of our client says anything about this kind.
        if failure.is_expired() || failure.throttled_for.is_some() {
            return Self::Stale;
        }
        if failure.is_forbidden() && is_dispensable(kind) {
            return Self::NotPermitted;
        }

        // The same error again keeps `since`, so that we know how long it has lasted.
        match self {
            Self::Unreadable { code: previous, .. } if previous == code => self,
            _ => Self::Unreadable { code, since: now },
        }
    }

    /// Whether a failure in this state is reported to the operator as a problem.
    ///
    /// An expired resource version is routine, and is never reported. A 404 usually means that the kind's CRD was deleted. It is
    /// reported only if it lasts longer than API discovery needs to confirm the deletion.
    pub(super) fn is_problem(self, failure: &ReadError, now: Instant) -> bool {
        match self {
            Self::Unreadable { code: 404, since } => since + UNSERVED_GRACE <= now,
            _ => !failure.is_expired(),
        }
    }

    /// Whether access has been denied for so long that the initial sync stops waiting for the objects.
    fn is_denied_for_long(self, now: Instant) -> bool {
        matches!(self, Self::Unreadable { code: 401 | 403, since } if since + MAX_DENIAL_AT_START <= now)
    }
}

/// The kinds of the policies without which their targets must not be served.
pub(super) fn protecting_kinds() -> impl Iterator<Item = Kind> {
    Kind::ALL.iter().copied().filter(|kind| kind.can_protect())
}

impl WatchCache {
    /// The state of a kind in a namespace. It is `Unlisted` if no watch covers it, for example in a namespace that we do not watch.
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
        let has_unknown_kind =
            self.discovered.values().any(|availability| *availability == Availability::Unknown);
        !self.discovered.is_empty() && !has_unknown_kind
    }

    /// Whether the initial sync goes on without a kind, because the API server keeps failing to serve it.
    ///
    /// The usual cause is a broken conversion webhook of the kind's CRD. Lists then fail with 500. Watches fail with 429, which
    /// here is not the throttling of our client: the API server's own cache of the kind never becomes ready.
    pub(super) fn is_left_out(&self, kind: Kind, state: KindState) -> bool {
        let KindState::Unreadable { code: 429 | 500, since } = state else { return false };
        // A caller that reads the cluster only once gets no later correction, and would take the missing objects as absent.
        // So nothing is left out for such a caller.
        !self.is_for_snapshot && !is_needed_at_start(kind) && since + MAX_FAILURE_AT_START <= self.now
    }

    fn is_known_or_left_out(&self, kind: Kind, state: KindState) -> bool {
        state.is_known() || self.is_left_out(kind, state)
    }

    /// Whether a kind only matters when an object refers to it, and no delivered object does. Not knowing it then does no harm.
    fn is_unused(&self, kind: Kind) -> bool {
        is_used_by_reference(kind) && !self.referrers.keys().any(|target| target.kind == kind)
    }

    /// Whether every kind is known or left out, so that the initial lists are done. A namespace in which access has been
    /// denied for a long time is skipped, so that it does not hold up the other namespaces.
    pub(super) fn is_cluster_known(&self) -> bool {
        if !self.is_discovered() {
            return false;
        }

        let denied_namespaces: BTreeSet<&Arc<str>> = self
            .watches
            .iter()
            .filter(|(_, watch)| watch.state.is_denied_for_long(self.now))
            .filter_map(|(key, _)| key.namespace.as_ref())
            .collect();
        self.watches.iter().all(|(key, watch)| {
            let is_in_denied_namespace =
                key.namespace.as_ref().is_some_and(|name| denied_namespaces.contains(name));
            self.is_known_or_left_out(key.kind, watch.state) || is_in_denied_namespace
        })
    }

    /// Whether every namespaced kind is known or left out in a namespace.
    pub(super) fn is_namespace_known(&self, namespace: &Arc<str>) -> bool {
        let mut namespaced = served(&self.discovered).filter(|(kind, _)| kind.is_namespaced());
        self.is_discovered()
            && namespaced.all(|(kind, _)| self.is_known_or_left_out(kind, self.state(kind, namespace)))
    }

    /// Whether the policies that may protect the objects of a namespace are known.
    ///
    /// If only some namespaces are watched, this is true for all others, because we never read their policies anyway.
    pub(super) fn are_protections_known(&self, namespace: &Arc<str>) -> bool {
        let is_outside_scope =
            self.namespaces.is_limited() && (namespace.is_empty() || !self.namespaces.is_watched(namespace));
        is_outside_scope || protecting_kinds().all(|kind| self.state(kind, namespace).is_known())
    }

    /// How far the delivered objects can be trusted. Each kind that is not known lowers the result, and the worst one decides.
    pub(crate) fn view(&self) -> ClusterView {
        if !self.is_synced() {
            return ClusterView::Starting;
        }

        let undiscovered =
            self.discovered.iter().filter(|(_, availability)| **availability == Availability::Unknown);
        let discovery_views = undiscovered.map(|(kind, _)| view_without_kind(kind.can_protect()));
        let watch_views = self.watches.iter().filter_map(|(key, watch)| self.degraded_view(key, watch.state));
        discovery_views.chain(watch_views).max().unwrap_or(ClusterView::Current)
    }

    /// How far the delivered objects can be trusted, judging by this one watch. `None` if the watch gives no reason for doubt.
    fn degraded_view(&self, key: &WatchKey, state: KindState) -> Option<ClusterView> {
        let is_in_watched_scope = key.namespace.as_ref().is_none_or(|name| self.namespaces.is_watched(name));
        if !is_in_watched_scope || state.is_known() || self.is_unused(key.kind) {
            return None;
        }

        // Missing policies normally make the view `Outdated`, which cuts off the proxies of all namespaces. But the owner of a
        // single namespace can revoke our Role there, and must not be able to cause that. So an error in one namespace only makes
        // the view `Partial`.
        let fails_in_one_namespace = key.namespace.is_some() && matches!(state, KindState::Unreadable { .. });
        Some(view_without_kind(key.kind.can_protect() && !fails_in_one_namespace))
    }
}

/// The view when the objects of a kind are not known. It is worse if those objects are policies that protect traffic.
const fn view_without_kind(may_lack_protections: bool) -> ClusterView {
    if may_lack_protections { ClusterView::Outdated } else { ClusterView::Partial }
}
