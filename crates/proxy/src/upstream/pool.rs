//! A worker's connection pools and load balancing state.
//!
//! Each `Cluster` (a backend) and each `Target` (one of its endpoints) exists once for all workers. A worker keeps its own
//! `LocalCluster` and `LocalTarget` for them, created on first use, so workers do not compete for locks. A `LocalTarget` is
//! the *pool* of the worker's connections to one endpoint.
//!
//! Most pools are *shared*: any request to the endpoint may use their connections. An *on-demand* pool is for the requests
//! to one host, or from one client, whose connections must be kept apart from the others.

mod limits;
mod local_cluster;
mod on_demand;
mod preconnect;

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_model::{EndpointAddress, UpstreamProtocol};

pub(crate) use self::limits::{ConnectionSlot, Reuse};
use self::local_cluster::PoolIndex;
pub(super) use self::local_cluster::{ClusterVersion, LocalCluster};
use self::on_demand::PoolKey;
pub(crate) use self::preconnect::Preconnection;
use super::ReceiveMemory;
use super::balancer::Random;
use super::cluster::{Cluster, Target};
use super::connect::{self, AddressPolicy, ConnectRequest, DatagramSocket, SocketSource};
use super::connection::{Upstream, UpstreamStream};
use super::dns::LookupOptions;
use super::hash::BalancerInput;
use super::http2::{ConnectionSetup, Http2Pool, OpenDecision, Opener, Settings, StreamSlot, TunnelSlot};
use super::idle::IdleList;
use super::picker::EndpointPicker;
use super::pod_network::PodNetwork;
use super::policy::ConnectionPermit;
use super::proxy_header::ClientAddresses;
use super::services::UpstreamServices;
use crate::batching::IoPolled;
use crate::budget::SharedBudget;
use crate::clock::Clock;
use crate::error::ProxyError;
use crate::events::{self, Cause};
use crate::limits::Limits;
use crate::overload::ReceiveBuffer;
use crate::reason::Reason;
use crate::tasks::Tasks;
use crate::timer::{Timer, with_timeout};

type Map<V, K = u64> = hashbrown::HashMap<K, V, foldhash::fast::RandomState>;

/// How long a connection must have been idle before another worker may *borrow* it. Without this, busy workers would pass
/// their connections back and forth, and each move costs four system calls.
const MIN_IDLE_TIME_TO_BORROW: Duration = Duration::from_millis(20);

/// A worker's pools for the clusters that it has used.
pub(crate) struct Pools {
    /// The worker's state of each cluster, by the cluster's ID.
    clusters: RefCell<Map<Rc<LocalCluster>>>,
    /// The shared pools of all clusters, by the target's ID.
    endpoints: Rc<PoolIndex>,
    /// The on-demand pools: each for one requested host, or for one client that a PROXY protocol header names.
    on_demand: RefCell<Map<Rc<LocalTarget>, PoolKey>>,
    services: Arc<UpstreamServices>,
    addresses: AddressPolicy,
    /// Spawns the tasks of the HTTP/2 connections.
    tasks: Tasks,
    random: Random,
    clock: Clock,
    connect_timeout: Duration,
    idle_timeout: Duration,
    max_idle: usize,
    max_requests: usize,
    max_on_demand: usize,
    http2: Settings,
    memory: ReceiveMemory,
    /// When a request gives up during a connect, we may repeat that connect in the background, to learn whether the
    /// endpoint is reachable. This limits how many such connects run at once.
    repeated_connects: SharedBudget,
}

/// An endpoint's connections on one worker.
pub(crate) struct LocalTarget {
    pub(crate) target: Arc<Target>,
    /// The idle connections, other than HTTP/2 ones.
    idle: Arc<IdleList>,
    /// Whether this is a shared pool, and not an on-demand one. Workers borrow idle connections only between shared pools.
    is_shared: bool,
    h2_pool: Http2Pool,
    /// The only client whose requests the connections carry, if they start with a PROXY header.
    client: Option<ClientAddresses>,
    /// This worker's requests in flight to the endpoint. Counted only if a feature needs the number.
    pub(super) active: Cell<usize>,
    /// The connections that are being opened ahead of demand.
    preconnecting: Cell<usize>,
}

