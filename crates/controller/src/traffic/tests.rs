//! The readers against real sockets, and the fixtures of this module's tests.

mod local_envoy;
mod pods;

use std::sync::Arc;

use portcullis_controller_core::bootstrap;
use portcullis_model::{Model, Ports};
use portcullis_resolve::Resolver;
use portcullis_store::Store;
use portcullis_telemetry::{SeriesKey, TrafficReport};

/// Resolves manifests for a local Envoy.
pub(super) fn model(manifests: &str) -> Arc<Model> {
    let mut loaded = portcullis_files::read("all.yaml".as_ref(), manifests.as_bytes());
    assert!(loaded.diagnostics.is_empty(), "{:?}", loaded.diagnostics);
    let mut store = Store::new();
    store.apply(loaded.take_changes());
    Arc::clone(&Resolver::new(bootstrap::engine().assuming_bound(), &store).resolved().model)
}

/// The Gateway `web`.
pub(super) fn gateway(port: u16) -> String {
    format!(
        "---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {{name: ours}}
spec: {{controllerName: portcullis.dev/gateway-controller}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{name: web}}
spec:
  gatewayClassName: ours
  addresses: [{{value: 127.0.0.1}}]
  listeners: [{{name: http, protocol: HTTP, port: {port}}}]
"
    )
}

/// A Backend on a loopback port.
pub(super) fn backend(name: &str, port: u16) -> String {
    format!(
        "---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {{name: {name}}}
spec: {{endpoints: [{{ip: {{address: 127.0.0.1, port: {port}}}}}]}}
"
    )
}

/// A route of `web` from `/NAME` to a Backend. `fields` are further ones of its rule.
pub(super) fn route(name: &str, backend: &str, fields: &str) -> String {
    format!(
        "---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{name: {name}}}
spec:
  parentRefs: [{{name: web}}]
  rules:
    - matches: [{{path: {{value: /{name}}}}}]
      backendRefs: [{{group: gateway.envoyproxy.io, kind: Backend, name: {backend}}}]
      {fields}
"
    )
}

/// What `web` serves with these routes, which all lead to the Backend `app`.
pub(super) fn ports(routes: &[&str]) -> Arc<Ports> {
    let routes: String = routes.iter().map(|name| route(name, "app", "")).collect::<Vec<_>>().concat();
    Arc::new(model(&[gateway(80), backend("app", 81), routes].concat()).ports.clone())
}

/// A line for each series and for the unmatched requests, with what is not zero. `-` is an absent part of a key.
pub(super) fn summary(report: &TrafficReport) -> Vec<String> {
    let mut lines = Vec::new();
    for series in &report.series {
        let SeriesKey { gateway, route, backend } = &series.key;
        let key = [gateway.as_ref(), route.as_ref(), backend.as_ref().map(|(backend, _)| backend)];
        let classes = series.totals.responses.into_iter().enumerate();
        let mut counts: Vec<(String, u64)> =
            classes.map(|(class, count)| (format!("{class}xx"), count)).collect();
        counts.extend(series.failures.iter().map(|(code, count)| (format!("failed:{code}"), *count)));
        counts.push(("failed-without-5xx".to_owned(), series.failures_without_5xx));
        counts.extend(series.refusals.iter().map(|(code, count)| (format!("refused:{code}"), *count)));
        counts.push(("refused-with-5xx".to_owned(), series.refusals_with_5xx));
        counts.push(("heads".to_owned(), series.response_heads));
        counts.push(("in-flight".to_owned(), series.open.in_flight));
        let mut words = key.map(|origin| origin.map_or("-", |origin| &origin.name).to_owned()).to_vec();
        words.extend(
            counts.iter().filter(|(_, count)| *count > 0).map(|(name, count)| format!("{name}={count}")),
        );
        lines.push(words.join(" "));
    }
    for unmatched in &report.unmatched {
        let gateway = unmatched.gateway.as_ref().map_or("-", |gateway| &gateway.name);
        let host = unmatched.host.as_deref().unwrap_or("-");
        lines.push(format!("{gateway} {host} unmatched={}", unmatched.requests));
    }
    lines
}

/// A native proxy's report of a route of `web` with this many responses of 200, and requests in flight.
pub(super) fn native_json(route: &str, responses: u64, in_flight: u64) -> String {
    let series = serde_json::json!({
        "gateway": ["Gateway", "default", "web"],
        "route": ["HTTPRoute", "default", route],
        "backend": ["Backend", "default", "app"],
        "responses": [0, 0, responses, 0, 0, 0],
        "inFlight": in_flight,
    });
    format!(r#"{{"version":1,"proxies":1,"series":[{series}]}}"#)
}
