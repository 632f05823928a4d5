//! What all threads share in mesh mode, in which the proxy serves the client pods of one node.
//!
//! Each pod is served by one worker thread, and has a configuration of its own. This file has what those configurations
//! are built from, and records which worker serves which pod.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arc_swap::ArcSwap;
use portcullis_model::{Locality, Model};

/// The state of mesh mode. A pod is *enrolled* from when the proxy starts serving it until it is removed.
pub(crate) struct MeshState {
    /// The current model. It is stored before the configuration's generation is raised, so that a worker that sees the
    /// new generation finds the new model.
    pub(crate) model: ArcSwap<Model>,
    pub(crate) locality: ArcSwap<Locality>,
    /// The enrolled pods, by UID.
    pods: Mutex<HashMap<Arc<str>, Placement>>,
    workers: usize,
}

/// The namespace of an enrolled pod, and the worker thread that serves it.
struct Placement {
    namespace: Arc<str>,
    worker: usize,
}

impl MeshState {
    pub(super) fn new(workers: usize, locality: Locality) -> MeshState {
        let locality = ArcSwap::from_pointee(locality);
        MeshState { model: ArcSwap::default(), locality, pods: Mutex::default(), workers }
    }

    fn pods(&self) -> MutexGuard<'_, HashMap<Arc<str>, Placement>> {
        self.pods.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Enrolls a pod, and returns its worker. A new pod is assigned to the worker with the fewest pods. A pod that is
    /// already enrolled keeps its worker.
    pub(crate) fn place(&self, uid: &Arc<str>, namespace: &Arc<str>) -> usize {
        let mut pods = self.pods();
        let pod_count = |worker: &usize| pods.values().filter(|pod| pod.worker == *worker).count();
        let worker = (0..self.workers).min_by_key(pod_count).unwrap_or(0);

        let placement = Placement { namespace: Arc::clone(namespace), worker };
        pods.entry(Arc::clone(uid)).or_insert(placement).worker
    }

    /// The worker of a pod, if it is enrolled.
    pub(crate) fn worker_of(&self, uid: &str) -> Option<usize> {
        self.pods().get(uid).map(|pod| pod.worker)
    }

    /// Forgets a pod, and returns its worker.
    pub(crate) fn remove(&self, uid: &str) -> Option<usize> {
        self.pods().remove(uid).map(|pod| pod.worker)
    }

    /// The namespaces that have an enrolled pod.
    pub(crate) fn namespaces(&self) -> HashSet<Arc<str>> {
        self.pods().values().map(|pod| Arc::clone(&pod.namespace)).collect()
    }
}
