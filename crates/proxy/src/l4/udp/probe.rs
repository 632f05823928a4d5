//! Happy Eyeballs for UDP: when an endpoint's DNS name has several addresses, finds one that replies.
//!
//! UDP has no handshake, so the client's own datagrams are the probes. An address can fail in two ways:
//!
//! - It is unreachable, as an ICMP error shows. The datagrams so far are resent to the next address.
//! - It is silent. That is ambiguous, because services such as syslog or StatsD never reply, and must not get duplicates.
//!   So the datagrams are resent only if this endpoint has replied to an earlier flow, which shows that the service does
//!   reply. If it has not, only the client's later datagrams go to the next address.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use socket2::SockRef;
use tokio::io::Interest;
use tokio::net::UdpSocket;
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::upstream::{ATTEMPT_DELAY, Alternatives};

/// The most datagrams that are kept for the next address.
const MAX_BACKLOG_DATAGRAMS: usize = 256;
/// Once the kept datagrams have this many bytes, no further datagram is kept.
const MAX_BACKLOG_BYTES: usize = 256 << 10;

/// The state of one client's flow to a name with several addresses, until the first reply.
pub(super) struct Probe {
    /// Where the client's datagrams go.
    current: RefCell<Rc<UdpSocket>>,
    /// The flow's first datagrams, for resending.
    backlog: RefCell<Vec<Vec<u8>>>,
    /// Whether a datagram was sent to the current address.
    has_sent: Cell<bool>,
    /// Whether a send to the current address has failed with an ICMP error. The kernel reports such an error only once,
    /// so the wait for a reply will not see it too.
    is_unreachable: Cell<bool>,
    /// Notified after each send, which may have set `has_sent` or `is_unreachable`.
    sent: Notify,
}

/// One of the name's addresses, and the socket that is connected to it.
#[derive(Clone)]
struct Attempt {
    address: SocketAddr,
    socket: Rc<UdpSocket>,
}

/// Why the next address is tried.
enum Failure {
    Silent,
    Unreachable,
}

impl Probe {
    pub(super) fn new(socket: Rc<UdpSocket>) -> Probe {
        Probe {
            current: RefCell::new(socket),
            backlog: RefCell::default(),
            has_sent: Cell::new(false),
            is_unreachable: Cell::new(false),
            sent: Notify::new(),
        }
    }

    /// Sends a datagram from the client. Returns false if it is lost.
    pub(super) fn send(&self, datagram: &[u8]) -> bool {
        let is_kept = self.add_to_backlog(datagram);
        let is_sent = self.transmit(datagram);
        let will_be_resent = is_kept && self.is_unreachable.get();
        is_sent || will_be_resent
    }

    /// Adds a datagram to the backlog, and returns whether there was room.
    fn add_to_backlog(&self, datagram: &[u8]) -> bool {
        let mut backlog = self.backlog.borrow_mut();
        let fits = backlog.len() < MAX_BACKLOG_DATAGRAMS
            && backlog.iter().map(Vec::len).sum::<usize>() < MAX_BACKLOG_BYTES;
        if fits {
            backlog.push(datagram.to_vec());
        }
        fits
    }

    /// Sends a datagram to the current address, and returns whether that succeeded.
    fn transmit(&self, datagram: &[u8]) -> bool {
        let sent = self.current.borrow().try_send(datagram);
        if sent.as_ref().is_err_and(is_icmp_error) {
            self.is_unreachable.set(true);
        }
        self.has_sent.set(true);
        self.sent.notify_waiters();
        sent.is_ok()
    }

    /// Tries the addresses in turn, and returns the socket of the first that replies, with the reply still unread.
    /// `None` if all are unreachable.
    ///
    /// If the endpoint never replies, this stays pending, and the flow uses the first address without an ICMP error.
    pub(super) async fn run(&self, mut alternatives: Alternatives) -> Option<Rc<UdpSocket>> {
        let mut current = Attempt { address: alternatives.first, socket: Rc::clone(&self.current.borrow()) };
        // The attempts without an ICMP error. A silent one may still reply late.
        let mut candidates = vec![current.clone()];
        let mut replies = FuturesUnordered::from_iter([wait_for_reply(current.clone())]);

        // Set once every address has been tried.
        let mut is_exhausted = false;

        loop {
            let failure = tokio::select! {
                biased;
                Some((attempt, result)) = replies.next() => {
                    if result.is_ok() {
                        alternatives.name.record_reply(attempt.address);
                        return Some(attempt.socket);
                    }
                    if attempt.address != current.address {
                        // An address that we have already left has turned out to be unreachable.
                        candidates.retain(|other| other.address != attempt.address);
                        continue;
                    }
                    Failure::Unreachable
                }
                () = self.until_set(&self.is_unreachable) => Failure::Unreachable,
                () = self.reply_timeout(is_exhausted) => Failure::Silent,
            };

            let has_worked = false;
            alternatives.name.record(current.address, has_worked);
            let is_unreachable = matches!(failure, Failure::Unreachable);
            if is_unreachable {
                candidates.retain(|attempt| attempt.address != current.address);
            }

            if let Some((address, socket)) = alternatives.open_next().await {
                current = Attempt { address, socket: Rc::new(socket) };
                candidates.push(current.clone());
                replies.push(wait_for_reply(current.clone()));
                self.switch_to(&current.socket);
                if is_unreachable || alternatives.name.has_replied(address.port()) {
                    self.resend_backlog();
                }
            } else {
                // No address is left to try, so we stay with the first one that was only silent.
                is_exhausted = true;
                current = candidates.first()?.clone();
                self.switch_to(&current.socket);
            }
        }
    }

    /// Sends the client's further datagrams through `socket`.
    fn switch_to(&self, socket: &Rc<UdpSocket>) {
        self.current.replace(Rc::clone(socket));
        self.has_sent.set(false);
        self.is_unreachable.set(false);
    }

    fn resend_backlog(&self) {
        for datagram in self.backlog.borrow().iter() {
            self.transmit(datagram);
        }
    }

    /// Completes when the current address has had time to reply to a datagram. Never completes if `is_exhausted`, because
    /// there is then no other address to move on to.
    async fn reply_timeout(&self, is_exhausted: bool) {
        if is_exhausted {
            return pending().await;
        }
        self.until_set(&self.has_sent).await;
        sleep(ATTEMPT_DELAY).await;
    }

    /// Completes once a send has set `flag`.
    async fn until_set(&self, flag: &Cell<bool>) {
        while !flag.get() {
            self.sent.notified().await;
        }
    }
}

/// Waits for a datagram, without reading it, or for an ICMP error.
async fn wait_for_reply(attempt: Attempt) -> (Attempt, io::Result<()>) {
    let socket = &*attempt.socket;
    let peek = || SockRef::from(socket).peek_sender().map(drop);
    let result = socket.async_io(Interest::READABLE | Interest::ERROR, peek).await;
    (attempt, result)
}

fn is_icmp_error(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionRefused, HostUnreachable, NetworkUnreachable};
    matches!(error.kind(), ConnectionRefused | HostUnreachable | NetworkUnreachable)
}
