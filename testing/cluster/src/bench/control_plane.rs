//! The control plane's tests by the method of <https://github.com/howardjohn/gateway-api-bench>.
//!
//! [`attached_routes`] times the Gateway's status, [`new_routes`] the first response of a new route, and
//! [`route_changes`] counts failed requests while a route changes. [`scale`] fills the cluster and keeps changing it.

pub mod attached_routes;
mod client;
pub mod new_routes;
pub mod route_changes;
pub mod scale;

use serde_json::{Value, json};

/// A filter that adds a header to responses.
fn response_header(value: &str) -> Value {
    let added = json!([{"name": "x-bench", "value": value}]);
    json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": {"add": added}})
}
