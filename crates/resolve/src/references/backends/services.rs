//! Services as backends.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::ingress::BackendPort;
use portcullis_api::k8s_openapi::api::core::v1::{Service, ServicePort};
use portcullis_api::k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use portcullis_model::{Transport, UpstreamProtocol};

use super::service_endpoints::HasFqdnSlice;
use super::{UnresolvedBackend, protocols};
use crate::base::causes::{
    BACKEND_NOT_FOUND, BACKEND_TLS_UNUSABLE, SLICE_FQDN_BLOCKED, UNSUPPORTED_BACKEND_PROTOCOL,
    UNSUPPORTED_BACKEND_TYPE,
};
use crate::base::route_kinds::RouteProtocol;
use crate::base::unwatched::absence;
use crate::base::view::View;
use crate::references::backend_tls::BackendTls;
use crate::references::service_ports::{TCP, find_port, protocol_of, uses_transport};

/// The referenced Service port and its upstream protocol, or why it cannot be used.
pub(super) fn resolve(
    view: &View<'_>,
    key: &ObjectKey,
    port: Option<u16>,
    route_protocol: RouteProtocol,
) -> Result<(u16, UpstreamProtocol), UnresolvedBackend> {
    let name = format!("Service {}/{}", key.namespace, key.name);
    let (number, port) = service_port(view, key, port, route_protocol.transport())?;
    if !route_protocol.is_http() && has_unchecked_names(view, key) {
        let message = format!(
            "{name} has an EndpointSlice of type FQDN, whose addresses the engine cannot check for this route"
        );
        return Err(UnresolvedBackend::new(&SLICE_FQDN_BLOCKED, message));
    }

    let port_name = port.name.as_deref().unwrap_or_default();
    let tls = view.get(&BackendTls { backend: key.clone(), port: Some(port_name.into()) });
    let app_protocol = port.app_protocol.as_deref().unwrap_or_default();
    let Some(protocol) = protocols::for_service_port(app_protocol, route_protocol, tls.is_some()) else {
        let message =
            format!("port {number} of {name} has appProtocol {app_protocol}, which this route cannot use");
        return Err(UnresolvedBackend::new(&UNSUPPORTED_BACKEND_PROTOCOL, message));
    };

    match tls.as_ref() {
        Some(Err(why)) if route_protocol.allows_backend_tls() => {
            Err(UnresolvedBackend::unusable_tls(&BACKEND_TLS_UNUSABLE, why))
        }
        _ => Ok((number, protocol)),
    }
}

/// The referenced port of a Service with its number, if it exists and has this transport.
pub(super) fn service_port(
    view: &View<'_>,
    key: &ObjectKey,
    port: Option<u16>,
    transport: Transport,
) -> Result<(u16, ServicePort), UnresolvedBackend> {
    let name = format!("Service {}/{}", key.namespace, key.name);
    let service = usable_service(view, key, &name)?;

    let Some(number) = port else {
        return Err(UnresolvedBackend::new(
            &BACKEND_NOT_FOUND,
            format!("the reference to {name} has no port"),
        ));
    };

    let Some(port) = find_port(&service, number, transport) else {
        let expected = protocol_of(transport);
        return Err(UnresolvedBackend::new(
            &BACKEND_NOT_FOUND,
            format!("{name} has no {expected} port {number}"),
        ));
    };

    if !uses_transport(port.protocol.as_deref(), transport) {
        let protocol = port.protocol.as_deref().unwrap_or(TCP);
        return Err(UnresolvedBackend::new(
            &UNSUPPORTED_BACKEND_PROTOCOL,
            format!("port {number} of {name} is {protocol}"),
        ));
    }
    Ok((number, port.clone()))
}

/// The number of the Service port that an Ingress names. As in ingress-nginx, the Ingress may also name the port by its
/// `targetPort`, and the port's `appProtocol` is ignored.
pub(crate) fn ingress_port(
    view: &View<'_>,
    key: &ObjectKey,
    port: &BackendPort,
) -> Result<u16, UnresolvedBackend> {
    let name = format!("Service {}/{}", key.namespace, key.name);
    let service = usable_service(view, key, &name)?;

    if let Some(service_port) = find_ingress_port(&service, port)
        && let Ok(number) = u16::try_from(service_port.port)
    {
        let port_name = service_port.name.as_deref().unwrap_or_default().into();
        return match view.get(&BackendTls { backend: key.clone(), port: Some(port_name) }).as_ref() {
            Some(Err(why)) => Err(UnresolvedBackend::unusable_tls(&BACKEND_TLS_UNUSABLE, why)),
            _ => Ok(number),
        };
    }

    let message = match port {
        BackendPort::Number(number) => format!("{name} has no TCP port {number}"),
        BackendPort::Name(port_name) => format!("{name} has no TCP port {port_name:?}"),
    };
    Err(UnresolvedBackend::new(&BACKEND_NOT_FOUND, message))
}

/// The TCP port of a Service that has this number or name, or else the one that has it as its `targetPort`.
fn find_ingress_port<'s>(service: &'s Service, wanted: &BackendPort) -> Option<&'s ServicePort> {
    let ports = service.spec.as_ref()?.ports.as_ref()?;
    let mut tcp_ports = ports.iter().filter(|port| uses_transport(port.protocol.as_deref(), Transport::Tcp));
    let by_port = tcp_ports.clone().find(|port| match wanted {
        BackendPort::Number(number) => port.port == i32::from(*number),
        BackendPort::Name(name) => port.name.as_deref() == Some(name),
    });
    if by_port.is_some() {
        return by_port;
    }

    tcp_ports.find(|port| match (&port.target_port, wanted) {
        (Some(IntOrString::Int(target)), BackendPort::Number(number)) => *target == i32::from(*number),
        (Some(IntOrString::String(target)), BackendPort::Name(name)) => **target == **name,
        _ => false,
    })
}

/// A Service, unless it is missing or of type ExternalName. `name` is what messages call it.
fn usable_service(view: &View<'_>, key: &ObjectKey, name: &str) -> Result<Arc<Service>, UnresolvedBackend> {
    let Some(service) = view.service(key) else {
        return Err(UnresolvedBackend::new(&BACKEND_NOT_FOUND, format!("{name} {}", absence(view, key))));
    };
    if is_external_name(&service) {
        let message = format!("{name} is of type ExternalName, which is not supported");
        return Err(UnresolvedBackend::new(&UNSUPPORTED_BACKEND_TYPE, message));
    }
    Ok(service)
}

/// Whether an L4 route to the Service could reach a blocked address through a DNS name.
fn has_unchecked_names(view: &View<'_>, service: &ObjectKey) -> bool {
    names_may_reach_blocked_addresses(view) && *view.get(&HasFqdnSlice { service: service.clone() })
}

/// Whether a DNS name could let a TCP, TLS or UDP route reach a blocked address. It could if `Engine::upstreams` blocks any
/// address, such as loopback, and the engine does not check what names resolve to for those routes.
pub(crate) fn names_may_reach_blocked_addresses(view: &View<'_>) -> bool {
    let engine = view.engine();
    !engine.capabilities.checks_l4_addresses && !engine.upstreams.admits_every_address()
}

pub(super) fn is_external_name(service: &Service) -> bool {
    service.spec.as_ref().and_then(|spec| spec.type_.as_deref()) == Some("ExternalName")
}
