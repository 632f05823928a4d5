//! The configuration of one client pod, when the proxy serves a service mesh.
//!
//! Each pod has a [`Builder`] of its own. So it has its own rules and clusters with all their state, as it would with a
//! sidecar: endpoint health, circuit breakers, retry budgets, rate limits and round robin counters.
//!
//! A *frontend* is a Service's ClusterIP and port. Compiling every frontend of the mesh for every pod would be too costly, so
//! a frontend is compiled when the pod first connects to it. It becomes a port with a single listener: the one that serves
//! the pod's namespace.
//!
//! A frontend is *retired* when it loses that listener, or the listener changes its protocol. Its connections then drain.

use std::cell::OnceCell;
use std::rc::Rc;
use std::sync::Arc;

use hashbrown::HashMap;
use portcullis_model::{BindAddress, Listener, Locality, Model, Port};

use super::{Builder, Config, ServedPort};
use crate::upstream::Cluster;

/// Compiles the mesh's model for one pod.
pub(crate) struct PodTables {
    namespace: Arc<str>,
    builder: Builder,
    /// The model of the whole mesh.
    model: Arc<Model>,
    config: Arc<Config>,
    frontends: HashMap<BindAddress, UsedFrontend, foldhash::fast::RandomState>,
    max_frontends: usize,
    /// Counts the pod's connections, to find the least recently used frontend.
    connection_count: u64,
    /// Whether a frontend with open connections was retired since the last [`PodTables::take_changes`].
    has_retired: bool,
}

/// What a pod's open HTTP connections to one frontend share. It tells them when the frontend is retired.
#[derive(Default)]
pub(crate) struct Frontend {
    last_port: OnceCell<Arc<ServedPort>>,
}

/// A frontend that the pod has connected to.
struct UsedFrontend {
    frontend: Rc<Frontend>,
    /// The port in the mesh's model.
    mesh_port: Arc<Port>,
    /// The listener of `mesh_port` that serves the pod.
    listener: Arc<Listener>,
    /// The port in the pod's model, which has only that listener.
    port: Arc<Port>,
    /// The value of `PodTables::connection_count` at the pod's most recent connection to this frontend.
    last_connection: u64,
}

/// What a worker must do after a pod's configuration has changed.
pub(crate) struct PodChanges {
    /// The clusters with new endpoints.
    pub(crate) clusters: Arc<[Arc<Cluster>]>,
    /// Whether a frontend with open connections was retired. Those connections must be woken to drain.
    pub(crate) has_retired: bool,
}

impl Frontend {
    /// The frontend's last configuration, once it is retired. The last requests of its draining connections are served from
    /// this. `None` while the frontend is not retired.
    pub(crate) fn last_port(&self) -> Option<&Arc<ServedPort>> {
        self.last_port.get()
    }
}

impl PodTables {
    pub(crate) fn new(namespace: Arc<str>, builder: Builder, max_frontends: usize) -> PodTables {
        PodTables {
            namespace,
            builder,
            model: Arc::default(),
            config: Arc::default(),
            frontends: HashMap::default(),
            max_frontends,
            connection_count: 0,
            has_retired: false,
        }
    }

    pub(crate) fn config(&self) -> &Arc<Config> {
        &self.config
    }

    /// Applies a new model of the mesh, and retires the frontends that it no longer serves.
    pub(crate) fn update(&mut self, model: Arc<Model>) {
        self.frontends.retain(|address, used| {
            let is_still_served =
                model.ports.get(address).is_some_and(|port| used.update(port, &self.namespace));
            if !is_still_served && let Some(served_port) = self.config.ports.get(address) {
                used.frontend.last_port.get_or_init(|| Arc::clone(served_port));
                self.has_retired |= used.has_connections();
            }
            is_still_served
        });

        self.model = model;
        self.build();
    }

    /// The frontend of a new connection. The pod's first connection to a frontend compiles it. `None` if the frontend has no
    /// listener for the pod.
    pub(crate) fn connect(&mut self, address: BindAddress) -> Option<Rc<Frontend>> {
        if !self.frontends.contains_key(&address) {
            let used = UsedFrontend::new(self.model.ports.get(&address)?, &self.namespace)?;
            self.make_room();
            self.frontends.insert(address, used);
            self.build();
        }

        let used = self.frontends.get_mut(&address)?;
        self.connection_count += 1;
        used.last_connection = self.connection_count;
        Some(Rc::clone(&used.frontend))
    }

    /// At the limit, forgets the least recently used frontend that has no open connection. If all have one, the limit is
    /// exceeded instead.
    fn make_room(&mut self) {
        if self.frontends.len() < self.max_frontends {
            return;
        }
        let unused = self.frontends.iter().filter(|(_, used)| !used.has_connections());
        if let Some((&address, _)) = unused.min_by_key(|(_, used)| used.last_connection) {
            self.frontends.remove(&address);
        }
    }

    /// Compiles a model that has only the pod's frontends as its ports.
    fn build(&mut self) {
        self.config = self.builder.build(Arc::new(Model {
            ports: self.frontends.iter().map(|(address, used)| (*address, Arc::clone(&used.port))).collect(),
            fleets: Arc::clone(&self.model.fleets),
            clusters: Arc::clone(&self.model.clusters),
            endpoints: Arc::clone(&self.model.endpoints),
        }));
    }

    /// Applies the proxy's locality, and returns what has changed since the last call.
    pub(crate) fn take_changes(&mut self, locality: Locality) -> PodChanges {
        self.builder.set_locality(locality);
        self.builder.remove_unused();
        PodChanges {
            clusters: self.builder.take_updated(),
            has_retired: std::mem::take(&mut self.has_retired),
        }
    }
}

impl UsedFrontend {
    fn new(port: &Arc<Port>, namespace: &str) -> Option<UsedFrontend> {
        let listener = port.mesh_listener(namespace)?;
        Some(UsedFrontend {
            frontend: Rc::default(),
            mesh_port: Arc::clone(port),
            listener: Arc::clone(listener),
            port: port_with_only(listener),
            last_connection: 0,
        })
    }

    /// Follows a new version of the port. False if the frontend must be retired.
    fn update(&mut self, port: &Arc<Port>, namespace: &str) -> bool {
        if Arc::ptr_eq(port, &self.mesh_port) {
            return true;
        }
        let Some(listener) = port.mesh_listener(namespace) else { return false };
        if listener.protocol.as_str() != self.listener.protocol.as_str() {
            return false;
        }

        if !Arc::ptr_eq(listener, &self.listener) {
            self.port = port_with_only(listener);
        }
        self.mesh_port = Arc::clone(port);
        self.listener = Arc::clone(listener);
        true
    }

    fn has_connections(&self) -> bool {
        // One reference is ours, and each open connection holds another.
        Rc::strong_count(&self.frontend) > 1
    }
}

fn port_with_only(listener: &Arc<Listener>) -> Arc<Port> {
    Arc::new(Port { listeners: vec![Arc::clone(listener)].into() })
}
