//! The accept loop, which each worker runs for each of its listening TCP sockets.
//!
//! The loop keeps within two kinds of limit: the memory and file descriptors of the process, and the number of
//! connections of a port. Near a limit, it makes room for a new connection by *evicting* an old one, that is, by closing
//! a connection that has no request in progress. When a port closes, the connections in its backlog are still served.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::watch;

use crate::connection::{self, Counts};
use crate::events;
use crate::listen::acceptor::Acceptor;
use crate::listen::{AcceptedConnection, ConnectionSlot, OpenPort, balance};
use crate::overload::CountedSocket;
use crate::reason::Reason;
use crate::shared::outcomes::OutcomeSource;
use crate::shared::{ClosingLimit, ProxyState};
use crate::worker::Worker;

/// How long accepting waits at a limit, before it checks again whether evictions have made room.
const OVERLOAD_PAUSE: Duration = Duration::from_millis(5);

/// How many times a new connection checks for room on a full port before it is refused. With `OVERLOAD_PAUSE` between
/// the checks, the connection waits for about a second.
const PORT_ROOM_CHECKS: usize = 200;

/// Accepts connections on one socket until `closing` is set, and then serves those that are left in the backlog.
pub(crate) async fn accept(
    worker: Rc<Worker>,
    mut acceptor: Acceptor,
    port: Arc<OpenPort>,
    mut closing: watch::Receiver<bool>,
) {
    let mut closing_started = pin!(closing.wait_for(|closing| *closing));
    let mut accepted_in_batch = 0;

    loop {
        let accepted = tokio::select! {
            biased;
            _ = &mut closing_started => break,
            accepted = accept_with_room(&worker, &mut acceptor) => accepted,
        };

        match accepted {
            Ok((stream, peer)) => {
                let slot = wait_for_slot(&worker, &port).await;
                assign_or_refuse(&worker, stream, peer, &port, slot);
            }
            Err(error) => after_error(&worker, &error).await,
        }

        accepted_in_batch = u32::saturating_add(accepted_in_batch, 1);
        if max_batch(&worker, &port).is_some_and(|limit| accepted_in_batch >= limit) {
            accepted_in_batch = 0;
            tokio::task::yield_now().await;
        }
    }

    // The port is closing. A connection in the backlog gets a slot only if one is free at once, and is refused otherwise.
    let limit = worker.shared.options.limits.connections_per_port;
    let start_without_waiting =
        |stream, peer| assign_or_refuse(&worker, stream, peer, &port, port.admit(limit));
    if let Err(error) = drain_backlog(&acceptor, start_without_waiting) {
        tracing::warn!(address = %port.local, %error, "cannot drain the backlog of a closing port");
    }
}

/// Accepts a connection once the process has room for it. Cancelling the future loses no connection.
pub(crate) async fn accept_with_room(
    worker: &Worker,
    acceptor: &mut Acceptor,
) -> io::Result<(TcpStream, SocketAddr)> {
    if worker.overload.lacking_resource().is_some() {
        // Yielding lets the tasks of evicted connections run and close their sockets, which may already make enough room.
        tokio::task::yield_now().await;
        while worker.overload.pauses_accepting() {
            tokio::time::sleep(OVERLOAD_PAUSE).await;
        }
    }

    let accepted = acceptor.accept().await?;

    // Near a limit of the process, each new connection evicts an old one, so that usage stops growing.
    worker.overload.replace_near_limit();
    Ok(accepted)
}

/// How many connections may be accepted in a row before the tasks of open ones get to run. `None` leaves that to the
/// runtime: the port has no such limit, or its limit is 0.
fn max_batch(worker: &Worker, port: &OpenPort) -> Option<u32> {
    let config = worker.config();
    let max_accepts = config.port(&port.address)?.clients.socket.max_accepts_per_event?;
    if max_accepts > 0 { Some(max_accepts) } else { None }
}

