//! A worker's view of the configuration. While nothing changes, it costs one atomic load per request.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_model::{BindAddress, SecretParameters};

use crate::shared::ProxyState;
use crate::tables::{Config, ServedPort, Sinks};

/// A worker's current configuration. Only running requests keep an older one alive.
#[derive(Default)]
pub(crate) struct View(RefCell<Rc<ConfigSnapshot>>);

/// One generation of the configuration.
#[derive(Default)]
pub(crate) struct ConfigSnapshot {
    generation: u64,
    config: Arc<Config>,
}

impl View {
    /// The newest configuration.
    pub(crate) fn current(&self, shared: &ProxyState) -> Rc<ConfigSnapshot> {
        let generation = shared.generation();
        if self.0.borrow().generation != generation {
            self.renew(shared, generation);
        }
        Rc::clone(&self.0.borrow())
    }

    /// Switches to the new configuration and releases the old one. `cargo xtask instructions` counts it by this
    /// name.
    #[cold]
    #[inline(never)]
    fn renew(&self, shared: &ProxyState, generation: u64) {
        // The generation was read first, so a newer configuration stored meanwhile is picked up by the next call.
        self.0.replace(Rc::new(ConfigSnapshot { generation, config: shared.config() }));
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
