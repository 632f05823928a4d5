//! Builds the Kubernetes objects for the instruction-count scenarios. Numbers are zero-padded, so that names cost
//! the same however many objects there are.

use portcullis_api::{Object, admit};
use portcullis_testkit::CertAndKey;
use serde_json::{Value, json};

use crate::Outcome;

/// What distinguishes the routes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Layout {
    /// Their paths; they have one host and one Service.
    Paths,
    /// Their hosts; each has a Service of its own.
    Hosts,
    /// The ListenerSets that they attach to; they have one Service.
    Sets,
}

impl Layout {
    pub(crate) fn host(self, number: usize) -> String {
        format!("h{:05}.example.com", if self == Layout::Paths { 0 } else { number })
    }
}

pub(crate) fn path(number: usize) -> String {
    format!("/api/v1/service{number:05}")
}

pub(crate) fn name(number: usize) -> String {
    format!("app-{number:05}")
}

pub(crate) fn admitted(object: Value) -> Outcome<Object> {
    let admission = admit(object);
    admission.object.ok_or_else(|| format!("{:?}", admission.diagnostics).into())
}

/// An object of the Gateway API.
pub(crate) fn object(kind: &str, name: &str, generation: usize, spec: &Value) -> Outcome<Object> {
    let metadata = json!({"name": name, "generation": generation});
    admitted(
        json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec}),
    )
}

/// A Gateway with an HTTP listener on `port`, and its GatewayClass.
pub(crate) fn gateway(port: u16) -> Outcome<[Object; 2]> {
    let class = json!({"controllerName": portcullis_resolve::NATIVE_CONTROLLER});
    let gateway = json!({
        "gatewayClassName": "portcullis",
        "addresses": [{"value": "127.0.0.1"}],
        "allowedListeners": {"namespaces": {"from": "Same"}},
        "listeners": [{"name": "web", "port": port, "protocol": "HTTP"}],
    });
    Ok([object("GatewayClass", "portcullis", 1, &class)?, object("Gateway", "gw", 1, &gateway)?])
}

/// A route. Each generation sets a different header value.
pub(crate) fn route(layout: Layout, number: usize, generation: usize) -> Outcome<Object> {
    let set = json!({"set": [{"name": "x-version", "value": format!("{generation:05}")}]});
    let rule = json!({
        "matches": [{"path": {"value": path(number)}}],
        "filters": [{"type": "RequestHeaderModifier", "requestHeaderModifier": set}],
        "backendRefs": [{"name": name(if layout == Layout::Hosts { number } else { 0 }), "port": 80}],
    });
    let spec = match layout {
        Layout::Sets => {
            json!({"parentRefs": [{"kind": "ListenerSet", "name": name(number)}], "rules": [rule]})
        }
        _ => json!({"parentRefs": [{"name": "gw"}], "hostnames": [layout.host(number)], "rules": [rule]}),
    };
    object("HTTPRoute", &name(number), generation, &spec)
}

/// The BackendTrafficPolicy of a route. Each generation changes a filter of its rule and a setting of its cluster.
pub(crate) fn policy(number: usize, generation: usize) -> Outcome<Object> {
    let limit = 10_000 + generation;
    admitted(json!({
        "apiVersion": "gateway.envoyproxy.io/v1alpha1", "kind": "BackendTrafficPolicy",
        "metadata": {"name": name(number), "generation": generation},
        "spec": {
            "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": name(number)}],
            "rateLimit": {"local": {"rules": [{"limit": {"requests": limit, "unit": "Second"}}]}},
            "circuitBreaker": {"maxParallelRequests": limit},
        },
    }))
}

/// An Ingress for all paths of a host, and its class.
pub(crate) fn ingress(host: &str) -> Outcome<[Object; 2]> {
    let object = |kind: &str, spec: Value| {
        admitted(
            json!({"apiVersion": "networking.k8s.io/v1", "kind": kind, "metadata": {"name": "web"}, "spec": spec}),
        )
    };
    let parameters = json!({"apiGroup": "gateway.networking.k8s.io", "kind": "Gateway", "name": "gw"});
    let backend = json!({"service": {"name": name(0), "port": {"number": 80}}});
    let paths = json!([{"path": "/", "pathType": "Prefix", "backend": backend}]);
    Ok([
        object(
            "IngressClass",
            json!({"controller": portcullis_api::ingress::CONTROLLER, "parameters": parameters}),
        )?,
        object(
            "Ingress",
            json!({"ingressClassName": "web", "rules": [{"host": host, "http": {"paths": paths}}]}),
        )?,
    ])
}

pub(crate) fn service(number: usize) -> Outcome<Object> {
    let spec = json!({"ports": [{"name": "http", "port": 80}]});
    admitted(json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name(number)}, "spec": spec}))
}

/// The one endpoint of a Service.
pub(crate) fn slice(number: usize, port: usize) -> Outcome<Object> {
    admitted(json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": {"name": name(number), "labels": {"kubernetes.io/service-name": name(number)}},
        "addressType": "IPv4",
        "ports": [{"name": "http", "port": port}],
        "endpoints": [{"addresses": ["127.0.0.1"]}],
    }))
}

/// An HTTPS ListenerSet. Each generation has a different hostname.
pub(crate) fn set(port: u16, number: usize, generation: usize) -> Outcome<Object> {
    let listener = json!({
        "name": "web", "port": port, "protocol": "HTTPS",
        "hostname": format!("v{generation:05}.{}", Layout::Sets.host(number)),
        "tls": {"certificateRefs": [{"name": name(number)}]},
    });
    object(
        "ListenerSet",
        &name(number),
        generation,
        &json!({"parentRef": {"name": "gw"}, "listeners": [listener]}),
    )
}

/// The certificate of a ListenerSet.
pub(crate) fn secret(number: usize) -> Outcome<Object> {
    let CertAndKey { certificate, key, .. } =
        CertAndKey::self_signed(&[&format!("*.{}", Layout::Sets.host(number))]);
    admitted(json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name(number)}, "type": "kubernetes.io/tls",
        "stringData": {"tls.crt": certificate, "tls.key": key},
    }))
}