/// Waits for a slot within the port's connection limit. Near the limit, a connection without a request is evicted to
/// make room. Returns `None` if every connection of the port has a request, or if no slot becomes free in time.
async fn wait_for_slot(worker: &Worker, port: &Arc<OpenPort>) -> Option<ConnectionSlot> {
    let limit = worker.shared.options.limits.connections_per_port;
    if port.is_nearly_full(limit) {
        worker.overload.replace_oldest_on(&port.address);
    }

    if let Some(slot) = port.admit(limit) {
        return Some(slot);
    }

    // Yielding lets the task of the evicted connection run and release its slot.
    tokio::task::yield_now().await;

    // If the port is still full, this worker had no connection to evict, or the evicted connection is slow to close.
    // `make_room_on` then asks all workers to evict. It returns false if no connection of the port can be evicted.
    for _ in 0..PORT_ROOM_CHECKS {
        if let Some(slot) = port.admit(limit) {
            return Some(slot);
        }
        if !worker.overload.make_room_on(&port.address, limit) {
            return None;
        }
        tokio::time::sleep(OVERLOAD_PAUSE).await;
    }
    None
}

/// Assigns an accepted connection to this worker or to a less busy one. Without a `slot`, refuses the connection.
fn assign_or_refuse(
    worker: &Rc<Worker>,
    stream: TcpStream,
    peer: SocketAddr,
    port: &OpenPort,
    slot: Option<ConnectionSlot>,
) {
    let Some(slot) = slot else {
        worker.count_outcome(OutcomeSource::Connection(port.address), Reason::ConnectionLimit);
        events::downstream_refused(peer, port.address.port, Reason::ConnectionLimit);
        return worker.report_limit(ClosingLimit::ConnectionsPerPort, peer);
    };

    // `assign` fails only for an index that no worker has.
    let Some(assignment) = worker.shared.balance.assign(worker.index) else { return };
    let accepted = AcceptedConnection { peer, slot, assignment, counted: CountedSocket::new() };
    if accepted.assignment.worker() == worker.index {
        serve(worker, stream, accepted);
    } else {
        balance::hand_over(stream, accepted);
    }
}

/// Starts the task of a connection that this or another worker has accepted.
pub(crate) fn serve(
    worker: &Rc<Worker>,
    stream: TcpStream,
    AcceptedConnection { peer, slot, assignment, counted }: AcceptedConnection,
) {
    let Ok(stream) = tokio::net::TcpStream::from_std(stream) else {
        events::downstream_refused(peer, slot.port().address.port, Reason::OutOfDescriptors);
        return worker.refuse_connection(slot.port().address, Reason::OutOfDescriptors); // epoll registration failed
    };

    worker.overload.on_new_connection();
    let counts = Counts { slot, _assignment: assignment, _open: worker.open_connection(), _socket: counted };
    tokio::task::spawn_local(connection::serve(worker, stream, peer, counts));
}

/// Handles a failed `accept`. If descriptors or memory have run out, pauses, because retrying at once would spin. Other
/// errors, such as a connection that its client has already aborted, are ignored.
pub(crate) async fn after_error(worker: &Rc<Worker>, error: &io::Error) {
    use rustix::io::Errno;
    let errno = error.raw_os_error().map(Errno::from_raw_os_error);
    if matches!(errno, Some(Errno::MFILE | Errno::NFILE | Errno::NOBUFS | Errno::NOMEM)) {
        worker.metrics.refused(Reason::OutOfDescriptors);
        let is_first_pause = worker.shared.exhaustion.record_pause(Instant::now());
        if is_first_pause {
            tracing::warn!(%error, "out of file descriptors or memory; accepting is paused");
            tokio::task::spawn_local(log_recovery(Rc::clone(worker)));
        }
        tokio::time::sleep(worker.shared.options.limits.accept_pause).await;
    }
}

/// Waits until `accept` has not run out of descriptors or memory for a while, and then logs the recovery once.
async fn log_recovery(worker: Rc<Worker>) {
    let ProxyState { exhaustion, options, .. } = &*worker.shared;
    loop {
        match exhaustion.take_if_ended(Instant::now(), options.limits.accept_pause) {
            Err(check_again_at) => tokio::time::sleep_until(check_again_at.into()).await,
            Ok(period) => {
                let pauses = period.as_ref().map_or(0, |period| period.pauses);
                let lasted = period.map_or(Duration::ZERO, |period| period.lasted());
                return tracing::info!(pauses, ?lasted, "accepting has resumed");
            }
        }
    }
}

/// Serves the connections in the backlog, whose clients already consider them established.
pub(crate) fn drain_backlog(
    acceptor: &Acceptor,
    on_connection: impl Fn(TcpStream, SocketAddr),
) -> io::Result<()> {
    loop {
        match acceptor.try_accept() {
            Ok((stream, peer)) => on_connection(stream, peer),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}