/// The protocol that a request needs upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProtocolRequirement {
    /// HTTP/1 or HTTP/2.
    Any,
    /// HTTP/1, the only version that can upgrade to an arbitrary protocol.
    Upgrade,
    /// An HTTP/1 upgrade, or an HTTP/2 extended CONNECT (RFC 8441).
    WebSocket,
    /// HTTP/1, because the client uses it, whatever the backend's protocol.
    Http1,
    /// HTTP/2, because the client uses it, whatever the backend's protocol. Over TLS the endpoint still chooses by ALPN.
    Http2,
}

/// A connection for a request.
pub(crate) enum UpstreamConnection {
    Http1(Upstream),
    Http2(StreamSlot),
}

impl std::fmt::Display for LocalTarget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.target.label)
    }
}

/// Gives back the memory of a map that has been much larger, but leaves room for it to double.
fn shrink<V>(map: &mut Map<V>) {
    map.shrink_to(2 * map.len());
}

impl LocalTarget {
    fn new(target: Arc<Target>) -> LocalTarget {
        LocalTarget {
            target,
            idle: Arc::default(),
            is_shared: false,
            h2_pool: Http2Pool::default(),
            client: None,
            active: Cell::new(0),
            preconnecting: Cell::new(0),
        }
    }

    /// A pool whose connections any request to the target may use.
    fn shared(target: Arc<Target>) -> LocalTarget {
        let pool = LocalTarget { is_shared: true, ..LocalTarget::new(target) };
        pool.target.idle_lists.register(&pool.idle);
        pool
    }

    /// Whether connections to this endpoint may get a small socket receive buffer, to save memory. Only HTTP/1 to an IP address
    /// may. A DNS name may be a distant host, and an HTTP/2 connection carries many requests, so both would be slowed down.
    pub(crate) fn tolerates_small_buffer(&self) -> bool {
        self.target.protocol == UpstreamProtocol::Http1
            && matches!(self.target.address, EndpointAddress::Socket(_))
    }

    /// The protocol for a request.
    fn protocol(&self, requirement: ProtocolRequirement) -> UpstreamProtocol {
        match requirement {
            ProtocolRequirement::Http1 => UpstreamProtocol::Http1,
            ProtocolRequirement::Http2 if !self.target.is_secure() => UpstreamProtocol::Http2,
            _ => self.target.protocol,
        }
    }

    /// The cluster's idle timeout, or else `default`. A pool for a single client never uses more than `default`. That
    /// client may have disconnected, and nobody else can use the pool's connections.
    fn idle_timeout(&self, default: Duration) -> Duration {
        let Some(timeout) = self.target.settings.as_ref().and_then(|settings| settings.idle_timeout()) else {
            return default;
        };
        if self.client.is_some() { timeout.min(default) } else { timeout }
    }

    /// Closes the connections that have been idle for the timeout of their protocol, and logs `cause` for them.
    fn close_idle(&self, http1_timeout: Duration, http2_timeout: Duration, cause: Cause) {
        self.idle.close_expired(&self.target, http1_timeout, cause);
        self.h2_pool.sweep(http2_timeout, cause);
    }

    /// Logs the result of opening a connection.
    #[cold]
    fn log_connect(&self, opened: &Result<UpstreamStream, ProxyError>) {
        match opened {
            Ok(stream) => events::upstream_opened(&self.target.label, stream.is_tls()),
            Err(ProxyError { reason, .. }) => {
                events::upstream_failed(&self.target.label, *reason, || self.target.connect_error(*reason));
            }
        }
    }

    /// Logs a failure to connect that is detected here, such as a timeout, and returns its error.
    #[cold]
    fn connect_failed(&self, reason: Reason) -> ProxyError {
        events::upstream_failed(&self.target.label, reason, || None);
        connect::failed(reason)
    }

    #[cold]
    fn log_close(&self, cause: Cause) {
        events::upstream_closed(&self.target.label, || cause);
    }

