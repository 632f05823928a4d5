//! Resource names that Envoy and native proxies have in common.

use std::net::SocketAddr;
use std::sync::Arc;

use portcullis_model::{BindAddress, EndpointsKey, ListenerId, Origin, Transport};

/// The first segment of the paths at which the server serves the code of Wasm and dynamic modules. The second segment
/// is a module's digest.
pub const MODULE_SERVICE: &str = "portcullis.v1.Modules";

/// The name of the resource for a bound address.
#[must_use]
pub fn listener(address: &BindAddress) -> Arc<str> {
    format!("{}/{}", SocketAddr::new(address.ip, address.port), address.transport).into()
}

/// The inverse of [`listener`].
#[must_use]
pub fn address_of(name: &str) -> Option<BindAddress> {
    let (address, transport) = name.rsplit_once('/')?;
    let address: SocketAddr = address.parse().ok()?;
    let transport =
        [Transport::Tcp, Transport::Udp].into_iter().find(|candidate| candidate.to_string() == transport)?;
    Some(BindAddress { ip: address.ip(), port: address.port(), transport })
}

/// A listener's name, including its Gateway if it belongs to a ListenerSet.
#[must_use]
pub fn listener_id(id: &ListenerId) -> String {
    if id.gateway == id.owner { id.to_string() } else { format!("{}/{id}", id.gateway) }
}

/// The name of a backend's endpoints.
#[must_use]
pub fn endpoints(key: &EndpointsKey) -> Arc<str> {
    key.to_string().into()
}

/// The name of a certificate's secret.
#[must_use]
pub fn certificate(origin: &Origin) -> Arc<str> {
    format!("certificate:{origin}").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_name_parses_back_to_its_address() {
        for (text, transport) in [("10.0.0.1:80", Transport::Tcp), ("[::1]:53", Transport::Udp)] {
            let address: SocketAddr = text.parse().unwrap();
            let address = BindAddress { ip: address.ip(), port: address.port(), transport };
            assert_eq!(address_of(&listener(&address)), Some(address));
        }
        assert_eq!(address_of("10.0.0.1:80"), None);
        assert_eq!(address_of("other"), None);
    }
}
