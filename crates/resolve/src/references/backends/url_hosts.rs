//! Backends that a policy names by URL, such as a JWKS server.
//!
//! They have no object, so their key says everything about them: its pseudo-kind is the URL's scheme, and its name is
//! the host.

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
            let is_name = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
            Hostname::new(name).filter(|_| is_name).map(|_| name.to_owned())?
        }
        Host::Ipv4(address) => address.to_string(),
        Host::Ipv6(address) => address.to_string(),
    };
    let kind = if url.scheme() == "https" { HTTPS } else { HTTP };
    let origin = Origin { kind: kind.into(), namespace: Arc::default(), name: host.into() };
    let port = url.port_or_known_default().filter(|port| *port != 0)?;
    Some(ClusterKey::new(EndpointsKey { origin, port, transport: Transport::Tcp }, UpstreamProtocol::Http1))
}

/// The host that a Service of type ExternalName stands for. A port number need not be listed in it.
pub(crate) fn external_name_endpoints(service: &Service, port: &BackendPort) -> Option<EndpointsKey> {
    let spec = service.spec.as_ref().filter(|_| super::services::is_external_name(service))?;
    let listed = spec.ports.iter().flatten().find(|listed| match port {
        BackendPort::Number(number) => listed.port == i32::from(*number),
        BackendPort::Name(name) => listed.name.as_deref() == Some(name),
    });
    let port = match (listed.map(|listed| (&listed.target_port, listed.port)), port) {
        (Some((&Some(IntOrString::Int(number)), _) | (_, number)), _) => number,
        (None, BackendPort::Number(number)) => (*number).into(),
        (None, BackendPort::Name(_)) => return None,
    };
    let host = spec.external_name.as_deref()?.trim_end_matches('.');
    Some(url_cluster(&format!("http://{host}:{port}")).filter(|_| is_host(host))?.endpoints)
}

/// The only endpoint of such a backend.
pub(crate) fn address(EndpointsKey { origin, port, .. }: &EndpointsKey) -> Option<EndpointAddress> {
    match origin.name.parse() {
        Ok(address) => Some(EndpointAddress::Socket(SocketAddr::new(address, *port))),
        Err(_) => EndpointAddress::from_dns_name(&origin.name, *port),
    }
}

/// The TLS settings of the host of an `https` URL. `None` for any other origin.
pub(super) fn tls(origin: &Origin) -> Option<Arc<UpstreamTls>> {
    let host = Hostname::new(&origin.name).filter(|_| &*origin.kind == HTTPS)?;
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
