//! Applies configurations: publishes their routing tables to the workers, binds their sockets, and retries failed binds.
//! A configuration arrives as a `Model`.
//!
//! This is also where sockets change hands in a zero-downtime restart (`--takeover`). The old process calls
//! [`Control::prepare_handover`] and [`Control::hand_over_quic`]. The new one starts with the old one's sockets, and
//! reads from the QUIC sockets only after [`Control::take_over_quic`].

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::atomic::Ordering;
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread::JoinHandle;
use std::time::Duration;

use hashbrown::HashMap;
use portcullis_model::{BindAddress, Locality, Model, Transport};
use tokio::sync::oneshot;

use crate::admin::{self, AdminSocket};
use crate::inherited::{InheritedFds, distribute};
use crate::listen::OpenPort;
use crate::listen::bind::{BindFailure, are_all_ports_taken, bind_datagrams, bind_set};
use crate::mesh::{MeshPod, PodCommand};
use crate::quic::{
    DrainingRelays, EndpointSetup, HandoverState, Identity, Keys, PortState, PreparedPort, Sockets,
};
use crate::runtime::{Command, WorkerHandle};
use crate::shared::{Phase, ProxyState};
use crate::tables::{Builder, Config};
use crate::telemetry::traffic;
use crate::tls::TicketKeys;

/// The initial interval between retries of failed binds. It doubles while they keep failing.
const FIRST_RETRY_PAUSE: Duration = Duration::from_millis(250);
/// The maximum interval between retries of failed binds.
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(10);

/// The result of binding an address of the model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The address in the model.
    pub address: BindAddress,
    /// The bound address, or the failure. A failed bind is retried, and reported again when its result changes.
    pub result: Result<SocketAddr, BindFailure>,
}

/// The state that changes with the configuration.
pub(crate) struct Control {
    shared: Arc<ProxyState>,
    state: Mutex<State>,
}

struct State {
    /// Compiles a model into the tables that workers serve from.
    builder: Builder,
    workers: Vec<WorkerHandle>,
    bindings: HashMap<BindAddress, Binding>,
    /// Sockets from systemd or the previous process that no binding uses yet.
    inherited: InheritedFds,
    /// Reports the result of binding an address, whenever it changes.
    reporter: Sender<Report>,
    draining: bool,
    quic_keys: Keys,
    ticket_keys: TicketKeys,
    /// Whether the previous process still reads from the QUIC sockets, so that this one must not yet.
    awaits_handover: bool,
    /// QUIC ports that left the configuration but are still draining on some worker.
    draining_quic: HashMap<BindAddress, QuicPort>,
}

impl State {
    /// Notifies the workers that the configuration or the locality has changed.
    fn refresh_workers(&mut self) {
        let updated = self.builder.take_updated();
        for worker in &self.workers {
            worker.send(Command::Refresh(Arc::clone(&updated)));
        }
    }

    /// Forgets the QUIC ports that no worker is draining any more.
    fn forget_drained_quic_ports(&mut self) {
        self.draining_quic.retain(|_, quic| quic.port.strong_count() > 0);
    }

    /// Removes the binding of an address, and tells the workers to close it. A QUIC port is kept while it drains.
    fn close(&mut self, address: BindAddress) {
        if let Some(Ok(Bound { quic: Some(quic), .. })) = self.bindings.remove(&address) {
            self.draining_quic.insert(address, quic);
        }
        for worker in &self.workers {
            worker.send(Command::Close(address));
        }
    }

    /// Whether this process has already bound the same port on an overlapping address, as `0.0.0.0` overlaps `127.0.0.1`.
    fn holds_overlapping_address(&self, address: BindAddress) -> bool {
        self.bindings.iter().any(|(other, binding)| {
            let is_same_port = other.port == address.port && other.transport == address.transport;
            let is_same_family = other.ip.is_ipv4() == address.ip.is_ipv4();
            let has_wildcard = other.ip.is_unspecified() || address.ip.is_unspecified();
            binding.is_ok() && is_same_port && is_same_family && has_wildcard
        })
    }

    /// Sends a command to the worker that serves a pod of the mesh. Does nothing if no worker does.
    fn send_to_pod(&self, worker: Option<usize>, command: PodCommand) {
        if let Some(worker) = worker.and_then(|index| self.workers.get(index)) {
            worker.send(Command::Pod(command));
        }
    }
}

