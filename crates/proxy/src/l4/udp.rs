//! UDP listeners. The datagrams of one client address form a *flow*, which has its own socket to one endpoint.
//!
//! Every worker has its own socket on the listener's port, and the kernel always sends a client's datagrams to the same
//! socket. So each worker has its own flows:
//!
//! - [`Flows`] holds them, in a bounded [`table`].
//! - [`flow`] serves one flow.
//! - [`idle`] finds the flows that can be ended early to make room.
//! - [`socket`] is the listener's socket.

mod batch;
mod flow;
mod idle;
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), path = "udp/no_offload.rs")]
mod offload;
mod probe;
mod queue;
mod socket;
mod table;

use std::cell::RefCell;
use std::io;
use std::net::UdpSocket;
use std::rc::Rc;
use std::sync::Arc;

use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

use super::L4Listener;
use crate::events;
use crate::listen::OpenPort;
use crate::reason::Reason;
use crate::shared::outcomes::OutcomeSource;
use crate::worker::Worker;
use batch::{Batch, Buffer};
use flow::Flow;
use idle::IdleFlows;
use socket::{Peer, Socket};

pub use table::{FlowInsertion, FlowTable, FlowsFull};

/// The number of reads before the task yields.
const READS_PER_YIELD: usize = 64;

/// The flows of one socket.
struct Flows {
    worker: Rc<Worker>,
    port: Arc<OpenPort>,
    socket: Socket,
    flows: RefCell<FlowTable<Peer, Rc<Flow>>>,
    idle: RefCell<IdleFlows>,
    /// The receive buffer. It is never borrowed across an await.
    buffer: RefCell<Buffer>,
    /// Notified when a flow ends.
    ended: Notify,
}

/// Serves one socket until `closing` is set. It then stops at once if the port was removed, and after the last flow if
/// the proxy is draining. After a hot restart, new datagrams are left to the new process.
pub(crate) async fn serve(
    worker: Rc<Worker>,
    socket: UdpSocket,
    port: Arc<OpenPort>,
    mut closing: watch::Receiver<bool>,
) -> io::Result<()> {
    let limit = worker.shared.options.limits.udp_flows;
    let flows = Rc::new(Flows {
        worker,
        port,
        socket: Socket::new(socket)?,
        flows: RefCell::new(FlowTable::new(limit)),
        idle: RefCell::default(),
        buffer: RefCell::new(Buffer::new()),
        ended: Notify::new(),
    });

    // Watching for a drain is a task of its own, so that receiving does not poll it. It ends with this function.
    let mut drain_watcher = JoinSet::new();
    drain_watcher.spawn_local(Rc::clone(&flows).shorten_timeouts_on_drain());

    let mut handed_over = flows.worker.shared.handed_over();
    loop {
        tokio::select! {
            biased;
            _ = closing.wait_for(|closing| *closing) => break,
            _ = handed_over.wait_for(|handed_over| *handed_over) => break,
            ready = flows.socket.readable() => ready?,
        }
        flows.receive();
        tokio::task::yield_now().await;
    }

    let handed_over = *handed_over.borrow();
    if handed_over {
        // The new process reads this socket now. We read no more, but our flows still relay replies until we close.
        let _ = closing.wait_for(|closing| *closing).await;
    }

    // During a drain, the existing flows are served until they end.
    if flows.worker.draining() {
        flows.shorten_timeouts();
        while !flows.flows.borrow().is_empty() {
            tokio::select! {
                biased;
                () = flows.ended.notified() => {}
                ready = flows.socket.readable(), if !handed_over => {
                    ready?;
                    flows.receive();
                    tokio::task::yield_now().await;
                }
            }
        }
    }

    for flow in flows.flows.borrow().iter() {
        flow.end(Reason::Shutdown);
    }
    Ok(())
}

impl Flows {
    /// Reads a burst of datagrams from clients, and dispatches them.
    fn receive(self: &Rc<Flows>) {
        // We have waited for the socket, so the next datagrams do not belong to the same burst as the previous ones.
        // Bursts decide whether the socket enables receive offload (GRO).
        self.socket.end_burst();
        for _ in 0..READS_PER_YIELD {
            let mut buffer = self.buffer.borrow_mut();
            let Ok((batch, peer)) = self.socket.try_receive(&mut buffer) else { return };
            self.dispatch(peer, batch);
        }
    }

