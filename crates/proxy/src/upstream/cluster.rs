//! Clusters and their targets. A *cluster* is a backend with its protocol and TLS settings. A *target* is one endpoint
//! together with the protocol, TLS and connection settings to reach it. Connections are pooled per target.
//!
//! Endpoints change often. So a cluster's targets are replaced in place, without recompiling the rules that use the cluster.
//! Targets are interned: an endpoint that stays keeps the same `Target`, and with it its pooled connections.

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::Sender;
use std::sync::{Arc, OnceLock, Weak};

use arc_swap::ArcSwap;
use hashbrown::HashMap;
use portcullis_model::{ClusterKey, EndpointAddress, Hostname, UpstreamProtocol};

use super::balancer::spread;
use super::failures::FailureLog;
use super::hash::hash;
use super::health::{EndpointSet, Health, Member};
use super::idle::IdleLists;
use super::monitor::Monitors;
use super::policy::{ClusterPolicy, ConnectionQueue};
use super::settings::ConnectionSettings;
use super::tls::TlsClient;
use crate::clock::Clock;
use crate::reason::Reason;

/// We assume that an endpoint can take this many times its share of the requests. So a group of endpoints, such as a zone,
/// keeps all of its requests until fewer than about 71 % of its endpoints are available. The value is Envoy's.
const OVERPROVISIONING_FACTOR: f64 = 1.4;

/// A backend with its protocol and TLS settings, shared by all rules that use it.
pub(crate) struct Cluster {
    pub(crate) key: ClusterKey,
    /// Identifies the cluster within the process.
    pub(crate) id: u64,
    /// Incremented when `targets` changes.
    version: AtomicU64,
    targets: ArcSwap<ClusterTargets>,
    /// How many times a worker has started a round robin over this cluster. It spreads the workers' starting points.
    round_robin_starts: AtomicU64,
    /// Rate-limits the log lines about this cluster's failures.
    pub(super) failures: FailureLog,
    backend_hash: OnceLock<u64>,
    clock: Clock,
    /// Gets the cluster's key when the cluster is dropped, so that unused clusters are found without a scan.
    dropped: Sender<ClusterKey>,
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let _ = self.dropped.send(self.key.clone()); // the proxy may have ended
    }
}

/// The targets of a cluster.
#[derive(Debug, Default)]
pub(crate) struct ClusterTargets {
    /// The endpoints that take requests.
    pub(crate) used: Arc<[Arc<Target>]>,
    /// Endpoints that take no new requests, but still serve the clients that session persistence has bound to them. They
    /// are terminating, or topology-aware routing prefers closer endpoints.
    pub(crate) kept: Vec<Arc<Target>>,
    /// The traffic policy, compiled for `used`. It is stored here so that workers never see a policy and endpoints that do
    /// not belong together. `None` for the default policy.
    pub(crate) policy: Option<Arc<ClusterPolicy>>,
    /// The active health checks. They run for as long as some cluster holds this reference.
    pub(crate) monitors: Option<Arc<Monitors>>,
}

/// What all targets of a cluster have in common.
#[derive(Clone)]
pub(crate) struct TargetTemplate {
    pub(crate) protocol: UpstreamProtocol,
    pub(crate) tls: Option<Arc<TlsClient>>,
    pub(crate) settings: Option<Arc<ConnectionSettings>>,
}

impl ClusterTargets {
    /// The targets of a dynamic resolver (a dynamic forward proxy, which connects to the host of each request): one
    /// placeholder, from which each request derives its own target.
    pub(crate) fn dynamic(template: &TargetTemplate) -> ClusterTargets {
        let placeholder = Health::standalone(&EndpointAddress::Socket(([0; 4], 0).into()));
        ClusterTargets {
            used: Arc::new([Arc::new(Target::new(&placeholder, template))]),
            ..ClusterTargets::default()
        }
    }
}

