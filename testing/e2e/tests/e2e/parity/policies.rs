//! Traffic policies and HTTPRouteFilters, from manifests to responses.

mod attachment;
mod backend_connections;
mod backends;
mod bodies;
mod clients;
mod grpc;
mod header_mutations;
mod priorities;
mod rate_limits;
mod reloads;
mod responses;
mod route_filters;

use std::collections::BTreeSet;
use std::io::{BufReader, Write};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use portcullis_e2e::echo::response;
use portcullis_e2e::manifests::{self, policy};

use super::backend::read_head;
use super::{Engines, TO_BACKEND};

/// A BackendTrafficPolicy. `settings` is the content of a YAML flow mapping.
fn backend_policy(target_kind: &str, target: &str, settings: &str) -> String {
    policy("BackendTrafficPolicy", target_kind, target, settings)
}

/// A ClientTrafficPolicy for the Gateway.
fn client_policy(settings: &str) -> String {
    policy("ClientTrafficPolicy", "Gateway", "web", settings)
}

/// The setting of a local rate limit for all requests.
fn hourly_limit(requests: usize) -> String {
    format!("rateLimit: {{local: {{rules: [{{limit: {{requests: {requests}, unit: Hour}}}}]}}}}")
}

/// An HTTPRoute for requests with the header [`select_route`]. `rule` is the content of a YAML flow mapping.
fn named_route(name: &str, rule: &str) -> String {
    format!(
        "---\napiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {{name: {name}}}\nspec:\n  \
         parentRefs: [{{name: web}}]\n  \
         rules: [{{matches: [{{headers: [{{name: x-route, value: {name}}}]}}], {rule}}}]\n"
    )
}

/// The header line that selects a [`named_route`].
fn select_route(name: &str) -> String {
    format!("x-route: {name}\r\n")
}

/// A rule's reference to the Service `b`.
const TO_SERVICE_B: &str = "backendRefs: [{name: b, port: 80}]";

impl Engines {
    /// Serves the route `r` to the Service `a`, and further manifests.
    fn with_policies(manifests: &str) -> Option<Engines> {
        Engines::with_rules(&format!("{{{TO_BACKEND}}}"), manifests)
    }

    /// The distinct bodies of the responses to ten requests with these headers.
    fn bodies(&self, engine: Ipv4Addr, headers: &str) -> Vec<String> {
        let bodies: BTreeSet<String> =
            (0..10).map(|_| self.request(engine, "GET /", headers).text()).collect();
        bodies.into_iter().collect()
    }
}

/// The Service `b` with the endpoints `one` and `two`, which respond with their names.
struct TwoEndpoints {
    manifests: String,
    /// Whether `two` responds to `/healthz` with 200 rather than 503. `one` always does.
    is_second_healthy: Arc<AtomicBool>,
}

impl TwoEndpoints {
    fn start() -> TwoEndpoints {
        let is_second_healthy = Arc::new(AtomicBool::new(true));
        let first = endpoint("one", Arc::new(AtomicBool::new(true)));
        let second = endpoint("two", Arc::clone(&is_second_healthy));
        let second_slice = format!(
            "---\napiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\n\
             metadata: {{name: b-2, labels: {{kubernetes.io/service-name: b}}}}\n\
             addressType: IPv4\nports: [{{port: {second}}}]\nendpoints: [{{addresses: ['127.0.0.1']}}]\n"
        );
        TwoEndpoints { manifests: manifests::service("b", first) + &second_slice, is_second_healthy }
    }

    fn set_second_healthy(&self, is_healthy: bool) {
        self.is_second_healthy.store(is_healthy, Ordering::Relaxed);
    }
}

/// Starts an endpoint and returns its port.
fn endpoint(name: &'static str, is_healthy: Arc<AtomicBool>) -> u16 {
    spawn_backend(move |head| {
        let fails = head.starts_with("GET /healthz ") && !is_healthy.load(Ordering::Relaxed);
        response(if fails { 503 } else { 200 }, "", name)
    })
}

/// Starts a backend that sends what `respond` returns for each request head. Returns its port.
fn spawn_backend(respond: impl Fn(&str) -> String + Send + Sync + 'static) -> u16 {
    let address = portcullis_testkit::backend::spawn(move |socket| {
        let mut stream = BufReader::new(socket);
        while let Some(head) = read_head(&mut stream) {
            let _ = stream.get_mut().write_all(respond(&head).as_bytes());
        }
    });
    address.port()
}

/// Round robin, with an HTTP health check that marks an endpoint unhealthy after one failure.
fn health_check(interval: &str, healthy_threshold: u32) -> String {
    format!(
        "loadBalancer: {{type: RoundRobin}}, healthCheck: {{panicThreshold: 0, active: {{type: HTTP, \
         http: {{path: /healthz}}, interval: {interval}, timeout: 30s, unhealthyThreshold: 1, \
         healthyThreshold: {healthy_threshold}}}}}"
    )
}
