//! The agent's end of a proxy's connection, which is called a *session*.
//!
//! A thread of its own reads the proxy's requests. It answers requests for an upstream socket at once, so that they
//! never wait for the main loop's slow work. It leaves the other requests in an `Inbox` for the main loop.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustix::io::Errno;

use super::signals::Signals;
use crate::pod::Namespace;
use crate::protocol::{Channel, ProtocolError, Request, Response, StateDecoder};
use crate::{DesiredPods, PodUid};

/// The network namespaces in which the proxy may have sockets, by pod. The main loop writes this map, and the
/// session's thread reads it.
#[derive(Clone, Default)]
pub(super) struct Namespaces(Arc<Mutex<BTreeMap<PodUid, Arc<Namespace>>>>);

impl Namespaces {
    pub(super) fn insert(&self, pod: PodUid, namespace: Arc<Namespace>) {
        lock(&self.0).insert(pod, namespace);
    }

    pub(super) fn remove(&self, pod: &str) {
        lock(&self.0).remove(pod);
    }

    fn get(&self, pod: &str) -> Option<Arc<Namespace>> {
        lock(&self.0).get(pod).cloned()
    }
}

/// What the proxy has sent and the main loop has yet to see. Later messages replace earlier ones, so it does not grow.
#[derive(Default)]
pub(super) struct Inbox {
    /// The pods whose connections the proxy wants redirected, if it has sent a new set.
    pub(super) desired: Option<DesiredPods>,
    /// Whether the proxy is about to drain, and has asked the agent to stop redirecting.
    pub(super) is_release_requested: bool,
    /// Whether the connection has ended.
    pub(super) is_closed: bool,
}

/// Sends messages to the proxy. The default has no proxy, and drops them.
#[derive(Clone, Default)]
pub(super) struct Notifier(Option<Arc<Channel>>);

impl Notifier {
    /// Sends a message. If that fails, the connection is closed, because a proxy that has missed a message would keep a
    /// wrong view of the pods. The proxy is sent the whole state when it connects again.
    pub(super) fn send(&self, response: &Response, descriptors: &[BorrowedFd<'_>]) {
        if let Some(channel) = &self.0
            && let Err(error) = channel.send(response, descriptors)
        {
            tracing::debug!(%error, "cannot write to the proxy");
            channel.close();
        }
    }
}

/// The main loop's handle to a proxy's connection. Dropping it closes the connection.
pub(super) struct Session {
    channel: Arc<Channel>,
    inbox: Arc<Mutex<Inbox>>,
}

impl Session {
    /// Starts the thread that reads the proxy's requests.
    pub(super) fn start(channel: Channel, namespaces: Namespaces, signals: Arc<Signals>) -> io::Result<Self> {
        let session = Self { channel: Arc::new(channel), inbox: Arc::default() };
        let reader =
            Reader { channel: session.channel.clone(), inbox: session.inbox.clone(), namespaces, signals };
        std::thread::Builder::new().name("mesh-sockets".to_owned()).spawn(move || reader.run())?;
        Ok(session)
    }

    pub(super) fn take_inbox(&self) -> Inbox {
        std::mem::take(&mut lock(&self.inbox))
    }

    pub(super) fn notifier(&self) -> Notifier {
        Notifier(Some(self.channel.clone()))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.channel.close();
    }
}

/// The session's thread. It serves requests for sockets itself, and leaves the others in the inbox for the main loop.
struct Reader {
    channel: Arc<Channel>,
    inbox: Arc<Mutex<Inbox>>,
    namespaces: Namespaces,
    signals: Arc<Signals>,
}

impl Reader {
    /// Serves requests until the connection closes or fails.
    fn run(self) {
        let mut decoder = StateDecoder::default();
        let error = loop {
            if let Err(error) = self.serve_request(&mut decoder) {
                break error;
            }
        };
        match error {
            ProtocolError::Closed => tracing::info!("the proxy disconnected"),
            error => tracing::warn!(%error, "closing the proxy's connection"),
        }
        self.post(|inbox| inbox.is_closed = true);
    }

    /// Waits for one request and handles it.
    fn serve_request(&self, decoder: &mut StateDecoder) -> Result<(), ProtocolError> {
        let (request, _descriptors) = self.channel.receive()?;
        match request {
            // The desired pods arrive as a series of edits, which take effect together at the next commit.
            Request::Edit(edit) => decoder.apply(edit)?,
            Request::Commit => {
                let desired = decoder.commit()?;
                self.post(|inbox| inbox.desired = Some(desired));
            }
            Request::Socket { pod, is_ipv6 } => self.send_socket(&pod, is_ipv6)?,
            Request::Release => self.post(|inbox| inbox.is_release_requested = true),
        }
        Ok(())
    }

    /// Creates a socket in the pod's namespace and sends it to the proxy, or sends the error number if that is not
    /// possible. Fails only if the response cannot be sent.
    fn send_socket(&self, pod: &str, is_ipv6: bool) -> io::Result<()> {
        let namespace = self.namespaces.get(pod).ok_or(io::Error::from(Errno::NOENT));
        match namespace.and_then(|namespace| namespace.upstream_socket(is_ipv6)) {
            Ok(socket) => self.channel.send(&Response::Socket, &[socket.as_fd()]),
            Err(error) => {
                let errno = error.raw_os_error().unwrap_or(Errno::IO.raw_os_error());
                self.channel.send(&Response::SocketError { errno }, &[])
            }
        }
    }

    /// Changes the inbox, and wakes the main loop to read it.
    fn post(&self, update: impl FnOnce(&mut Inbox)) {
        update(&mut lock(&self.inbox));
        self.signals.wake();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
