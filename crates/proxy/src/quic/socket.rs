//! The socket of a worker's endpoint, which hands over to others what is theirs.

use std::fmt;
use std::io::{self, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Instant;

use portcullis_telemetry::WorkerMetrics;
use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, Runtime, TokioRuntime, UdpPoller};
use tokio::net::UnixDatagram;
use tokio::sync::mpsc;

use super::connection_id::{Destination, Key, Owner};
use super::earlier::{At, Earlier};
use super::junction::{Handed, Junction, Reader, Source};
use super::openings::Openings;
use super::relay::{self, Sent};

/// The sockets of a port that are a worker's. Two workers that receive with one would part a client's datagrams.
pub(crate) struct Sockets {
    /// At least one. The worker sends with the first.
    pub(crate) own: Vec<UdpSocket>,
    /// Whether another worker receives with it.
    pub(crate) borrowed: bool,
    /// Whether any worker's is borrowed: then a client's ID, not the socket that it came to, says who has its connection.
    pub(crate) are_few: bool,
}

impl Sockets {
    /// Those of a worker, of as many as there are.
    pub(crate) fn of(all: &[UdpSocket], worker: usize, workers: usize) -> io::Result<Sockets> {
        let dealt = all.iter().skip(worker).step_by(workers.max(1));
        let mut own = dealt.map(UdpSocket::try_clone).collect::<io::Result<Vec<_>>>()?;
        let borrowed = own.is_empty();
        if borrowed {
            let lender = all.get(worker.checked_rem(all.len()).unwrap_or_default());
            own.push(lender.ok_or(io::ErrorKind::NotFound)?.try_clone()?);
        }
        Ok(Sockets { own, borrowed, are_few: all.len() < workers })
    }
}

/// A worker's socket.
pub(super) struct Socket {
    first: Arc<dyn AsyncUdpSocket>,
    more: Vec<Arc<dyn AsyncUdpSocket>>,
    borrowed: bool,
    /// Whose turn it is.
    turn: AtomicUsize,
    owner: Owner,
    key: Key,
    junction: Junction,
    /// As many workers as connections that begin are dealt to.
    dealt_to: Option<u16>,
    /// Locked by this worker alone.
    handed: Mutex<mpsc::Receiver<Handed>>,
    metrics: Arc<WorkerMetrics>,
}

/// Where a datagram belongs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Way {
    Here,
    Worker(u16),
    Earlier(At),
    Nowhere,
}

impl Socket {
    pub(super) fn new(
        sockets: Sockets,
        (owner, key): (Owner, Key),
        junction: Junction,
        metrics: Arc<WorkerMetrics>,
    ) -> io::Result<Socket> {
        let mut own = sockets.own.into_iter().map(|socket| TokioRuntime.wrap_udp_socket(socket));
        let first = own.next().ok_or(io::ErrorKind::NotFound)??;
        let dealt_to = u16::try_from(junction.workers()).ok().filter(|_| sockets.are_few);
        Ok(Socket {
            first,
            more: own.collect::<io::Result<_>>()?,
            borrowed: sockets.borrowed,
            turn: AtomicUsize::new(0),
            owner,
            key,
            dealt_to,
            handed: Mutex::new(junction.take(owner.worker).ok_or(io::ErrorKind::NotFound)?),
            junction,
            metrics,
        })
    }

