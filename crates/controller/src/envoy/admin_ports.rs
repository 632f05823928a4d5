//! Keeps routes from reaching the admin address, whose pages take every local peer for the operator.

use std::net::{IpAddr, UdpSocket};
use std::sync::Arc;

use portcullis_model::{Endpoint, EndpointAddress, Endpoints, Model, Transport};

/// Removes the endpoints at the admin ports of this machine from successive models.
pub(super) struct AdminPortFilter {
    ports: Vec<u16>,
    /// The backends of the last model that had any, which have been logged.
    reported: Vec<Arc<Endpoints>>,
}

impl AdminPortFilter {
    pub(super) fn new(ports: Vec<u16>) -> AdminPortFilter {
        AdminPortFilter { ports, reported: Vec::new() }
    }

    pub(super) fn apply(&mut self, mut model: Arc<Model>) -> Arc<Model> {
        let over_tcp = model.endpoints.values().filter(|all| all.key.transport == Transport::Tcp);
        let affected: Vec<_> =
            over_tcp.filter(|all| all.endpoints.iter().any(|one| self.is_admin(one))).cloned().collect();
        for all in &affected {
            if !self.reported.contains(all) {
                tracing::warn!(backend = %all.key.origin, "an endpoint is the admin address, and gets no traffic");
            }
            let mut kept = Endpoints::clone(all);
            kept.endpoints.retain(|one| !self.is_admin(one));
            Arc::make_mut(&mut Arc::make_mut(&mut model).endpoints).insert(all.key.clone(), Arc::new(kept));
        }
        self.reported = affected;
        model
    }

    /// Envoy itself checks what other names resolve to, but only for HTTP.
    fn is_admin(&self, endpoint: &Endpoint) -> bool {
        match &endpoint.address {
            EndpointAddress::Socket(address) => {
                self.ports.contains(&address.port()) && is_own(address.ip().to_canonical())
            }
            EndpointAddress::Name { hostname, port } | EndpointAddress::AbsoluteName { hostname, port } => {
                self.ports.contains(port) && hostname.as_str().split('.').any(|label| label == "localhost")
            }
            EndpointAddress::Unix(_) => false,
        }
    }
}

/// Any error but the one for a foreign address leaves that unknown.
fn is_own(address: IpAddr) -> bool {
    address.is_loopback()
        || !UdpSocket::bind((address, 0))
            .is_err_and(|error| error.kind() == std::io::ErrorKind::AddrNotAvailable)
}
