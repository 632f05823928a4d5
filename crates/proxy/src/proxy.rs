//! Starting, configuring and stopping a proxy, and handing its sockets over to a new process in a hot restart.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use portcullis_http_server::Handler;
use portcullis_model::{Locality, Model};
use portcullis_telemetry::{
    BuiltinLog, ConfiguredLogs, LogWriter, MetricFamily, TrafficReader, TrafficReportReader,
};

use crate::admin;
use crate::control::{Control, ControlThread, Report};
use crate::inherited::InheritedFds;
use crate::mesh::MeshPod;
use crate::options::{Drain, ProxyOptions, SessionKey};
use crate::quic::{DrainingRelays, HandoverState};
use crate::shared::{ClusterSync, Phase, ProxyState};
use crate::start_error::StartError;
use crate::tap::TapEnd;
use crate::telemetry::{report, traffic};

/// How often a draining proxy checks for open connections.
const DRAIN_POLL: Duration = Duration::from_millis(20);
/// How long the clients of `/tap`, which streams live requests, get to read their last lines at shutdown. A client that
/// does not read delays the shutdown this long.
const TAP_FLUSH_TIMEOUT: Duration = Duration::from_millis(100);

/// The native data plane.
pub struct Proxy;

/// A running proxy. Dropping this stops it immediately; call [`ProxyHandle::drain`] first for a graceful shutdown.
pub struct ProxyHandle {
    shared: Arc<ProxyState>,
    control: Arc<Control>,
    admin: Option<SocketAddr>,
    /// A duplicate of the admin socket, for a handover.
    admin_socket: Mutex<Option<TcpListener>>,
    control_thread: ControlThread,
}

impl Proxy {
    /// Starts the threads of a proxy; it serves nothing until [`ProxyHandle::apply`].
    ///
    /// The returned channel reports the result of binding each configured address, in order, and closes when the proxy
    /// stops. Addresses with inherited sockets are not bound again.
    ///
    /// Fails if the admin address cannot be bound, the access log cannot be opened, or a thread cannot be started.
    pub fn start(
        mut options: ProxyOptions,
        mut inherited: InheritedFds,
    ) -> Result<(ProxyHandle, Receiver<Report>), StartError> {
        options.workers = options.workers.max(1);
        crate::platform::raise_descriptor_limit();

        let admin = options.admin.map(|address| admin::bind(address, &mut inherited)).transpose()?;
        let admin_address = admin.as_ref().map(admin::AdminSocket::local);
        options.admin = admin_address; // the bound address, whose port the kernel may have picked

        let logs = ConfiguredLogs::new(options.limits.access_log_bytes.0);
        let access_log = options.access_log.as_ref().map(|log| BuiltinLog::open(log, &logs)).transpose()?;
        let shared = Arc::new(ProxyState::new(options, access_log, logs));

        let (reporter, reports): (Sender<Report>, _) = channel();
        let control = Arc::new(Control::start(&shared, inherited, reporter)?);
        let admin_socket = Mutex::new(admin.as_ref().map(admin::AdminSocket::try_clone).transpose()?);
        let control_thread = ControlThread::start(&control, admin)?;
        Ok((ProxyHandle { shared, control, admin: admin_address, admin_socket, control_thread }, reports))
    }
}

impl ProxyHandle {
    /// Starts serving a model. Tables are built on the calling thread and swapped in without affecting open
    /// connections. New addresses are bound and reported before this returns; removed ports are closed.
    pub fn apply(&self, model: &Arc<Model>) {
        self.control.apply(model);
    }

    /// Starts serving a client pod, in mesh mode. Its connections wait in the backlog until there is a model.
    ///
    /// If a pod with this UID is already enrolled, this replaces its listeners and its `sockets`, and keeps its open
    /// connections and its state. Those belong to the old network namespace, so if the pod has a new one, call
    /// [`ProxyHandle::unenroll`] first.
    ///
    /// If the proxy has already stopped accepting in [`ProxyHandle::drain`], it just closes the listeners.
    ///
    /// Calls for one pod take effect in their order, shortly after they return.
    pub fn enroll(&self, pod: MeshPod) {
        self.control.enroll(pod);
    }

    /// Closes this process's descriptors of a pod's listeners, and leaves their backlogs to a successor that shares
    /// them. Open connections continue.
    pub fn stop_accepting(&self, uid: &str) {
        self.control.stop_accepting(uid);
    }