    /// Whether several requests may use one connection at once, because it is HTTP/2 or ALPN may still select that.
    fn is_multiplexed(&self, requirement: ProtocolRequirement) -> bool {
        match self.protocol(requirement) {
            UpstreamProtocol::Http1 => {
                self.target.is_secure()
                    && matches!(requirement, ProtocolRequirement::Any | ProtocolRequirement::Http2)
            }
            UpstreamProtocol::Http2 => true,
            UpstreamProtocol::Tcp | UpstreamProtocol::Tls | UpstreamProtocol::Udp => false,
        }
    }

    /// Whether the request needs extended CONNECT, because the endpoint speaks only HTTP/2.
    fn needs_extended_connect(&self, requirement: ProtocolRequirement) -> bool {
        requirement == ProtocolRequirement::WebSocket && self.target.protocol == UpstreamProtocol::Http2
    }

    /// Decides whether this request opens a connection, or waits for one that is being opened and may be multiplexed. If the
    /// endpoint chose HTTP/1 by ALPN last time, it probably will again, and such a connection cannot be multiplexed. Then no
    /// request waits.
    fn open_or_wait(&self) -> OpenDecision<'_> {
        if self.target.chooses_http1() {
            OpenDecision::Open(Opener::standalone())
        } else {
            self.h2_pool.open_or_wait()
        }
    }

    /// Whether the pool holds no connection.
    fn is_unused(&self) -> bool {
        self.idle.len() == 0 && self.h2_pool.is_empty() && self.preconnecting.get() == 0
    }
}

impl Pools {
    pub(crate) fn new(
        limits: &Limits,
        services: Arc<UpstreamServices>,
        clock: &Clock,
        memory: ReceiveMemory,
    ) -> Pools {
        Pools {
            clusters: RefCell::default(),
            endpoints: Rc::default(),
            on_demand: RefCell::default(),
            addresses: services.addresses.clone(),
            tasks: Tasks::default(),
            services,
            random: Random::default(),
            clock: clock.clone(),
            connect_timeout: limits.connect_timeout,
            idle_timeout: limits.upstream_idle_timeout,
            max_idle: limits.upstream_idle_connections,
            max_requests: limits.upstream_requests,
            max_on_demand: limits.upstream_on_demand_pools,
            http2: Settings::new(limits),
            memory,
            repeated_connects: SharedBudget::new(preconnect::MAX_REPEATED_CONNECTS),
        }
    }

    /// For mesh mode: makes these new pools those of one client pod. They connect from inside the pod's network namespace,
    /// and their tasks end with the pod's `tasks`.
    pub(crate) fn in_pod(self, network: &Arc<PodNetwork>, tasks: &Tasks) -> Pools {
        Pools { addresses: AddressPolicy::for_mesh(Some(network)), tasks: tasks.clone(), ..self }
    }

    /// Counts a request against the cluster's limit and selects its first endpoint.
    pub(crate) fn new_picker(
        &self,
        cluster: &Cluster,
        input: BalancerInput<'_>,
    ) -> Result<EndpointPicker, ProxyError> {
        let local = self.cluster(cluster);
        let version = local.current();
        let policy = &version.policy;

        // A circuit breaker replaces the process-wide limit.
        let has_circuit_breaker =
            || policy.as_ref().is_some_and(|policy| policy.traffic.circuit_breaker.is_some());
        if local.requests.get() >= self.max_requests && !has_circuit_breaker() {
            return Err(connect::failed(Reason::UpstreamOverflow));
        }

        let picker = match policy {
            None => EndpointPicker::new(local, input.default_algorithm, &self.random, &self.clock)
                .ok_or(Reason::NoEndpoint),
            Some(policy) => EndpointPicker::with_policy(local, policy, input, &self.random, &self.clock),
        };
        picker.map_err(connect::failed)
    }

    /// For session persistence: makes the picker select the session's endpoint, which has this address hash, if that
    /// endpoint is available. It need not be one that takes new requests: it may be terminating, or in another zone.
    pub(crate) fn resume_session(&self, cluster: &Cluster, picker: &mut EndpointPicker, address_hash: u64) {
        let now = self.clock.now();
        let is_wanted =
            |target: &&Arc<Target>| target.address_hash() == address_hash && target.health.is_available(now);
        // The worker's own list is searched first. `cluster.targets()` changes a reference count that all workers share,
        // so it is used only for the endpoints that take no new requests.
        if let Some(target) = self.cluster(cluster).current().targets.iter().find(is_wanted) {
            picker.select(target);
        } else if let Some(target) = cluster.targets().kept.iter().find(is_wanted) {
            picker.select(target);
        }
    }

