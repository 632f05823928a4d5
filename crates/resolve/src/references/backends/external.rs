//! Envoy Gateway's `Backend` resource (`gateway.envoyproxy.io`) as the target of a backendRef. It lists IP addresses, DNS
//! names or Unix sockets, or stands for a Service, or is a *dynamic resolver* that connects to whichever host is requested.

use portcullis_api::backend::{AppProtocol, Backend, BackendType};
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{EndpointAddress, Transport, UpstreamName, UpstreamProtocol};

use super::service_endpoints::is_address_allowed;
use super::{UnresolvedBackend, missing, protocols, services};
use crate::base::causes::{
    BACKEND_ADDRESS_BLOCKED, BACKEND_TLS_UNUSABLE, DYNAMIC_RESOLVER_MISUSED, UNSUPPORTED_BACKEND_PROTOCOL,
};
use crate::base::route_kinds::RouteProtocol;
use crate::base::view::View;
use crate::references::backend_addresses::address;
use crate::references::backend_tls::BackendTls;
use crate::references::service_ports::service_of;

/// The upstream protocol of a Backend, or why it cannot be used.
pub(super) fn resolve(
    view: &View<'_>,
    key: &ObjectKey,
    route_protocol: RouteProtocol,
) -> Result<UpstreamProtocol, UnresolvedBackend> {
    let name = format!("Backend {}/{}", key.namespace, key.name);
    let Some(backend) = view.backend(key) else {
        return Err(missing(view, key));
    };

    // A dynamic resolver connects to the host in the request or in the SNI, which other traffic does not have.
    let traffic_has_host = route_protocol.is_http() || route_protocol == RouteProtocol::Passthrough;
    if backend.spec.backend_type == BackendType::DynamicResolver && !traffic_has_host {
        return Err(UnresolvedBackend::new(
            &DYNAMIC_RESOLVER_MISUSED,
            format!(
                "{name} is a DynamicResolver, which must be the only backend of an HTTP, gRPC or TLS passthrough rule"
            ),
        ));
    }

    let tls = view.get(&BackendTls { backend: key.clone(), port: None });
    if route_protocol.allows_backend_tls()
        && let Some(Err(why)) = tls.as_ref()
    {
        return Err(UnresolvedBackend::unusable_tls(&BACKEND_TLS_UNUSABLE, why));
    }

    // A TCP or TLS route has no request. So the Backend needs a name of its own to verify its certificate against.
    if route_protocol.allows_backend_tls() && !route_protocol.is_http() {
        require_server_name(view, key)?;
    }

    if has_only_blocked_addresses(view, &backend) {
        let message = format!("{name} has only blocked addresses");
        return Err(UnresolvedBackend::new(&BACKEND_ADDRESS_BLOCKED, message));
    }

    // A Backend that stands for a Service has the protocol of the Service's port, unless it lists its own.
    let over_tls = tls.is_some();
    if let Some((service, port)) = service_of(key, &backend) {
        let (_, service_port) =
            services::service_port(view, &service, Some(port), route_protocol.transport())?;
        if backend.spec.app_protocols.is_empty() {
            let app_protocol = service_port.app_protocol.unwrap_or_default();
            let Some(protocol) = protocols::for_service_port(&app_protocol, route_protocol, over_tls) else {
                let message = format!(
                    "port {port} of {service} has appProtocol {app_protocol}, which this route cannot use"
                );
                return Err(UnresolvedBackend::new(&UNSUPPORTED_BACKEND_PROTOCOL, message));
            };
            return Ok(protocol);
        }
    }
    protocols::for_backend(&backend.spec.app_protocols, route_protocol, over_tls)
        .map_err(|protocol| unusable_protocol(&name, protocol, route_protocol))
}

/// The error for the Backend `name`, whose `protocol` a route cannot use.
fn unusable_protocol(name: &str, protocol: &AppProtocol, route_protocol: RouteProtocol) -> UnresolvedBackend {
    let lacks_tls = *protocol == AppProtocol::Wss && route_protocol == RouteProtocol::Http;
    let remedy = if lacks_tls {
        " without TLS: set spec.tls of the Backend, or attach a BackendTLSPolicy"
    } else {
        ""
    };
    let message = format!("{name} has appProtocol {protocol}, which this route cannot use{remedy}");
    UnresolvedBackend::new(&UNSUPPORTED_BACKEND_PROTOCOL, message)
}

/// For a Backend that stands for a Service, why no route can use that Service's port. `None` if it is usable over either
/// UDP or TCP, or if the Backend has no Service.
pub(crate) fn service_error(
    view: &View<'_>,
    key: &ObjectKey,
    backend: &Backend,
) -> Option<UnresolvedBackend> {
    let (service, port) = service_of(key, backend)?;
    if services::service_port(view, &service, Some(port), Transport::Udp).is_ok() {
        return None;
    }
    services::service_port(view, &service, Some(port), Transport::Tcp).err()
}

/// Fails if a Backend has no server name of its own, and verifies its certificate against the host of each request.
pub(super) fn require_server_name(view: &View<'_>, key: &ObjectKey) -> Result<(), UnresolvedBackend> {
    if key.kind != Kind::Backend {
        return Ok(());
    }
    let tls = view.get(&BackendTls { backend: key.clone(), port: None });
    if let Some(Ok(tls)) = tls.as_ref()
        && tls.server_name == UpstreamName::OfRequest
    {
        let message = format!("{key} has no server name to verify: set its spec.tls.sni");
        return Err(UnresolvedBackend::unusable_tls(&BACKEND_TLS_UNUSABLE, &message));
    }
    Ok(())
}

/// Whether an object is a Backend that connects to whichever host each request names.
pub(crate) fn is_dynamic_resolver(view: &View<'_>, key: &ObjectKey) -> bool {
    key.kind == Kind::Backend
        && view.backend(key).is_some_and(|backend| backend.spec.backend_type == BackendType::DynamicResolver)
}

/// Whether a Backend has addresses, and all of them are blocked. In a cluster, backends are by default not allowed at
/// loopback or link-local addresses, or on Unix sockets.
pub(crate) fn has_only_blocked_addresses(view: &View<'_>, backend: &Backend) -> bool {
    let mut addresses = backend.spec.endpoints.iter().filter_map(address).peekable();
    addresses.peek().is_some() && addresses.all(|address| !is_address_allowed(view, &address))
}

/// Describes a blocked address, as the rest of a sentence that begins "backends are not allowed".
pub(crate) fn describe_address(address: &EndpointAddress) -> String {
    match address {
        EndpointAddress::Socket(address) => format!("at {address}: it is a loopback or link-local address"),
        EndpointAddress::Name { .. } | EndpointAddress::AbsoluteName { .. } => format!("at {address}"),
        EndpointAddress::Unix(path) => format!("on the Unix socket {path}"),
    }
}
