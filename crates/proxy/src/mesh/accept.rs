//! The accept loop of mesh mode. It runs on a socket inside a client pod's network namespace, to which that pod's
//! connections to Services are redirected.

use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::pin::pin;
use std::rc::Rc;

use socket2::SockRef;
use tokio::sync::watch;

use crate::accept::{accept_with_room, after_error, drain_backlog};
use crate::budget::ConcurrencyLimit;
use crate::listen::acceptor::Acceptor;
use crate::overload::CountedSocket;
use crate::reason::Reason;
use crate::shared::ClosingLimit;
use crate::worker::Worker;
use crate::{connection, events, platform};

/// Accepts the redirected connections of a pod.
pub(super) struct PodAcceptor {
    acceptor: Acceptor,
    local: SocketAddr,
    /// The pod's worker.
    worker: Rc<Worker>,
    /// Limits the pod's open connections to the proxy.
    connection_limit: Rc<ConcurrencyLimit>,
}

impl PodAcceptor {
    pub(super) fn new(
        listener: TcpListener,
        worker: &Rc<Worker>,
        connection_limit: &Rc<ConcurrencyLimit>,
    ) -> io::Result<PodAcceptor> {
        listener.set_nonblocking(true)?;
        SockRef::from(&listener).set_tcp_nodelay(true)?; // accepted connections inherit it
        Ok(PodAcceptor {
            local: listener.local_addr()?,
            acceptor: Acceptor::new(listener)?,
            worker: Rc::clone(worker),
            connection_limit: Rc::clone(connection_limit),
        })
    }

    /// Accepts until `closing` is set, or its sender is dropped.
    ///
    /// If it was set, the proxy is draining, and the connections in the backlog are still served. If the sender was
    /// dropped, they are left in the backlog for whoever else has the socket, such as the next proxy process.
    pub(super) async fn run(mut self, thread_worker: Rc<Worker>, mut closing: watch::Receiver<bool>) {
        let mut closing_started = pin!(closing.wait_for(|closing| *closing));
        let serves_backlog = loop {
            let accepted = tokio::select! {
                biased;
                result = &mut closing_started => break result.is_ok(),
                accepted = self.accept() => accepted,
            };
            match accepted {
                Ok((stream, peer)) => self.start(stream, peer),
                Err(error) => after_error(&thread_worker, &error).await,
            }
        };

        if serves_backlog
            && let Err(error) = drain_backlog(&self.acceptor, |stream, peer| self.start(stream, peer))
        {
            tracing::warn!(pod = self.worker.pod_label(), %error, "cannot drain the backlog of a pod's socket");
        }
    }

    /// Accepts the next connection. Connections stay in the backlog until the first configuration has arrived. Without a
    /// configuration they would be passed straight to their destination, and would bypass their routes.
    async fn accept(&mut self) -> io::Result<(TcpStream, SocketAddr)> {
        // The generation counts the configurations so far.
        while self.worker.shared.generation() == 0 {
            self.worker.refreshed.notified().await;
        }
        accept_with_room(&self.worker, &mut self.acceptor).await
    }

    /// Spawns the task of an accepted connection, unless the pod has too many or the connection was not redirected.
    fn start(&self, stream: TcpStream, peer: SocketAddr) {
        let worker = &self.worker;
        let Some(permit) = self.connection_limit.try_acquire() else {
            events::downstream_refused(peer, self.local.port(), Reason::ConnectionLimit);
            return worker.report_limit(ClosingLimit::PodConnections, peer);
        };

        let Some(destination) = self.redirected_from(&stream, peer) else {
            events::downstream_refused(peer, self.local.port(), Reason::NoListener);
            return worker.metrics.refused(Reason::NoListener);
        };
        let Ok(stream) = tokio::net::TcpStream::from_std(stream) else {
            events::downstream_refused(peer, destination.port(), Reason::OutOfDescriptors);
            return worker.metrics.refused(Reason::OutOfDescriptors); // epoll registration failed
        };

        let guards = (permit, worker.open_connection(), CountedSocket::new());
        worker.overload.on_new_connection();
        let serving = connection::serve_redirected(worker, stream, peer, destination);
        worker.tasks.spawn(async move {
            serving.await;
            drop(guards);
        });
    }

    /// The address that the pod connected to before the redirect. `None` if the kernel cannot tell, or if the pod has
    /// connected to the listener directly, because there is then no destination to proxy to.
    fn redirected_from(&self, stream: &TcpStream, peer: SocketAddr) -> Option<SocketAddr> {
        let destination = platform::original_destination(stream, peer).ok()?;
        let is_redirected = !destination.ip().is_loopback() && destination != self.local;
        is_redirected.then_some(destination)
    }
}
