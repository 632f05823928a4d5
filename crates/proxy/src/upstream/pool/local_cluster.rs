//! A worker's state for a cluster (a backend): its view of the endpoints, its round robin counter, and its connection pools.
//!
//! A cluster may have thousands of endpoints, and every worker has this state. So a pool is created only when the worker
//! uses an endpoint, and is dropped again when it has no connections.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{LocalTarget, Map, shrink};
use crate::events;
use crate::upstream::cluster::{Cluster, Target};
use crate::upstream::policy::ClusterPolicy;

/// How long a worker keeps the state of a cluster without requests or connections.
const FORGET_AFTER: Duration = Duration::from_secs(10);

/// A worker's pools by target ID, so that clusters with the same target share its connections.
pub(super) type PoolIndex = RefCell<Map<Weak<LocalTarget>>>;

/// A cluster's state on one worker.
pub(in crate::upstream) struct LocalCluster {
    current: RefCell<Rc<ClusterVersion>>,
    /// The pools of the endpoints in use, by target ID.
    pools: RefCell<Map<Rc<LocalTarget>>>,
    pool_index: Rc<PoolIndex>,
    /// The round robin counter.
    next_turn: Cell<usize>,
    /// The requests in progress.
    pub(in crate::upstream) requests: Cell<usize>,
    /// When the cluster was last seen in use.
    last_used: Cell<Instant>,
}

/// A snapshot of a cluster's endpoints and policy. Each request holds a reference to one. Each worker has its own `Rc` of
/// it, so that taking a reference writes no memory that workers share.
#[derive(Clone)]
pub(in crate::upstream) struct ClusterVersion {
    number: u64,
    /// The endpoints that take requests.
    pub(in crate::upstream) targets: Arc<[Arc<Target>]>,
    pub(super) policy: Option<Arc<ClusterPolicy>>,
}

impl ClusterVersion {
    fn from_cluster(cluster: &Cluster) -> Rc<ClusterVersion> {
        // The number is read first. If the cluster changes in between, we get newer targets with the old number, and
        // merely update once more. In the other order we could keep old targets under the new number.
        let number = cluster.version();
        let targets = cluster.targets();
        Rc::new(ClusterVersion { number, targets: Arc::clone(&targets.used), policy: targets.policy.clone() })
    }
}

impl LocalCluster {
    pub(super) fn new(cluster: &Cluster, pool_index: &Rc<PoolIndex>, first_turn: usize) -> LocalCluster {
        LocalCluster {
            current: RefCell::new(ClusterVersion::from_cluster(cluster)),
            pools: RefCell::default(),
            pool_index: Rc::clone(pool_index),
            next_turn: Cell::new(first_turn),
            requests: Cell::new(0),
            last_used: Cell::new(Instant::now()),
        }
    }

    pub(in crate::upstream) fn current(&self) -> Rc<ClusterVersion> {
        Rc::clone(&self.current.borrow())
    }

    /// Counts a selection, and returns its turn in the round robin.
    pub(in crate::upstream) fn next_turn(&self) -> usize {
        self.next_turn.replace(self.next_turn.get().wrapping_add(1))
    }

    /// Follows a change of the cluster's endpoints or policy.
    #[inline]
    pub(super) fn update(&self, cluster: &Cluster) {
        if self.current.borrow().number != cluster.version() {
            self.switch_version(ClusterVersion::from_cluster(cluster));
        }
    }

    /// Switches to a new version. The pools of removed endpoints are dropped, which closes their idle connections.
    #[cold]
    fn switch_version(&self, version: Rc<ClusterVersion>) {
        let mut previous = self.pools.take();
        if !previous.is_empty() {
            let remaining = version.targets.iter().filter_map(|target| previous.remove_entry(&target.id));
            self.pools.replace(remaining.collect());
        }
        for removed in previous.values() {
            events::upstream_pool_removed(&removed.target.label);
        }
        self.current.replace(version);
    }

    /// The worker's connections to one of the cluster's endpoints.
    #[inline]
    pub(in crate::upstream) fn pool(&self, target: &Arc<Target>) -> Rc<LocalTarget> {
        let existing = self.pools.borrow().get(&target.id).cloned();
        existing.unwrap_or_else(|| self.add_pool(target))
    }

    /// Adds the pool of an endpoint, which is shared with any other cluster of this worker that has the same target.
    #[cold]
    fn add_pool(&self, target: &Arc<Target>) -> Rc<LocalTarget> {
        let mut pool_index = self.pool_index.borrow_mut();
        let slot = pool_index.entry(target.id).or_default();
        let pool = slot.upgrade().unwrap_or_else(|| Rc::new(LocalTarget::shared(Arc::clone(target))));
        *slot = Rc::downgrade(&pool);
        self.pools.borrow_mut().insert(target.id, Rc::clone(&pool));
        pool
    }

    /// Drops the pools without connections or requests. Returns whether the cluster is still needed.
    pub(super) fn sweep(&self, now: Instant) -> bool {
        let mut pools = self.pools.borrow_mut();
        let has_requests = self.requests.get() > 0;
        if has_requests || !pools.is_empty() {
            self.last_used.set(now);
        }

        // An empty pool that a request still holds is kept, because that request may return its connection there. A
        // reference count above 1 suggests such a request, but may also come from another cluster with the same target. So
        // it is heeded only while this cluster has requests.
        pools.retain(|_, pool| !pool.is_unused() || (has_requests && Rc::strong_count(pool) > 1));
        shrink(&mut pools);
        now.duration_since(self.last_used.get()) < FORGET_AFTER
    }
}
