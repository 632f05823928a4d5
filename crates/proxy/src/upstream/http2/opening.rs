//! Coordinates the requests that need a new HTTP/2 connection to the same endpoint.
//!
//! Without this, a burst of requests would open one connection each, although one could carry them all. So the first
//! request opens a connection, and those that arrive meanwhile wait and then share it. Only when as many are waiting as the
//! endpoint allows streams does another request open a further connection.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use tokio::sync::Notify;

use crate::error::ProxyError;

/// A connection that is not ready yet, on which other requests can wait.
#[derive(Default)]
pub(in crate::upstream) struct PendingConnection {
    /// The number of requests that have waited for the connection.
    waiters: Cell<usize>,
    error: Cell<Option<ProxyError>>,
    ended: Cell<bool>,
    done: Notify,
}

/// Holds the newest connection that is being opened, if any.
pub(super) type NewestPending = RefCell<Option<Rc<PendingConnection>>>;

/// What a request does when no connection has capacity.
pub(in crate::upstream) enum OpenDecision<'l> {
    /// The request opens a connection.
    Open(Opener<'l>),
    /// The request waits for the connection that another one is opening.
    Wait(Rc<PendingConnection>),
}

/// Permission to open a connection. Dropping it wakes the waiting requests.
pub(in crate::upstream) struct Opener<'l> {
    pending: Option<(&'l NewestPending, Rc<PendingConnection>)>,
}

/// Held by a connection's task until the endpoint's SETTINGS arrive. Dropping it wakes the requests that wait for those.
pub(super) struct AwaitedSettings(pub(super) Rc<PendingConnection>);

impl Drop for AwaitedSettings {
    fn drop(&mut self) {
        self.0.end();
    }
}

impl PendingConnection {
    /// Joins the connection that is being opened if it has room for another request, and otherwise starts a new one.
    /// `max_streams` is the endpoint's limit for one connection.
    pub(super) fn open_or_wait(newest_pending: &NewestPending, max_streams: usize) -> OpenDecision<'_> {
        let mut current = newest_pending.borrow_mut();
        match &*current {
            // The opener takes one stream too.
            Some(opening) if opening.waiters.get() + 1 < max_streams => {
                opening.waiters.set(opening.waiters.get() + 1);
                OpenDecision::Wait(Rc::clone(opening))
            }
            _ => {
                let opening = Rc::clone(current.insert(Rc::default()));
                OpenDecision::Open(Opener { pending: Some((newest_pending, opening)) })
            }
        }
    }

    fn end(&self) {
        self.ended.set(true);
        self.done.notify_waiters();
    }

    /// Waits until the connection is ready or has failed. A failure fails all waiting requests. If each of them tried to
    /// connect in turn instead, the later ones would use up their timeouts.
    pub(in crate::upstream) async fn wait(&self) -> Result<(), ProxyError> {
        let done = self.done.notified();
        if !self.ended.get() {
            done.await;
        }
        self.error.get().map_or(Ok(()), Err)
    }
}

impl Opener<'_> {
    /// An opener that no other request waits for.
    pub(in crate::upstream) fn standalone() -> Opener<'static> {
        Opener { pending: None }
    }

    /// Makes the waiting requests fail with this error, once the opener is dropped.
    pub(in crate::upstream) fn failed(&self, error: ProxyError) {
        if let Some((_, opening)) = &self.pending {
            opening.error.set(Some(error));
        }
    }
}

impl Drop for Opener<'_> {
    fn drop(&mut self) {
        if let Some((newest_pending, opening)) = self.pending.take() {
            // A newer connection may have replaced this one meanwhile, and must stay.
            newest_pending.borrow_mut().take_if(|newest| Rc::ptr_eq(newest, &opening));
            opening.end();
        }
    }
}
