//! The pools of idle upstream connections. HTTP/2 connections are not here: they are shared between requests, and stay with
//! their worker.
//!
//! Each worker has its own list for an endpoint. When that list is empty, the worker *borrows* a connection from another
//! worker's list, and keeps it. Without borrowing, a proxy with many workers and little traffic would hardly reuse
//! connections: each worker's connection would expire before its next request.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, Weak};
use std::time::{Duration, Instant};

use super::cluster::Target;
use super::connection::UpstreamStream;
use super::socket::Socket;
use super::tls::TlsStream;
use crate::events::{self, Cause};

/// One worker's idle connections to an endpoint, oldest first. Only a borrower competes for the lock.
#[derive(Debug, Default)]
pub(super) struct IdleList(Mutex<Vec<IdleConnection>>);

/// The lists of the workers that use an endpoint.
#[derive(Debug, Default)]
pub(super) struct IdleLists(RwLock<Vec<Weak<IdleList>>>);

#[derive(Debug)]
struct IdleConnection {
    stream: IdleStream,
    since: Instant,
}

/// The kinds of [`UpstreamStream`] that can move to another thread.
#[derive(Debug)]
enum IdleStream {
    Plaintext(Socket),
    Tls(Box<TlsStream>),
}

impl IdleStream {
    fn socket(&mut self) -> &mut Socket {
        match self {
            IdleStream::Plaintext(socket) => socket,
            IdleStream::Tls(stream) => stream.get_mut().0,
        }
    }
}

impl From<IdleStream> for UpstreamStream {
    fn from(stream: IdleStream) -> UpstreamStream {
        match stream {
            IdleStream::Plaintext(socket) => UpstreamStream::Plaintext(socket),
            IdleStream::Tls(stream) => UpstreamStream::Tls(stream),
        }
    }
}

impl IdleConnection {
    /// Whether the connection has been idle for less than `timeout`, and is not *exhausted*: it has not reached its cluster's
    /// maximum duration or number of requests, and its address is still in DNS.
    fn is_usable(&mut self, now: Instant, timeout: Duration) -> bool {
        let is_exhausted =
            matches!(self.stream.socket(), Socket::Managed(managed) if managed.is_exhausted(now));
        !is_exhausted && now.duration_since(self.since) < timeout
    }

    /// Logs why a connection that is not usable is closed. `idle_cause` applies if it has only been idle for too long.
    #[cold]
    fn log_close(&mut self, target: &Target, now: Instant, idle_cause: Cause) {
        events::upstream_closed(&target.label, || match self.stream.socket() {
            Socket::Managed(managed) if managed.is_exhausted(now) => managed.exhaustion_cause(),
            _ => idle_cause,
        });
    }
}

impl IdleList {
    fn lock(&self) -> MutexGuard<'_, Vec<IdleConnection>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn len(&self) -> usize {
        self.lock().len()
    }

    /// Adds a connection that has been idle `since` that time. If the list has `limit` connections, it is closed instead.
    pub(super) fn push(&self, target: &Target, stream: UpstreamStream, since: Instant, limit: usize) {
        let stream = match stream {
            UpstreamStream::Plaintext(socket) => IdleStream::Plaintext(socket),
            UpstreamStream::Tls(stream) => IdleStream::Tls(stream),
            UpstreamStream::Tunnel(_) => return, // a tunnel cannot be reused
        };
        let mut idle = self.lock();
        if idle.len() < limit {
            idle.push(IdleConnection { stream, since });
        } else {
            events::upstream_closed(&target.label, || Cause::PoolFull);
        }
    }

    /// Takes the most recently used connection that is still usable. Unusable ones on the way are closed.
    pub(super) fn pop(&self, target: &Target, now: Instant, timeout: Duration) -> Option<UpstreamStream> {
        loop {
            let mut connection = self.lock().pop()?;
            if connection.is_usable(now, timeout) {
                return Some(connection.stream.into());
            }
            connection.log_close(target, now, Cause::IdleTimeout);
        }
    }

    /// Closes the connections that are no longer usable. `cause` is logged for those that have been idle for `timeout`.
    pub(super) fn close_expired(&self, target: &Target, timeout: Duration, cause: Cause) {
        let now = Instant::now();
        self.lock().retain_mut(|connection| {
            let is_usable = connection.is_usable(now, timeout);
            if !is_usable {
                connection.log_close(target, now, cause);
            }
            is_usable
        });
    }

    /// Takes a connection for another worker: the most recently used of those that have been idle for `min_idle_time`.
    /// A connection that was used more recently is left for its own worker. Also returns `None` while the list is locked,
    /// because a borrower never waits.
    fn lend(&self, now: Instant, min_idle_time: Duration) -> Option<IdleConnection> {
        let mut idle = self.0.try_lock().ok()?;
        let position =
            idle.iter().rposition(|connection| now.duration_since(connection.since) >= min_idle_time)?;
        Some(idle.remove(position))
    }
}

impl IdleLists {
    /// Lets other workers borrow from a list for as long as it exists.
    pub(super) fn register(&self, list: &Arc<IdleList>) {
        let mut lists = self.0.write().unwrap_or_else(PoisonError::into_inner);
        lists.retain(|list| list.strong_count() > 0);
        lists.push(Arc::downgrade(list));
    }

    /// Borrows a connection from any worker's list, and registers its socket with the calling worker's runtime. The
    /// connection has been idle for at least `min_idle_time` and less than `timeout`. `random` is a random number that
    /// selects the first list to search.
    pub(super) fn take(
        &self,
        target: &Target,
        random: usize,
        min_idle_time: Duration,
        timeout: Duration,
    ) -> Option<UpstreamStream> {
        let now = Instant::now();
        loop {
            let lists = self.0.read().unwrap_or_else(PoisonError::into_inner);
            // Each search starts at another list, so that the workers do not all compete for the first one.
            let first = random.checked_rem(lists.len())?;
            let (before, after) = lists.split_at_checked(first)?;
            let mut connection =
                after.iter().chain(before).find_map(|list| list.upgrade()?.lend(now, min_idle_time))?;
            drop(lists);
            if connection.is_usable(now, timeout) {
                connection.stream.socket().register_here().ok()?;
                return Some(connection.stream.into());
            }
            connection.log_close(target, now, Cause::IdleTimeout);
        }
    }
}