    /// Closes a pod's listeners, connections and pooled sockets. Any socket left open would keep the pod's network
    /// namespace alive.
    pub fn unenroll(&self, uid: &str) {
        self.control.unenroll(uid);
    }

    /// Sets the proxy's locality, for topology-aware endpoint selection.
    pub fn locate(&self, locality: Locality) {
        self.control.set_locality(locality);
    }

    /// Replaces the key of session persistence. Sessions under the previous key continue, and get new tokens.
    pub fn rotate_session_key(&self, key: &SessionKey) {
        // The first key encrypts new tokens. Of the older keys, only the previous one is kept, to decrypt existing tokens.
        self.shared.session_keys.rcu(|keys| {
            let mut rotated = vec![key.clone()];
            rotated.extend(keys.first().cloned());
            rotated
        });
    }

    /// Counts a configuration message from a controller: its bytes, its resources, and how many of those were
    /// rejected.
    pub fn count_xds_message(&self, bytes: u64, resources: u64, refused: u64) {
        self.shared.xds.add(bytes, resources, refused);
    }

    /// Makes `/readyz` and `/metrics` report whether a controller's Kubernetes watches are in sync. Only the first call
    /// has an effect.
    pub fn report_cluster_sync(&self, read: impl Fn() -> ClusterSync + Send + Sync + 'static) {
        self.shared.cluster_sync.get_or_init(|| Box::new(read));
    }

    /// Makes `/mesh` and `/metrics` report on the pods of the node. Only the first call has an effect.
    pub fn report_mesh(&self, read: impl Fn() -> portcullis_telemetry::MeshReport + Send + Sync + 'static) {
        self.shared.mesh_report.get_or_init(|| Box::new(read));
    }

    /// A reader of the live state of the endpoints, as `/endpoints` reports it.
    #[must_use]
    pub fn endpoints(&self) -> crate::EndpointsReader {
        crate::EndpointsReader::new(&self.shared)
    }

    /// Serves `/ui` and the paths below it on the admin address. Only the first call has an effect.
    ///
    /// The handler gets only GET and HEAD requests that [`ProxyOptions::admin_access`] admits. It shares a thread with
    /// the health probes, so it must not block.
    pub fn serve_ui(&self, handler: impl Handler) {
        let handler = Arc::new(handler);
        self.shared.ui.get_or_init(|| {
            Box::new(move |request| {
                let handler = Arc::clone(&handler);
                Box::pin(async move { handler.handle(request).await })
            })
        });
    }

    /// Makes `/tap` respond with 501 and this one-line explanation, in a process whose traffic is served elsewhere.
    pub fn disable_tap(&self, explanation: &'static str) {
        self.shared.taps.disable(explanation);
    }

    /// Adds the metrics of a control loop to those that are scraped and exported. Only the first call has an effect.
    pub fn report_controller_metrics(&self, collect: impl Fn() -> Vec<MetricFamily> + Send + Sync + 'static) {
        self.shared.controller_metrics.get_or_init(|| Box::new(collect));
    }

    /// A reader of the counts by Gateway, route and backend, as `/metrics` reports them.
    #[must_use]
    pub fn traffic(&self) -> TrafficReader {
        traffic::reader(&self.shared)
    }

    /// A reader of the traffic report, as `/traffic` serves it. The report is empty once the proxy has stopped.
    #[must_use]
    pub fn traffic_reports(&self) -> TrafficReportReader {
        report::reader(&self.shared)
    }

    /// Where the admin endpoint listens.
    #[must_use]
    pub fn admin(&self) -> Option<SocketAddr> {
        self.admin
    }

    /// Prepares a handover to a new process, and returns the sockets to pass to it. From then on both processes may use
    /// the sockets. QUIC sockets are the exception: only this process receives on them, until
    /// [`ProxyHandle::complete_handover`].
    ///
    /// Fails if file descriptors cannot be allocated.
    pub fn prepare_handover(&self) -> io::Result<HandoverState> {
        let mut handover = self.control.prepare_handover()?;
        let admin = self.admin_socket.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(admin) = &*admin {
            handover.sockets.push(OwnedFd::from(admin.try_clone()?));
        }
        Ok(handover)
    }

    /// The addresses on which this process serves QUIC, or will after the handover.
    #[must_use]
    pub fn quic_addresses(&self) -> Vec<SocketAddr> {
        self.control.quic_addresses()
    }

