//! `Backend` objects of gateway.envoyproxy.io.

use portcullis_api::backend::{AppProtocol, Backend, BackendType};
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{EndpointAddress, UpstreamProtocol};

use super::endpoints::{address, is_address_allowed};
use super::{RouteProtocol, UnresolvedBackend, protocols};
use crate::backend_tls::{BackendTls, InlineTlsOf};
use crate::causes::{
    BACKEND_ADDRESS_BLOCKED, BACKEND_ENDPOINT_IGNORED, BACKEND_FALLBACK_NO_EFFECT, BACKEND_LOOPBACK,
    BACKEND_NOT_FOUND, BACKEND_TLS_UNUSABLE, BACKEND_WSS_NO_EFFECT, UNSUPPORTED_BACKEND_PROTOCOL,
    UNSUPPORTED_BACKEND_TYPE,
};
use crate::finding::Finding;
use crate::outcome::Outcome;
use crate::view::View;

/// The upstream protocol of a Backend, or why it cannot be used.
pub(super) fn resolve(
    view: &View<'_>,
    key: &ObjectKey,
    route_protocol: RouteProtocol,
) -> Result<UpstreamProtocol, UnresolvedBackend> {
    let name = format!("Backend {}/{}", key.namespace, key.name);
    let Some(backend) = view.backend(key) else {
        return Err(UnresolvedBackend::new(&BACKEND_NOT_FOUND, format!("{name} does not exist")));
    };
    if backend.spec.backend_type != BackendType::Endpoints {
        let message = format!("{name} is of type {}, which is not supported", backend.spec.backend_type);
        return Err(UnresolvedBackend::new(&UNSUPPORTED_BACKEND_TYPE, message));
    }
    let tls = view.get(&BackendTls { backend: key.clone(), port: None });
    if route_protocol.allows_backend_tls()
        && let Some(Err(why)) = tls.as_ref()
    {
        return Err(UnresolvedBackend::unusable_tls(&BACKEND_TLS_UNUSABLE, why));
    }
    let mut addresses = backend.spec.endpoints.iter().filter_map(address).peekable();
    if addresses.peek().is_some() && addresses.all(|address| !is_address_allowed(view, &address)) {
        let message = format!("{name} has only blocked addresses");
        return Err(UnresolvedBackend::new(&BACKEND_ADDRESS_BLOCKED, message));
    }
    protocols::for_backend(&backend.spec.app_protocols, route_protocol, tls.is_some()).map_err(|protocol| {
        let lacks_tls = *protocol == AppProtocol::Wss && route_protocol == RouteProtocol::Http;
        let remedy = if lacks_tls {
            " without TLS: set spec.tls of the Backend, or attach a BackendTLSPolicy"
        } else {
            ""
        };
        let message = format!("{name} has appProtocol {protocol}, which this route cannot use{remedy}");
        UnresolvedBackend::new(&UNSUPPORTED_BACKEND_PROTOCOL, message)
    })
}

/// The diagnostics of a Backend. We write no status: in a cluster it belongs to another controller.
pub(crate) fn backend_outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let Some(backend) = view.backend(key) else { return Outcome::default() };
    let mut findings = Vec::new();
    let spec = FieldPath::of("spec");
    if backend.spec.fallback == Some(true) {
        findings.push(Finding::from_cause(&BACKEND_FALLBACK_NO_EFFECT, spec.field("fallback")));
    }
    findings.extend(endpoint_findings(view, &backend, &spec.field("endpoints")));
    if backend.spec.app_protocols.contains(&AppProtocol::Wss)
        && backend.spec.app_protocols.iter().any(|protocol| *protocol != AppProtocol::Wss)
        && view.get(&BackendTls { backend: key.clone(), port: None }).is_none()
    {
        findings.push(Finding::from_cause(&BACKEND_WSS_NO_EFFECT, spec.field("appProtocols")));
    }
    let inline_tls = view.get(&InlineTlsOf { backend: key.clone() });
    findings.extend(inline_tls.iter().flat_map(|inline_tls| inline_tls.findings.iter().cloned()));
    Outcome::new(key, None, &findings)
}

fn endpoint_findings(view: &View<'_>, backend: &Backend, path: &FieldPath) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (index, endpoint) in backend.spec.endpoints.iter().enumerate() {
        match address(endpoint) {
            Some(address) if !is_address_allowed(view, &address) => {
                let message = format!("backends are not allowed {}", describe_address(&address));
                findings.push(Finding::new(&BACKEND_ADDRESS_BLOCKED, path.index(index), message));
            }
            Some(EndpointAddress::Socket(socket)) if socket.ip().is_loopback() => {
                let message = format!("{socket} is a loopback address");
                findings.push(Finding::new(&BACKEND_LOOPBACK, path.index(index), message));
            }
            Some(_) => {}
            None => findings.push(Finding::from_cause(&BACKEND_ENDPOINT_IGNORED, path.index(index))),
        }
    }
    findings
}

fn describe_address(address: &EndpointAddress) -> String {
    match address {
        EndpointAddress::Socket(address) => format!("at {address}: it is a loopback or link-local address"),
        EndpointAddress::Name { .. } | EndpointAddress::AbsoluteName { .. } => format!("at {address}"),
        EndpointAddress::Unix(path) => format!("on the Unix socket {path}"),
    }
}