    /// Takes what others have left here.
    fn take(&self, cx: &mut Context<'_>, bufs: &mut [IoSliceMut<'_>], meta: &mut [RecvMeta]) -> usize {
        let mut handed = self.handed.lock().unwrap_or_else(PoisonError::into_inner);
        let mut taken = 0;
        for (buf, meta) in bufs.iter_mut().zip(meta) {
            let Poll::Ready(Some(datagram)) = handed.poll_recv(cx) else { break };
            *meta = datagram.meta;
            match buf.get_mut(..datagram.bytes.len()) {
                Some(buf) => buf.copy_from_slice(&datagram.bytes),
                None => meta.len = 0,
            }
            taken += 1;
        }
        taken
    }

    /// Receives from the sockets in turn, and sorts what came.
    fn receive(
        &self,
        (earlier, openings): (&Earlier, &mut Openings),
        cx: &mut Context<'_>,
        bufs: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let own = std::iter::once(&self.first).chain(&self.more).filter(|_| !self.borrowed);
        let turn = self.turn.fetch_add(1, Ordering::Relaxed) % (self.more.len() + 1);
        for socket in own.clone().skip(turn).chain(own.take(turn)) {
            let Poll::Ready(received) = socket.poll_recv(cx, bufs, meta)? else { continue };
            for (buf, meta) in bufs.iter_mut().zip(meta).take(received) {
                self.sort((earlier, openings), buf, meta);
            }
            return Poll::Ready(Ok(received));
        }
        Poll::Pending
    }

    /// Where a datagram belongs.
    fn way(&self, earlier: &Earlier, openings: &mut Openings, datagram: &[u8]) -> Way {
        match self.key.destination(datagram) {
            Destination::Owner(owner) => self.way_to(earlier, owner),
            Destination::Chosen { id, begins } => {
                if let Some(at) = earlier.of_chosen(id) {
                    return Way::Earlier(at);
                }
                let worker = self.dealt_to.map_or(self.owner.worker, |workers| self.key.share(id, workers));
                if begins {
                    openings.note(id, worker, Instant::now());
                }
                self.way_to_worker(worker)
            }
            Destination::Nobody => Way::Here,
        }
    }

    /// What is for a process of which nothing is left is for nobody: the client is told so here.
    fn way_to(&self, earlier: &Earlier, owner: Owner) -> Way {
        if owner.generation == self.owner.generation {
            return self.way_to_worker(owner.worker);
        }
        match earlier.of(owner) {
            Some(at) => Way::Earlier(at),
            None if owner.came_after(self.owner.generation) => Way::Nowhere,
            None => Way::Here,
        }
    }

    fn way_to_worker(&self, worker: u16) -> Way {
        if worker == self.owner.worker { Way::Here } else { Way::Worker(worker) }
    }

    /// Hands over what is not this worker's, and leaves the rest. One buffer may hold several datagrams of a client.
    fn sort(&self, (earlier, openings): (&Earlier, &mut Openings), buf: &mut [u8], meta: &mut RecvMeta) {
        let (whole, stride) = (meta.len, meta.stride.max(1));
        let (mut kept, mut at) = (0, 0);
        while at < whole {
            let mut way = |at: usize| {
                let end = whole.min(at.saturating_add(stride));
                (self.way(earlier, openings, buf.get(at..end).unwrap_or_default()), end)
            };
            let (to, mut end) = way(at);
            while end < whole
                && let (also, next) = way(end)
                && also == to
            {
                end = next;
            }
            if !self.hand(earlier, to, meta, buf.get(at..end).unwrap_or_default()) {
                if kept != at {
                    buf.copy_within(at..end, kept);
                }
                kept += end - at;
            }
            at = end;
        }
        meta.len = kept;
    }

    /// Hands datagrams over; false if they are for this worker.
    fn hand(&self, earlier: &Earlier, to: Way, meta: &RecvMeta, datagrams: &[u8]) -> bool {
        let stride = meta.stride.max(1);
        let count = datagrams.len().div_ceil(stride) as u64;
        let passed = match to {
            Way::Here => return false,
            Way::Nowhere => 0,
            Way::Worker(worker) => {
                let handed = datagrams.chunks(stride).filter(|one| self.junction.hand(worker, meta, one));
                handed.count() as u64
            }
            Way::Earlier(at) => match earlier.send(at, meta, datagrams) {
                Sent::Passed => count,
                Sent::Lost => 0,
                Sent::Ended => return false,
            },
        };
        self.metrics.quic_handed_over.add(passed);
        self.metrics.datagrams_dropped.add(count - passed);
        true
    }
}

/// What comes from a successor is for this worker, however it is addressed.
fn poll_successor(
    source: &mut Source,
    cx: &mut Context<'_>,
    bufs: &mut [IoSliceMut<'_>],
    meta: &mut [RecvMeta],
) -> Poll<io::Result<usize>> {
    if let Source::Parted(_) = source
        && let Source::Parted(socket) = std::mem::replace(source, Source::Nothing)
    {
        *source = Source::Successor(UnixDatagram::from_std(socket)?);
    }
    match source {
        Source::Successor(socket) => relay::poll_receive(socket, cx, bufs, meta),
        _ => Poll::Pending,
    }
}

impl fmt::Debug for Socket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Socket").field("owner", &self.owner).finish_non_exhaustive()
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.junction.end(self.owner.worker);
    }
}

