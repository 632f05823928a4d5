//! Mesh mode: serving the connections that client pods make to Services, on sockets inside those pods.
//!
//! The proxy serves all pods of a node, and one pod's requests must never use another pod's connections. So each pod gets
//! a [`Worker`] of its own on one worker thread, with its own configuration, connection pools and tasks. Everything that a
//! request causes goes through the `Worker` of its connection, so it can only use that pod's pools and sockets. The
//! thread's own `Worker` belongs to no pod, and cannot connect at all.

mod accept;

use std::cell::RefCell;
use std::net::TcpListener;
use std::rc::Rc;
use std::sync::Arc;

use hashbrown::HashMap;
use tokio::sync::watch;

use self::accept::PodAcceptor;
use crate::budget::ConcurrencyLimit;
use crate::upstream::{PodNetwork, PodSockets};
use crate::worker::{ClientPod, Worker};

/// A client pod, with the sockets through which the proxy serves it.
pub struct MeshPod {
    /// The pod's UID, which identifies it.
    pub uid: Arc<str>,
    /// The pod's namespace. It selects the consumer routes: the routes that apply only to clients in their own namespace.
    pub namespace: Arc<str>,
    /// The pod's name, for logs.
    pub name: Arc<str>,
    /// The sockets in the pod's network namespace to which its connections are redirected.
    pub listeners: Vec<TcpListener>,
    /// Creates the sockets of the upstream connections that the pod causes.
    pub sockets: Arc<dyn PodSockets>,
}

/// A change to the pods of a worker thread. Pods are named by UID.
pub(crate) enum PodCommand {
    /// Starts serving a pod, or replaces the listeners of a known one.
    Enroll(MeshPod),
    /// Closes a pod's listeners. Its open connections continue.
    StopAccepting(Arc<str>),
    /// Closes all sockets of a pod.
    Unenroll(Arc<str>),
}

/// The pods of a worker thread. There are none unless the proxy is in mesh mode.
pub(crate) struct Pods {
    /// The thread's own worker, which belongs to no pod.
    thread_worker: Rc<Worker>,
    by_uid: RefCell<HashMap<Arc<str>, EnrolledPod>>,
}

/// A pod that this thread serves. Dropping the value closes all sockets of the pod.
struct EnrolledPod {
    worker: Rc<Worker>,
    network: Arc<PodNetwork>,
    /// Limits the pod's open connections to the proxy.
    connection_limit: Rc<ConcurrencyLimit>,
    /// Closes the listeners. Sending `true` lets them serve their backlogs first; dropping the sender closes them at once.
    closing: Option<watch::Sender<bool>>,
}

impl Pods {
    pub(crate) fn new(thread_worker: &Rc<Worker>) -> Pods {
        Pods { thread_worker: Rc::clone(thread_worker), by_uid: RefCell::default() }
    }

    pub(crate) fn run(&self, command: PodCommand) {
        let mut pods = self.by_uid.borrow_mut();
        match command {
            PodCommand::Enroll(pod) => {
                let uid = Arc::clone(&pod.uid);
                let enrolled = pods.entry(uid).or_insert_with(|| EnrolledPod::new(&self.thread_worker, &pod));
                enrolled.network.set_sockets(pod.sockets);
                enrolled.listen(&self.thread_worker, pod.listeners);
            }
            PodCommand::StopAccepting(uid) => {
                if let Some(pod) = pods.get_mut(&uid) {
                    // Dropping the sender closes the listeners at once, without serving their backlogs.
                    pod.closing = None;
                }
            }
            PodCommand::Unenroll(uid) => drop(pods.remove(&uid)),
        }
    }

    /// Applies a new configuration to every pod now. Otherwise a pod would notice it only with its next request.
    pub(crate) fn refresh(&self) {
        let mut has_retired_frontend = false;
        for pod in self.by_uid.borrow().values() {
            has_retired_frontend |= pod.worker.refresh_pod();
        }

        // A frontend is a Service address and port that a pod connects to. If the new configuration has retired one, its
        // connections must drain. Idle connections would not notice that, so we wake every task on the timer wheel.
        if has_retired_frontend {
            self.thread_worker.wheel.wake_all();
        }
    }

    /// Stops accepting, after serving the connections in the backlogs.
    pub(crate) fn drain(&self) {
        for closing in self.by_uid.borrow().values().filter_map(|pod| pod.closing.as_ref()) {
            closing.send_replace(true);
        }
    }

    /// Visits the worker of each pod.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(&Worker)) {
        self.by_uid.borrow().values().for_each(|pod| visit(&pod.worker));
    }
}

impl EnrolledPod {
    fn new(thread_worker: &Worker, pod: &MeshPod) -> EnrolledPod {
        let limits = &thread_worker.shared.options.limits;
        let network = Arc::new(PodNetwork::new(Arc::clone(&pod.sockets), limits.pod_upstream_connections));
        EnrolledPod {
            worker: Rc::new(thread_worker.for_pod(ClientPod::new(&pod.namespace, &pod.name), &network)),
            network,
            connection_limit: ConcurrencyLimit::new(limits.pod_connections),
            closing: None,
        }
    }

    /// Replaces the listeners. Replacing `self.closing` drops the old sender, which closes the old listeners.
    fn listen(&mut self, thread_worker: &Rc<Worker>, listeners: Vec<TcpListener>) {
        let closing = self.closing.insert(watch::Sender::new(false));
        for listener in listeners {
            match PodAcceptor::new(listener, &self.worker, &self.connection_limit) {
                Ok(acceptor) => {
                    drop(
                        self.worker.tasks.spawn(acceptor.run(Rc::clone(thread_worker), closing.subscribe())),
                    );
                }
                Err(error) => {
                    tracing::error!(pod = self.worker.pod_label(), %error, "cannot accept on a pod's socket");
                }
            }
        }
    }
}

impl Drop for EnrolledPod {
    fn drop(&mut self) {
        self.network.mark_unenrolled();
        // This also closes the pooled connections: the pools are dropped with the last task that holds the pod's worker.
        self.worker.tasks.cancel();
    }
}