    /// The connect timeout of a picker's cluster, or else the `connect-timeout` limit.
    pub(crate) fn connect_timeout(&self, picker: &EndpointPicker) -> Duration {
        picker.policy().and_then(|policy| policy.traffic().connect_timeout).unwrap_or(self.connect_timeout)
    }

    /// Updates a request's picker with the cluster's current endpoints.
    pub(crate) fn refresh(&self, cluster: &Cluster, picker: &mut EndpointPicker) {
        picker.refresh(self.cluster(cluster).current());
    }

    /// Applies endpoint changes without waiting for a request. Idle connections to removed endpoints are closed;
    /// those in use continue.
    pub(crate) fn refresh_all(&self, clusters: &[Arc<Cluster>]) {
        for cluster in clusters {
            if let Some(local) = self.clusters.borrow().get(&cluster.id) {
                local.update(cluster);
            }
        }
    }

    /// This worker's state for a cluster, created or brought up to date.
    fn cluster(&self, cluster: &Cluster) -> Rc<LocalCluster> {
        let mut clusters = self.clusters.borrow_mut();
        let new = || Rc::new(LocalCluster::new(cluster, &self.endpoints, self.first_turn(cluster)));
        let local = clusters.entry(cluster.id).or_insert_with(new);
        local.update(cluster);
        Rc::clone(local)
    }

    /// Where this worker's round robin over a cluster starts. Workers that make only a few requests must not all send them
    /// to the first endpoint, so the shared cluster spreads their starts. In mesh mode each pod has clusters of its own,
    /// which cannot do that across pods, so a pod starts at random.
    fn first_turn(&self, cluster: &Cluster) -> usize {
        if matches!(self.addresses.source, SocketSource::Pod(_)) {
            self.random.index()
        } else {
            cluster.next_start()
        }
    }

    /// An existing connection, if one is available. `polled` proves that the runtime has just polled all sockets, which
    /// saves the system call that checks whether an idle connection is still open.
    pub(crate) fn reuse(
        &self,
        endpoint: &LocalTarget,
        requirement: ProtocolRequirement,
        polled: Option<IoPolled>,
    ) -> Option<UpstreamConnection> {
        if endpoint.needs_extended_connect(requirement) {
            return match endpoint.h2_pool.tunnel() {
                TunnelSlot::StreamSlot(slot) => Some(UpstreamConnection::Http2(slot)),
                TunnelSlot::Unsupported | TunnelSlot::Unknown => None,
            };
        }

        if endpoint.is_multiplexed(requirement)
            && let Some(slot) = endpoint.h2_pool.slot()
        {
            return Some(UpstreamConnection::Http2(slot));
        }

        // The idle connections are HTTP/1. They may have been opened for HTTP/1 clients, although the endpoint also
        // speaks HTTP/2. A request that asks for HTTP/2 takes one only if the endpoint itself has chosen HTTP/1.
        if requirement == ProtocolRequirement::Http2 && !endpoint.target.chooses_http1() {
            return None;
        }
        if endpoint.protocol(requirement) != UpstreamProtocol::Http1 {
            return None;
        }
        self.reuse_idle(endpoint, polled).map(UpstreamConnection::Http1)
    }

    /// Takes the most recently used idle connection that is still open, or else borrows one from another worker.
    ///
    /// An idle connection on which the endpoint has sent data is closed, because the next request would take that data for
    /// its response. The check only covers data that has arrived before the client's request. Later data may be missed,
    /// but that could not be told from a real response anyway.
    fn reuse_idle(&self, endpoint: &LocalTarget, polled: Option<IoPolled>) -> Option<Upstream> {
        let now = Instant::now();
        let timeout = endpoint.idle_timeout(self.idle_timeout);
        while let Some(mut stream) = endpoint.idle.pop(&endpoint.target, now, timeout) {
            if stream.is_idle(polled) {
                return Some(Upstream { stream, reused: true, pinned: false });
            }
            endpoint.log_close(Cause::EndpointClosed);
        }
        self.borrow_idle(endpoint, MIN_IDLE_TIME_TO_BORROW)
    }

