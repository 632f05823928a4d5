//! The state that the workers of a QUIC port share.
//!
//! The kernel may deliver a packet to a worker that does not own its connection. So each worker has a queue, over which
//! the other workers forward such packets to it. It reads all other packets from its [`Source`].
//!
//! A hot restart changes the source. The old process switches from the UDP sockets to *relays*: Unix sockets over which
//! the new process forwards the packets of the old connections. Then the new process starts reading the UDP sockets.

use std::io;
use std::net::SocketAddr;
use std::os::unix::net::UnixDatagram;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Waker};
use std::time::Instant;

use quinn::udp::RecvMeta;
use tokio::sync::mpsc;

use super::initial_ids::InitialIds;
use super::predecessors::{Predecessors, RelayInfo, Relays};
use super::relay::RelayPair;

/// The length of a worker's queue of forwarded datagrams. More are dropped, as on a full socket.
const QUEUE_SIZE: usize = 1024;

/// A datagram forwarded to the worker that owns its connection.
pub(super) struct ForwardedDatagram {
    pub(super) meta: RecvMeta,
    pub(super) bytes: Box<[u8]>,
}

/// The shared state of a QUIC port.
#[derive(Clone)]
pub(crate) struct PortState(Arc<SharedPortState>);

struct SharedPortState {
    workers: Box<[WorkerState]>,
    handed_over: AtomicBool,
}

/// One worker's part of a port's state.
struct WorkerState {
    /// The queue from the other workers.
    forwarded: Mutex<ForwardQueue>,
    /// Locked by the worker while it receives, and by the control thread during a handover.
    reader: Mutex<Reader>,
}

/// A queue of datagrams from the other workers.
struct ForwardQueue {
    sender: mpsc::Sender<ForwardedDatagram>,
    /// Present until the worker takes it.
    receiver: Option<mpsc::Receiver<ForwardedDatagram>>,
}

impl ForwardQueue {
    fn new() -> ForwardQueue {
        let (sender, receiver) = mpsc::channel(QUEUE_SIZE);
        ForwardQueue { sender, receiver: Some(receiver) }
    }
}

/// The state of a worker's reading from its `Source`.
pub(super) struct Reader {
    pub(super) source: Source,
    /// The connection IDs that new clients have chosen lately. A hot restart passes them to the new process.
    pub(super) initial_ids: InitialIds,
    /// The worker's task that receives, to be woken when `source` changes.
    waker: Option<Waker>,
}

/// Where a worker reads the packets that no other worker forwards to it.
pub(super) enum Source {
    /// The previous process is still receiving, or the worker has finished.
    Nothing,
    /// The port's UDP sockets. Packets that belong to the previous processes in `Predecessors` are forwarded to them.
    Network(Arc<Predecessors>),
    /// A relay from the new process that the worker has not registered yet.
    PendingRelay(UnixDatagram),
    /// A relay from the new process that is registered with the worker's runtime.
    Successor(tokio::net::UnixDatagram),
}

impl Reader {
    /// Registers the worker's task, so that it is woken when the source changes.
    pub(super) fn watch(&mut self, cx: &Context<'_>) {
        if !self.waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
            self.waker = Some(cx.waker().clone());
        }
    }

    /// Replaces the source, wakes the worker, and returns the previous source.
    fn replace_source(&mut self, source: Source) -> Source {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
        std::mem::replace(&mut self.source, source)
    }
}

impl WorkerState {
    fn new(awaits_handover: bool) -> WorkerState {
        // Unless a handover is awaited, there is no previous process to forward to, so `Predecessors` is empty.
        let source = if awaits_handover { Source::Nothing } else { Source::Network(Arc::default()) };
        let reader = Reader { source, initial_ids: InitialIds::default(), waker: None };
        WorkerState { forwarded: Mutex::new(ForwardQueue::new()), reader: Mutex::new(reader) }
    }

