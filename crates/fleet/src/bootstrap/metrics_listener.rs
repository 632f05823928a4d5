//! A listener that exposes only Envoy's metrics and health checks.
//!
//! Envoy has these on its admin endpoint, but that endpoint can also stop Envoy and dump its certificates. So the admin endpoint stays on a Unix
//! socket, and this listener forwards only the harmless paths to it.

use std::net::SocketAddr;

use serde_json::{Value, json};

use super::{Bootstrap, Metrics};

/// The cluster for Envoy's own admin endpoint.
const ADMIN_CLUSTER: &str = "portcullis_admin";

/// The name of the metrics and health listener.
pub(crate) const LISTENER: &str = "portcullis_observed";

/// The path of the metrics.
const METRICS_PATH: &str = "/metrics";

/// Each exposed path, and the admin path that it is forwarded to. The exposed paths are the same as those of our own proxy.
const PATHS: [(&str, &str); 2] = [(METRICS_PATH, "/stats/prometheus"), ("/readyz", "/ready")];

/// The bootstrap's static resources. `discovery` is the cluster of the xDS server, which is always among them.
pub(super) fn resources(bootstrap: &Bootstrap, discovery: &Value) -> Value {
    match bootstrap.observed_at {
        None => json!({ "clusters": [discovery] }),
        Some(address) => json!({
            "clusters": [discovery, static_cluster(ADMIN_CLUSTER, &super::pipe(&bootstrap.admin))],
            "listeners": [{
                "name": LISTENER,
                "address": socket_address(address),
                // Health probes must succeed even at the connection limit.
                "ignore_global_conn_limit": true,
                "filter_chains": [{ "filters": [connection_manager(&bootstrap.metrics)] }],
            }],
        }),
    }
}

/// A socket address in Envoy's format. `[::]` accepts IPv4 too, as on the native proxy's admin endpoint.
pub(super) fn socket_address(address: SocketAddr) -> Value {
    let ip = address.ip();
    let port = address.port();
    if ip.is_ipv6() && ip.is_unspecified() {
        json!({ "socket_address": { "address": ip, "port_value": port, "ipv4_compat": true } })
    } else {
        json!({ "socket_address": { "address": ip, "port_value": port } })
    }
}

/// Changes the listener's address, or removes the listener if `address` is `None`. Does nothing if the bootstrap
/// lacks it.
pub(crate) fn set_listener_address(bootstrap: &mut Value, address: Option<SocketAddr>) {
    let listeners = bootstrap.pointer_mut("/static_resources/listeners").and_then(Value::as_array_mut);
    let Some(listeners) = listeners else { return };
    match address {
        None => listeners.retain(|listener| !is_metrics_listener(listener)),
        Some(address) => {
            for listener in listeners.iter_mut().filter(|listener| is_metrics_listener(listener)) {
                if let Some(fields) = listener.as_object_mut() {
                    fields.insert("address".to_owned(), socket_address(address));
                }
            }
        }
    }
}

pub(super) fn is_metrics_listener(listener: &Value) -> bool {
    listener.get("name").and_then(Value::as_str) == Some(LISTENER)
}

/// A cluster with one endpoint.
pub(super) fn static_cluster(name: &str, address: &Value) -> Value {
    json!({
        "name": name,
        "type": "STATIC",
        "connect_timeout": "5s",
        "load_assignment": {
            "cluster_name": name,
            "endpoints": [{ "lb_endpoints": [{
                "endpoint": { "address": address },
            }] }],
        },
    })
}

/// The listener's only filter. It passes the exposed paths to the admin endpoint, and responds to `/livez` itself.
fn connection_manager(metrics: &Metrics) -> Value {
    let mut routes = Vec::new();
    for (path, admin_path) in PATHS {
        if path == METRICS_PATH && metrics.hidden {
            continue;
        }
        routes.push(json!({
            "match": { "path": path },
            "route": { "cluster": ADMIN_CLUSTER, "prefix_rewrite": admin_path },
        }));
    }
    routes.push(json!({ "match": { "path": "/livez" }, "direct_response": { "status": 200 } }));

    let mut filters = Vec::new();
    if let Some(compressor) = metrics.compressor() {
        filters.push(compressor);
    }
    filters.push(json!({
        "name": "envoy.filters.http.router",
        "typed_config": { "@type": "type.googleapis.com/envoy.extensions.filters.http.router.v3.Router" },
    }));
    json!({
        "name": "envoy.filters.network.http_connection_manager",
        "typed_config": {
            "@type": "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
            "stat_prefix": "portcullis_observed",
            "route_config": { "virtual_hosts": [{ "name": "observed", "domains": ["*"], "routes": routes }] },
            "http_filters": filters,
        },
    })
}