    /// Takes an open idle connection from another worker's pool, if it has been idle for at least `min_idle_time`.
    #[inline(never)]
    fn borrow_idle(&self, endpoint: &LocalTarget, min_idle_time: Duration) -> Option<Upstream> {
        // In mesh mode nothing is borrowed. A connection comes from one pod's address, and must serve only that pod.
        if !endpoint.is_shared || !matches!(self.addresses.source, SocketSource::Process) {
            return None;
        }

        let timeout = endpoint.idle_timeout(self.idle_timeout);
        loop {
            let mut stream = endpoint.target.idle_lists.take(
                &endpoint.target,
                self.random.index(),
                min_idle_time,
                timeout,
            )?;
            let io_polled = None; // the socket is new to this runtime, so it is checked with a system call
            if stream.is_idle(io_polled) {
                return Some(Upstream { stream, reused: true, pinned: false });
            }
            endpoint.log_close(Cause::EndpointClosed);
        }
    }

    /// Opens a connection, or waits for a stream on one that another request is opening.
    pub(crate) async fn connect(
        &self,
        endpoint: &LocalTarget,
        requirement: ProtocolRequirement,
        permit: Option<ConnectionPermit>,
        receive_buffer: ReceiveBuffer,
        timer: &Timer,
        timeout: Duration,
    ) -> Result<UpstreamConnection, ProxyError> {
        timer.set(timeout);
        let request =
            ConnectRequest { requirement, client: endpoint.client.as_ref(), permit, receive_buffer };

        // The HTTP/2 paths are boxed, so that plain HTTP/1 connects do not pay for the size of their futures.
        let connected = if endpoint.needs_extended_connect(requirement) {
            with_timeout(timer, Box::pin(self.connect_tunnel(endpoint, request, timer))).await
        } else if endpoint.is_multiplexed(requirement) {
            with_timeout(timer, Box::pin(self.connect_multiplexed(endpoint, request, timer))).await
        } else {
            let stream = with_timeout(timer, self.open(endpoint, request)).await;
            stream.map(|stream| Ok(UpstreamConnection::Http1(Upstream::new(stream?))))
        };

        timer.clear();
        connected.unwrap_or_else(|| Err(endpoint.connect_failed(Reason::ConnectTimeout)))
    }

    /// A connection for an L4 client, which is never returned to the pool. It is one that was opened ahead of demand, or
    /// else a new one. At a circuit breaker's limit this fails without waiting. `source` and `destination` are the ends of
    /// the client's connection, for a PROXY protocol header.
    pub(crate) async fn dial(
        &self,
        picker: &EndpointPicker,
        endpoint: &LocalTarget,
        (source, destination): (SocketAddr, SocketAddr),
        timer: &Timer,
    ) -> Result<UpstreamStream, ProxyError> {
        if let Some(stream) = endpoint.take_preconnected() {
            return Ok(stream);
        }
        let permit = endpoint.try_reserve(picker.policy().map(Rc::as_ref))?;

        let client = Some(&ClientAddresses { source, destination });
        let request = ConnectRequest {
            requirement: ProtocolRequirement::Any,
            client,
            permit,
            receive_buffer: ReceiveBuffer::Default,
        };

        timer.set(self.connect_timeout(picker));
        let opened = with_timeout(timer, self.open(endpoint, request)).await;
        timer.clear();
        opened.unwrap_or_else(|| Err(endpoint.connect_failed(Reason::ConnectTimeout)))
    }

    /// Opens an unpooled connection to an address that belongs to no cluster.
    pub(crate) async fn dial_address(
        &self,
        address: SocketAddr,
        timer: &Timer,
    ) -> Result<UpstreamStream, Reason> {
        timer.set(self.connect_timeout);
        let opened =
            with_timeout(timer, connect::tcp(address, ReceiveBuffer::Default, &self.addresses)).await;
        timer.clear();
        let socket = opened.ok_or(Reason::ConnectTimeout)?.map_err(|error| error.reason)?;
        Ok(UpstreamStream::Plaintext(socket))
    }