    /// Forwards a client's datagrams through its flow. If the client has no flow, or its flow has ended, a new flow is
    /// created, unless the proxy has stopped accepting.
    fn dispatch(self: &Rc<Flows>, peer: Peer, batch: Batch<'_>) {
        let existing = self.flows.borrow().get(&peer).cloned();
        if let Some(flow) = existing {
            if self.still_serves(&flow, &peer) && flow.forward(self, batch) {
                return;
            }
            self.forget(&peer, &flow);
        }

        if !self.worker.is_accepting() {
            return;
        }
        if let Some(flow) = self.create_flow(peer) {
            flow.forward(self, batch);
        }
    }

    /// Whether the current configuration still allows the flow's client and endpoint. If not, the flow is ended.
    fn still_serves(&self, flow: &Flow, peer: &Peer) -> bool {
        // A flow is checked only once for each version of the configuration.
        let generation = self.worker.shared.generation();
        if flow.generation.replace(generation) == generation {
            return true;
        }

        let is_still_served = self.listener().is_some_and(|listener| {
            // UDP has no server name to select a route by, hence `None`.
            let allows_client =
                || listener.route(None).is_none_or(|entry| entry.route.allows(peer.client.ip()));
            flow.is_routed_by(&listener) && allows_client()
        });
        if !is_still_served {
            flow.end(Reason::Rerouted);
        }
        is_still_served
    }

    /// The port's UDP listener in the current configuration.
    fn listener(&self) -> Option<Arc<L4Listener>> {
        let config = self.worker.config();
        config.port(&self.port.address)?.l4.catch_all().cloned()
    }

    /// Adds a flow for a new client and starts its task. `None` if the port has no listener or no room.
    fn create_flow(self: &Rc<Flows>, peer: Peer) -> Option<Rc<Flow>> {
        let listener = self.listener()?;
        if self.flows.borrow().len() >= self.worker.shared.options.limits.udp_flows {
            self.evict_idle();
        }

        // If the table is still full, the new flow may displace a flow that has never had a reply.
        let make_flow = || Rc::new(Flow::new(&self.worker, peer, &listener));
        let inserted = self.flows.borrow_mut().begin(peer, make_flow, |flow| flow.has_reply());
        let Ok(inserted) = inserted else {
            events::downstream_refused(peer.client, self.port.address.port, Reason::FlowLimit);
            self.worker.refuse_connection(self.port.address, Reason::FlowLimit);
            return None;
        };

        self.worker.count_outcome(OutcomeSource::Connection(self.port.address), Reason::Ok);
        if let Some(displaced) = inserted.displaced {
            displaced.end(Reason::FlowLimit);
        }
        tokio::task::spawn_local(flow::run(Rc::clone(self), peer, Rc::clone(&inserted.flow), listener));
        Some(inserted.flow)
    }

    /// Ends the flow that has been idle longest, as its timeout would. Returns false if every flow may still be in use.
    fn evict_idle(&self) -> bool {
        let idle = self.idle.borrow_mut().take(self.flows.borrow().iter());
        let Some(flow) = idle else { return false };
        flow.end(Reason::Idle);
        self.forget(&flow.peer, &flow);
        true
    }

    /// Removes a flow from the table, unless a newer flow of the same client has replaced it.
    fn forget(&self, peer: &Peer, flow: &Rc<Flow>) {
        if self.flows.borrow_mut().end(peer, |existing| Rc::ptr_eq(existing, flow)) {
            self.ended.notify_one();
        }
    }

    /// Waits for the proxy to start draining, and then shortens the idle timeouts. A drain may leave the port open, and
    /// `serve` then does not notice the drain. Without this task, idle flows would delay its end.
    async fn shorten_timeouts_on_drain(self: Rc<Flows>) {
        self.worker.drain_begun().await;
        self.shorten_timeouts();
    }

    /// Applies the shorter idle timeout of draining to all flows.
    fn shorten_timeouts(&self) {
        for flow in self.flows.borrow().iter() {
            // `touch` restarts the flow's timeout, and uses the shorter one while the proxy is draining.
            flow.touch(&self.worker);
        }
    }
}
