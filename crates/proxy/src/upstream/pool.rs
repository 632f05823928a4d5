//! A worker's connection pools and load balancing state.
//!
//! All workers share each `Cluster` and each `Target` (an endpoint). A worker keeps its own `LocalCluster` and
//! `LocalTarget` for them, created on first use, so pooled connections need no locks.

mod limits;
mod on_demand;
mod preconnect;

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_model::UpstreamProtocol;

pub(crate) use self::limits::ConnectionSlot;
use self::on_demand::PoolKey;
use super::balancer::Random;
use super::cluster::{Cluster, Target};
use super::connect::{self, AddressPolicy, ConnectRequest, DatagramSocket, SocketSource};
use super::connection::{Upstream, UpstreamStream};
use super::dns::LookupOptions;
use super::hash::BalancerInput;
use super::health::Health;
use super::http2::{Http2Pool, OpenDecision, Opener, Settings, StreamSlot, TunnelSlot};
use super::picker::EndpointPicker;
use super::pod_network::PodNetwork;
use super::policy::{ClusterPolicy, ConnectionPermit};
use super::proxy_header::ClientAddresses;
use super::services::UpstreamServices;
use crate::batching::IoPolled;
use crate::clock::Clock;
use crate::error::ProxyError;
use crate::limits::Limits;
use crate::reason::Reason;
use crate::tasks::Tasks;
use crate::timer::{Timer, with_timeout};
use crate::window::WindowBudget;

type Map<V, K = u64> = hashbrown::HashMap<K, V, foldhash::fast::RandomState>;

/// How long a worker keeps the state of an unused cluster.
const FORGET_AFTER: Duration = Duration::from_secs(60);

/// A worker's pools for the clusters that it has used.
pub(crate) struct Pools {
    /// By cluster ID.
    clusters: RefCell<Map<Rc<LocalCluster>>>,
    /// By target ID, so that clusters with the same target share its connections.
    endpoints: RefCell<Map<Weak<LocalTarget>>>,
    /// Pools for one requested host, or for one client that a PROXY header names.
    on_demand: RefCell<Map<Rc<LocalTarget>, PoolKey>>,
    services: Arc<UpstreamServices>,
    addresses: AddressPolicy,
    /// Drives the HTTP/2 connections.
    tasks: Tasks,
    random: Random,
    clock: Clock,
    connect_timeout: Duration,
    idle_timeout: Duration,
    max_idle: usize,
    max_requests: usize,
    max_on_demand: usize,
    http2: Settings,
    window_budget: Rc<WindowBudget>,
}

/// A cluster's state on one worker.
pub(super) struct LocalCluster {
    /// The version of the cluster that was last copied here. `u64::MAX` before the first copy.
    version: Cell<u64>,
    pub(super) targets: RefCell<Rc<[Rc<LocalTarget>]>>,
    /// Endpoints that take no new requests, but that sessions have led to.
    resumed: RefCell<Vec<Rc<LocalTarget>>>,
    policy: RefCell<Option<Arc<ClusterPolicy>>>,
    pub(super) connect_timeout: Cell<Duration>,
    /// The round robin counter.
    next_index: Cell<usize>,
    /// The requests in progress.
    pub(super) requests: Cell<usize>,
    /// When it was last seen in use, for `FORGET_AFTER`.
    used: Cell<Instant>,
}

/// An endpoint's connections on one worker.
pub(crate) struct LocalTarget {
    pub(crate) target: Arc<Target>,
    /// Idle connections other than HTTP/2 ones, oldest first.
    idle: RefCell<Vec<Idle>>,
    h2_pool: Http2Pool,
    /// ALPN last selected HTTP/1, so requests open their own connections instead of waiting for a shared one.
    chooses_http1: Cell<bool>,
    /// The only client whose requests the connections carry, if they start with a PROXY header.
    client: Option<ClientAddresses>,
    /// Its requests, if a policy reads that.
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
    /// HTTP/1 as the client's, whatever the backend's protocol.
    Http1,
    /// HTTP/2 as the client's, whatever the backend's protocol. Over TLS the endpoint still chooses by ALPN.
    Http2,
}