impl Drop for State {
    /// Tells all workers to stop before any of them is dropped. Dropping a worker waits until it has closed its QUIC
    /// connections, so otherwise the workers would do that one after the other instead of in parallel.
    fn drop(&mut self) {
        for worker in &mut self.workers {
            worker.stop();
        }
    }
}

/// The result of the last attempt to bind an address.
type Binding = Result<Bound, BindFailure>;

/// An address that is bound.
struct Bound {
    local: SocketAddr,
    /// Present if the address serves QUIC.
    quic: Option<QuicPort>,
    /// Duplicates of the workers' sockets, to hand to a new process in a restart. They are closed when the binding is
    /// removed, which happens before the workers close theirs.
    sockets: Vec<OwnedFd>,
}

/// A QUIC port. It outlives its binding while connections drain.
struct QuicPort {
    /// The workers hold the strong references, so this is dead once the last worker has finished draining.
    port: Weak<OpenPort>,
    sockets: Vec<UdpSocket>,
    port_state: PortState,
}

impl Control {
    pub(crate) fn start(
        shared: &Arc<ProxyState>,
        mut inherited: InheritedFds,
        reporter: Sender<Report>,
    ) -> io::Result<Control> {
        // A previous process passes on its `Identity`, which holds the QUIC secret. With the same secret, both processes
        // can read the same connection IDs. The secrets for TLS session tickets come with it.
        let mut handed_over = inherited.take_identity();
        let awaits_handover = handed_over.is_some();
        let ticket_secrets = handed_over.as_mut().and_then(|identity| identity.ticket_secrets.take());
        let ticket_keys = TicketKeys::new(ticket_secrets);

        // Without a previous process, the secret comes from the secret file, or else is new.
        let identity = match handed_over.or_else(|| inherited.secret_file()?.load()) {
            Some(identity) => identity,
            None => Identity::random().map_err(io::Error::other)?,
        };
        let quic_keys = Keys::new(identity).map_err(io::Error::other)?;

        let workers = (0..shared.options.workers).map(|index| WorkerHandle::start(index, shared));
        let state = State {
            builder: Builder::new(&shared.options, &shared.endpoints, &shared.upstream, &shared.statistics)
                .with_ticket_keys(&ticket_keys),
            workers: workers.collect::<io::Result<_>>()?,
            bindings: HashMap::new(),
            inherited,
            reporter,
            draining: false,
            quic_keys,
            ticket_keys,
            awaits_handover,
            draining_quic: HashMap::new(),
        };
        Ok(Control { shared: Arc::clone(shared), state: Mutex::new(state) })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // The lock may be poisoned, but the state is still usable: a panic leaves at worst an address unbound, and applying
        // the next model binds it.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Publishes the tables of a model, closes the ports that are no longer in the model, and binds the new ones.
    pub(crate) fn apply(&self, model: &Arc<Model>) {
        let mut state = self.state();
        let config = state.builder.build(Arc::clone(model));
        // Opens the access logs. A port may have thousands of listeners with the same log settings, so only one
        // representative of each such group is visited.
        self.shared.logs.open(config.representatives(model));
        let removed: Vec<BindAddress> = state
            .bindings
            .iter()
            .filter(|(address, binding)| !matches_config(&config, address, binding))
            .map(|(address, _)| *address)
            .collect();

        let is_mesh = self.shared.options.is_mesh;
        if is_mesh {
            self.shared.mesh.model.store(Arc::clone(model));
        }
        self.shared.publish(config);
        state.refresh_workers();

        state.forget_drained_quic_ports();
        for address in removed {
            state.close(address);
        }

        // In mesh mode no address is bound here, because each pod brings its own sockets when it is enrolled.
        for address in model.ports.keys() {
            if !is_mesh && !state.bindings.contains_key(address) {
                self.bind(&mut state, *address);
            }
        }

        // Forget the clusters that no rule uses any more.
        state.builder.remove_unused();
        self.update_readiness(&state);
        // Become ready only after binding, because clients connect as soon as the proxy is ready.
        self.shared.advance(Phase::Serving);
    }

    /// Sets the proxy's locality, for topology-aware endpoint selection.
    pub(crate) fn set_locality(&self, locality: Locality) {
        let mut state = self.state();
        self.shared.mesh.locality.store(Arc::new(locality.clone()));
        state.builder.set_locality(locality);
        state.refresh_workers();
    }

    /// Assigns a pod of the mesh to a worker, which starts to serve it. Does nothing during a drain.
    pub(crate) fn enroll(&self, pod: MeshPod) {
        if !self.shared.options.is_mesh {
            return tracing::error!(uid = &*pod.uid, "cannot enroll a pod: the proxy is not in mesh mode");
        }
        let state = self.state();
        if !state.draining {
            let worker = self.shared.mesh.place(&pod.uid, &pod.namespace);
            state.send_to_pod(Some(worker), PodCommand::Enroll(pod));
        }
    }

    /// Stops accepting connections for a pod of the mesh.
    pub(crate) fn stop_accepting(&self, uid: &str) {
        self.state().send_to_pod(self.shared.mesh.worker_of(uid), PodCommand::StopAccepting(uid.into()));
    }

    /// Stops serving a pod of the mesh.
    pub(crate) fn unenroll(&self, uid: &str) {
        self.state().send_to_pod(self.shared.mesh.remove(uid), PodCommand::Unenroll(uid.into()));
    }

    /// Retries failed binds, and returns whether any still fail.
    fn retry_binds(&self) -> bool {
        let mut state = self.state();
        state.forget_drained_quic_ports();

        let failed: Vec<BindAddress> = state
            .bindings
            .iter()
            .filter(|(_, binding)| binding.is_err())
            .map(|(address, _)| *address)
            .collect();
        for address in &failed {
            self.bind(&mut state, *address);
        }

        self.update_readiness(&state);
        state.bindings.values().any(Result::is_err)
    }

    /// Makes `/readyz` fail if all ports are *taken*: in use by others, or in need of a permission that the process lacks.
    fn update_readiness(&self, state: &State) {
        let is_taken = |address| {
            matches!(state.bindings.get(&address), Some(Err(BindFailure::InUse | BindFailure::NoPermission)))
        };
        let all_ports_taken = are_all_ports_taken(state.bindings.keys(), is_taken);
        self.shared.all_ports_taken.store(all_ports_taken, Ordering::Release);
    }

    /// Tries to bind an address, and reports the result if it differs from the last one.
    fn bind(&self, state: &mut State, address: BindAddress) {
        if state.draining {
            return;
        }

        let binding = self.open(state, address);
        let result = binding.as_ref().map(|bound| bound.local).map_err(Clone::clone);
        let previous_result =
            state.bindings.get(&address).map(|previous| previous.as_ref().map(|bound| bound.local));
        let has_changed = previous_result != Some(result.as_ref().copied());
        if has_changed {
            match &result {
                Ok(local) => tracing::info!(%local, transport = %address.transport, "listening"),
                Err(error) => {
                    let socket_address = self.socket_address(address).map(tracing::field::display);
                    // Only at debug level: whoever receives the `Report` logs the failure, with a hint.
                    tracing::debug!(listener_port = address.port, address = socket_address, %error, "cannot listen");
                }
            }
            // The receiver may be gone.
            let _ = state.reporter.send(Report { address, result });
        }
        state.bindings.insert(address, binding);
    }

    /// The socket address for an address of the model, with the configured port offset added. `None` if that overflows.
    fn socket_address(&self, address: BindAddress) -> Option<SocketAddr> {
        let port = address.port.checked_add(self.shared.options.port_offset)?;
        Some(SocketAddr::new(address.ip, port))
    }

    /// Takes inherited sockets for an address or binds new ones, and sends them to the workers.
    fn open(&self, state: &mut State, address: BindAddress) -> Binding {
        let socket_address = self.socket_address(address).ok_or(BindFailure::PortTooHigh)?;
        let overlaps_own_binding = state.holds_overlapping_address(address);
        if address.transport == Transport::Udp {
            let serves_quic = self.shared.config().ports.get(&address).is_some_and(|port| port.quic);
            return if serves_quic {
                open_quic(state, address, socket_address, overlaps_own_binding)
            } else {
                open_datagrams(state, address, socket_address, overlaps_own_binding)
            };
        }

        let mut sockets = state.inherited.take(socket_address);
        if sockets.is_empty() {
            sockets = bind_set(socket_address, state.workers.len(), overlaps_own_binding)?;
        }
        let local = sockets.first().ok_or(io::Error::from(io::ErrorKind::NotFound))?.local_addr()?;

        let proxy_protocol = self.shared.options.proxy_protocol_ports.contains(&address.port);
        let port = Arc::new(OpenPort::new(address, local, proxy_protocol));
        let duplicates = duplicate_all(&sockets)?;
        for (index, socket) in distribute(sockets, state.workers.len())? {
            if let Some(worker) = state.workers.get(index) {
                worker.send(Command::Listen(Arc::clone(&port), socket));
            }
        }
        Ok(Bound { local, quic: None, sockets: duplicates })
    }

    /// Collects what a new process needs to start serving: the sockets, the QUIC and TLS secrets, and the QUIC ports.
    pub(crate) fn prepare_handover(&self) -> io::Result<HandoverState> {
        let state = self.state();
        let bound = || state.bindings.values().flatten();

        let mut identity = state.quic_keys.successor();
        identity.ticket_secrets = state.ticket_keys.secrets();

        let sockets =
            bound().flat_map(|bound| &bound.sockets).map(OwnedFd::try_clone).collect::<io::Result<_>>()?;
        let quic_ports = bound().filter_map(|bound| Some((bound.local, bound.quic.as_ref()?)));
        let ports_to_hand_over = quic_ports
            .map(|(local, quic)| PreparedPort::prepare(local, &quic.port_state))
            .collect::<io::Result<_>>()?;
        Ok(HandoverState { sockets, identity, ports_to_hand_over })
    }

    /// Hands over the QUIC ports at `successor_addresses`, the addresses that the new process serves.
    pub(crate) fn hand_over_quic(
        &self,
        handover: HandoverState,
        successor_addresses: &[SocketAddr],
    ) -> DrainingRelays {
        DrainingRelays::hand_over(handover.ports_to_hand_over, &self.state().quic_keys, successor_addresses)
    }

    /// The addresses that serve QUIC.
    pub(crate) fn quic_addresses(&self) -> Vec<SocketAddr> {
        let state = self.state();
        let bound = state.bindings.values().flatten();
        bound.filter(|bound| bound.quic.is_some()).map(|bound| bound.local).collect()
    }

    /// Starts receiving on all QUIC ports. Packets of connections that a previous process still has are forwarded to it
    /// through `relays`.
    pub(crate) fn take_over_quic(&self, relays: DrainingRelays) {
        let mut state = self.state();
        let mut relays_by_port = relays.by_port();
        state.awaits_handover = false;
        for bound in state.bindings.values().flatten() {
            if let Some(quic) = &bound.quic {
                quic.port_state.start_receiving(relays_by_port.remove(&bound.local).unwrap_or_default());
            }
        }
    }

    /// Closes inherited sockets that the configuration does not use.
    pub(crate) fn close_unclaimed(&self) {
        self.state().inherited = InheritedFds::default();
    }

    /// Starts the first stage of a drain: the open connections are told of the drain, but new ones are still accepted.
    pub(crate) fn begin_accepting_drain(&self) {
        for worker in &self.state().workers {
            worker.send(Command::AcceptingDrain);
        }
    }

    /// Stops accepting connections.
    pub(crate) fn drain(&self) {
        let mut state = self.state();
        state.draining = true;
        // Forgetting the bindings stops the retries of failed binds. It also closes our duplicates of the sockets, which
        // would otherwise keep the ports open after the workers have closed theirs.
        state.bindings.clear();
        state.draining_quic.clear();
        state.inherited = InheritedFds::default();

        for worker in &state.workers {
            worker.send(Command::Drain);
        }
    }
}

/// Whether a binding still fits the configuration: its address is still served, and has not changed between QUIC and
/// plain UDP.
fn matches_config(config: &Config, address: &BindAddress, binding: &Binding) -> bool {
    let Some(port) = config.ports.get(address) else { return false };

    // A failed bind has no socket that could be of the wrong kind. It is kept, to be retried.
    let Ok(bound) = binding else { return true };

    let needs_quic = address.transport == Transport::Udp && port.quic;
    bound.quic.is_some() == needs_quic
}

/// Duplicates the descriptors of sockets, to keep them for a handover.
fn duplicate_all(sockets: &[impl AsFd]) -> io::Result<Vec<OwnedFd>> {
    sockets.iter().map(|socket| socket.as_fd().try_clone_to_owned()).collect()
}

/// Opens a plain UDP port, and distributes its sockets among the workers.
///
/// There may be fewer inherited sockets than workers. Then some workers get none: if two workers read one socket, the
/// datagrams of one client would be split between them.
fn open_datagrams(
    state: &mut State,
    address: BindAddress,
    socket_address: SocketAddr,
    overlaps_own_binding: bool,
) -> Binding {
    let (sockets, local) = datagram_sockets(state, socket_address, overlaps_own_binding)?;
    let proxy_protocol = false;
    let port = Arc::new(OpenPort::new(address, local, proxy_protocol));
    let duplicates = duplicate_all(&sockets)?;
    for (worker, socket) in state.workers.iter().cycle().zip(sockets) {
        worker.send(Command::Datagrams(Arc::clone(&port), socket));
    }
    Ok(Bound { local, quic: None, sockets: duplicates })
}

/// Gives each worker its sockets for QUIC.
fn open_quic(
    state: &mut State,
    address: BindAddress,
    socket_address: SocketAddr,
    overlaps_own_binding: bool,
) -> Binding {
    // A port that returns to the configuration while it is still draining keeps its sockets.
    let previous = state.draining_quic.remove(&address).and_then(|quic| Some((quic.port.upgrade()?, quic)));
    let workers = state.workers.len();
    let (port, quic) = match previous {
        Some(previous) => previous,
        None => {
            let (sockets, local) = datagram_sockets(state, socket_address, overlaps_own_binding)?;
            let proxy_protocol = false;
            let port = Arc::new(OpenPort::new(address, local, proxy_protocol));
            let port_state = PortState::new(workers, state.awaits_handover);
            let quic = QuicPort { port: Arc::downgrade(&port), sockets, port_state };
            (port, quic)
        }
    };

    // Save the QUIC secret. After a restart, the new process can then send valid stateless resets for the old
    // connections, so their clients need not wait for a timeout.
    if let Some(file) = state.inherited.secret_file() {
        file.store(&state.quic_keys);
    }

    let duplicates = duplicate_all(&quic.sockets)?;
    for (index, worker) in state.workers.iter().enumerate() {
        let sockets = Sockets::for_worker(&quic.sockets, index, workers)?;
        let setup = EndpointSetup {
            port: Arc::clone(&port),
            sockets,
            keys: state.quic_keys.clone(),
            port_state: quic.port_state.clone(),
        };
        worker.send(Command::Quic(Box::new(setup)));
    }
    Ok(Bound { local: port.local, quic: Some(quic), sockets: duplicates })
}

/// The UDP sockets of an address, inherited or newly bound, and their local address.
fn datagram_sockets(
    state: &mut State,
    socket_address: SocketAddr,
    overlaps_own_binding: bool,
) -> Result<(Vec<UdpSocket>, SocketAddr), BindFailure> {
    let mut sockets = state.inherited.take_datagrams(socket_address);
    if sockets.is_empty() {
        sockets = bind_datagrams(socket_address, state.workers.len(), overlaps_own_binding)?;
    }
    let local = sockets.first().ok_or(io::Error::from(io::ErrorKind::NotFound))?.local_addr()?;
    Ok((sockets, local))
}

/// The control thread. It serves the admin endpoint, retries binds and thread starts that have failed, monitors
/// overload, and prunes the traffic statistics.
pub(crate) struct ControlThread {
    /// Dropping this sender ends the thread.
    stop: Option<oneshot::Sender<()>>,
    /// Dropping this sender closes the admin address.
    close_admin: Mutex<Option<oneshot::Sender<()>>>,
    thread: Option<JoinHandle<()>>,
}

impl ControlThread {
    pub(crate) fn start(control: &Arc<Control>, admin: Option<AdminSocket>) -> io::Result<ControlThread> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel();
        let (close_admin, admin_closes) = oneshot::channel();

