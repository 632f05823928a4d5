//! A worker's view of the configuration: its own reference to the current version. Each new version has a higher
//! *generation* number. So while nothing changes, checking that the view is current costs one atomic load per request.

mod local;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_model::{BindAddress, Locality, SecretParameters};

pub(crate) use self::local::{Local, LocalCaches};
use crate::shared::ProxyState;
use crate::tables::{Config, Frontend, PodChanges, PodTables, ServedPort, Sinks};

/// A worker's current configuration. An older version stays in memory only while a TLS handshake, or a request that has not
/// been forwarded yet, still uses it. A forwarded request keeps only the parts that it needs, such as its rule.
#[derive(Default)]
pub(crate) struct View {
    snapshot: RefCell<Rc<ConfigSnapshot>>,
    pub(crate) locals: LocalCaches,
    /// Set for a client pod of the mesh, which has a configuration of its own.
    pod: Option<Box<RefCell<PodTables>>>,
}

/// One generation of the configuration.
#[derive(Default)]
pub(crate) struct ConfigSnapshot {
    generation: u64,
    config: Arc<Config>,
}

impl View {
    /// The view of a client pod of the mesh.
    pub(crate) fn for_pod(tables: PodTables) -> View {
        View { pod: Some(Box::new(RefCell::new(tables))), ..View::default() }
    }

    /// The newest configuration.
    pub(crate) fn current(&self, shared: &ProxyState) -> Rc<ConfigSnapshot> {
        let generation = shared.generation();
        if self.snapshot.borrow().generation != generation {
            self.renew(shared, generation);
        }
        Rc::clone(&self.snapshot.borrow())
    }

    /// Switches to the new configuration and releases the old one. Do not rename this function: `cargo xtask instructions`
    /// finds it by name.
    #[cold]
    #[inline(never)]
    fn renew(&self, shared: &ProxyState, generation: u64) {
        // The caller read `generation` before we read the configuration. If a newer one was stored in between, the numbers
        // will differ again, and the next call picks it up.
        let config = match &self.pod {
            None => shared.config(),
            Some(tables) => {
                let mut tables = tables.borrow_mut();
                tables.update(shared.mesh.model.load_full());
                Arc::clone(tables.config())
            }
        };
        self.snapshot.replace(Rc::new(ConfigSnapshot { generation, config }));
        self.locals.clear();
    }

    /// Adds a frontend, which is a Service's ClusterIP and port, to a pod's configuration for a new connection. `None`
    /// if the frontend has no listener for the pod, or this is not a pod's view.
    pub(crate) fn connect_frontend(&self, shared: &ProxyState, address: BindAddress) -> Option<Rc<Frontend>> {
        let current = self.current(shared);
        let mut tables = self.pod.as_ref()?.borrow_mut();
        let frontend = tables.connect(address)?;

        // The pod's first connection to a frontend has built a new configuration.
        if !Arc::ptr_eq(&current.config, tables.config()) {
            let config = Arc::clone(tables.config());
            self.snapshot.replace(Rc::new(ConfigSnapshot { generation: current.generation, config }));
        }
        Some(frontend)
    }

    /// Brings a pod's configuration up to date, and returns what has changed since the last call.
    pub(crate) fn take_pod_changes(&self, shared: &ProxyState) -> Option<PodChanges> {
        drop(self.current(shared)); // renews the configuration if it has changed

        let mut tables = self.pod.as_ref()?.borrow_mut();
        let locality = Locality::clone(&shared.mesh.locality.load());
        Some(tables.take_changes(locality))
    }
}

impl ConfigSnapshot {
    pub(crate) fn sinks(&self) -> &Sinks {
        &self.config.sinks
    }

    pub(crate) fn secret_parameters(&self) -> Option<&SecretParameters> {
        self.config.secret_parameters.as_ref()
    }

    /// What is served at an address. `None` if it is not, or no longer, configured.
    pub(crate) fn port(&self, address: &BindAddress) -> Option<&Arc<ServedPort>> {
        self.config.ports.get(address)
    }
}