    /// A socket for datagrams to an endpoint.
    pub(crate) async fn datagrams(
        &self,
        endpoint: &LocalTarget,
        timer: &Timer,
        timeout: Duration,
    ) -> Result<DatagramSocket, ProxyError> {
        timer.set(timeout);
        let Target { address, settings, .. } = &*endpoint.target;
        let opening = connect::datagrams(address, settings.as_deref(), &self.services.dns, &self.addresses);
        with_timeout(timer, opening).await.unwrap_or_else(|| Err(connect::failed(Reason::ConnectTimeout)))
    }

    /// Opens a socket to the endpoint, with TLS if it has that. The caller applies the timeout.
    async fn open(
        &self,
        endpoint: &LocalTarget,
        request: ConnectRequest<'_>,
    ) -> Result<UpstreamStream, ProxyError> {
        self.memory.overload.on_new_connection();
        let opened = connect::connect(&endpoint.target, request, &self.services.dns, &self.addresses).await;
        endpoint.log_connect(&opened);
        opened
    }

    /// A stream on an HTTP/2 connection, or an HTTP/1 connection if ALPN selects that.
    async fn connect_multiplexed(
        &self,
        endpoint: &LocalTarget,
        request: ConnectRequest<'_>,
        timer: &Timer,
    ) -> Result<UpstreamConnection, ProxyError> {
        // After waiting for another request's connection, we start over: that connection may be full by now, or HTTP/1.
        loop {
            if let Some(slot) = endpoint.h2_pool.slot() {
                return Ok(UpstreamConnection::Http2(slot));
            }
            let opener = match endpoint.open_or_wait() {
                OpenDecision::Open(opener) => opener,
                OpenDecision::Wait(opening) => {
                    opening.wait().await?;
                    continue;
                }
            };
            let opened = self.open_multiplexed(endpoint, request, timer).await;
            return opened.inspect_err(|error| opener.failed(*error));
        }
    }

    /// A stream for extended CONNECT, if the endpoint supports it.
    async fn connect_tunnel(
        &self,
        endpoint: &LocalTarget,
        request: ConnectRequest<'_>,
        timer: &Timer,
    ) -> Result<UpstreamConnection, ProxyError> {
        let unsupported = connect::failed(Reason::Unsupported);
        match endpoint.h2_pool.tunnel() {
            TunnelSlot::StreamSlot(slot) => return Ok(UpstreamConnection::Http2(slot)),
            TunnelSlot::Unsupported => return Err(unsupported),
            TunnelSlot::Unknown => {}
        }

        let stream =
            self.open(endpoint, ConnectRequest { requirement: ProtocolRequirement::Any, ..request }).await?;
        if stream.is_tls() && !stream.chose_http2() {
            return Err(endpoint.connect_failed(Reason::UpstreamProtocol));
        }

        // Only the endpoint's SETTINGS say whether it supports extended CONNECT.
        let setup = ConnectionSetup { waits_for_settings: true, ..self.http2_setup(endpoint, timer) };
        let slot = endpoint.h2_pool.establish(stream, setup).await?;
        if slot.supports_extended_connect() { Ok(UpstreamConnection::Http2(slot)) } else { Err(unsupported) }
    }

    /// Opens a connection that may be multiplexed, and remembers whether it turned out to be HTTP/1.
    async fn open_multiplexed(
        &self,
        endpoint: &LocalTarget,
        request: ConnectRequest<'_>,
        timer: &Timer,
    ) -> Result<UpstreamConnection, ProxyError> {
        let protocol = endpoint.protocol(request.requirement);
        let stream =
            self.open(endpoint, ConnectRequest { requirement: ProtocolRequirement::Any, ..request }).await?;

        let is_http2 = match protocol {
            UpstreamProtocol::Http2 if stream.is_tls() && !stream.chose_http2() => {
                return Err(endpoint.connect_failed(Reason::UpstreamProtocol));
            }
            UpstreamProtocol::Http2 => true,
            _ => stream.chose_http2(),
        };

        endpoint.target.set_chooses_http1(!is_http2);
        if !is_http2 {
            return Ok(UpstreamConnection::Http1(Upstream::new(stream)));
        }

        let slot = endpoint.h2_pool.establish(stream, self.http2_setup(endpoint, timer)).await?;
        Ok(UpstreamConnection::Http2(slot))
    }

