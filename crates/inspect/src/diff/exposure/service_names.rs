//! Works out which Kubernetes Services a backend leads to.
//!
//! A route can refer to a Service directly, or through a Backend object whose endpoint is the Service's DNS name.
//! `diff` must see both as the same application, to notice when one of the two references is less protected.

use portcullis_api::k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_model::{EndpointAddress, Origin};

use crate::diff::Configuration;
use crate::diff::renames::Reference;
use crate::origin::origin;

/// A Service, and one of its ports.
pub(super) type ServicePort = (Origin, u16);

/// The backend itself if it is a Service. Otherwise, the Services whose DNS names are among the backend's endpoints.
pub(super) fn services_of(backend: Reference<'_>, configuration: &Configuration) -> Vec<ServicePort> {
    if *backend.object.kind == *Kind::Service.as_str() {
        return backend.port.map(|port| (backend.object.clone(), port)).into_iter().collect();
    }

    let mut services = Vec::new();
    for endpoint in configuration.compared_endpoints(backend.object, backend.port).unwrap_or_default() {
        let (EndpointAddress::Name { hostname, port } | EndpointAddress::AbsoluteName { hostname, port }) =
            &endpoint.address
        else {
            continue;
        };
        let Some(service) = service_named(hostname.as_str()) else { continue };

        // The endpoint's port may be the Service's own port or, for a headless Service, the port of its pods.
        let ports = ports_with_target(&service, *port, configuration).into_iter().chain([*port]);
        services.extend(ports.map(|port| (service.clone(), port)));
    }
    services
}

/// The Service that a DNS name stands for: `NAME.NAMESPACE`, or `NAME.NAMESPACE.svc` with any cluster domain. The name
/// of a headless Service's pod has one more label in front.
fn service_named(hostname: &str) -> Option<Origin> {
    let labels: Vec<&str> = hostname.split('.').collect();
    let ([name, namespace] | [name, namespace, "svc", ..] | [_, name, namespace, "svc", ..]) = labels[..]
    else {
        return None;
    };
    Some(origin(&ObjectKey::new(Kind::Service, namespace, name)))
}

/// The ports of a headless Service that lead to the pod port `target`. Empty for any other Service.
///
/// The name of a headless Service resolves to its pods, so a client uses their port instead of the Service's.
fn ports_with_target(service: &Origin, target: u16, configuration: &Configuration) -> Vec<u16> {
    let Some(Object::Service(service)) = configuration.defined(service) else { return Vec::new() };
    let Some(spec) = &service.spec else { return Vec::new() };
    let is_headless = spec.cluster_ip.as_deref() == Some("None");
    if !is_headless {
        return Vec::new();
    }

    let matching_ports = spec.ports.iter().flatten().filter(|port| match &port.target_port {
        Some(IntOrString::Int(number)) => *number == i32::from(target),
        // Only the pods know the number of a named port, so it may be the target.
        Some(IntOrString::String(_)) => true,
        None => false,
    });
    matching_ports.filter_map(|port| u16::try_from(port.port).ok()).collect()
}
