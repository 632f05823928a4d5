//! The benchmark's Kubernetes objects.

use std::net::{Ipv4Addr, SocketAddrV4};

use kube::{
    api::DynamicObject,
    core::{ApiResource, GroupVersionKind},
};
use portcullis_testkit::CertAndKey;
use serde_json::{Value, json};

use crate::{Error, controller::CLASS};

/// The Gateway's name.
pub(super) const GATEWAY: &str = "bench";

/// The Gateway's namespace.
pub(super) const NAMESPACE: &str = "default";

/// The kinds that the benchmark creates.
#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    Gateway,
    HttpRoute,
    Service,
    EndpointSlice,
    Secret,
}

impl Kind {
    pub(super) fn resource(self) -> ApiResource {
        let (group, version, kind) = match self {
            Self::Gateway => ("gateway.networking.k8s.io", "v1", "Gateway"),
            Self::HttpRoute => ("gateway.networking.k8s.io", "v1", "HTTPRoute"),
            Self::Service => ("", "v1", "Service"),
            Self::EndpointSlice => ("discovery.k8s.io", "v1", "EndpointSlice"),
            Self::Secret => ("", "v1", "Secret"),
        };
        ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind))
    }

    /// Adds `apiVersion` and `kind` to an object.
    pub(super) fn object(self, mut object: Value) -> Result<DynamicObject, Error> {
        let resource = self.resource();
        if let Some(fields) = object.as_object_mut() {
            fields.insert("apiVersion".to_owned(), json!(resource.api_version));
            fields.insert("kind".to_owned(), json!(resource.kind));
        }
        serde_json::from_value(object).map_err(|error| Error::Measurement(error.to_string()))
    }
}

/// The name of a route, its Service and its EndpointSlice. [`host`] gives its hostname.
pub(super) fn name(number: usize) -> String {
    format!("route-{number}")
}

/// The hostname of the route with this name.
pub(super) fn host(name: &str) -> String {
    format!("{name}.example.test")
}

pub(super) fn gateway(class: &str) -> Value {
    json!({
        "metadata": {"name": GATEWAY},
        "spec": {"gatewayClassName": class, "listeners": [http_listener()]},
    })
}

/// The plaintext listener.
pub(super) fn http_listener() -> Value {
    json!({"name": "http", "port": 80, "protocol": "HTTP", "allowedRoutes": {"namespaces": {"from": "All"}}})
}

/// A Gateway that serves TLS with the certificate of a Secret.
pub(super) fn tls_gateway(name: &str, secret: &str) -> Value {
    let tls = json!({"certificateRefs": [{"name": secret}]});
    let listener = json!({"name": "https", "port": 443, "protocol": "HTTPS", "tls": tls});
    json!({"metadata": {"name": name}, "spec": {"gatewayClassName": CLASS, "listeners": [listener]}})
}

/// A Secret with a certificate.
pub(super) fn certificate(name: &str) -> Value {
    let made = CertAndKey::self_signed(&[&host(name)]);
    let data = json!({"tls.crt": made.certificate, "tls.key": made.key});
    json!({"metadata": {"name": name}, "type": "kubernetes.io/tls", "stringData": data})
}

/// A route to a Service.
pub(super) fn route(name: &str, service: &str) -> Value {
    route_with_rules(name, &rules(service))
}

pub(super) fn route_with_rules(name: &str, rules: &Value) -> Value {
    let parent = json!({"namespace": NAMESPACE, "name": GATEWAY});
    json!({
        "metadata": {"name": name},
        "spec": {"parentRefs": [parent], "hostnames": [host(name)], "rules": rules},
    })
}

/// A route's rules.
pub(super) fn rules(service: &str) -> Value {
    json!([{"backendRefs": [{"name": service, "port": 80}]}])
}

/// A Service without a selector. It is headless, because the API server is slow to allocate cluster IPs.
pub(super) fn service(name: &str) -> Value {
    service_with_ports(name, &json!([{"name": "http", "port": 80}]))
}

pub(super) fn service_with_ports(name: &str, ports: &Value) -> Value {
    json!({"metadata": {"name": name}, "spec": {"clusterIP": "None", "ports": ports}})
}

/// The endpoints of the Service of this name.
pub(super) fn endpoints(name: &str, backend: SocketAddrV4) -> Value {
    endpoints_with_ports(name, *backend.ip(), &ports(backend))
}

pub(super) fn endpoints_with_ports(name: &str, address: Ipv4Addr, ports: &Value) -> Value {
    json!({
        "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
        "addressType": "IPv4",
        "endpoints": [{"addresses": [address], "conditions": {"ready": true}}],
        "ports": ports,
    })
}

/// The ports of endpoints.
pub(super) fn ports(backend: SocketAddrV4) -> Value {
    json!([{"name": "http", "port": backend.port(), "protocol": "TCP"}])
}
