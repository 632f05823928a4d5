//! Finds the port of a Service that a reference means.

use portcullis_api::backend::Backend;
use portcullis_api::k8s_openapi::api::core::v1::{Service, ServicePort};
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::Transport;

/// Returns the Service and the port that a Backend of type `KubernetesService` stands for, or `None` for other types.
pub(super) fn service_of(key: &ObjectKey, backend: &Backend) -> Option<(ObjectKey, u16)> {
    let service = backend.spec.kubernetes_service.as_ref()?;
    Some((ObjectKey::new(Kind::Service, &key.namespace, service.name.shared()), service.port.get()))
}

/// The default `protocol` of a Service port.
pub(super) const TCP: &str = "TCP";

pub(super) fn protocol_of(transport: Transport) -> &'static str {
    match transport {
        Transport::Tcp => TCP,
        Transport::Udp => "UDP",
    }
}

/// Whether the `protocol` of a port is this transport.
pub(super) fn uses_transport(protocol: Option<&str>, transport: Transport) -> bool {
    protocol.unwrap_or(TCP) == protocol_of(transport)
}

/// Finds the Service's port with this number. A Service can list one number twice, for TCP and for UDP, so the port
/// that uses `transport` is preferred. If none does, the result is a port with another transport, which lets a caller
/// report the mismatch.
pub(super) fn find_port(service: &Service, number: u16, transport: Transport) -> Option<&ServicePort> {
    let ports = service.spec.as_ref().and_then(|spec| spec.ports.as_deref()).unwrap_or_default();
    let with_number = || ports.iter().filter(|port| port.port == i32::from(number));
    let with_transport = with_number().find(|port| uses_transport(port.protocol.as_deref(), transport));
    with_transport.or_else(|| with_number().next())
}