impl AsyncUdpSocket for Socket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Arc::clone(&self.first).create_io_poller()
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        self.first.try_send(transmit)
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        bufs: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let taken = self.take(cx, bufs, meta);
        if taken > 0 {
            return Poll::Ready(Ok(taken));
        }
        let Some(mut reader) = self.junction.reader(self.owner.worker) else { return Poll::Pending };
        reader.watch(cx);
        let Reader { source, openings, .. } = &mut *reader;
        match source {
            Source::Network(earlier) => self.receive((earlier, openings), cx, bufs, meta),
            other => poll_successor(other, cx, bufs, meta),
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.first.local_addr()
    }

    fn max_transmit_segments(&self) -> usize {
        self.first.max_transmit_segments()
    }

    fn max_receive_segments(&self) -> usize {
        self.first.max_receive_segments()
    }

    fn may_fragment(&self) -> bool {
        self.first.may_fragment()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quic::Parting;
    use crate::quic::identity::{Identity, Keys};
    use crate::quic::succession::Estate;

    /// A new binary may have more or fewer workers than the old one had.
    #[test]
    fn no_socket_is_without_a_worker_that_receives_and_none_has_two() {
        for (sockets, workers) in [(1, 3), (3, 1), (3, 2), (2, 2)] {
            let all: Vec<_> = (0..sockets).map(|_| UdpSocket::bind("127.0.0.1:0").unwrap()).collect();
            let of = |worker| Sockets::of(&all, worker, workers).unwrap();
            let address = |socket: &UdpSocket| socket.local_addr().unwrap();
            let receives = |worker| of(worker).own.into_iter().filter(move |_| !of(worker).borrowed);
            let mut received: Vec<_> =
                (0..workers).flat_map(receives).map(|socket| address(&socket)).collect();
            received.sort_unstable();
            let mut expected: Vec<_> = all.iter().map(address).collect();
            expected.sort_unstable();
            assert_eq!(received, expected);
            assert!((0..workers).all(|worker| !of(worker).own.is_empty()), "each sends");
            assert_eq!(of(0).are_few, sockets < workers);
        }
        assert!(Sockets::of(&[], 0, 1).is_err());
    }

    /// A worker's socket, of two workers of this generation.
    fn socket(keys: &Keys, are_few: bool) -> Socket {
        let own = vec![UdpSocket::bind("127.0.0.1:0").unwrap()];
        let sockets = Sockets { own, borrowed: false, are_few };
        let owner = Owner { generation: keys.generation, worker: 0 };
        Socket::new(sockets, (owner, keys.ids.clone()), Junction::of(2, true), Arc::default()).unwrap()
    }

    fn short(keys: &Keys, generation: u8, worker: u16) -> Vec<u8> {
        let id = keys.ids.issue(Owner { generation, worker }, 1);
        [&[0x40], &id[..], &[0; 20]].concat()
    }

    /// Only what comes from the network goes to an earlier process, and nothing ever goes to a later one: no datagram
    /// can go round.
    #[tokio::test]
    async fn datagrams_go_to_the_worker_and_process_that_have_their_connection() {
        let address = SocketAddr::from(([127, 0, 0, 1], 9));
        let old = Keys::of(Identity::random().unwrap()).unwrap();
        let keys = Keys::of(old.successor()).unwrap();
        let junction = Junction::of(2, false);
        let estate = Estate::of(vec![Parting::prepare(address, &junction).unwrap()], &old, &[address]);
        let (earlier, mut openings) = (estate.by_port().remove(&address).unwrap(), Openings::default());
        let socket = socket(&keys, false);
        let mut way = |datagram: &[u8]| socket.way(&earlier, &mut openings, datagram);
        let to_old = |worker| Way::Earlier(earlier.of(Owner { generation: 0, worker }).unwrap());
        assert!(way(&short(&keys, 1, 0)) == Way::Here);
        assert!(way(&short(&keys, 1, 1)) == Way::Worker(1));
        assert!(way(&short(&keys, 0, 0)) == to_old(0));
        assert!(way(&short(&keys, 0, 1)) == to_old(1));
        assert!(
            way(&short(&keys, 255, 0)) == Way::Here,
            "nothing is left of that process: the client is told"
        );
        assert!(way(&short(&keys, 2, 0)) == Way::Nowhere, "a later process knows what to say of it");
        assert!(way(b"") == Way::Here);
    }

    /// Where there are fewer sockets than workers, a hello of several datagrams may come to several.
    #[tokio::test]
    async fn what_begins_is_dealt_to_workers_by_the_clients_id() {
        let keys = Keys::of(Identity::random().unwrap()).unwrap();
        let (socket, mut openings) = (socket(&keys, true), Openings::default());
        let hello = |id: u8| [&[0xc0, 0, 0, 0, 1, 8], &[id; 8][..], &[0; 20]].concat();
        let ways = (0..64).map(|id| {
            let first = socket.way(&Earlier::default(), &mut openings, &hello(id));
            assert!(socket.way(&Earlier::default(), &mut openings, &hello(id)) == first);
            usize::from(first == Way::Here)
        });
        let here: usize = ways.sum();
        assert!((8..56).contains(&here), "{here} of 64");
        assert_eq!(openings.take(Instant::now()).count(), 64);
    }
}
