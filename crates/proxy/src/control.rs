//! Applies configurations: publishes their tables, binds their sockets, and retries failed binds.
//!
//! This is also where sockets change hands in a zero-downtime restart (`--takeover`). The old process calls
//! [`Control::prepare_handover`] and [`Control::hand_over_quic`]. The new one starts with the old one's sockets, and
//! reads from those of QUIC only after [`Control::take_over_quic`].

use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::os::fd::OwnedFd;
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
use crate::tables::{Builder, Config, ServedPort};
use crate::telemetry::traffic;
use crate::tls::TicketKeys;

/// The initial and the maximum interval between retries of failed binds.
const RETRY: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(10));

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
    /// Whether the previous process still receives on the QUIC ports.
    awaits_handover: bool,
    /// QUIC ports that left the configuration but are still draining on some worker.
    draining_quic: HashMap<BindAddress, QuicPort>,
}

impl State {
    /// Notifies the workers of a new configuration.
    fn refresh(&mut self) {
        let updated = self.builder.take_updated();
        self.workers.iter().for_each(|worker| worker.send(Command::Refresh(Arc::clone(&updated))));
    }

    /// Sends a command to a pod's worker, if it has one.
    fn send_to_pod(&self, worker: Option<usize>, command: PodCommand) {
        if let Some(worker) = worker.and_then(|index| self.workers.get(index)) {
            worker.send(Command::Pod(command));
        }
    }
}

impl Drop for State {
    /// Dropping a worker waits for it, so they would otherwise close their QUIC connections one after the other.
    fn drop(&mut self) {
        self.workers.iter_mut().for_each(WorkerHandle::stop);
    }
}

/// The result of the last attempt to bind an address.
type Binding = Result<Bound, BindFailure>;

/// An address that is bound.
struct Bound {
    local: SocketAddr,
    /// Present if the address serves QUIC.
    quic: Option<QuicPort>,
    /// Duplicates of the workers' sockets, for a handover. They close with the binding, before the workers' own.
    sockets: Vec<OwnedFd>,
}

/// A QUIC port. It outlives its binding while connections drain.
struct QuicPort {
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
        // A previous process passes on its QUIC secret, so that both can read the same connection IDs.
        let mut identity = inherited.take_identity();
        let awaits_handover = identity.is_some();
        let ticket_keys =
            TicketKeys::new(identity.as_mut().and_then(|identity| identity.ticket_secrets.take()));
        let identity = identity.or_else(|| inherited.secret_file()?.load());
        let quic_keys =
            identity.map_or_else(Identity::random, Ok).and_then(Keys::new).map_err(io::Error::other)?;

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
        // A panic leaves at worst an address unbound, which the next model repairs.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Publishes the tables of a model, closes the ports that it lacks, and binds its new ones.
    pub(crate) fn apply(&self, model: &Arc<Model>) {
        let mut state = self.state();
        let config = state.builder.build(Arc::clone(model));
        // Opens the access logs. A port may have thousands of listeners with the same log settings, so only one
        // representative of each such group is visited.
        self.shared.logs.open(config.representatives(model));
        let removed: Vec<BindAddress> = state
            .bindings
            .iter()
            .filter(|entry| !matches_config(&config, *entry))
            .map(|(address, _)| *address)
            .collect();
        let is_mesh = self.shared.options.is_mesh;
        if is_mesh {
            self.shared.mesh.model.store(Arc::clone(model));
        }
        self.shared.publish(config);
        state.refresh();
        state.draining_quic.retain(|_, quic| quic.port.strong_count() > 0);
        for address in removed {
            let bound = state.bindings.remove(&address).and_then(Result::ok);
            if let Some(quic) = bound.and_then(|bound| bound.quic) {
                state.draining_quic.insert(address, quic);
            }
            state.workers.iter().for_each(|worker| worker.send(Command::Close(address)));
        }
        for address in model.ports.keys() {
            if !is_mesh && !state.bindings.contains_key(address) {
                self.bind(&mut state, *address);
            }
        }
        state.builder.remove_unused(); // forgets the clusters that no rule uses any more
        self.update_readiness(&state);
        self.shared.advance(Phase::Serving); // only after binding, because clients connect as soon as it is ready
    }