    /// Called in the new process of a hot restart. Starts receiving on the QUIC ports, and forwards the packets of older
    /// connections through `relays` to the previous processes, which still serve them.
    pub fn take_over_quic(&self, relays: DrainingRelays) {
        self.control.take_over_quic(relays);
    }

    /// Closes inherited sockets that no listener uses; otherwise clients would connect to them and hang.
    pub fn close_unclaimed(&self) {
        self.control.close_unclaimed();
    }

    /// Called in the old process once the new process is serving. Gives up what the two cannot share: the admin address,
    /// incoming UDP datagrams, and the QUIC ports listed in `quic`.
    ///
    /// Our UDP flows still relay replies for as long as their endpoints send any. Further datagrams from their clients
    /// start new flows in the new process. Our QUIC connections continue until they close, because the new process
    /// forwards their packets to us.
    pub fn complete_handover(&self, handover: HandoverState, quic: &[SocketAddr]) -> DrainingRelays {
        let relays = self.control.hand_over_quic(handover, quic);
        self.shared.mark_handed_over();
        self.control_thread.close_admin();
        self.shared.taps.end(TapEnd::Takeover);
        self.admin_socket.lock().unwrap_or_else(PoisonError::into_inner).take();
        relays
    }

    /// Reopens the access and health check log files after rotation. Returns false if there are none.
    ///
    /// Fails if a file cannot be opened. The previous one then stays in use.
    pub fn reopen_access_log(&self) -> io::Result<bool> {
        // All logs are reopened before the first error is returned.
        let builtin = self.shared.access_log.as_ref().map_or(Ok(false), BuiltinLog::reopen);
        let configured = self.shared.logs.reopen();
        let health_checks = self.shared.upstream.health_logs.reopen();
        Ok(builtin? | configured? | health_checks?)
    }

    /// The number of open client connections.
    #[must_use]
    pub fn open_connections(&self) -> u64 {
        self.shared.open_connections()
    }

    /// Shuts down gracefully: reports not ready, keeps accepting for `delay`, then waits up to `timeout` for
    /// connections to finish. Blocks, and returns true if all did. Dropping the handle closes the rest.
    pub fn drain(&self, drain: Drain) -> bool {
        self.shared.advance(Phase::NotReady);
        std::thread::sleep(drain.delay);
        self.close_ports_and_finish(Instant::now() + drain.timeout)
    }

    /// Like [`drain`](Self::drain), but also accepts during `timeout`, until no connection is left. This is for a proxy
    /// behind a load balancer that may still send it connections.
    pub fn drain_while_accepting(&self, drain: Drain) -> bool {
        self.shared.advance(Phase::NotReady);
        std::thread::sleep(drain.delay);

        let deadline = Instant::now() + drain.timeout;
        self.shared.advance(Phase::AcceptingDrain);
        self.control.begin_accepting_drain();
        self.wait_for_connections(deadline);

        // A connection may have arrived since the wait ended, so we close the ports and wait once more.
        self.close_ports_and_finish(deadline)
    }

    /// Stops accepting, waits for the connections, and flushes the logs. True if all ended before the deadline.
    fn close_ports_and_finish(&self, deadline: Instant) -> bool {
        self.shared.advance(Phase::Draining);
        self.control.drain();
        let has_drained = self.wait_for_connections(deadline);
        self.end_taps();

        let flush_deadline = Instant::now() + LogWriter::FLUSH_TIMEOUT;
        if let Some(log) = &self.shared.access_log {
            log.flush(flush_deadline);
        }
        self.shared.logs.flush(flush_deadline);
        has_drained
    }

    /// Ends all taps, and gives their clients a moment to read the last lines.
    fn end_taps(&self) {
        self.shared.taps.end(TapEnd::Shutdown);
        let deadline = Instant::now() + TAP_FLUSH_TIMEOUT;
        while self.shared.taps.is_active() && Instant::now() < deadline {
            std::thread::sleep(DRAIN_POLL);
        }
    }

    /// Blocks until no connection is open. Returns false if the deadline comes first.
    fn wait_for_connections(&self, deadline: Instant) -> bool {
        loop {
            std::thread::sleep(DRAIN_POLL); // lets the workers first accept what is in their backlogs

            // The balancer also counts the connections that are on their way from one worker to another.
            if self.shared.open_connections() == 0 && self.shared.balance.is_empty() {
                return true;
            }
            if Instant::now() >= deadline {
                return false;
            }
        }
    }
}