/// An endpoint together with everything that distinguishes connections to it.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) address: EndpointAddress,
    pub(crate) protocol: UpstreamProtocol,
    /// The address, for logs.
    pub(crate) label: String,
    /// The endpoint's health, shared across protocols.
    pub(crate) health: Arc<Health>,
    /// Identifies the target within the process. It is the key of the connection pool.
    pub(crate) id: u64,
    /// The TLS settings, or `None` for plaintext.
    pub(super) tls: Option<Arc<TlsClient>>,
    /// The connection settings, or `None` for the defaults.
    pub(crate) settings: Option<Arc<ConnectionSettings>>,
    /// The endpoint's own name, or else the DNS name that is its address.
    pub(crate) hostname: Option<Hostname>,
    /// If the SNI comes from the request, the host that TLS asks for and verifies in place of the endpoint's address.
    pub(super) requested_host: Option<EndpointAddress>,
    pub(super) zone: Option<Arc<str>>,
    address_hash: u64,
    chooses_http1: AtomicBool,
    /// The idle connections of each worker, from which other workers may borrow.
    pub(super) idle_lists: IdleLists,
    /// The requests that wait for a connection at a circuit breaker's limit.
    pub(super) queue: ConnectionQueue,
}

impl AsRef<Health> for Target {
    fn as_ref(&self) -> &Health {
        &self.health
    }
}

impl Target {
    pub(super) fn new(health: &Arc<Health>, template: &TargetTemplate) -> Target {
        let label = health.address.to_string();
        Target {
            address: health.address.clone(),
            protocol: template.protocol,
            address_hash: hash(0, label.as_bytes()),
            label,
            health: Arc::clone(health),
            id: next_id(),
            tls: template.tls.clone(),
            settings: template.settings.clone(),
            hostname: dns_hostname(&health.address).cloned(),
            requested_host: None,
            zone: None,
            chooses_http1: AtomicBool::new(false),
            idle_lists: IdleLists::default(),
            queue: ConnectionQueue::default(),
        }
    }

    fn template(&self) -> TargetTemplate {
        TargetTemplate { protocol: self.protocol, tls: self.tls.clone(), settings: self.settings.clone() }
    }

    /// The target for requests to `host`. For a dynamic resolver, that is the host itself. Otherwise it is this
    /// endpoint, with the host as the SNI.
    pub(super) fn for_host(&self, host: &EndpointAddress) -> Target {
        if self.is_dynamic_resolver() {
            return Target::new(&Health::standalone(host), &self.template());
        }
        Target { requested_host: Some(host.clone()), ..self.at_port(None) }
    }

    /// A new target for the same endpoint, and so with a connection pool of its own. With `other_port`, it connects to that
    /// port instead.
    pub(super) fn at_port(&self, other_port: Option<u16>) -> Target {
        let mut target =
            Target { hostname: self.hostname.clone(), ..Target::new(&self.health, &self.template()) };
        if let Some(other_port) = other_port {
            match &mut target.address {
                EndpointAddress::Socket(address) => address.set_port(other_port),
                EndpointAddress::Name { port, .. } | EndpointAddress::AbsoluteName { port, .. } => {
                    *port = other_port;
                }
                EndpointAddress::Unix(_) => {}
            }
        }
        target
    }

    /// Whether this target belongs to a dynamic resolver, so that clients choose its address.
    pub(crate) fn is_dynamic_resolver(&self) -> bool {
        self.settings.as_ref().is_some_and(|settings| settings.is_dynamic_resolver)
    }

    /// A hash that identifies the endpoint. Every proxy computes the same value, as consistent hashing and session
    /// persistence require.
    pub(crate) fn address_hash(&self) -> u64 {
        self.address_hash
    }

    /// Whether connections use TLS.
    pub(crate) fn is_secure(&self) -> bool {
        self.tls.is_some()
    }