    /// Sets the proxy's locality, for topology-aware endpoint selection.
    pub(crate) fn set_locality(&self, at: Locality) {
        let mut state = self.state();
        self.shared.mesh.locality.store(Arc::new(at.clone()));
        state.builder.set_locality(at);
        state.refresh();
    }

    pub(crate) fn enroll(&self, pod: MeshPod) {
        if !self.shared.options.is_mesh {
            return tracing::error!(uid = &*pod.uid, "cannot enroll a pod: the proxy is not in mesh mode");
        }
        let state = self.state();
        if !state.draining {
            state
                .send_to_pod(Some(self.shared.mesh.place(&pod.uid, &pod.namespace)), PodCommand::Enroll(pod));
        }
    }

    pub(crate) fn stop_accepting(&self, uid: &str) {
        self.state().send_to_pod(self.shared.mesh.worker_of(uid), PodCommand::StopAccepting(uid.into()));
    }

    pub(crate) fn unenroll(&self, uid: &str) {
        self.state().send_to_pod(self.shared.mesh.remove(uid), PodCommand::Unenroll(uid.into()));
    }

    /// Retries failed binds, and returns whether any still fail.
    fn retry(&self) -> bool {
        let mut state = self.state();
        state.draining_quic.retain(|_, quic| quic.port.strong_count() > 0);
        let failed = |(address, binding): (&BindAddress, &Binding)| binding.is_err().then_some(*address);
        let failed: Vec<BindAddress> = state.bindings.iter().filter_map(failed).collect();
        for address in &failed {
            self.bind(&mut state, *address);
        }
        self.update_readiness(&state);
        state.bindings.values().any(Result::is_err)
    }

    fn update_readiness(&self, state: &State) {
        let is_taken = |address| {
            matches!(state.bindings.get(&address), Some(Err(BindFailure::InUse | BindFailure::NoPermission)))
        };
        self.shared
            .all_ports_taken
            .store(are_all_ports_taken(state.bindings.keys(), is_taken), Ordering::Release);
    }

    /// Tries to bind an address, and reports the result if it differs from the last one.
    fn bind(&self, state: &mut State, address: BindAddress) {
        if state.draining {
            return;
        }
        let binding = self.open(state, address);
        let result = binding.as_ref().map(|bound| bound.local).map_err(Clone::clone);
        let previous =
            state.bindings.get(&address).map(|previous| previous.as_ref().map(|bound| bound.local));
        if previous != Some(result.as_ref().copied()) {
            match &result {
                Ok(local) => tracing::info!(%local, transport = %address.transport, "listening"),
                Err(error) => {
                    let socket_address = self.socket_address(address).map(tracing::field::display);
                    // The receiver of the report logs it, with a hint.
                    tracing::debug!(listener_port = address.port, address = socket_address, %error, "cannot listen");
                }
            }
            // The receiver may be gone.
            let _ = state.reporter.send(Report { address, result });
        }
        state.bindings.insert(address, binding);
    }

    /// The socket address for an address of the model. `None` if the port offset overflows.
    fn socket_address(&self, address: BindAddress) -> Option<SocketAddr> {
        let port = address.port.checked_add(self.shared.options.port_offset)?;
        Some(SocketAddr::new(address.ip, port))
    }

