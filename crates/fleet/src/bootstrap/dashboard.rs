//! Routes of a local Envoy's metrics listener that lead to the dashboard, which the parent process serves.

use std::net::SocketAddr;

use serde_json::{Value, json};

use super::metrics_listener::{is_metrics_listener, socket_address, static_cluster};

/// The request header in which Envoy forwards the address and port of its peer. It replaces any that the peer sent.
pub const PEER_HEADER: &str = "x-portcullis-peer";

/// The cluster for the dashboard.
const CLUSTER: &str = "portcullis_dashboard";

/// Makes the metrics listener forward `/ui` and `/tap` to `address`, and redirect `/` to the first. Does nothing if a user's bootstrap has removed or reshaped
/// that listener.
pub(crate) fn forward_dashboard(bootstrap: &mut Value, address: SocketAddr) {
    if add_routes(bootstrap).is_some()
        && let Some(Value::Array(clusters)) = bootstrap.pointer_mut("/static_resources/clusters")
    {
        clusters.push(static_cluster(CLUSTER, &socket_address(address)));
    }
}

fn add_routes(bootstrap: &mut Value) -> Option<()> {
    let listeners = bootstrap.pointer_mut("/static_resources/listeners")?.as_array_mut()?;
    let listener = listeners.iter_mut().find(|listener| is_metrics_listener(listener))?;
    let routes = "/filter_chains/0/filters/0/typed_config/route_config/virtual_hosts/0/routes";
    let routes = listener.pointer_mut(routes)?.as_array_mut()?;
    routes.extend([json!({ "path_separated_prefix": "/ui" }), json!({ "path": "/tap" })].iter().map(route));
    routes.push(json!({ "match": { "path": "/" }, "redirect": { "path_redirect": "/ui/", "response_code": "FOUND" } }));
    Some(())
}

fn route(path: &Value) -> Value {
    json!({
        "match": path,
        "route": { "cluster": CLUSTER },
        "request_headers_to_add": [{
            // The socket's own peer, which neither X-Forwarded-For nor the PROXY protocol can change.
            "header": { "key": PEER_HEADER, "value": "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS%" },
            "append_action": "OVERWRITE_IF_EXISTS_OR_ADD",
        }],
    })
}
