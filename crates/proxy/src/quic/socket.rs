//! The UDP socket that a worker gives to quinn. It passes on only the QUIC packets of this worker's connections.
//!
//! The kernel also delivers packets of other connections here, when a client migrates to a new address, or after a hot
//! restart. A packet's connection ID names the connection's *owner*: a worker, and the generation of its process (a count
//! of hot restarts). We forward such a packet to its owner: to another worker over that worker's queue, or to a previous
//! process over a *relay* (a Unix socket).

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
use super::initial_ids::InitialIds;
use super::port_state::{ForwardedDatagram, PortState, Reader, Source};
use super::predecessors::{Predecessors, RelayIndex};
use super::relay::{self, Sent};

/// How many of quinn's 32 receive buffers one system call may fill. Once a buffer has been used, a page of it stays in
/// memory. If we used all 32, the process's memory would keep rising for hours, whenever a burst was larger than any before.
const RECEIVE_BATCH: usize = 8;

/// A worker's sockets on a port. Usually it has exactly one, but the number of sockets can differ from the number of
/// workers, for example if the sockets were inherited. Two workers never receive on the same socket, because each would
/// get only some of a client's datagrams.
pub(crate) struct Sockets {
    /// The worker's sockets, of which there is at least one. The worker sends with the first.
    pub(crate) worker_sockets: Vec<UdpSocket>,
    /// Whether this worker has no socket of its own. It then only sends, on a socket on which another worker receives.
    pub(crate) send_only: bool,
    /// Whether the port has fewer sockets than workers. Some workers would then get no connections from the kernel. So new
    /// connections are spread over all workers by a hash of their ID, instead of staying where they were received.
    pub(crate) has_fewer_sockets: bool,
}

impl Sockets {
    /// A worker's share of the port's sockets. A worker that gets none of its own shares another's, only to send.
    pub(crate) fn for_worker(
        port_sockets: &[UdpSocket],
        worker: usize,
        workers: usize,
    ) -> io::Result<Sockets> {
        let assigned = port_sockets.iter().skip(worker).step_by(workers.max(1));
        let mut worker_sockets = assigned.map(UdpSocket::try_clone).collect::<io::Result<Vec<_>>>()?;
        let send_only = worker_sockets.is_empty();
        if send_only {
            let shared_socket = port_sockets.get(worker.checked_rem(port_sockets.len()).unwrap_or_default());
            worker_sockets.push(shared_socket.ok_or(io::ErrorKind::NotFound)?.try_clone()?);
        }
        Ok(Sockets { worker_sockets, send_only, has_fewer_sockets: port_sockets.len() < workers })
    }
}

/// A worker's socket.
pub(super) struct Socket {
    /// The socket that sends, and receives unless `send_only` is set.
    first: Arc<dyn AsyncUdpSocket>,
    /// Further sockets to receive on, if the port has more sockets than workers.
    others: Vec<Arc<dyn AsyncUdpSocket>>,
    send_only: bool,
    /// Rotates which socket is read first.
    next_socket: AtomicUsize,
    /// This worker and its process.
    owner: Owner,
    key: Key,
    port_state: PortState,
    /// The number of workers over which new connections are spread by a hash of their ID. `None` if they stay where they
    /// were received (see `Sockets::has_fewer_sockets`).
    spread_over_workers: Option<u16>,
    /// The queue of datagrams from other workers. Only this worker locks it.
    forwarded: Mutex<mpsc::Receiver<ForwardedDatagram>>,
    metrics: Arc<WorkerMetrics>,
}

/// Where a datagram belongs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Target {
    Here,
    Worker(u16),
    Predecessors(RelayIndex),
}

impl Socket {
    pub(super) fn new(
        sockets: Sockets,
        owner: Owner,
        key: Key,
        port_state: PortState,
        metrics: Arc<WorkerMetrics>,
    ) -> io::Result<Socket> {
        let mut worker_sockets =
            sockets.worker_sockets.into_iter().map(|socket| TokioRuntime.wrap_udp_socket(socket));
        let first = worker_sockets.next().ok_or(io::ErrorKind::NotFound)??;
        let spread_over_workers =
            if sockets.has_fewer_sockets { u16::try_from(port_state.workers()).ok() } else { None };
        Ok(Socket {
            first,
            others: worker_sockets.collect::<io::Result<_>>()?,
            send_only: sockets.send_only,
            next_socket: AtomicUsize::new(0),
            owner,
            key,
            spread_over_workers,
            forwarded: Mutex::new(port_state.take_receiver(owner.worker).ok_or(io::ErrorKind::NotFound)?),
            port_state,
            metrics,
        })
    }