/// A connection for a request.
pub(crate) enum UpstreamConnection {
    Http1(Upstream),
    Http2(StreamSlot),
}

struct Idle {
    stream: UpstreamStream,
    since: Instant,
}

impl AsRef<Health> for LocalTarget {
    fn as_ref(&self) -> &Health {
        &self.target.health
    }
}

impl std::fmt::Display for LocalTarget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.target.label)
    }
}

impl LocalCluster {
    /// Counts a selection.
    pub(super) fn next_turn(&self) -> usize {
        self.next_index.replace(self.next_index.get().wrapping_add(1))
    }
}

impl LocalTarget {
    fn new(target: Arc<Target>) -> LocalTarget {
        LocalTarget {
            target,
            idle: RefCell::default(),
            h2_pool: Http2Pool::default(),
            chooses_http1: Cell::new(false),
            client: None,
            active: Cell::new(0),
            preconnecting: Cell::new(0),
        }
    }

    /// The protocol for a request.
    fn protocol(&self, requirement: ProtocolRequirement) -> UpstreamProtocol {
        match requirement {
            ProtocolRequirement::Http1 => UpstreamProtocol::Http1,
            ProtocolRequirement::Http2 if !self.target.is_secure() => UpstreamProtocol::Http2,
            _ => self.target.protocol,
        }
    }

    /// The cluster's idle timeout, or else this one. One client's pool never exceeds it, because that client may be gone.
    fn idle_timeout(&self, default: Duration) -> Duration {
        let Some(timeout) = self.target.settings.as_ref().and_then(|settings| settings.idle_timeout()) else {
            return default;
        };
        if self.client.is_some() { timeout.min(default) } else { timeout }
    }

    /// Closes the connections that have been idle for this long, for HTTP/1 and for HTTP/2.
    fn close_idle(&self, http1_timeout: Duration, http2_timeout: Duration) {
        let (mut idle, now) = (self.idle.borrow_mut(), Instant::now());
        let expired = idle.partition_point(|idle| now.duration_since(idle.since) >= http1_timeout);
        idle.drain(..expired);
        idle.retain_mut(|idle| !idle.stream.is_exhausted(now));
        self.h2_pool.sweep(http2_timeout);
    }

    /// Whether requests may share a connection.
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

    /// Decides whether this request opens a connection or waits for one.
    fn open_or_wait(&self) -> OpenDecision<'_> {
        if self.chooses_http1.get() {
            OpenDecision::Open(Opener::standalone())
        } else {
            self.h2_pool.open_or_wait()
        }
    }

    /// Whether the pool holds no connection.
    fn is_unused(&self) -> bool {
        self.idle.borrow().is_empty() && self.h2_pool.is_empty()
    }
}

impl Pools {
    pub(crate) fn new(
        limits: &Limits,
        services: Arc<UpstreamServices>,
        clock: &Clock,
        window_budget: &Rc<WindowBudget>,
    ) -> Pools {
        Pools {
            clusters: RefCell::default(),
            endpoints: RefCell::default(),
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
            window_budget: Rc::clone(window_budget),
        }
    }

