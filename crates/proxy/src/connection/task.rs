//! The task of a client's TCP connection.
//!
//! Every open connection has such a task, so its size matters. Tokio rounds the size of a task up to a multiple of 128
//! bytes, and the smallest task has room for a future of 24 bytes. An `async` block would be larger, so this future is
//! written by hand.

use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use tokio::net::TcpStream;

use super::{Connection, Serving};
use crate::listen::ConnectionSlot;
use crate::listen::balance::Assignment;
use crate::overload::CountedSocket;
use crate::reason::Reason;
use crate::shared::outcomes::OutcomeSource;
use crate::worker::{OpenConnection, Worker};

/// The guards that count a connection for as long as it is open. Dropping them releases the counts.
pub(crate) struct Counts {
    /// Counts towards the port's connection limit.
    pub(crate) slot: ConnectionSlot,
    /// Counts towards the worker's load, by which new connections are balanced.
    pub(crate) _assignment: Assignment,
    /// Counts among the worker's open connections.
    pub(crate) _open: OpenConnection,
    /// Counts towards the file descriptors of the process.
    pub(crate) _socket: CountedSocket,
}

/// The future of a connection. `S` is the future that detects its protocol.
struct ConnectionTask<S> {
    phase: Phase<S>,
    context: Box<TaskContext>,
}

enum Phase<S> {
    /// Detecting the protocol, with any TLS handshake.
    Starting(Pin<Box<S>>),
    Serving(Serving),
}

/// What a connection keeps in both phases. Boxed, so that the task's future stays small.
struct TaskContext {
    worker: Rc<Worker>,
    counts: Counts,
}

/// Serves a connection to its end.
pub(crate) fn serve(
    worker: &Rc<Worker>,
    stream: TcpStream,
    peer: SocketAddr,
    counts: Counts,
) -> impl Future<Output = ()> + use<> {
    let port = counts.slot.port();
    let starting = Connection::new(worker, peer, port).start(stream, port.proxy_protocol);
    ConnectionTask {
        phase: Phase::Starting(Box::pin(starting)),
        context: Box::new(TaskContext { worker: Rc::clone(worker), counts }),
    }
}

impl<S: Future<Output = Result<Serving, Reason>>> Future for ConnectionTask<S> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            let started = match &mut self.phase {
                Phase::Starting(starting) => ready!(starting.as_mut().poll(cx)),
                Phase::Serving(serving) => return serving.as_mut().poll(cx),
            };

            let TaskContext { worker, counts } = &*self.context;
            let address = counts.slot.port().address;
            match started {
                Ok(serving) => {
                    worker.count_outcome(OutcomeSource::Connection(address), Reason::Ok);
                    self.phase = Phase::Serving(serving);
                }
                Err(reason) => {
                    worker.refuse_connection(address, reason);
                    return Poll::Ready(());
                }
            }
        }
    }
}
