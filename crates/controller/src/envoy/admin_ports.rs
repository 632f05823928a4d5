//! Keeps routes from using this machine's admin ports as a backend.
//!
//! The admin pages trust every client on this machine. Envoy runs on this machine too, so a route to an admin port would open those pages to
//! anyone who can reach the route.

use std::net::{IpAddr, UdpSocket};
use std::sync::Arc;

use portcullis_model::{Endpoint, EndpointAddress, Endpoints, Model, Transport};

/// Removes the endpoints that are admin ports from each model (the proxy configuration) before it goes to Envoy.
pub(super) struct AdminPortFilter {
    ports: Vec<u16>,
    /// The backends of the last model that had an endpoint at an admin port. They have been logged.
    reported: Vec<Arc<Endpoints>>,
}

impl AdminPortFilter {
    pub(super) fn new(ports: Vec<u16>) -> AdminPortFilter {
        AdminPortFilter { ports, reported: Vec::new() }
    }

    /// The model without the endpoints at admin ports. Warns of each affected backend that is new or has changed.
    pub(super) fn apply(&mut self, mut model: Arc<Model>) -> Arc<Model> {
        let affected: Vec<_> =
            model.endpoints.values().filter(|backend| self.has_admin_endpoint(backend)).cloned().collect();

        for backend in &affected {
            if !self.reported.contains(backend) {
                tracing::warn!(backend = %backend.key.origin, "an endpoint is the admin address, and gets no traffic");
            }
            let mut kept = Endpoints::clone(backend);
            kept.endpoints.retain(|endpoint| !self.is_admin(endpoint));

            let all_endpoints = Arc::make_mut(&mut Arc::make_mut(&mut model).endpoints);
            all_endpoints.insert(backend.key.clone(), Arc::new(kept));
        }

        self.reported = affected;
        model
    }

    fn has_admin_endpoint(&self, backend: &Endpoints) -> bool {
        backend.key.transport == Transport::Tcp
            && backend.endpoints.iter().any(|endpoint| self.is_admin(endpoint))
    }

    /// Whether an endpoint is an admin port of this machine.
    ///
    /// Hostnames are not resolved here, so only a name with the label `localhost` is caught. For other names, Envoy itself checks the address that
    /// they resolve to, though only for HTTP backends.
    fn is_admin(&self, endpoint: &Endpoint) -> bool {
        match &endpoint.address {
            EndpointAddress::Socket(address) => {
                self.ports.contains(&address.port()) && may_be_local(address.ip().to_canonical())
            }
            EndpointAddress::Name { hostname, port } | EndpointAddress::AbsoluteName { hostname, port } => {
                self.ports.contains(port) && hostname.as_str().split('.').any(|label| label == "localhost")
            }
            EndpointAddress::Unix(_) => false,
        }
    }
}

/// Whether an address may be one of this machine's. This is tested by binding a socket to it. Only the error "address not available" proves that
/// the address is foreign. After any other error we stay on the safe side, and treat it as local.
fn may_be_local(address: IpAddr) -> bool {
    if address.is_loopback() {
        return true;
    }
    match UdpSocket::bind((address, 0)) {
        Ok(_) => true,
        Err(error) => error.kind() != std::io::ErrorKind::AddrNotAvailable,
    }
}
