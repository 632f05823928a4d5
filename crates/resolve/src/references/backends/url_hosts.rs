//! Backends that a policy names by URL, such as a JWKS server.
//!
//! No Kubernetes object stands for such a backend, so the key of its cluster has to say everything about it. Where other
//! keys have an object's kind, this key has the URL's scheme. Where they have the object's name, it has the host. Its
//! namespace is empty.

use std::net::SocketAddr;
use std::sync::Arc;

use portcullis_api::ingress::{BackendPort, is_host};
use portcullis_api::k8s_openapi::api::core::v1::Service;
use portcullis_api::k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use portcullis_model::{
    ClusterKey, EndpointAddress, EndpointsKey, Hostname, InheritedTls, Origin, TlsOptions, Transport, Trust,
    UpstreamName, UpstreamProtocol, UpstreamTls,
};
use url::{Host, Url};

pub(crate) const HTTP: &str = "HTTP";
pub(crate) const HTTPS: &str = "HTTPS";

/// The cluster of an `http` or `https` URL. `None` if its host or port cannot be connected to.
pub(crate) fn url_cluster(url: &str) -> Option<ClusterKey> {
    let url = Url::parse(url).ok()?;
    let host = match url.host()? {
        Host::Domain(name) => {
            let has_valid_characters =
                name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
            if !has_valid_characters || Hostname::new(name).is_none() {
                return None;
            }
            name.to_owned()
        }
        Host::Ipv4(address) => address.to_string(),
        Host::Ipv6(address) => address.to_string(),
    };

    let kind = if url.scheme() == "https" { HTTPS } else { HTTP };
    let origin = Origin { kind: kind.into(), namespace: Arc::default(), name: host.into() };
    let port = url.port_or_known_default().filter(|port| *port != 0)?;
    Some(ClusterKey::new(EndpointsKey { origin, port, transport: Transport::Tcp }, UpstreamProtocol::Http1))
}

/// The host and port that a Service of type ExternalName stands for, as if they came from an `http` URL. A port that is
/// given by number need not be listed in the Service.
///
/// `None` for any other Service, and if the host or the port is unusable.
pub(crate) fn external_name_endpoints(service: &Service, port: &BackendPort) -> Option<EndpointsKey> {
    if !super::services::is_external_name(service) {
        return None;
    }
    let spec = service.spec.as_ref()?;

    let service_port = spec.ports.iter().flatten().find(|service_port| match port {
        BackendPort::Number(number) => service_port.port == i32::from(*number),
        BackendPort::Name(name) => service_port.name.as_deref() == Some(name),
    });
    let port = match (service_port, port) {
        (Some(service_port), _) => match service_port.target_port {
            Some(IntOrString::Int(target_port)) => target_port,
            _ => service_port.port,
        },
        (None, BackendPort::Number(number)) => (*number).into(),
        (None, BackendPort::Name(_)) => return None,
    };

    let host = spec.external_name.as_deref()?.trim_end_matches('.');
    if !is_host(host) {
        return None;
    }
    Some(url_cluster(&format!("http://{host}:{port}"))?.endpoints)
}

/// The only endpoint of a URL's host.
pub(crate) fn address(EndpointsKey { origin, port, .. }: &EndpointsKey) -> Option<EndpointAddress> {
    match origin.name.parse() {
        Ok(address) => Some(EndpointAddress::Socket(SocketAddr::new(address, *port))),
        Err(_) => EndpointAddress::from_dns_name(&origin.name, *port),
    }
}

/// The TLS settings of the host of an `https` URL. `None` for any other origin.
pub(super) fn tls(origin: &Origin) -> Option<Arc<UpstreamTls>> {
    if &*origin.kind != HTTPS {
        return None;
    }
    let host = Hostname::new(&origin.name)?;
    Some(Arc::new(UpstreamTls {
        origin: origin.clone(),
        server_name: UpstreamName::Given(host),
        names: Vec::new(),
        trust: Trust::System,
        options: TlsOptions::default(),
        inherits: InheritedTls::default(),
        alpn: None,
        identity: None,
    }))
}
