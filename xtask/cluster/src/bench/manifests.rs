//! Renders a site (a benchmark's proxy-independent configuration) as manifests for Portcullis.

mod policies;
mod routes;
pub(super) mod tenants;

pub(super) use routes::{changing, transient};

use std::net::Ipv4Addr;

use super::certificate;
use super::site::{HOST, Key, Protocol, Routes, Site, each, host};

/// All manifests of a site that listens on `port` and forwards to the port `backend`.
pub(super) fn render(site: &Site, port: u16, backend: u16) -> String {
    let gateway = format!(
        "gatewayClassName: bench, allowedListeners: {{namespaces: {{from: Same}}}}, \
         listeners: [{{name: bench, port: {port}, allowedRoutes: {{namespaces: {{from: All}}}}, protocol: {}}}]",
        protocol(site)
    );
    let mut text = object("GatewayClass", "bench", "controllerName: portcullis.dev/gateway-controller");
    text += &object("Gateway", "bench", &gateway);
    let address = |n| Ipv4Addr::from_bits(site.backend_ip.to_bits() + n as u32);
    let endpoints =
        each(site.endpoints(), |n| format!("{{ip: {{address: {}, port: {backend}}}}},", address(n)));
    text += &envoy_gateway_object("Backend", &format!("endpoints: [{endpoints}]"));
    text.extend(site.policy.map(policies::render));
    if let Some(key) = site.tls {
        text += &secret("bench", HOST, key);
    }
    if let Routes::ListenerSets(count) = site.routes {
        for number in 0..count {
            text += &listener_set(number, port);
        }
    }
    text + &routes::render(site, backend)
}

fn protocol(site: &Site) -> &'static str {
    match site.protocol {
        Protocol::Tcp => "TCP",
        Protocol::Udp => "UDP",
        Protocol::Passthrough => "TLS, tls: {mode: Passthrough}",
        Protocol::Http3 => "microgateway.airlock.com/http3, tls: {certificateRefs: [{name: bench}]}",
        _ if site.tls.is_some() => "HTTPS, tls: {certificateRefs: [{name: bench}]}",
        _ => "HTTP",
    }
}

fn listener_set(number: usize, port: u16) -> String {
    let (name, host) = (format!("set-{number}"), host(number));
    let spec = format!(
        "parentRef: {{name: bench}}, listeners: [{{name: https, port: {port}, protocol: HTTPS, hostname: {host}, \
         tls: {{certificateRefs: [{{name: {name}}}]}}}}]"
    );
    object("ListenerSet", &name, &spec) + &secret(&name, &host, Key::P256)
}

fn secret(name: &str, host: &str, key: Key) -> String {
    format!("---\n{}", certificate::self_signed(host, key).secret(name))
}

/// A Service whose port 80 leads to the backend, and its endpoints.
fn service(name: &str, backend: u16) -> String {
    format!(
        "---\napiVersion: v1\nkind: Service\nmetadata: {{name: {name}}}\nspec: {{ports: [{{port: 80}}]}}\n\
         ---\napiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\n\
         metadata: {{name: {name}, labels: {{kubernetes.io/service-name: {name}}}}}\n\
         addressType: IPv4\nendpoints: [{{addresses: [127.0.0.1]}}]\nports: [{{port: {backend}}}]\n"
    )
}

fn object(kind: &str, name: &str, spec: &str) -> String {
    format!(
        "---\napiVersion: gateway.networking.k8s.io/v1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {{{spec}}}\n"
    )
}

fn envoy_gateway_object(kind: &str, spec: &str) -> String {
    format!(
        "---\napiVersion: gateway.envoyproxy.io/v1alpha1\nkind: {kind}\nmetadata: {{name: bench}}\nspec: {{{spec}}}\n"
    )
}
