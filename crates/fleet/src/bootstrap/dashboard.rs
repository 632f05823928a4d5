//! Makes the dashboard reachable through a local Envoy.
//!
//! When Portcullis runs Envoy, Envoy's metrics listener occupies the admin address. The dashboard is served by Portcullis itself, on a loopback
//! port. This module adds routes to that listener which forward the dashboard's paths.

use std::net::SocketAddr;

use serde_json::{Value, json};

use super::metrics_listener::{is_metrics_listener, socket_address, static_cluster};

/// The request header in which Envoy forwards the client's address and port, so that the dashboard can decide whether to allow that client.
/// Envoy overwrites any value that the client sent.
pub const PEER_HEADER: &str = "x-portcullis-peer";

/// The cluster for the dashboard.
const CLUSTER: &str = "portcullis_dashboard";

/// Makes the metrics listener forward `/ui` and `/tap` to `address`, and redirect `/` to `/ui/`. Does nothing if a user's
/// bootstrap has removed or reshaped that listener.
pub(crate) fn forward_dashboard(bootstrap: &mut Value, address: SocketAddr) {
    let Some(routes) = metrics_listener_routes(bootstrap) else { return };
    routes.push(dashboard_route(&json!({ "path_separated_prefix": "/ui" })));
    routes.push(dashboard_route(&json!({ "path": "/tap" })));
    routes.push(json!({ "match": { "path": "/" }, "redirect": { "path_redirect": "/ui/", "response_code": "FOUND" } }));

    if let Some(Value::Array(clusters)) = bootstrap.pointer_mut("/static_resources/clusters") {
        clusters.push(static_cluster(CLUSTER, &socket_address(address)));
    }
}

/// The routes of the metrics listener. `None` if the bootstrap lacks that listener, or it has another shape.
fn metrics_listener_routes(bootstrap: &mut Value) -> Option<&mut Vec<Value>> {
    const ROUTES: &str = "/filter_chains/0/filters/0/typed_config/route_config/virtual_hosts/0/routes";
    let listeners = bootstrap.pointer_mut("/static_resources/listeners")?.as_array_mut()?;
    let listener = listeners.iter_mut().find(|listener| is_metrics_listener(listener))?;
    listener.pointer_mut(ROUTES)?.as_array_mut()
}

/// A route that forwards the requests that `path_match` selects to the dashboard.
fn dashboard_route(path_match: &Value) -> Value {
    json!({
        "match": path_match,
        "route": { "cluster": CLUSTER },
        "request_headers_to_add": [{
            // The socket's own peer, which neither X-Forwarded-For nor the PROXY protocol can change.
            "header": { "key": PEER_HEADER, "value": "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS%" },
            "append_action": "OVERWRITE_IF_EXISTS_OR_ADD",
        }],
    })
}