    /// Makes new pools those of a client pod.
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
        let policy = local.policy.borrow().clone();
        // A circuit breaker replaces the process-wide limit.
        let has_circuit_breaker =
            || policy.as_ref().is_some_and(|policy| policy.traffic.circuit_breaker.is_some());
        if local.requests.get() >= self.max_requests && !has_circuit_breaker() {
            return Err(connect::failed(Reason::UpstreamOverflow));
        }
        let picker = match policy {
            None => EndpointPicker::new(local, &self.clock).ok_or(Reason::NoEndpoint),
            Some(policy) => EndpointPicker::with_policy(local, &policy, input, (&self.random, &self.clock)),
        };
        picker.map_err(connect::failed)
    }

    /// Selects the endpoint with this address hash, if it is healthy. It may be terminating, or in another zone.
    pub(crate) fn resume_session(&self, cluster: &Cluster, picker: &mut EndpointPicker, address_hash: u64) {
        let (local, now) = (self.cluster(cluster), self.clock.now());
        let is_match =
            |target: &Target| target.address_hash() == address_hash && target.health.is_available(now);
        let (used, mut resumed) = (local.targets.borrow(), local.resumed.borrow_mut());
        if let Some(endpoint) = used.iter().chain(resumed.iter()).find(|one| is_match(&one.target)) {
            picker.select(Rc::clone(endpoint));
        } else if let Some(target) = cluster.targets().kept.iter().find(|target| is_match(target)) {
            let endpoint = self.endpoint(target);
            resumed.push(Rc::clone(&endpoint));
            picker.select(endpoint);
        }
    }

    /// Updates a request's picker with the cluster's current endpoints.
    pub(crate) fn refresh(&self, cluster: &Cluster, picker: &mut EndpointPicker) {
        picker.refresh(&self.cluster(cluster).targets.borrow());
    }

    /// Applies endpoint changes without waiting for a request. Idle connections to removed endpoints are closed;
    /// those in use continue.
    pub(crate) fn refresh_all(&self, clusters: &[Arc<Cluster>]) {
        for cluster in clusters {
            if let Some(local) = self.clusters.borrow().get(&cluster.id) {
                self.update(local, cluster);
            }
        }
    }

    /// This worker's state for a cluster, created or brought up to date.
    fn cluster(&self, cluster: &Cluster) -> Rc<LocalCluster> {
        let mut clusters = self.clusters.borrow_mut();
        let local = clusters.entry(cluster.id).or_insert_with(|| {
            Rc::new(LocalCluster {
                version: Cell::new(u64::MAX),
                targets: RefCell::new(Rc::default()),
                resumed: RefCell::default(),
                policy: RefCell::default(),
                connect_timeout: Cell::new(self.connect_timeout),
                next_index: Cell::new(self.first_turn()),
                requests: Cell::new(0),
                used: Cell::new(Instant::now()),
            })
        });
        if self.update(local, cluster) {
            local.used.set(Instant::now());
        }
        Rc::clone(local)
    }

    /// Where round robin starts. Pods that make only a few requests must not all send them to the first endpoint.
    fn first_turn(&self) -> usize {
        if matches!(self.addresses.source, SocketSource::Pod(_)) { self.random.index() } else { 0 }
    }

    /// Copies the cluster's endpoints and policy if they changed, and returns whether they did.
    fn update(&self, local: &LocalCluster, cluster: &Cluster) -> bool {
        let version = cluster.version();
        let is_new = local.version.replace(version) != version;
        if is_new {
            let targets = cluster.targets();
            *local.targets.borrow_mut() = targets.used.iter().map(|target| self.endpoint(target)).collect();
            local.resumed.borrow_mut().clear();
            local.policy.borrow_mut().clone_from(&targets.policy);
            let connect_timeout = targets.policy.as_ref().and_then(|policy| policy.traffic.connect_timeout);
            local.connect_timeout.set(connect_timeout.unwrap_or(self.connect_timeout));
        }
        is_new
    }

    fn endpoint(&self, target: &Arc<Target>) -> Rc<LocalTarget> {
        let mut endpoints = self.endpoints.borrow_mut();
        let slot = endpoints.entry(target.id).or_default();
        slot.upgrade().unwrap_or_else(|| {
            let local = Rc::new(LocalTarget::new(Arc::clone(target)));
            *slot = Rc::downgrade(&local);
            local
        })
    }

    /// An existing connection, if one is available.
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
        let shared = if endpoint.is_multiplexed(requirement) { endpoint.h2_pool.slot() } else { None };
        match (shared, endpoint.protocol(requirement)) {
            (Some(slot), _) => Some(UpstreamConnection::Http2(slot)),
            // Idle connections may be those of HTTP/1 clients, to an endpoint that also has HTTP/2.
            (None, _) if requirement == ProtocolRequirement::Http2 && !endpoint.chooses_http1.get() => None,
            (None, UpstreamProtocol::Http1) => {
                self.reuse_idle(endpoint, polled).map(UpstreamConnection::Http1)
            }
            (None, _) => None,
        }
    }

    /// The most recently used idle connection that is still open. A connection with unsolicited data is closed,
    /// because the next request would take that data for its response. Data that arrives after the client's request
    /// may be too late for the check, and cannot be distinguished from a response.
    fn reuse_idle(&self, endpoint: &LocalTarget, polled: Option<IoPolled>) -> Option<Upstream> {
        let now = Instant::now();
        let mut idle = endpoint.idle.borrow_mut();
        while let Some(Idle { mut stream, since }) = idle.pop() {
            if now.duration_since(since) >= endpoint.idle_timeout(self.idle_timeout) {
                idle.clear(); // the others are even older
                return None;
            }
            if !stream.is_exhausted(now) && stream.is_idle(polled) {
                return Some(Upstream { stream, reused: true, pinned: false });
            }
        }
        None
    }

    /// Opens a connection, or waits for a stream on one that another request is opening.
    pub(crate) async fn connect(
        &self,
        endpoint: &LocalTarget,
        requirement: ProtocolRequirement,
        permit: Option<ConnectionPermit>,
        timer: &Timer,
        timeout: Duration,
    ) -> Result<UpstreamConnection, ProxyError> {
        timer.set(timeout);
        let request = ConnectRequest { requirement, client: endpoint.client.as_ref(), permit };
        let connected = if endpoint.needs_extended_connect(requirement) {
            with_timeout(timer, Box::pin(self.connect_tunnel(endpoint, request, timer))).await
        } else if endpoint.is_multiplexed(requirement) {
            with_timeout(timer, Box::pin(self.connect_shared(endpoint, request, timer))).await
        } else {
            let stream = with_timeout(timer, self.open(endpoint, request)).await;
            stream.map(|stream| Ok(UpstreamConnection::Http1(Upstream::new(stream?))))
        };
        timer.clear();
        connected.unwrap_or_else(|| Err(connect::failed(Reason::ConnectTimeout)))
    }

    /// Opens an unpooled connection for an L4 client, under the picker's policy. `source` and `destination` are the
    /// ends of the client's connection. At a circuit breaker's limit it fails without waiting.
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
        let request = ConnectRequest { requirement: ProtocolRequirement::Any, client, permit };
        timer.set(picker.connect_timeout());
        let opened = with_timeout(timer, self.open(endpoint, request)).await;
        timer.clear();
        opened.unwrap_or_else(|| Err(connect::failed(Reason::ConnectTimeout)))
    }

    /// Opens an unpooled connection to an address that belongs to no cluster.
    pub(crate) async fn dial_address(
        &self,
        address: SocketAddr,
        timer: &Timer,
    ) -> Result<UpstreamStream, Reason> {
        timer.set(self.connect_timeout);
        let opened = with_timeout(timer, connect::tcp(address, &self.addresses)).await;
        timer.clear();
        opened.ok_or(Reason::ConnectTimeout)?.map(UpstreamStream::Plaintext).map_err(|error| error.reason)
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

    async fn open(
        &self,
        endpoint: &LocalTarget,
        request: ConnectRequest<'_>,
    ) -> Result<UpstreamStream, ProxyError> {
        connect::connect(&endpoint.target, request, &self.services.dns, &self.addresses).await
    }

    /// A stream on an HTTP/2 connection, or an HTTP/1 connection if ALPN selects that.
    async fn connect_shared(
        &self,
        endpoint: &LocalTarget,
        request: ConnectRequest<'_>,
        timer: &Timer,
    ) -> Result<UpstreamConnection, ProxyError> {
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
            let opened = self.open_shared(endpoint, request, timer).await;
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
            return Err(connect::failed(Reason::UpstreamProtocol));
        }
        let settings = (&self.http2, endpoint.target.settings.as_ref());
        let slot = endpoint
            .h2_pool
            .establish(stream, settings, (&self.window_budget, &self.tasks), timer.new_timer(), true)
            .await?;
        if slot.supports_extended_connect() { Ok(UpstreamConnection::Http2(slot)) } else { Err(unsupported) }
    }

    /// Opens a connection that may be shared, and remembers whether it turned out to be HTTP/1.
    async fn open_shared(
        &self,
        endpoint: &LocalTarget,
        request: ConnectRequest<'_>,
        timer: &Timer,
    ) -> Result<UpstreamConnection, ProxyError> {
        let protocol = endpoint.protocol(request.requirement);
        let stream =
            self.open(endpoint, ConnectRequest { requirement: ProtocolRequirement::Any, ..request }).await?;
        let http2 = match protocol {
            UpstreamProtocol::Http2 if stream.is_tls() && !stream.chose_http2() => {
                return Err(connect::failed(Reason::UpstreamProtocol));
            }
            UpstreamProtocol::Http2 => true,
            _ => stream.chose_http2(),
        };
        endpoint.chooses_http1.set(!http2);
        if !http2 {
            return Ok(UpstreamConnection::Http1(Upstream::new(stream)));
        }
        let settings = (&self.http2, endpoint.target.settings.as_ref());
        endpoint
            .h2_pool
            .establish(stream, settings, (&self.window_budget, &self.tasks), timer.new_timer(), false)
            .await
            .map(UpstreamConnection::Http2)
    }

    /// Returns a connection to the pool after a complete request and response.
    pub(crate) fn give_back(&self, endpoint: &LocalTarget, mut upstream: Upstream) {
        let now = Instant::now();
        if let Some(managed) = upstream.stream.managed() {
            managed.count_request();
            if managed.is_exhausted(now) || endpoint.is_wanted() {
                return;
            }
        }
        self.keep_idle(endpoint, upstream, now);
    }

    fn keep_idle(&self, endpoint: &LocalTarget, upstream: Upstream, since: Instant) {
        let mut idle = endpoint.idle.borrow_mut();
        if idle.len() < self.max_idle {
            idle.push(Idle { stream: upstream.stream, since });
        }
    }

    fn for_each_pool(&self, mut visit: impl FnMut(&LocalTarget)) {
        self.endpoints.borrow().values().filter_map(Weak::upgrade).for_each(|endpoint| visit(&endpoint));
        self.on_demand.borrow().values().for_each(|endpoint| visit(endpoint));
    }

    /// Closes the connections that have been idle for this long, whatever their own timeouts.
    pub(crate) fn close_idle(&self, timeout: Duration) {
        self.for_each_pool(|endpoint| endpoint.close_idle(timeout, timeout));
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
            );
        });
        self.endpoints.borrow_mut().retain(|_, endpoint| endpoint.strong_count() > 0);
        self.on_demand.borrow_mut().retain(|_, pool| Rc::strong_count(pool) > 1 || !pool.is_unused());
        self.clusters.borrow_mut().retain(|_, cluster| {
            let busy = cluster.requests.get() > 0;
            let idle = cluster.targets.borrow().iter().all(|target| target.is_unused());
            if busy || !idle {
                cluster.used.set(Instant::now());
            }
            busy || cluster.used.get().elapsed() < FORGET_AFTER
        });
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;

    use portcullis_model::EndpointAddress;

    use super::*;
    use crate::options::ProxyOptions;
    use crate::upstream::TargetTemplate;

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
        let pools = Pools::new(&Limits::default(), services, &Clock::manual(), &window_budget);
        let timer = crate::timer::Wheel::new().timer();
        let connected = pools
            .connect(&endpoint, ProtocolRequirement::Any, None, &timer, Duration::from_secs(5))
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
        assert!(endpoint.idle.borrow().is_empty());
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
}
