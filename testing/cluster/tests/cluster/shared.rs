//! The control plane that tests share, and the lock that runs them one at a time.
//!
//! Many tests measure time, so only one uses a cluster at any moment. The shared cluster lives as long as a test holds
//! or awaits the lock: the last test removes it, and with `--test-threads=1` each test starts its own.

use std::{
    ops::{Deref, DerefMut},
    sync::{Arc, Weak},
    time::Instant,
};

use portcullis_cluster_testing::{
    Additions, Bundle, Cluster, IpFamilies, Networking, Options, cluster::Baseline,
};
use tokio::sync::{Mutex, OwnedMutexGuard};

type Slot = Option<(Cluster, Baseline)>;

/// The lock that keeps other tests from using a cluster. It holds the shared cluster, if one is running.
pub(crate) struct ClusterLock(OwnedMutexGuard<Slot>);

/// Waits until no other test uses a cluster.
pub(crate) async fn exclusive() -> ClusterLock {
    // Weak, because statics are never dropped, and the cluster's processes would outlive the tests.
    static SLOT: Mutex<Weak<Mutex<Slot>>> = Mutex::const_new(Weak::new());
    let slot = {
        let mut weak = SLOT.lock().await;
        let slot = weak.upgrade().unwrap_or_default();
        *weak = Arc::downgrade(&slot);
        slot
    };
    ClusterLock(slot.lock_owned().await)
}

/// A cluster for the duration of one test.
pub(crate) struct ClusterGuard {
    /// `None` if the test uses the shared cluster.
    dedicated: Option<Cluster>,
    lock: ClusterLock,
}

impl ClusterGuard {
    /// The shared cluster, with the default CRDs and without anything that earlier tests added.
    pub(crate) async fn shared() -> Self {
        let mut lock = exclusive().await;
        if lock.0.is_none() {
            let start = Instant::now();
            let cluster = start_cluster("shared", Some(Bundle::default()), Networking::default()).await;
            let baseline = cluster.baseline().unwrap();
            eprintln!("started the shared cluster in {:?}", start.elapsed());
            *lock.0 = Some((cluster, baseline));
        }
        Self { dedicated: None, lock }
    }

    /// A new cluster, for a test that restarts the control plane, changes the Gateway API CRDs or reads the whole audit log.
    pub(crate) async fn dedicated(name: &str, bundle: Option<Bundle>) -> Self {
        Self::with_networking(name, bundle, Networking::default()).await
    }

    /// A new cluster, for a test that needs IPv6 or cluster DNS.
    pub(crate) async fn with_networking(name: &str, bundle: Option<Bundle>, networking: Networking) -> Self {
        let lock = exclusive().await;
        Self { dedicated: Some(start_cluster(name, bundle, networking).await), lock }
    }

    /// A new cluster, for a test that runs an endpoint picker.
    pub(crate) async fn for_inference(name: &str) -> Self {
        let lock = exclusive().await;
        let options = Options { name: format!("{name}-{}", std::process::id()), ..Options::default() };
        Self { dedicated: Some(Cluster::start_for_inference(options).await.unwrap()), lock }
    }

    /// A new cluster, for a test that installs the mesh.
    pub(crate) async fn for_mesh(name: &str, families: IpFamilies, additions: Additions) -> Self {
        let lock = exclusive().await;
        let options = Options { name: format!("{name}-{}", std::process::id()), ..Options::default() };
        Self { dedicated: Some(Cluster::start_for_mesh(options, families, additions).await.unwrap()), lock }
    }
}

async fn start_cluster(name: &str, bundle: Option<Bundle>, networking: Networking) -> Cluster {
    Cluster::start_with(Options { name: format!("{name}-{}", std::process::id()), bundle }, networking)
        .await
        .unwrap()
}

impl Deref for ClusterGuard {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        self.dedicated.as_ref().unwrap_or_else(|| &self.lock.0.as_ref().unwrap().0)
    }
}

impl DerefMut for ClusterGuard {
    fn deref_mut(&mut self) -> &mut Cluster {
        self.dedicated.as_mut().unwrap_or_else(|| &mut self.lock.0.as_mut().unwrap().0)
    }
}

impl Drop for ClusterGuard {
    /// Resets the shared cluster for the next test. It is removed instead if the test or the reset fails.
    fn drop(&mut self) {
        if self.dedicated.is_some() {
            return;
        }
        let Some((mut cluster, baseline)) = self.lock.0.take() else { return };
        if std::thread::panicking() {
            return;
        }
        let start = Instant::now();
        match cluster.reset(&baseline) {
            Ok(()) => {
                eprintln!("reset the shared cluster in {:?}", start.elapsed());
                *self.lock.0 = Some((cluster, baseline));
            }
            Err(error) => eprintln!("removing the shared cluster, which could not be reset: {error}"),
        }
    }
}
