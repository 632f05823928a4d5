//! A worker's thread: its Tokio runtime, its background tasks, and the commands that it receives.

use std::io;
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::rc::Rc;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use hashbrown::HashMap;
use portcullis_model::BindAddress;
use tokio::runtime::{LocalOptions, LocalRuntime};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::batching;
use crate::export::export;
use crate::l4::udp;
use crate::listen::acceptor::Acceptor;
use crate::listen::{AcceptedConnection, OpenPort};
use crate::mesh::{PodCommand, Pods};
use crate::shared::ProxyState;
use crate::telemetry::answer_surveys;
use crate::upstream::Cluster;
use crate::worker::Worker;
use crate::{accept, fetch, quic};

/// How often expired upstream connections are closed.
const POOL_CLEANUP_INTERVAL: Duration = Duration::from_secs(1);
/// One in this many cleanups frees all spare memory. The others only trim the spare buffers.
const FULL_CLEANUP_PERIOD: u64 = 10;

/// The pause between two runs of [`close_idle_for_waiting_requests`]. A notification that arrives during the pause is
/// missed. That is harmless, because a request that still waits sends it again.
const CLOSE_IDLE_PAUSE: Duration = Duration::from_millis(5);

/// The idle timeout of pooled upstream connections while the proxy is short of connections. A busy backend reuses its
/// connections faster than this, and so keeps those that it needs.
const SHORT_UPSTREAM_IDLE_TIMEOUT: Duration = Duration::from_millis(100);

/// A command from the control thread, or from another worker.
pub(crate) enum Command {
    /// Accept connections on this socket.
    Listen(Arc<OpenPort>, TcpListener),
    /// Serve a connection that another worker has accepted.
    Serve(TcpStream, AcceptedConnection),
    /// Serve UDP on this socket.
    Datagrams(Arc<OpenPort>, UdpSocket),
    /// Serve QUIC on this port.
    Quic(Box<quic::EndpointSetup>),
    /// Stop accepting on a port, after serving the connections in its backlog.
    Close(BindAddress),
    /// The configuration has changed, and these clusters have lost endpoints or changed otherwise. A worker would notice
    /// only with its next request, so this makes an idle worker release the old configuration and those endpoints too.
    Refresh(Arc<[Arc<Cluster>]>),
    /// Change the client pods, in mesh mode.
    Pod(PodCommand),
    /// Draining has begun, with the ports still open: wake idle connections and flows.
    AcceptingDrain,
    /// Draining has begun: stop accepting and wake idle connections.
    Drain,
}

/// A running worker; it ends when this is dropped.
pub(crate) struct WorkerHandle {
    commands: Option<mpsc::UnboundedSender<Command>>,
    thread: Option<JoinHandle<()>>,
}

impl WorkerHandle {
    /// Starts a worker's thread, and waits until its runtime is built.
    pub(crate) fn start(index: usize, shared: &Arc<ProxyState>) -> io::Result<WorkerHandle> {
        let (commands, command_receiver) = mpsc::unbounded_channel();

        // Other workers hand connections over as commands.
        let inbox = commands.downgrade(); // weak, so that it does not keep the worker running
        let hand_over = move |stream, accepted| {
            if let Some(inbox) = inbox.upgrade() {
                let _ = inbox.send(Command::Serve(stream, accepted));
            }
        };
        shared.balance.register(index, Box::new(hand_over));

        // A local runtime must be built on its own thread, which reports whether that succeeded.
        let (report_start, started) = std::sync::mpsc::channel();
        let shared = Arc::clone(shared);
        let thread_body = move || match build_runtime() {
            Ok(runtime) => {
                let _ = report_start.send(Ok(()));
                runtime.block_on(run(index, shared, command_receiver));
            }
            Err(error) => {
                let _ = report_start.send(Err(error));
            }
        };
        let thread = std::thread::Builder::new().name(format!("worker-{index}")).spawn(thread_body)?;
        started.recv().unwrap_or(Err(io::ErrorKind::Other.into()))?;
        Ok(WorkerHandle { commands: Some(commands), thread: Some(thread) })
    }

    /// Lets the worker stop, without waiting for that.
    pub(crate) fn stop(&mut self) {
        self.commands = None;
    }

    pub(crate) fn send(&self, command: Command) {
        if let Some(commands) = &self.commands {
            // Sending fails only if the worker has already stopped.
            let _ = commands.send(command);
        }
    }
}

