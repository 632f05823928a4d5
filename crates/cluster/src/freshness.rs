//! [`Freshness`]: tells whether our watches of the cluster are up to date. A controller with outdated objects should neither lead
//! nor configure proxies, since it may lack a new policy.
//!
//! A watch on which nothing happens looks the same as one whose connection is dead. So we regularly send a *probe*, a cheap request
//! on a long-lived connection, to test whether the API server still responds.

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

/// The path of a probe. Every client may request it, and the API server never throttles it. Any response shows that the connection
/// works, so the check of etcd is left out to avoid waiting for it.
const PROBE_PATH: &str = "/livez?exclude=etcd";

/// Whether the watches of a [`ClusterWatcher`](crate::ClusterWatcher) are up to date. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Freshness {
    watches: watch::Sender<Watches>,
    /// When a caller last asked for the connection to be confirmed by a new probe.
    confirmation_asked_at: watch::Sender<Option<Instant>>,
}

/// How far the objects that a watcher has delivered can be trusted, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum ClusterView {
    /// Every kind is current, or known to be absent.
    Current,
    /// Some kind is not current. But the API server responds, and we know all policies that protect traffic, such as authentication.
    Partial,
    /// The API server does not respond, or we may be missing a policy that protects traffic.
    Outdated,
    /// The initial sync is not complete.
    #[default]
    Starting,
}

/// The state that the clones of a `Freshness` share.
#[derive(Debug, Default)]
struct Watches {
    /// The view according to the watch cache, which holds the watched objects. That cache cannot know of a connection that
    /// has gone silent.
    view: ClusterView,
    /// The state of each watch, by the ID of its `WatchTracker`.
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

    /// Whether some watch has lost its connection and has had no response for 40 seconds, or all watches have failed for that long.
    ///
    /// Error responses for only some kinds do not count. Every replica of the controller would get the same errors, so it would not help
    /// to let another replica take over.
    #[must_use]
    pub fn is_disconnected(&self) -> bool {
        self.watches.borrow().is_disconnected()
    }