    /// Takes inherited sockets for an address or binds new ones, and sends them to the workers.
    fn open(&self, state: &mut State, address: BindAddress) -> Binding {
        let socket_address = self.socket_address(address).ok_or(BindFailure::PortTooHigh)?;
        // Whether we already hold this port on an overlapping address, as `0.0.0.0` overlaps `127.0.0.1`.
        let overlapped = state.bindings.iter().any(|(other, binding)| {
            let wildcard = other.ip.is_unspecified() || address.ip.is_unspecified();
            let family = other.ip.is_ipv4() == address.ip.is_ipv4();
            binding.is_ok()
                && other.port == address.port
                && other.transport == address.transport
                && family
                && wildcard
        });
        if address.transport == Transport::Udp {
            let quic = self.shared.config().ports.get(&address).is_some_and(|served| served.quic);
            let open = if quic { open_quic } else { open_datagrams };
            return open(state, address, socket_address, overlapped);
        }
        let mut sockets = state.inherited.take(socket_address);
        if sockets.is_empty() {
            sockets = bind_set(socket_address, state.workers.len(), overlapped)?;
        }
        let first = sockets.first().map(TcpListener::local_addr);
        let local = first.unwrap_or_else(|| Err(io::ErrorKind::NotFound.into()))?;
        let proxy_protocol = self.shared.options.proxy_protocol_ports.contains(&address.port);
        let port = Arc::new(OpenPort::new(address, local, proxy_protocol));
        let duplicates = sockets.iter().map(|socket| socket.try_clone().map(OwnedFd::from));
        let duplicates = duplicates.collect::<io::Result<_>>()?;
        for (index, socket) in distribute(sockets, state.workers.len())? {
            if let Some(worker) = state.workers.get(index) {
                worker.send(Command::Listen(Arc::clone(&port), socket));
            }
        }
        Ok(Bound { local, quic: None, sockets: duplicates })
    }

    /// What a new process needs to start serving.
    pub(crate) fn prepare_handover(&self) -> io::Result<HandoverState> {
        let state = self.state();
        let bound = || state.bindings.values().flatten();
        let sockets = bound().flat_map(|bound| &bound.sockets).map(OwnedFd::try_clone);
        let quic = bound().filter_map(|bound| Some((bound.local, bound.quic.as_ref()?)));
        let mut identity = state.quic_keys.successor();
        identity.ticket_secrets = state.ticket_keys.secrets();
        Ok(HandoverState {
            sockets: sockets.collect::<io::Result<_>>()?,
            identity,
            ports_to_hand_over: quic
                .map(|(local, quic)| PreparedPort::prepare(local, &quic.port_state))
                .collect::<io::Result<_>>()?,
        })
    }

    /// Hands over the QUIC ports that the new process serves.
    pub(crate) fn hand_over_quic(&self, handover: HandoverState, served: &[SocketAddr]) -> DrainingRelays {
        DrainingRelays::hand_over(handover.ports_to_hand_over, &self.state().quic_keys, served)
    }

    /// The addresses that serve QUIC.
    pub(crate) fn quic_addresses(&self) -> Vec<SocketAddr> {
        let state = self.state();
        let bound = state.bindings.values().flatten();
        bound.filter(|bound| bound.quic.is_some()).map(|bound| bound.local).collect()
    }

    /// Starts receiving on all QUIC ports, forwarding to the previous processes where they still have connections.
    pub(crate) fn take_over_quic(&self, relays: DrainingRelays) {
        let (mut state, mut ports) = (self.state(), relays.by_port());
        state.awaits_handover = false;
        for bound in state.bindings.values().flatten() {
            if let Some(quic) = &bound.quic {
                quic.port_state.start_receiving(ports.remove(&bound.local).unwrap_or_default());
            }
        }
    }

    /// Closes inherited sockets that the configuration does not use.
    pub(crate) fn close_unclaimed(&self) {
        self.state().inherited = InheritedFds::default();
    }

    /// Tells the open connections of a drain, and leaves the ports open.
    pub(crate) fn begin_accepting_drain(&self) {
        self.state().workers.iter().for_each(|worker| worker.send(Command::AcceptingDrain));
    }

