//! Clusters. Their endpoints are updated in place, without recompiling the rules that use them.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Weak};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use hashbrown::HashMap;
use portcullis_model::{ClusterKey, EndpointAddress, EndpointsKey, TrafficPolicy, UpstreamProtocol};

use super::failures::FailureLog;
use super::hash::ConsistentHash;
use super::health::{EndpointSet, Health};
use super::tls::TlsClient;
use crate::reason::Reason;

/// A backend with its protocol and TLS settings, shared by all rules that use it.
pub(crate) struct Cluster {
    pub(crate) key: ClusterKey,
    /// Unique within the process.
    pub(crate) id: u64,
    /// Incremented when `targets` changes.
    version: AtomicU64,
    targets: ArcSwap<ClusterTargets>,
    pub(super) failures: FailureLog,
    /// Notified on drop, so that unused clusters are found without a scan.
    dropped: Sender<EndpointsKey>,
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let _ = self.dropped.send(self.key.endpoints.clone()); // the proxy may have ended
    }
}

/// The targets of a cluster.
#[derive(Debug, Default)]
pub(crate) struct ClusterTargets {
    /// The endpoints that take requests.
    pub(crate) used: Vec<Arc<Target>>,
    /// Endpoints that take no new requests but keep their sessions: they are terminating, or others are closer.
    pub(crate) kept: Vec<Arc<Target>>,
    /// The cluster's hash policy, prepared for `used`.
    pub(super) hash: Option<Arc<ConsistentHash>>,
    /// Overrides the `connect-timeout` limit.
    pub(super) connect_timeout: Option<Duration>,
}

impl ClusterTargets {
    /// Adds the cluster's traffic policy, so that workers see it change together with the endpoints.
    pub(crate) fn with_policy(self, policy: &TrafficPolicy) -> ClusterTargets {
        let addresses = self.used.iter().map(|target| target.label.as_str());
        let hash = ConsistentHash::new(&policy.load_balancer, addresses).map(Arc::new);
        ClusterTargets { hash, connect_timeout: policy.connect_timeout, ..self }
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
    /// Unique within the process. It is the key of the connection pool.
    pub(crate) id: u64,
    /// `None` is plaintext.
    pub(super) tls: Option<Arc<TlsClient>>,
    /// Why the last connect failed, for the log.
    connect_error: ArcSwapOption<(Reason, String)>,
}

impl Target {
    pub(super) fn new(
        health: &Arc<Health>,
        protocol: UpstreamProtocol,
        tls: Option<&Arc<TlsClient>>,
    ) -> Target {
        Target {
            address: health.address.clone(),
            protocol,
            label: health.address.to_string(),
            health: Arc::clone(health),
            id: next_id(),
            tls: tls.cloned(),
            connect_error: ArcSwapOption::empty(),
        }
    }

    /// Whether connections use TLS.
    pub(crate) fn is_secure(&self) -> bool {
        self.tls.is_some()
    }

    /// Stores the system or TLS error of a failed connect, which has more detail than the reason code.
    pub(super) fn note_connect_error(&self, reason: Reason, cause: String) {
        self.connect_error.store(Some(Arc::new((reason, cause))));
    }

    /// The cause of the last failed connect, if it failed for this reason.
    pub(super) fn connect_error(&self, reason: Reason) -> Option<String> {
        self.connect_error.load().as_ref().filter(|last| last.0 == reason).map(|last| last.1.clone())
    }
}

pub(super) fn next_id() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

impl Cluster {
    pub(crate) fn new(key: ClusterKey, dropped: Sender<EndpointsKey>) -> Cluster {
        Cluster {
            key,
            id: next_id(),
            version: AtomicU64::new(0),
            targets: ArcSwap::default(),
            failures: FailureLog::default(),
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

    /// Whether a target still belongs to this cluster, even if it takes no new requests.
    pub(crate) fn contains_target(&self, target: u64) -> bool {
        let targets = self.targets.load();
        targets.used.iter().chain(&targets.kept).any(|known| known.id == target)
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
    known: HashMap<TargetKey, Weak<Target>, foldhash::fast::RandomState>,
    /// The number of entries after the last sweep. The next is due at twice as many, for amortized constant cost.
    swept: usize,
}

/// The endpoint's id, and that of the TLS settings, if any.
type TargetKey = (u64, UpstreamProtocol, Option<u64>);

impl Targets {
    /// The targets of a backend's endpoints.
    pub(crate) fn intern(
        &mut self,
        set: &EndpointSet,
        protocol: UpstreamProtocol,
        tls: Option<&Arc<TlsClient>>,
    ) -> ClusterTargets {
        if self.known.len() > 2 * self.swept {
            self.sweep();
        }
        let mut targets = ClusterTargets::default();
        for (health, used) in set.healths() {
            let target = self.target(&health, protocol, tls);
            if used { targets.used.push(target) } else { targets.kept.push(target) }
        }
        targets
    }

    fn target(
        &mut self,
        health: &Arc<Health>,
        protocol: UpstreamProtocol,
        tls: Option<&Arc<TlsClient>>,
    ) -> Arc<Target> {
        let slot = self.known.entry((health.id, protocol, tls.map(|tls| tls.id))).or_default();
        if let Some(target) = slot.upgrade() {
            return target;
        }
        let target = Arc::new(Target::new(health, protocol, tls));
        *slot = Arc::downgrade(&target);
        target
    }

    /// Removes unused targets.
    fn sweep(&mut self) {
        self.known.retain(|_, target| target.strong_count() > 0);
        self.swept = self.known.len();
    }
}

#[cfg(test)]
mod tests {
    use portcullis_model::{Endpoint, Endpoints, Locality, Origin, Transport};

    use super::super::health::EndpointSets;
    use super::*;
    use crate::clock::Clock;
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
            let set = sets.get_or_insert(&endpoints.key);
            set.update(&endpoints, &Locality::default());
            targets.intern(&set, protocol, None).used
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
        assert!(targets.known.is_empty());
    }
}
