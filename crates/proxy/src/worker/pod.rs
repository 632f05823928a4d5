//! The [`Worker`] of a client pod in mesh mode. Each pod that the proxy serves gets one, so that the pod's requests can only
//! use its own routes and its own upstream connections.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_model::{BindAddress, Locality};

use super::Worker;
use crate::shared::ProxyState;
use crate::tables::{Builder, Frontend, PodTables};
use crate::tasks::Tasks;
use crate::upstream::{PodNetwork, Pools, ReceiveMemory};
use crate::view::View;

/// How telemetry names a client pod.
pub(crate) struct ClientPod {
    pub(crate) namespace: Arc<str>,
    /// `NAMESPACE/NAME`.
    label: Box<str>,
}

impl ClientPod {
    pub(crate) fn new(namespace: &Arc<str>, name: &str) -> ClientPod {
        ClientPod { namespace: Arc::clone(namespace), label: format!("{namespace}/{name}").into() }
    }
}

impl Worker {
    /// A worker on this thread for one pod. Its configuration, pools and tasks are its own. Buffers, budgets, timers
    /// and metrics are those of the thread.
    pub(crate) fn for_pod(&self, pod: ClientPod, network: &Arc<PodNetwork>) -> Worker {
        let ProxyState { options, upstream, .. } = &*self.shared;
        let tasks = Tasks::cancellable();
        let memory = ReceiveMemory {
            window_budget: Rc::clone(&self.window_budget),
            overload: Rc::clone(&self.overload),
        };
        let pools = Pools::new(&options.limits, Arc::clone(upstream), &options.clock, memory);
        Worker {
            view: View::for_pod(self.pod_tables(&pod)),
            pools: pools.in_pod(network, &tasks),
            tasks,
            pod: Some(Box::new(pod)),
            random: Cell::new(self.random()),
            index: self.index,
            shared: Arc::clone(&self.shared),
            metrics: Arc::clone(&self.metrics),
            buffers: Rc::clone(&self.buffers),
            scratches: Rc::clone(&self.scratches),
            tunnels: Rc::clone(&self.tunnels),
            turns: self.turns.clone(),
            bodies: Rc::clone(&self.bodies),
            filter_budgets: Rc::clone(&self.filter_budgets),
            window_budget: Rc::clone(&self.window_budget),
            mirror_limit: Rc::clone(&self.mirror_limit),
            fetches: Rc::clone(&self.fetches),
            parsers: Rc::clone(&self.parsers),
            active_connections: Rc::clone(&self.active_connections),
            exports: Rc::clone(&self.exports),
            refreshed: Rc::clone(&self.refreshed),
            wheel: Rc::clone(&self.wheel),
            overload: Rc::clone(&self.overload),
        }
    }

    /// The routing tables of a new pod, which start out empty.
    fn pod_tables(&self, pod: &ClientPod) -> PodTables {
        let ProxyState { options, endpoints, upstream, statistics, mesh, .. } = &*self.shared;
        // Each pod starts its weighted round robin over a rule's backends at a random place. If all started at the same
        // place, many pods that each make only a few requests would all choose the same backend, whatever the weights.
        let start = (self.random() >> 32) as u32;
        let mut builder =
            Builder::new(options, &endpoints.for_pod(), upstream, statistics).starting_at(start);
        builder.set_locality(Locality::clone(&mesh.locality.load()));
        PodTables::new(Arc::clone(&pod.namespace), builder, options.limits.pod_frontends)
    }

    /// `NAMESPACE/NAME` of this worker's pod, if it belongs to one.
    pub(crate) fn pod_label(&self) -> Option<&str> {
        self.pod.as_ref().map(|pod| &*pod.label)
    }

    /// Looks up the *frontend*, the Service address and port, for a pod's new connection. Its routes are compiled if this
    /// is the pod's first connection to it, so [`Worker::config`] has the address afterwards. `None` if the address has no
    /// listener for the pod.
    pub(crate) fn connect_frontend(&self, address: BindAddress) -> Option<Rc<Frontend>> {
        self.view.connect_frontend(&self.shared, address)
    }

    /// Applies a new configuration to a pod. Returns true if that has *retired* a frontend, whose connections must then be
    /// woken to drain.
    pub(crate) fn refresh_pod(&self) -> bool {
        let Some(changes) = self.view.take_pod_changes(&self.shared) else { return false };
        self.pools.refresh_all(&changes.clusters);
        changes.has_retired
    }
}
