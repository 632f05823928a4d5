//! What an *exchange*, one request with its response, needs to know of its connection and of the configuration.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_model::{BindAddress, ClientOptions};

use super::Client;
use crate::tables::{ClientSettings, ServedPort};
use crate::timer::Timer;
use crate::view::Local;
use crate::worker::Worker;

/// What the stages of an exchange share.
pub(crate) struct ConnectionContext<'a> {
    pub(crate) worker: &'a Rc<Worker>,
    pub(crate) timer: &'a Timer,
    pub(crate) client: &'a Client,
    /// `None` if the port was removed, and for the proxy's own requests.
    address: Option<&'a BindAddress>,
    /// The version of the port's configuration that the request is routed with. `None` after `release_port`. A `Local` is
    /// this worker's own reference to a value that all workers share.
    port: RefCell<Option<Local<ServedPort>>>,
    /// The client settings of the connection's listener, if it has any.
    settings: Option<Local<ClientSettings>>,
}

impl<'a> ConnectionContext<'a> {
    /// A context without a port, for a request that the proxy makes itself and that is not routed.
    #[inline]
    pub(crate) fn new(worker: &'a Rc<Worker>, timer: &'a Timer, client: &'a Client) -> Self {
        ConnectionContext { worker, timer, client, address: None, port: RefCell::new(None), settings: None }
    }

    /// Adds the port at `address`, for a client's request.
    ///
    /// The request is normally routed with the newest configuration. If the port has been removed while the connection is
    /// still open, the caller passes the port's last configuration as `retired`.
    #[inline]
    pub(crate) fn at(mut self, address: &'a BindAddress, retired: Option<&Arc<ServedPort>>) -> Self {
        let config = self.worker.config();
        let Some(served) = retired.or_else(|| config.port(address)) else { return self };
        let settings = match &self.client.tls_listener {
            Some(listener) => served.clients.listener(&listener.id),
            None => served.clients.plaintext(),
        };

        let locals = self.worker.locals();
        self.address = Some(address);
        self.port = RefCell::new(Some(locals.ports.get(served)));
        self.settings = settings.map(|settings| locals.client_settings.get(settings));
        self
    }

    /// Whether the port existed when the request began.
    pub(crate) fn has_port(&self) -> bool {
        self.address.is_some()
    }

    /// The address of the port on which the request arrived.
    pub(super) fn address(&self) -> Option<&BindAddress> {
        self.address
    }

    /// The configuration of the port. After [`Self::release_port`], each call gives the newest one.
    #[inline]
    pub(super) fn served(&self) -> Option<Local<ServedPort>> {
        self.port.borrow().clone().or_else(|| self.newest_port())
    }

    #[inline(never)]
    fn newest_port(&self) -> Option<Local<ServedPort>> {
        let address = self.address?;
        Some(self.worker.locals().ports.get(self.worker.config().port(address)?))
    }

    /// Drops the reference to the port's configuration, with all its routes and certificates. A response may last for days,
    /// and would keep that old configuration in memory although it needs only its own rule.
    #[inline]
    pub(super) fn release_port(&self) {
        self.port.take();
    }

    /// Takes a reference to the port's current configuration again, after `release_port`. A request that is routed a second
    /// time needs this, so that it sees the listener's filters and the routes from one and the same version.
    pub(super) fn hold_port(&self) {
        self.port.replace(self.served());
    }

    /// The client options that the connection's listener had when the request began, if any.
    #[inline]
    pub(crate) fn options(&self) -> Option<&ClientOptions> {
        self.settings.as_ref().map(|settings| &*settings.options)
    }
}