impl Drop for WorkerHandle {
    fn drop(&mut self) {
        self.stop();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// A single-threaded runtime that is tuned for `batching`.
fn build_runtime() -> io::Result<LocalRuntime> {
    tokio::runtime::Builder::new_current_thread()
        .event_interval(batching::EVENT_INTERVAL)
        .on_thread_park(batching::on_idle)
        .enable_all()
        .build_local(LocalOptions::default())
}

/// The main task of a worker: starts its background tasks, runs its commands, and finally exports the remaining telemetry.
async fn run(index: usize, shared: Arc<ProxyState>, commands: mpsc::UnboundedReceiver<Command>) {
    let worker = Rc::new(Worker::new(index, shared));
    let pods = Rc::new(Pods::new(&worker));

    tokio::task::spawn_local(Rc::clone(&worker.wheel).run());
    tokio::task::spawn_local(clean_up_pools(Rc::clone(&worker), Rc::clone(&pods)));
    tokio::task::spawn_local(close_idle_for_waiting_requests(Rc::clone(&worker), Rc::clone(&pods)));
    tokio::task::spawn_local(manage_overload(Rc::clone(&worker), Rc::clone(&pods)));
    tokio::task::spawn_local(Rc::clone(&worker).schedule_filters());

    // Answers other threads' questions about this worker's open requests.
    tokio::task::spawn_local(answer_surveys(Rc::clone(&worker)));
    let exporting = tokio::task::spawn_local(export(Rc::clone(&worker)));

    run_commands(Rc::clone(&worker), &pods, commands).await;
    worker.exports.close();
    let _ = exporting.await; // closing the queue makes the task send its last batches and end
}

/// Runs commands until their sender is dropped, and then closes the QUIC connections that are left.
async fn run_commands(worker: Rc<Worker>, pods: &Pods, mut commands: mpsc::UnboundedReceiver<Command>) {
    // Sending `true` stops the tasks that receive on a TCP or UDP port.
    let mut closing: HashMap<BindAddress, watch::Sender<bool>> = HashMap::new();
    let mut quic_ports = QuicPorts::default();
    while let Some(command) = commands.recv().await {
        match command {
            Command::Listen(port, listener) => match Acceptor::new(listener) {
                Ok(acceptor) => {
                    let close = closing.entry(port.address).or_insert_with(|| watch::channel(false).0);
                    let close_receiver = close.subscribe();
                    tokio::task::spawn_local(accept::accept(
                        Rc::clone(&worker),
                        acceptor,
                        port,
                        close_receiver,
                    ));
                }
                Err(error) => {
                    tracing::error!(address = %port.local, %error, "cannot accept on a socket");
                }
            },
            Command::Serve(stream, accepted) => accept::serve(&worker, stream, accepted),
            Command::Datagrams(port, socket) => {
                let close = closing.entry(port.address).or_insert_with(|| watch::channel(false).0);
                tokio::task::spawn_local(serve_udp(Rc::clone(&worker), socket, port, close.subscribe()));
            }
            Command::Quic(setup) => quic_ports.open(&worker, *setup),
            Command::Close(address) => {
                quic_ports.close(&address);
                if let Some(close) = closing.remove(&address) {
                    let _ = close.send(true);
                }
            }
            Command::Refresh(clusters) => {
                drop(worker.config()); // reading the configuration switches to the new one
                worker.pools.refresh_all(&clusters);
                pods.refresh();
                fetch::start_new(&worker);
                worker.refreshed.notify_waiters();
            }
            Command::Pod(command) => pods.run(command),
            Command::AcceptingDrain => {
                // Idle connections and UDP flows must wake up to see that the proxy is draining. They wait for one of
                // these two events.
                worker.refreshed.notify_waiters();
                worker.wheel.wake_all();
            }
            Command::Drain => {
                pods.drain();
                for (_, close) in closing.drain() {
                    let _ = close.send(true);
                }
                quic_ports.close_all();
                worker.wheel.wake_all();
            }
        }
    }
    quic_ports.stop().await;
}

/// A worker's QUIC endpoints. An endpoint keeps running after its port is closed, until its connections have drained.
#[derive(Default)]
struct QuicPorts {
    closing: HashMap<BindAddress, watch::Sender<bool>>,
    endpoints: JoinSet<()>,
}

impl QuicPorts {
    /// Serves QUIC on a port, with a new endpoint unless the previous one is still running.
    fn open(&mut self, worker: &Rc<Worker>, setup: quic::EndpointSetup) {
        while self.endpoints.try_join_next().is_some() {} // forget the endpoints that have ended

        let close = self.closing.entry(setup.port.address).or_insert_with(|| watch::channel(false).0);
        // If the port's previous endpoint is still draining, `false` makes it accept again. If that endpoint has ended, or
        // there never was one, the channel has no receiver, and we start a new endpoint.
        let _ = close.send(false);
        if close.is_closed() {
            self.endpoints.spawn_local(serve_quic(Rc::clone(worker), setup, close.subscribe()));
        }
    }

    fn close(&self, address: &BindAddress) {
        if let Some(close) = self.closing.get(address) {
            let _ = close.send(true);
        }
    }

    fn close_all(&self) {
        for address in self.closing.keys() {
            self.close(address);
        }
    }

    /// Ends the connections that are left, and lets them tell their clients.
    async fn stop(mut self) {
        self.closing.clear(); // dropping a sender tells its endpoint to close all connections
        while self.endpoints.join_next().await.is_some() {}
    }
}

/// Serves a UDP socket, and logs its failure.
async fn serve_udp(
    worker: Rc<Worker>,
    socket: UdpSocket,
    port: Arc<OpenPort>,
    closing: watch::Receiver<bool>,
) {
    if let Err(error) = udp::serve(worker, socket, Arc::clone(&port), closing).await {
        tracing::error!(address = %port.local, %error, "cannot receive datagrams");
    }
}

/// Serves a QUIC port, and logs its failure.
async fn serve_quic(worker: Rc<Worker>, setup: quic::EndpointSetup, closing: watch::Receiver<bool>) {
    let local = setup.port.local;
    if let Err(error) = quic::serve(worker, setup, closing).await {
        tracing::error!(address = %local, %error, "cannot serve HTTP/3");
    }
}

/// Closes idle upstream connections that keep another request from opening one.
///
/// A cluster's circuit breaker limits its connections across all workers. So a request on one worker can be stuck at that
/// limit while another worker holds idle connections. The stuck request notifies all workers, and each closes its idle
/// connections to that cluster.
async fn close_idle_for_waiting_requests(worker: Rc<Worker>, pods: Rc<Pods>) {
    loop {
        worker.shared.upstream.connection_wanted.notified().await;
        worker.pools.close_wanted();
        pods.for_each(|pod| pod.pools.close_wanted());
        tokio::time::sleep(CLOSE_IDLE_PAUSE).await;
    }
}

/// Whenever the process is near a limit of memory or descriptors, lets the overload manager evict client connections, and
/// then gives up spare buffers and idle upstream connections.
async fn manage_overload(worker: Rc<Worker>, pods: Rc<Pods>) {
    loop {
        worker.overload.wait().await;

        // `evaluate` returns false if it has run too recently.
        if !worker.overload.evaluate() {
            continue;
        }
        worker.adapt_buffers();
        if worker.overload.is_short_of_connections() {
            worker.pools.close_idle(SHORT_UPSTREAM_IDLE_TIMEOUT);
            pods.for_each(|pod| pod.pools.close_idle(SHORT_UPSTREAM_IDLE_TIMEOUT));
        }
    }
}

/// Periodically closes expired idle upstream connections, forgets unused clusters, refreshes the DNS cache, and frees
/// spare memory.
async fn clean_up_pools(worker: Rc<Worker>, pods: Rc<Pods>) {
    for cleanup in 1..=u64::MAX {
        tokio::time::sleep(POOL_CLEANUP_INTERVAL).await;
        worker.pools.sweep();
        worker.overload.sweep();

        // `locals` are the worker's caches for requests. They refer to parts of configurations, and must not keep old
        // ones alive.
        worker.locals().clear();

        if cleanup % FULL_CLEANUP_PERIOD == 0 {
            worker.free_spare_memory();
            crate::spool::expire_problem(); // stops reporting an old failure to buffer an upload on disk
        } else {
            worker.trim_spare_buffers();
        }

        pods.for_each(|pod| {
            pod.pools.sweep();
            pod.tasks.sweep();
            pod.locals().clear();
        });
    }
}