    /// The view, after a new probe has shown that the connection works. This waits at most 5 seconds for the initial sync and the probe
    /// together. If that time runs out, the result is `Outdated` or `Starting`.
    pub async fn confirmed_view(&self) -> ClusterView {
        let confirm = async {
            // Waiting cannot fail: `self` holds the sender.
            drop(self.watches.subscribe().wait_for(|watches| watches.view != ClusterView::Starting).await);

            // A view that is already `Outdated` or worse cannot be improved by a probe.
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
        self.watches.send_if_modified(|watches| {
            let has_changed = watches.view != view;
            watches.view = view;
            has_changed
        });
    }

    /// Whether the last request of some watch got no response.
    pub(crate) fn has_unreachable_watch(&self) -> bool {
        self.watches.borrow().states.values().any(|state| state.phase == Phase::Unreachable)
    }

    /// Waits until a new probe has got a response, and no watch has lost its connection. Callers that wait together
    /// share the probe.
    ///
    /// An earlier probe does not count, however recent it is. The connection may have failed since, and we may have missed a new policy.
    /// A proxy that already has that policy from another replica would lose it if we configured that proxy.
    pub(crate) async fn confirm(&self) {
        let asked_at = Instant::now();
        self.confirmation_asked_at.send_replace(Some(asked_at));
        let mut watches = self.watches.subscribe();

        // Waiting cannot fail: `self` holds the sender.
        drop(watches.wait_for(|watches| watches.is_confirmed(asked_at)).await);
    }

    /// Sends probes forever: at regular intervals, and whenever [`Self::confirm`] asks for one. When a probe fails, the client's
    /// transport breaks off the watches, so nothing more is needed here.
    pub(crate) async fn probe_connection(self, client: Client) {
        let mut confirmations = self.confirmation_asked_at.subscribe();
        loop {
            let sent_at = Instant::now();
            let probed_at = if probe(&client).await { Some(sent_at) } else { None };
            self.watches.send_modify(|watches| watches.record_probe(probed_at));

            // The next probe comes early if somebody has asked for a confirmation since this one was sent.
            let needs_new_probe =
                |asked_at: &Option<Instant>| asked_at.is_some_and(|asked_at| asked_at > sent_at);
            drop(timeout(PROBE_INTERVAL, confirmations.wait_for(needs_new_probe)).await);
            sleep_until(sent_at + MIN_PROBE_INTERVAL).await;
        }
    }

    /// Starts tracking a watch. It is tracked until the returned `WatchTracker` is dropped.
    pub(crate) fn register(&self) -> WatchTracker {
        let now = Instant::now();
        let state = WatchState { phase: Phase::Listing, last_response: now, last_current: now };

        let mut id = 0;
        self.watches.send_modify(|watches| {
            watches.last_id += 1;
            id = watches.last_id;
            watches.states.insert(id, state);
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
    // The body must be read, or the connection would be closed instead of being reused by the next probe.
    response.into_body().collect_bytes().await.is_ok()
}

impl WatchState {
    fn has_connection(&self) -> bool {
        !matches!(self.phase, Phase::Reconnecting | Phase::Unreachable)
    }

    /// Whether the watch has no connection, and has had no response for too long.
    fn is_silent(&self) -> bool {
        !self.has_connection() && self.last_response.elapsed() >= SILENCE_TIMEOUT
    }

    /// Whether the watch's last request failed, and the watch has been out of date for too long.
    fn keeps_failing(&self) -> bool {
        matches!(self.phase, Phase::Rejected | Phase::Unreachable)
            && self.last_current.elapsed() >= SILENCE_TIMEOUT
    }

    /// Whether the watch counts as out of date. Reconnecting is routine, so it counts only once there has been no response for too long.
    fn is_interrupted(&self) -> bool {
        match self.phase {
            Phase::Watching => false,
            Phase::Reconnecting => self.is_silent(),
            Phase::Listing | Phase::Rejected | Phase::Unreachable => true,
        }
    }
}

impl Watches {
    /// Records when a probe was sent that got a response, or `None` if it got none. A response shows that the open
    /// watches were still current at that time.
    fn record_probe(&mut self, probed_at: Option<Instant>) {
        self.probed_at = probed_at;
        let Some(probed_at) = probed_at else { return };
        for state in self.states.values_mut().filter(|state| state.phase == Phase::Watching) {
            state.last_response = state.last_response.max(probed_at);
            state.last_current = state.last_current.max(probed_at);
        }
    }

    /// Whether a probe sent at or after `asked_at` has got a response, and all watches are connected. True if there is no watch.
    fn is_confirmed(&self, asked_at: Instant) -> bool {
        if self.states.is_empty() {
            return true;
        }
        let is_probed = self.probed_at.is_some_and(|probed_at| probed_at >= asked_at);
        is_probed && self.states.values().all(WatchState::has_connection) && !self.is_disconnected()
    }

    fn is_disconnected(&self) -> bool {
        let is_any_silent = self.states.values().any(WatchState::is_silent);
        let are_all_failing = !self.states.is_empty() && self.states.values().all(WatchState::keeps_failing);
        is_any_silent || are_all_failing
    }
}

/// One watch's part of a [`Freshness`].
pub(crate) struct WatchTracker {
    freshness: Freshness,
    id: u64,
}

impl WatchTracker {
    /// Records that part of a list has arrived.
    pub(crate) fn listing(&self) {
        self.update(|state| {
            state.phase = Phase::Listing;
            state.last_response = Instant::now();
        });
    }

    /// Records that the watch is open, and that the API server has just sent something.
    pub(crate) fn watching(&self) {
        let now = Instant::now();
        self.update(|state| {
            *state = WatchState { phase: Phase::Watching, last_response: now, last_current: now }
        });
    }

    /// Records that the watch has lost its connection.
    pub(crate) fn reconnecting(&self) {
        self.update(|state| state.phase = Phase::Reconnecting);
    }

    /// Records a failed request. An error response still shows that the API server is reachable.
    pub(crate) fn failed(&self, failure: &ReadError) {
        self.update(|state| {
            if failure.code.is_some() {
                state.phase = Phase::Rejected;
                state.last_response = Instant::now();
            } else {
                state.phase = Phase::Unreachable;
            }
        });
    }

    fn update(&self, change: impl FnOnce(&mut WatchState)) {
        self.freshness.watches.send_modify(|watches| {
            if let Some(state) = watches.states.get_mut(&self.id) {
                change(state);
            }
        });
    }
}

impl Drop for WatchTracker {
    fn drop(&mut self) {
        self.freshness.watches.send_modify(|watches| {
            watches.states.remove(&self.id);
        });
    }
}
