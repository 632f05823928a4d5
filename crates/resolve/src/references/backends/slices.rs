//! Diagnostics for EndpointSlices. They have no status, so only `check` and the log show these.

use std::net::IpAddr;
use std::sync::Arc;

use portcullis_api::k8s_openapi::api::core::v1::{Service, ServicePort};
use portcullis_api::k8s_openapi::api::discovery::v1::{EndpointPort, EndpointSlice};
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::UpstreamScope;
use portcullis_store::SERVICE_NAME;

use crate::base::causes::{BACKEND_ADDRESS_BLOCKED, SLICE_APP_PROTOCOL_NO_EFFECT, SLICE_PORT_UNMATCHED};
use crate::base::engine::Source;
use crate::base::finding::Finding;
use crate::base::outcome::Outcome;
use crate::base::view::View;
use crate::references::service_ports::TCP;

/// Reports endpoints at blocked addresses, and fields that have no effect.
pub(crate) fn slice_outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let Some(slice) = view.endpoint_slice(key) else { return Outcome::default() };
    let mut findings = blocked_address_findings(&view.engine().upstreams, &slice);
    if slice.ports.iter().flatten().any(|port| port.app_protocol.is_some()) {
        findings.extend(app_protocol_findings(view, key, &slice));
    }

    // Check the ports only for objects from files. In a cluster, Kubernetes writes the slices, and they differ from their
    // Service only briefly, during an update.
    if view.engine().source == Source::Files
        && let Some(service) = service_of(view, key, &slice)
    {
        findings.extend(unmatched_port(&service, &slice));
    }
    Outcome::new(key, None, &findings)
}

/// Reports the IP addresses of a slice at which backends are not allowed.
fn blocked_address_findings(scope: &UpstreamScope, slice: &EndpointSlice) -> Vec<Finding> {
    let mut findings = Vec::new();
    if *scope == UpstreamScope::Anywhere {
        return findings;
    }

    for (index, endpoint) in slice.endpoints.iter().flatten().enumerate() {
        let addresses = endpoint.addresses.iter().filter_map(|address| address.parse::<IpAddr>().ok());
        for address in addresses.filter(|address| !scope.admits(*address)) {
            let path = FieldPath::of("endpoints").index(index);
            let message =
                format!("backends are not allowed at {address}: it is a loopback or link-local address");
            findings.push(Finding::new(&BACKEND_ADDRESS_BLOCKED, path, message));
        }
    }
    findings
}

/// Reports ports whose `appProtocol` differs from the Service's. The Service's value wins: routes refer to the
/// Service, and a route's protocol must not depend on which endpoints exist.
fn app_protocol_findings(view: &View<'_>, key: &ObjectKey, slice: &EndpointSlice) -> Vec<Finding> {
    let Some(service) = service_of(view, key, slice) else { return Vec::new() };
    let mut findings = Vec::new();
    for (index, port) in slice.ports.iter().flatten().enumerate() {
        let Some(slice_protocol) = port.app_protocol.as_deref() else { continue };
        let Some(service_port) = matching_service_port(&service, port) else { continue };
        let service_protocol = service_port.app_protocol.as_deref().unwrap_or_default();
        if slice_protocol.eq_ignore_ascii_case(service_protocol) {
            continue;
        }

        let path = FieldPath::of("ports").index(index).field("appProtocol");
        let shown =
            if service_protocol.is_empty() { "none".to_owned() } else { format!("{service_protocol:?}") };
        let message = format!(
            "appProtocol is {slice_protocol:?} here and {shown} on the Service's port, which takes precedence"
        );
        findings.push(Finding::new(&SLICE_APP_PROTOCOL_NO_EFFECT, path, message));
    }
    findings
}

/// The Service that a slice's label names, if it exists.
fn service_of(view: &View<'_>, key: &ObjectKey, slice: &EndpointSlice) -> Option<Arc<Service>> {
    let name = slice.metadata.labels.as_ref()?.get(SERVICE_NAME)?;
    view.service(&ObjectKey::new(Kind::Service, &key.namespace, name.as_str()))
}

/// Reports a likely mismatch of port names: the first slice port that matches no Service port, provided that some Service
/// port has no match either. An extra port in the slice alone is harmless.
fn unmatched_port(service: &Service, slice: &EndpointSlice) -> Option<Finding> {
    let slice_ports = slice.ports.as_deref()?;
    let (index, port) =
        slice_ports.iter().enumerate().find(|(_, port)| matching_service_port(service, port).is_none())?;

    let matched: Vec<&ServicePort> =
        slice_ports.iter().filter_map(|port| matching_service_port(service, port)).collect();
    let service_ports = service.spec.as_ref()?.ports.as_deref()?;
    let unmatched = service_ports.iter().find(|service_port| !matched.contains(service_port))?;

    let message = format!(
        "ports are matched by name and protocol, and these differ: {} here, {} at the Service",
        describe_port(port.name.as_deref(), port.protocol.as_deref()),
        describe_port(unmatched.name.as_deref(), unmatched.protocol.as_deref()),
    );
    Some(Finding::new(&SLICE_PORT_UNMATCHED, FieldPath::of("ports").index(index), message))
}

/// How a message names a port.
fn describe_port(name: Option<&str>, protocol: Option<&str>) -> String {
    let protocol = protocol.unwrap_or(TCP);
    match name.unwrap_or_default() {
        "" => format!("no name ({protocol})"),
        name => format!("{name:?} ({protocol})"),
    }
}

/// The Service port with the same name and protocol as a slice's port.
fn matching_service_port<'s>(service: &'s Service, port: &EndpointPort) -> Option<&'s ServicePort> {
    let mut ports = service.spec.as_ref()?.ports.iter().flatten();
    let name = port.name.as_deref().unwrap_or_default();
    let transport = port.protocol.as_deref().unwrap_or(TCP);
    ports.find(|service_port| {
        service_port.name.as_deref().unwrap_or_default() == name
            && service_port.protocol.as_deref().unwrap_or(TCP) == transport
    })
}