    /// What a new HTTP/2 connection to the endpoint needs from this worker.
    fn http2_setup<'a>(&'a self, endpoint: &'a LocalTarget, timer: &Timer) -> ConnectionSetup<'a> {
        ConnectionSetup {
            defaults: &self.http2,
            target: &endpoint.target,
            memory: &self.memory,
            tasks: &self.tasks,
            timer: timer.new_timer(),
            waits_for_settings: false,
        }
    }

    /// Returns a connection to the pool after a complete request and response. It is closed instead if it has reached its
    /// cluster's maximum duration or number of requests, if its address is no longer in DNS, if a request at a circuit
    /// breaker's limit needs some connection to close, or if the pool is full.
    pub(crate) fn give_back(&self, endpoint: &LocalTarget, mut upstream: Upstream) {
        let now = Instant::now();
        if let Some(managed) = upstream.stream.managed() {
            managed.count_request();
            if managed.is_exhausted(now) {
                return endpoint.log_close(managed.exhaustion_cause());
            }
            if endpoint.must_make_room() {
                return endpoint.log_close(Cause::CircuitBreaker);
            }
        }
        endpoint.idle.push(&endpoint.target, upstream.stream, now, self.max_idle);
        endpoint.target.queue.on_connection_returned();
    }

    fn for_each_pool(&self, mut visit: impl FnMut(&LocalTarget)) {
        for endpoint in self.endpoints.borrow().values().filter_map(Weak::upgrade) {
            visit(&endpoint);
        }
        for endpoint in self.on_demand.borrow().values() {
            visit(endpoint);
        }
    }

    /// Closes the connections that have been idle for this long, whatever their own timeouts, to relieve an overload.
    pub(crate) fn close_idle(&self, timeout: Duration) {
        self.for_each_pool(|endpoint| endpoint.close_idle(timeout, timeout, Cause::Code(Reason::Overloaded)));
    }

