//! [`Freshness`]: whether the watches of a watcher are up to date.

use std::collections::HashMap;
use std::time::Duration;

use http::{Request, Uri};
use kube::Client;
use kube::client::Body;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use crate::connect::Probe;
use crate::limits::{CONFIRM_TIMEOUT, MIN_PROBE_INTERVAL, PROBE_INTERVAL, SILENCE_TIMEOUT};
use crate::message::ReadError;

/// Everybody may request it, and API Priority and Fairness exempts it. Any response will do, so it need not wait for etcd.
const PROBE_PATH: &str = "/livez?exclude=etcd";

/// Whether the watches of a [`ClusterWatcher`](crate::ClusterWatcher) are up to date. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Freshness {
    watches: watch::Sender<Watches>,
    /// When the connection last had to be confirmed.
    confirmation: watch::Sender<Option<Instant>>,
}

/// How far the objects that a watcher has delivered can be trusted, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum ClusterView {
    /// Every kind is current, or known to be absent.
    Current,
    /// Some kind is not current, but the API server responds and the policies that protect are known.
    Partial,
    /// The API server does not respond, or a protection may be missing.
    Outdated,
    /// The initial sync is not complete.
    #[default]
    Starting,
}

#[derive(Debug, Default)]
struct Watches {
    /// As far as the cache knows. It cannot know of a connection that has gone silent.
    view: ClusterView,
    states: HashMap<u64, WatchState>,
    last_id: u64,
    /// When the last probe was sent, if it got a response.
    probed_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct WatchState {
    phase: Phase,
    /// When the API server last sent anything, even an error, or responded to a probe while the watch was open.
    last_response: Instant,
    /// When the watch was last known to be up to date.
    last_current: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Listing,
    Watching,
    /// The watch has lost its connection, and is being opened again.
    Reconnecting,
    /// The last request got an error response.
    Rejected,
    /// The last request got no response.
    Unreachable,
}

impl Freshness {
    /// The time since the most outdated watch was last up to date; zero while all are open.
    #[must_use]
    pub fn staleness(&self) -> Duration {
        let watches = self.watches.borrow();
        let interrupted = watches.states.values().filter(|state| state.is_interrupted());
        interrupted.map(|state| state.last_current.elapsed()).max().unwrap_or_default()
    }

    /// Whether some watch has had no response for 40 seconds, or all have failed for as long. Errors for only some
    /// kinds do not count: they would affect every replica alike.
    #[must_use]
    pub fn is_disconnected(&self) -> bool {
        self.watches.borrow().is_disconnected()
    }

    /// The view once a probe has shown that the connection works, which takes at most 5 seconds. It waits as long for the
    /// initial sync.
    pub async fn confirmed_view(&self) -> ClusterView {
        let confirm = async {
            // It cannot fail: `self` holds the sender.
            drop(self.watches.subscribe().wait_for(|watches| watches.view != ClusterView::Starting).await);
            if self.view() < ClusterView::Outdated {
                self.confirm().await;
            }
        };
        match timeout(CONFIRM_TIMEOUT, confirm).await {
            Ok(()) => self.view(),
            Err(_) => self.view().max(ClusterView::Outdated),
        }
    }

    /// How far the delivered objects can be trusted, as far as is known without a request.
    #[must_use]
    pub fn view(&self) -> ClusterView {
        let view = self.watches.borrow().view;
        if self.has_unreachable_watch() || self.is_disconnected() {
            view.max(ClusterView::Outdated)
        } else {
            view
        }
    }

    pub(crate) fn set_view(&self, view: ClusterView) {
        self.watches.send_if_modified(|watches| std::mem::replace(&mut watches.view, view) != view);
    }

    /// Whether the last request of some watch got no response.
    pub(crate) fn has_unreachable_watch(&self) -> bool {
        self.watches.borrow().states.values().any(|state| state.phase == Phase::Unreachable)
    }

    /// Waits until a new probe has got a response, and no watch has lost its connection. Callers that wait together share the probe.
    ///
    /// No earlier probe counts, however recent: since then the connection may have failed, and the caller may have got a policy
    /// from another controller.
    pub(crate) async fn confirm(&self) {
        let asked_at = Instant::now();
        self.confirmation.send_replace(Some(asked_at));
        let mut watches = self.watches.subscribe();
        drop(watches.wait_for(|watches| watches.is_confirmed(asked_at)).await); // cannot fail: `self` holds the sender
    }