    /// Whether the endpoint chose HTTP/1 in the last ALPN negotiation. If it did not, it may choose HTTP/2, so concurrent
    /// requests wait for one new connection and share it. If it did, that wait is useless, and each request opens its own.
    pub(super) fn chooses_http1(&self) -> bool {
        self.chooses_http1.load(Ordering::Relaxed)
    }

    pub(super) fn set_chooses_http1(&self, chooses_http1: bool) {
        self.chooses_http1.store(chooses_http1, Ordering::Relaxed);
    }

    /// Stores the system or TLS error of a failed connect, which has more detail than the reason code.
    pub(super) fn note_connect_error(&self, reason: Reason, cause: Option<String>) {
        self.health.last_error.store(Some(Arc::new((reason, cause))));
    }

    /// The cause of the last failed connect, if it failed for this reason.
    pub(super) fn connect_error(&self, reason: Reason) -> Option<String> {
        let last_error = self.health.last_error.load();
        let (last_reason, cause) = &**last_error.as_ref()?;
        if *last_reason == reason { cause.clone() } else { None }
    }
}

/// The share of its requests, from 0 to 1, that a group of endpoints can take if only some are available.
pub(crate) fn capacity(available: usize, endpoints: usize) -> f64 {
    (available as f64 * OVERPROVISIONING_FACTOR / endpoints.max(1) as f64).min(1.0)
}

fn dns_hostname(address: &EndpointAddress) -> Option<&Hostname> {
    match address {
        EndpointAddress::Name { hostname, .. } | EndpointAddress::AbsoluteName { hostname, .. } => {
            Some(hostname)
        }
        EndpointAddress::Socket(_) | EndpointAddress::Unix(_) => None,
    }
}

/// A new ID for a cluster, a target or their settings, unique within the process.
pub(super) fn next_id() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

impl Cluster {
    pub(crate) fn new(key: ClusterKey, dropped: Sender<ClusterKey>, clock: &Clock) -> Cluster {
        Cluster {
            key,
            id: next_id(),
            version: AtomicU64::new(0),
            targets: ArcSwap::default(),
            round_robin_starts: AtomicU64::new(0),
            failures: FailureLog::default(),
            backend_hash: OnceLock::new(),
            clock: clock.clone(),
            dropped,
        }
    }

    pub(crate) fn set_targets(&self, targets: ClusterTargets) {
        self.targets.store(Arc::new(targets));
        self.version.fetch_add(1, Ordering::Release);
    }

    /// Changes whenever the endpoints do.
    pub(crate) fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    pub(crate) fn targets(&self) -> Arc<ClusterTargets> {
        self.targets.load_full()
    }

    /// The endpoint at which the next worker starts its round robin. It is far from where the other workers have started,
    /// so that they do not all send their first requests to the same endpoint.
    pub(super) fn next_start(&self) -> usize {
        spread(self.round_robin_starts.fetch_add(1, Ordering::Relaxed), self.targets.load().used.len())
    }

    /// A hash that identifies the backend. Every proxy computes the same value.
    pub(crate) fn backend_hash(&self) -> u64 {
        *self.backend_hash.get_or_init(|| hash(0, self.key.endpoints.to_string().as_bytes()))
    }

    /// Of the endpoints that take requests: how many are available, and how many there are in all.
    pub(crate) fn availability(&self) -> (usize, usize) {
        let targets = self.targets.load();
        let now = self.clock.now();
        let available = targets.used.iter().filter(|target| target.health.is_available(now)).count();
        (available, targets.used.len())
    }

    /// Whether a target still belongs to this cluster, even if it takes no new requests.
    pub(crate) fn contains_target(&self, target_id: u64) -> bool {
        let targets = self.targets.load();
        targets.used.iter().chain(&targets.kept).any(|member| member.id == target_id)
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Cluster").field(&self.key).finish()
    }
}

/// Interns targets, so that an endpoint keeps its connections across updates.
#[derive(Default)]
pub(crate) struct Targets {
    interned: HashMap<TargetKey, Weak<Target>, foldhash::fast::RandomState>,
    /// The number of entries left after the last `sweep`. The next sweep is due at twice as many entries, so that sweeping
    /// costs a constant amount per entry.
    len_after_sweep: usize,
}