    /// Closes expired idle connections and drops the state of unused clusters.
    pub(crate) fn sweep(&self) {
        let dns = &self.services.dns;
        dns.sweep(Instant::now());
        self.for_each_pool(|endpoint| {
            if let Some((name, _)) = endpoint.target.address.dns_name() {
                dns.mark_used(&name, LookupOptions::new(endpoint.target.settings.as_deref()), Instant::now());
            }
            endpoint.close_idle(
                endpoint.idle_timeout(self.idle_timeout),
                endpoint.idle_timeout(self.http2.idle_timeout),
                Cause::IdleTimeout,
            );
        });

        // An on-demand pool is kept while a request refers to it, or it has a connection.
        self.on_demand.borrow_mut().retain(|_, pool| Rc::strong_count(pool) > 1 || !pool.is_unused());

        let now = Instant::now();
        let mut clusters = self.clusters.borrow_mut();
        clusters.retain(|_, cluster| cluster.sweep(now));
        shrink(&mut clusters);

        // The index only has weak references. The clusters own the pools, so they must have been swept first.
        let mut endpoints = self.endpoints.borrow_mut();
        endpoints.retain(|_, endpoint| endpoint.strong_count() > 0);
        shrink(&mut endpoints);
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;

    use super::*;
    use crate::options::ProxyOptions;
    use crate::overload::{OverloadManager, OverloadState};
    use crate::upstream::TargetTemplate;
    use crate::upstream::health::Health;
    use crate::window::WindowBudget;

    /// A pool with one connection, and its other end.
    async fn pooled() -> (Pools, LocalTarget, std::net::TcpStream) {
        let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let address = EndpointAddress::Socket(listener.local_addr().unwrap());
        let target = Target::new(
            &Health::standalone(&address),
            &TargetTemplate { protocol: UpstreamProtocol::Http1, tls: None, settings: None },
        );
        let endpoint = LocalTarget::new(Arc::new(target));
        let services = Arc::new(UpstreamServices::new(&ProxyOptions::default()));
        let window_budget = WindowBudget::new(&Limits::default(), &Arc::default());
        let overload =
            OverloadManager::new(&Arc::new(OverloadState::new(1, None)), 0, &crate::timer::Wheel::new());
        let pools = Pools::new(
            &Limits::default(),
            services,
            &Clock::manual(),
            ReceiveMemory { window_budget, overload },
        );
        let timer = crate::timer::Wheel::new().timer();
        let connected = pools
            .connect(
                &endpoint,
                ProtocolRequirement::Any,
                None,
                ReceiveBuffer::Default,
                &timer,
                Duration::from_secs(5),
            )
            .await
            .unwrap();
        let UpstreamConnection::Http1(upstream) = connected else { panic!("not HTTP/1") };
        pools.give_back(&endpoint, upstream);
        (pools, endpoint, listener.accept().unwrap().0)
    }

    /// Data on an idle connection would be taken for the next response. The test awaits nothing, so only the kernel
    /// knows of the data, not the reactor.
    #[tokio::test(flavor = "current_thread")]
    async fn a_connection_with_unsolicited_data_is_not_reused() {
        let (pools, endpoint, mut other) = pooled().await;
        let reused = pools.reuse_idle(&endpoint, None).expect("it is idle");
        pools.give_back(&endpoint, reused);
        other.write_all(b"HTTP/1.1 200 OK\r\n").unwrap();
        assert!(pools.reuse_idle(&endpoint, None).is_none());
        let _ = other.read(&mut [0; 1]); // a close or a reset: it is gone
        assert_eq!(endpoint.idle.len(), 0);
    }

    /// A busy worker leaves the check to the reactor, whether or not that has seen the connection before.
    #[tokio::test(flavor = "current_thread")]
    async fn one_poll_for_io_finds_unsolicited_data_and_a_close() {
        for sent in [Some("HTTP/1.1 200 OK\r\n"), None] {
            let (pools, endpoint, mut other) = pooled().await;
            for _ in 0..2 {
                let reused = pools.reuse_idle(&endpoint, Some(poll_for_io().await)).expect("it is idle");
                pools.give_back(&endpoint, reused);
            }
            match sent {
                Some(text) => other.write_all(text.as_bytes()).unwrap(),
                None => other.shutdown(std::net::Shutdown::Write).unwrap(),
            }
            assert!(pools.reuse_idle(&endpoint, Some(poll_for_io().await)).is_none(), "{sent:?}");
        }
    }

    /// Takes steps until the worker counts as busy.
    async fn poll_for_io() -> IoPolled {
        for _ in 0..100 {
            if let Some(polled) = crate::batching::next_io_poll().await {
                return polled;
            }
        }
        panic!("no poll for I/O");
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_connection_that_the_endpoint_closed_is_not_reused() {
        let (pools, endpoint, other) = pooled().await;
        drop(other);
        assert!(pools.reuse_idle(&endpoint, None).is_none());
    }

    /// A PROXY header names one client, whose pool has the endpoint's target.
    #[tokio::test(flavor = "current_thread")]
    async fn an_on_demand_pool_neither_lends_nor_borrows() {
        let (pools, on_demand, _other) = pooled().await;
        let [lender, borrower] = [(); 2].map(|()| LocalTarget::shared(Arc::clone(&on_demand.target)));
        assert!(pools.borrow_idle(&borrower, Duration::ZERO).is_none());

        pools.give_back(&lender, pools.reuse_idle(&on_demand, None).unwrap());
        assert!(pools.borrow_idle(&on_demand, Duration::ZERO).is_none());
        assert!(pools.borrow_idle(&borrower, Duration::from_secs(3600)).is_none(), "it was used just now");
        assert!(pools.borrow_idle(&borrower, Duration::ZERO).is_some());
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_connection_with_unsolicited_data_is_not_borrowed() {
        let (pools, first, mut other) = pooled().await;
        let [lender, borrower] = [(); 2].map(|()| LocalTarget::shared(Arc::clone(&first.target)));
        pools.give_back(&lender, pools.reuse_idle(&first, None).unwrap());
        other.write_all(b"HTTP/1.1 200 OK\r\n").unwrap();
        assert!(pools.borrow_idle(&borrower, Duration::ZERO).is_none());
        assert_eq!(lender.idle.len(), 0);
    }
}