    /// Stops accepting connections.
    pub(crate) fn drain(&self) {
        let mut state = self.state();
        state.draining = true;
        // Stop retrying binds, and do not keep sockets open that the workers close.
        state.bindings.clear();
        state.draining_quic.clear();
        state.inherited = InheritedFds::default();
        state.workers.iter().for_each(|worker| worker.send(Command::Drain));
    }
}

/// Whether a binding still fits the configuration.
fn matches_config(config: &Config, (address, binding): (&BindAddress, &Binding)) -> bool {
    let quic = |port: &ServedPort| address.transport == Transport::Udp && port.quic;
    let port = config.ports.get(address);
    port.is_some_and(|port| binding.as_ref().map_or(true, |bound| bound.quic.is_some() == quic(port)))
}

/// Gives each worker a UDP socket for an address. Inherited sockets are distributed without duplication, because
/// two workers reading one socket would split a client's flow.
fn open_datagrams(
    state: &mut State,
    address: BindAddress,
    socket_address: SocketAddr,
    overlapped: bool,
) -> Binding {
    let (sockets, local) = datagram_sockets(state, socket_address, overlapped)?;
    let port = Arc::new(OpenPort::new(address, local, false));
    let duplicates = sockets.iter().map(|socket| socket.try_clone().map(OwnedFd::from));
    let duplicates = duplicates.collect::<io::Result<_>>()?;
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
    overlapped: bool,
) -> Binding {
    // A port that returns to the configuration while it is still draining keeps its sockets.
    let previous = state.draining_quic.remove(&address).and_then(|quic| Some((quic.port.upgrade()?, quic)));
    let workers = state.workers.len();
    let (port, quic) = match previous {
        Some(previous) => previous,
        None => {
            let (sockets, local) = datagram_sockets(state, socket_address, overlapped)?;
            let port = Arc::new(OpenPort::new(address, local, false));
            let port_state = PortState::new(workers, state.awaits_handover);
            let quic = QuicPort { port: Arc::downgrade(&port), sockets, port_state };
            (port, quic)
        }
    };
    if let Some(file) = state.inherited.secret_file() {
        file.store(&state.quic_keys);
    }

    let duplicates = quic.sockets.iter().map(|socket| socket.try_clone().map(OwnedFd::from));
    let duplicates = duplicates.collect::<io::Result<_>>()?;
    for (index, worker) in state.workers.iter().enumerate() {
        let sockets = Sockets::for_worker(&quic.sockets, index, workers)?;
        let (port, keys, port_state) = (Arc::clone(&port), state.quic_keys.clone(), quic.port_state.clone());
        worker.send(Command::Quic(Box::new(EndpointSetup { port, sockets, keys, port_state })));
    }
    Ok(Bound { local: port.local, quic: Some(quic), sockets: duplicates })
}

/// The UDP sockets of an address, inherited or newly bound, and their local address.
fn datagram_sockets(
    state: &mut State,
    socket_address: SocketAddr,
    overlapped: bool,
) -> Result<(Vec<UdpSocket>, SocketAddr), BindFailure> {
    let mut sockets = state.inherited.take_datagrams(socket_address);
    if sockets.is_empty() {
        sockets = bind_datagrams(socket_address, state.workers.len(), overlapped)?;
    }
    let first = sockets.first().map(UdpSocket::local_addr);
    let local = first.unwrap_or_else(|| Err(io::ErrorKind::NotFound.into()))?;
    Ok((sockets, local))
}

/// The control thread: it serves the admin endpoint, and retries failed binds and thread starts.
pub(crate) struct ControlThread {
    stop: Option<oneshot::Sender<()>>,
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
                    () = retry(&control) => {}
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

async fn retry(control: &Control) {
    let (first, last) = RETRY;
    let mut pause = first;
    loop {
        tokio::time::sleep(pause).await;
        pause = if control.retry() { (pause * 2).min(last) } else { first };
    }
}