    /// Probes the connection regularly, and for [`Self::confirm`]. After a failure, the client itself breaks off the watches.
    pub(crate) async fn probe_connection(self, client: Client) {
        let mut confirmations = self.confirmation.subscribe();
        loop {
            let sent_at = Instant::now();
            let probed_at = if probe(&client).await { Some(sent_at) } else { None };
            self.watches.send_modify(|watches| watches.record_probe(probed_at));

            let is_uncovered = |asked_at: &Option<Instant>| *asked_at > Some(sent_at);
            drop(timeout(PROBE_INTERVAL, confirmations.wait_for(is_uncovered)).await);
            sleep_until(sent_at + MIN_PROBE_INTERVAL).await;
        }
    }

    /// Adds a watch, until the result is dropped.
    pub(crate) fn register(&self) -> WatchTracker {
        let (now, mut id) = (Instant::now(), 0);
        self.watches.send_modify(|watches| {
            watches.last_id += 1;
            id = watches.last_id;
            watches
                .states
                .insert(id, WatchState { phase: Phase::Listing, last_response: now, last_current: now });
        });
        WatchTracker { freshness: self.clone(), id }
    }
}

/// Whether the API server responds at all.
async fn probe(client: &Client) -> bool {
    let mut request = Request::new(Body::empty());
    *request.uri_mut() = Uri::from_static(PROBE_PATH);
    request.extensions_mut().insert(Probe);
    let Ok(response) = client.send(request).await else { return false };
    // The connection is kept only if the body is read.
    response.into_body().collect_bytes().await.is_ok()
}

impl WatchState {
    fn is_silent(&self) -> bool {
        matches!(self.phase, Phase::Reconnecting | Phase::Unreachable)
            && self.last_response.elapsed() >= SILENCE_TIMEOUT
    }

    fn is_interrupted(&self) -> bool {
        match self.phase {
            Phase::Watching => false,
            Phase::Reconnecting => self.is_silent(),
            Phase::Listing | Phase::Rejected | Phase::Unreachable => true,
        }
    }
}

impl Watches {
    fn record_probe(&mut self, probed_at: Option<Instant>) {
        self.probed_at = probed_at;
        let Some(probed_at) = probed_at else { return };
        for state in self.states.values_mut().filter(|state| state.phase == Phase::Watching) {
            state.last_response = state.last_response.max(probed_at);
            state.last_current = state.last_current.max(probed_at);
        }
    }

    fn is_confirmed(&self, asked_at: Instant) -> bool {
        if self.states.is_empty() {
            return true;
        }
        let is_probed = self.probed_at.is_some_and(|probed_at| probed_at >= asked_at);
        let is_connected =
            |state: &WatchState| !matches!(state.phase, Phase::Reconnecting | Phase::Unreachable);
        is_probed && self.states.values().all(is_connected) && !self.is_disconnected()
    }

    fn is_disconnected(&self) -> bool {
        let is_failing = |state: &WatchState| {
            matches!(state.phase, Phase::Rejected | Phase::Unreachable)
                && state.last_current.elapsed() >= SILENCE_TIMEOUT
        };
        self.states.values().any(WatchState::is_silent)
            || (!self.states.is_empty() && self.states.values().all(is_failing))
    }
}

/// One watch's part of a [`Freshness`].
pub(crate) struct WatchTracker {
    freshness: Freshness,
    id: u64,
}

impl WatchTracker {
    /// Part of a list has arrived.
    pub(crate) fn listing(&self) {
        self.update(|state| (state.phase, state.last_response) = (Phase::Listing, Instant::now()));
    }

    /// The watch is open, and the API server has just sent something.
    pub(crate) fn watching(&self) {
        let now = Instant::now();
        self.update(|state| {
            *state = WatchState { phase: Phase::Watching, last_response: now, last_current: now }
        });
    }

    /// The watch has lost its connection.
    pub(crate) fn reconnecting(&self) {
        self.update(|state| state.phase = Phase::Reconnecting);
    }

    pub(crate) fn failed(&self, failure: &ReadError) {
        self.update(|state| match failure.code {
            Some(_) => (state.phase, state.last_response) = (Phase::Rejected, Instant::now()),
            None => state.phase = Phase::Unreachable,
        });
    }

    fn update(&self, change: impl FnOnce(&mut WatchState)) {
        self.freshness.watches.send_modify(|watches| _ = watches.states.get_mut(&self.id).map(change));
    }
}

impl Drop for WatchTracker {
    fn drop(&mut self) {
        self.freshness.watches.send_modify(|watches| _ = watches.states.remove(&self.id));
    }
}