        let control = Arc::clone(control);
        let thread = std::thread::Builder::new().name("control".into()).spawn(move || {
            runtime.block_on(async {
                if let Some(admin) = admin {
                    tokio::spawn(admin::serve(admin, Arc::clone(&control.shared), admin_closes));
                }
                tokio::select! {
                    _ = stopped => {}
                    () = retry_failed_binds(&control) => {}
                    () = portcullis_io::retry_thread_starts() => {}
                    () = control.shared.overload.monitor() => {}
                    () = traffic::prune_periodically(&control.shared) => {}
                }
            });
        })?;

        Ok(ControlThread {
            stop: Some(stop),
            close_admin: Mutex::new(Some(close_admin)),
            thread: Some(thread),
        })
    }

    /// Stops accepting on the admin address.
    pub(crate) fn close_admin(&self) {
        self.close_admin.lock().unwrap_or_else(PoisonError::into_inner).take();
    }
}

impl Drop for ControlThread {
    fn drop(&mut self) {
        self.stop = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Retries failed binds for ever, with exponential backoff.
async fn retry_failed_binds(control: &Control) {
    let mut pause = FIRST_RETRY_PAUSE;
    loop {
        tokio::time::sleep(pause).await;
        let still_failing = control.retry_binds();
        pause = if still_failing { (pause * 2).min(MAX_RETRY_PAUSE) } else { FIRST_RETRY_PAUSE };
    }
}