/// What distinguishes targets: the ID of the endpoint, the protocol, and the IDs of any TLS and connection settings.
#[derive(PartialEq, Eq, Hash)]
struct TargetKey {
    endpoint: u64,
    protocol: UpstreamProtocol,
    tls: Option<u64>,
    settings: Option<u64>,
}

impl Targets {
    /// The targets of a backend's endpoints.
    pub(crate) fn intern(&mut self, set: &EndpointSet, template: &TargetTemplate) -> ClusterTargets {
        if self.interned.len() > 2 * self.len_after_sweep {
            self.sweep();
        }

        let mut used = Vec::new();
        let mut kept = Vec::new();
        for member in set.members() {
            let list = if member.used { &mut used } else { &mut kept };
            list.push(self.target(member, template));
        }
        ClusterTargets { used: used.into(), kept, ..ClusterTargets::default() }
    }

    /// The interned target of an endpoint. It is replaced if the endpoint's hostname or zone has changed.
    fn target(&mut self, member: Member, template: &TargetTemplate) -> Arc<Target> {
        let Member { health, hostname, zone, .. } = member;
        let hostname = hostname.or_else(|| dns_hostname(&health.address).cloned());
        let key = TargetKey {
            endpoint: health.id,
            protocol: template.protocol,
            tls: template.tls.as_ref().map(|tls| tls.id),
            settings: template.settings.as_ref().map(|settings| settings.id),
        };

        let slot = self.interned.entry(key).or_default();
        if let Some(target) = slot.upgrade()
            && target.hostname == hostname
            && target.zone == zone
        {
            return target;
        }
        let target = Arc::new(Target { hostname, zone, ..Target::new(&health, template) });
        *slot = Arc::downgrade(&target);
        target
    }

    /// Removes unused targets.
    fn sweep(&mut self) {
        self.interned.retain(|_, target| target.strong_count() > 0);
        self.len_after_sweep = self.interned.len();
    }
}

#[cfg(test)]
mod tests {
    use portcullis_model::{Endpoint, Endpoints, EndpointsKey, Locality, Origin, Transport};

    use super::super::health::EndpointSets;
    use super::*;
    use crate::limits::Limits;

    fn endpoints(ports: &[u16]) -> Arc<Endpoints> {
        let origin = Origin { kind: "Service".into(), namespace: "default".into(), name: "web".into() };
        let endpoint = |port: &u16| Endpoint::ready(EndpointAddress::Socket(([10, 0, 0, 1], *port).into()));
        Arc::new(Endpoints {
            key: EndpointsKey { origin, port: 80, transport: Transport::Tcp },
            endpoints: ports.iter().map(endpoint).collect(),
        })
    }

    #[test]
    fn an_endpoint_that_stays_keeps_its_identity() {
        let sets = EndpointSets::new(&Limits::default(), &Clock::manual());
        let mut targets = Targets::default();
        let mut targets_for = |ports: &[u16], protocol| {
            let endpoints = endpoints(ports);
            let set = sets.get_or_insert(&endpoints.key, None);
            set.update(&endpoints, &Locality::default());
            targets.intern(&set, &TargetTemplate { protocol, tls: None, settings: None }).used
        };
        let before = targets_for(&[1, 2], UpstreamProtocol::Http1);
        let after = targets_for(&[2, 3], UpstreamProtocol::Http1);
        assert_eq!(before[1].id, after[0].id);
        assert_ne!(before[0].id, after[1].id);
        let over_http2 = targets_for(&[2, 3], UpstreamProtocol::Http2);
        assert_ne!(over_http2[0].id, after[0].id);
        assert_eq!(over_http2[0].health.id, after[0].health.id);
        drop((before, after, over_http2));
        targets.sweep();
        assert!(targets.interned.is_empty());
    }
}