    fn queue(&self) -> MutexGuard<'_, ForwardQueue> {
        self.forwarded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn reader(&self) -> MutexGuard<'_, Reader> {
        self.reader.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PortState {
    /// `awaits_handover` means that a previous process still reads the port. The workers then receive nothing until
    /// [`PortState::start_receiving`].
    pub(crate) fn new(workers: usize, awaits_handover: bool) -> PortState {
        let workers = (0..workers).map(|_| WorkerState::new(awaits_handover)).collect();
        PortState(Arc::new(SharedPortState { workers, handed_over: AtomicBool::new(false) }))
    }

    fn worker_state(&self, worker: u16) -> Option<&WorkerState> {
        self.0.workers.get(usize::from(worker))
    }

    /// The number of workers.
    pub(super) fn workers(&self) -> usize {
        self.0.workers.len()
    }

    /// Takes the receiving end of a worker's queue. If it was taken before, the worker is serving the port for a second
    /// time, and gets a new queue.
    pub(super) fn take_receiver(&self, worker: u16) -> Option<mpsc::Receiver<ForwardedDatagram>> {
        let mut queue = self.worker_state(worker)?.queue();
        if queue.receiver.is_none() {
            *queue = ForwardQueue::new();
        }
        queue.receiver.take()
    }

    /// Forwards a datagram to a worker. Returns false if it was dropped.
    pub(super) fn forward(&self, worker: u16, meta: &RecvMeta, datagram: &[u8]) -> bool {
        let Some(worker_state) = self.worker_state(worker) else { return false };

        // The datagram may have been one of several in a receive buffer. It is forwarded alone, so its metadata says so.
        let meta = RecvMeta { len: datagram.len(), stride: datagram.len(), ..*meta };
        let forwarded = ForwardedDatagram { meta, bytes: datagram.into() };
        worker_state.queue().sender.try_send(forwarded).is_ok()
    }

    /// Locks a worker's `Reader`.
    pub(super) fn reader(&self, worker: u16) -> Option<MutexGuard<'_, Reader>> {
        self.worker_state(worker).map(WorkerState::reader)
    }

    /// Closes the relay of a worker that has no connections left. That tells the new process to stop forwarding to it.
    pub(super) fn close_relay(&self, worker: u16) {
        if let Some(mut reader) = self.reader(worker)
            && matches!(reader.source, Source::PendingRelay(_) | Source::Successor(_))
        {
            reader.source = Source::Nothing;
        }
    }

    /// Starts receiving from the network, also on behalf of these previous processes.
    pub(crate) fn start_receiving(&self, predecessors: Predecessors) {
        let predecessors = Arc::new(predecessors);
        for worker_state in &self.0.workers {
            worker_state.reader().replace_source(Source::Network(Arc::clone(&predecessors)));
        }
    }

    /// Whether the port was handed over to a new process.
    pub(super) fn is_handed_over(&self) -> bool {
        self.0.handed_over.load(Ordering::Acquire)
    }

    /// Creates a relay socket pair for each worker.
    pub(super) fn open_relay_pairs(&self) -> io::Result<Vec<RelayPair>> {
        self.0.workers.iter().map(|_| RelayPair::open()).collect()
    }

    /// Switches every worker from the UDP sockets to its relay. No UDP socket is read after this returns.
    ///
    /// Returns the relays that the new process must forward to: first those to this process, whose number in the sequence
    /// of hot restarts is `generation`, and then those to older processes that are still draining.
    pub(super) fn hand_over(
        &self,
        pairs: Vec<RelayPair>,
        address: SocketAddr,
        generation: u8,
    ) -> Vec<Relays> {
        self.0.handed_over.store(true, Ordering::Release);

        let mut initial_ids = Vec::new();
        let mut senders = Vec::new();
        let mut predecessors = None; // all workers have the same `Predecessors`, so any worker's value will do
        for (worker_state, pair) in self.0.workers.iter().zip(pairs) {
            let mut reader = worker_state.reader();
            if let Source::Network(shared) = reader.replace_source(Source::PendingRelay(pair.receiver)) {
                predecessors = Some(shared);
            }
            for (id, worker) in reader.initial_ids.take(Instant::now()) {
                initial_ids.push((id.to_vec(), worker));
            }
            senders.push(pair.sender);
        }

        let info = RelayInfo { address, generation, workers: senders.len(), initial_ids };
        let mut relays = vec![Relays { info, senders }];
        if let Some(predecessors) = predecessors {
            relays.extend(predecessors.relays(address));
        }
        relays
    }
}