    /// Receives datagrams that other workers forwarded, and returns their number.
    fn receive_forwarded(
        &self,
        cx: &mut Context<'_>,
        bufs: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> usize {
        let mut forwarded = self.forwarded.lock().unwrap_or_else(PoisonError::into_inner);
        let mut count = 0;
        for (buf, meta) in bufs.iter_mut().zip(meta) {
            let Poll::Ready(Some(datagram)) = forwarded.poll_recv(cx) else { break };
            *meta = datagram.meta;
            match buf.get_mut(..datagram.bytes.len()) {
                Some(buf) => buf.copy_from_slice(&datagram.bytes),
                None => meta.len = 0, // too large for the buffer, so it is dropped
            }
            count += 1;
        }
        count
    }

    /// Receives from the sockets in rotation, and forwards what belongs elsewhere.
    fn receive(
        &self,
        predecessors: &Predecessors,
        initial_ids: &mut InitialIds,
        cx: &mut Context<'_>,
        bufs: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        if self.send_only {
            return Poll::Pending;
        }

        // Each call starts with another socket, so that a busy one cannot starve the rest.
        let worker_sockets = std::iter::once(&self.first).chain(&self.others);
        let start = self.next_socket.fetch_add(1, Ordering::Relaxed) % (self.others.len() + 1);
        let rotated = worker_sockets.clone().skip(start).chain(worker_sockets.take(start));
        for socket in rotated {
            let Poll::Ready(received) = socket.poll_recv(cx, bufs, meta)? else { continue };
            for (buf, meta) in bufs.iter_mut().zip(meta).take(received) {
                self.demultiplex(predecessors, initial_ids, buf, meta);
            }
            return Poll::Ready(Ok(received));
        }
        Poll::Pending
    }

    /// Where a datagram belongs. A new connection has an ID that its client has chosen, which names no owner. Such an ID is
    /// recorded in `initial_ids`, so that after a hot restart the next process can forward the rest of the handshake.
    fn target(&self, predecessors: &Predecessors, initial_ids: &mut InitialIds, datagram: &[u8]) -> Target {
        match self.key.destination(datagram) {
            Destination::Owner(owner) => self.target_of_owner(predecessors, owner),
            Destination::ClientChosen { id, is_initial } => {
                if let Some(relay_index) = predecessors.find_by_client_id(id) {
                    return Target::Predecessors(relay_index);
                }

                let worker = match self.spread_over_workers {
                    Some(workers) => self.key.hash_to_worker(id, workers),
                    None => self.owner.worker,
                };
                if is_initial {
                    initial_ids.record(id, worker, Instant::now());
                }
                self.target_of_worker(worker)
            }
            Destination::Unknown => Target::Here,
        }
    }

    /// Where a datagram with an ID that we issued belongs. Packets for a process that has exited are handled here, so
    /// that the client gets a stateless reset.
    fn target_of_owner(&self, predecessors: &Predecessors, owner: Owner) -> Target {
        if owner.generation != self.owner.generation {
            return predecessors.find_by_owner(owner).map_or(Target::Here, Target::Predecessors);
        }
        // After an ordinary restart, generations count from zero again, and the secret may be the same. So the ID may be
        // from an earlier process that had more workers than we have.
        if usize::from(owner.worker) >= self.port_state.workers() {
            return Target::Here;
        }
        self.target_of_worker(owner.worker)
    }

    fn target_of_worker(&self, worker: u16) -> Target {
        if worker == self.owner.worker { Target::Here } else { Target::Worker(worker) }
    }

    /// Forwards the datagrams in `buf` that belong elsewhere, and moves the remaining ones to the front for quinn. With
    /// receive offload (GRO), one buffer holds several datagrams of `meta.stride` bytes each.
    fn demultiplex(
        &self,
        predecessors: &Predecessors,
        initial_ids: &mut InitialIds,
        buf: &mut [u8],
        meta: &mut RecvMeta,
    ) {
        let total_len = meta.len;
        let stride = meta.stride.max(1);
        let end_of_datagram = |start: usize| total_len.min(start.saturating_add(stride));

        let mut kept_len = 0;
        let mut start = 0;
        while start < total_len {
            // Consecutive datagrams with the same target are handled as one run.
            let mut end = end_of_datagram(start);
            let target = self.target(predecessors, initial_ids, buf.get(start..end).unwrap_or_default());
            while end < total_len {
                let next = buf.get(end..end_of_datagram(end)).unwrap_or_default();
                if self.target(predecessors, initial_ids, next) != target {
                    break;
                }
                end = end_of_datagram(end);
            }

            let is_forwarded =
                self.forward(predecessors, target, meta, buf.get(start..end).unwrap_or_default());
            if !is_forwarded {
                if kept_len != start {
                    buf.copy_within(start..end, kept_len);
                }
                kept_len += end - start;
            }
            start = end;
        }
        meta.len = kept_len;
    }

    /// Forwards datagrams. Returns false if this worker must handle them.
    fn forward(
        &self,
        predecessors: &Predecessors,
        target: Target,
        meta: &RecvMeta,
        datagrams: &[u8],
    ) -> bool {
        let stride = meta.stride.max(1);
        let count = datagrams.len().div_ceil(stride) as u64;
        let forwarded_count = match target {
            Target::Here => return false,
            Target::Worker(worker) => {
                let mut forwarded = 0;
                for datagram in datagrams.chunks(stride) {
                    if self.port_state.forward(worker, meta, datagram) {
                        forwarded += 1;
                    }
                }
                forwarded
            }
            Target::Predecessors(relay_index) => match predecessors.send(relay_index, meta, datagrams) {
                Sent::Forwarded => count,
                Sent::Dropped => 0,
                // The previous process has exited. quinn does not know the connection, and sends a stateless reset.
                Sent::Ended => return false,
            },
        };

        self.metrics.quic_handed_over.add(forwarded_count);
        self.metrics.datagrams_dropped.add(count - forwarded_count);
        true
    }
}

/// Used once this process has handed the port over in a hot restart: receives from the relay over which the new process
/// forwards our packets. Everything on that relay is for this worker, whatever its ID.
fn poll_successor(
    source: &mut Source,
    cx: &mut Context<'_>,
    bufs: &mut [IoSliceMut<'_>],
    meta: &mut [RecvMeta],
) -> Poll<io::Result<usize>> {
    // The relay is registered on first use, because that must happen on this worker's runtime.
    if let Source::PendingRelay(_) = source
        && let Source::PendingRelay(socket) = std::mem::replace(source, Source::Nothing)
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
        self.port_state.close_relay(self.owner.worker);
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
        let batch = bufs.len().min(RECEIVE_BATCH);
        let (bufs, _) = bufs.split_at_mut(batch);

        let count = self.receive_forwarded(cx, bufs, meta);
        if count > 0 {
            return Poll::Ready(Ok(count));
        }

        let Some(mut reader) = self.port_state.reader(self.owner.worker) else { return Poll::Pending };
        reader.watch(cx);
        let Reader { source, initial_ids, .. } = &mut *reader;
        match source {
            Source::Network(predecessors) => self.receive(predecessors, initial_ids, cx, bufs, meta),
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
    use crate::quic::PreparedPort;
    use crate::quic::handover::DrainingRelays;
    use crate::quic::identity::{Identity, Keys};

    /// A new binary may have more or fewer workers than the old one had.
    #[test]
    fn every_socket_has_exactly_one_receiving_worker() {
        for (sockets, workers) in [(1, 3), (3, 1), (3, 2), (2, 2)] {
            let all: Vec<_> = (0..sockets).map(|_| UdpSocket::bind("127.0.0.1:0").unwrap()).collect();
            let sockets_of = |worker| Sockets::for_worker(&all, worker, workers).unwrap();
            let address = |socket: &UdpSocket| socket.local_addr().unwrap();
            let receives = |worker| {
                sockets_of(worker).worker_sockets.into_iter().filter(move |_| !sockets_of(worker).send_only)
            };
            let mut received: Vec<_> =
                (0..workers).flat_map(receives).map(|socket| address(&socket)).collect();
            received.sort_unstable();
            let mut expected: Vec<_> = all.iter().map(address).collect();
            expected.sort_unstable();
            assert_eq!(received, expected);
            assert!(
                (0..workers).all(|worker| !sockets_of(worker).worker_sockets.is_empty()),
                "every worker has a socket to send with"
            );
            assert_eq!(sockets_of(0).has_fewer_sockets, sockets < workers);
        }
        assert!(Sockets::for_worker(&[], 0, 1).is_err());
    }

    /// The socket of the first of two workers.
    fn socket(keys: &Keys, has_fewer_sockets: bool) -> Socket {
        let worker_sockets = vec![UdpSocket::bind("127.0.0.1:0").unwrap()];
        let sockets = Sockets { worker_sockets, send_only: false, has_fewer_sockets };
        let owner = Owner { generation: keys.generation, worker: 0 };
        Socket::new(sockets, owner, keys.ids.clone(), PortState::new(2, true), Arc::default()).unwrap()
    }

    fn short_header_packet(keys: &Keys, generation: u8, worker: u16) -> Vec<u8> {
        let id = keys.ids.issue(Owner { generation, worker }, 1);
        [&[0x40], &id[..], &[0; 20]].concat()
    }

    /// Packets go only from the network to older processes, never to newer ones, so they cannot loop.
    #[tokio::test]
    async fn datagrams_go_to_the_worker_and_process_that_have_their_connection() {
        let address = SocketAddr::from(([127, 0, 0, 1], 9));
        let old = Keys::new(Identity::random().unwrap()).unwrap();
        let keys = Keys::new(old.successor()).unwrap();
        let port_state = PortState::new(2, false);
        let draining = DrainingRelays::hand_over(
            vec![PreparedPort::prepare(address, &port_state).unwrap()],
            &old,
            &[address],
        );
        let (predecessors, mut initial_ids) =
            (draining.by_port().remove(&address).unwrap(), InitialIds::default());
        let socket = socket(&keys, false);
        let mut target = |datagram: &[u8]| socket.target(&predecessors, &mut initial_ids, datagram);
        let to_old = |worker| {
            Target::Predecessors(predecessors.find_by_owner(Owner { generation: 0, worker }).unwrap())
        };
        assert!(target(&short_header_packet(&keys, 1, 0)) == Target::Here);
        assert!(target(&short_header_packet(&keys, 1, 1)) == Target::Worker(1));
        assert!(target(&short_header_packet(&keys, 0, 0)) == to_old(0));
        assert!(target(&short_header_packet(&keys, 0, 1)) == to_old(1));
        assert!(
            target(&short_header_packet(&keys, 255, 0)) == Target::Here,
            "that process has exited, so the client gets a stateless reset"
        );
        assert!(target(&short_header_packet(&keys, 2, 0)) == Target::Here, "from before a restart");
        assert!(target(&short_header_packet(&keys, 1, 2)) == Target::Here, "of a process with more workers");
        assert!(target(b"") == Target::Here);
    }

    /// With fewer sockets than workers, the datagrams of one ClientHello may arrive on different sockets.
    #[tokio::test]
    async fn new_connections_are_assigned_to_workers_by_the_clients_id() {
        let keys = Keys::new(Identity::random().unwrap()).unwrap();
        let (socket, mut initial_ids) = (socket(&keys, true), InitialIds::default());
        let hello = |id: u8| [&[0xc0, 0, 0, 0, 1, 8], &[id; 8][..], &[0; 20]].concat();
        let stays_here = (0..64).map(|id| {
            let first = socket.target(&Predecessors::default(), &mut initial_ids, &hello(id));
            assert!(socket.target(&Predecessors::default(), &mut initial_ids, &hello(id)) == first);
            usize::from(first == Target::Here)
        });
        let here: usize = stays_here.sum();
        assert!((8..56).contains(&here), "{here} of 64");
        assert_eq!(initial_ids.take(Instant::now()).count(), 64);
    }
}
