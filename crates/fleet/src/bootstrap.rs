//! Builds Envoy's bootstrap, the static configuration that it starts with. It has the node's identity, the xDS server, the admin and
//! metrics endpoints, and runtime settings. The Gateways' listeners and routes are not in it: they come over xDS.

mod dashboard;
mod discovery;
mod metric_sinks;
mod metrics;
mod metrics_listener;
mod overload;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};

pub(crate) use dashboard::forward_dashboard;
pub(crate) use metrics_listener::{LISTENER as METRICS_LISTENER, set_listener_address};
pub(crate) use overload::{ResourceLimits, apply_limits};

pub use crate::deprecated::bootstrap::*;
pub use dashboard::PEER_HEADER;
pub use discovery::{AUTHORITY, CERTIFICATE, Discovery, RemoteDiscovery};
pub use metric_sinks::MetricSink;
pub use metrics::Metrics;

/// Envoy's bootstrap configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct Bootstrap {
    /// `node.id` and `node.cluster`. `None` if they are given on the command line.
    pub node: Option<(String, String)>,
    /// The Unix socket of the admin endpoint. Only Envoy's user may access it, since it can stop Envoy and dump
    /// certificates.
    pub admin: PathBuf,
    /// The xDS server.
    pub discovery: Discovery,
    /// The maximum number of downstream connections, across all listeners.
    pub max_connections: u64,
    /// The address of an unauthenticated listener that exposes only metrics and health (`/metrics`, `/readyz`,
    /// `/livez`), and nothing else of the admin endpoint. `None` disables it.
    pub observed_at: Option<SocketAddr>,
    /// Which metrics are kept, and how they are exported.
    pub metrics: Metrics,
    /// Runtime keys that extend or override [`runtime`].
    pub runtime: Map<String, Value>,
}

/// An Envoy option that stops it from scanning xDS resources for unknown fields, which it would only warn about. That scan takes a
/// quarter of the time of loading a large route table. Known fields are still validated.
pub(crate) const IGNORE_UNKNOWN_FIELDS: &str = "--ignore-unknown-dynamic-fields";

/// The runtime keys that the generated resources rely on.
#[must_use]
pub fn runtime() -> Map<String, Value> {
    let keys = [
        // By default, if a chunk of a chunked body is longer than it declares, Envoy drops the excess bytes and forwards the body as if
        // it were complete.
        ("envoy.reloadable_features.strict_chunk_parsing", Value::from(true)),
        // By default the cookies of OIDC sessions are encrypted with AES-CBC, which is not authenticated.
        ("envoy.reloadable_features.oauth2_use_gcm_encryption", Value::from(true)),
        ("envoy.reloadable_features.oauth2_legacy_cbc_decrypt_compat", Value::from(false)),
        // We validate regular expressions ourselves. Envoy's limit would reject some that the API allows.
        ("re2.max_program_size.error_level", Value::from(u32::MAX)),
        // Repeated headers are matched as one comma-joined value (RFC 9110 §5.3).
        ("envoy.reloadable_features.match_headers_individually", Value::from(false)),
        // By default, a JWT filter removes the headers that carry its claims on every route, even on routes that belong to other policies.
        ("envoy.reloadable_features.jwt_authn_sanitize_payload_headers_filter_wide", Value::from(false)),
        // A gRPC call that times out should get DEADLINE_EXCEEDED. With the default, UNAVAILABLE, clients would retry the call.
        ("envoy.reloadable_features.grpc_timeout_returns_deadline_exceeded", Value::from(true)),
    ];
    keys.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

impl Bootstrap {
    /// The bootstrap as JSON. It has none of the Gateways' listeners or routes, which all come over xDS.
    #[must_use]
    pub fn json(&self) -> Value {
        let runtime: Map<String, Value> = runtime().into_iter().chain(self.runtime.clone()).collect();

        let mut json = json!({
            "admin": { "address": { "pipe": { "path": self.admin, "mode": 0o600 } } },
            "dynamic_resources": {
                "ads_config": {
                    "api_type": "DELTA_GRPC",
                    "transport_api_version": "V3",
                    "set_node_on_first_message_only": true,
                    "grpc_services": [self.discovery.service()],
                },
                "cds_config": ads_source(),
                "lds_config": ads_source(),
            },
            "static_resources": metrics_listener::resources(self, &self.discovery.cluster()),
            "layered_runtime": { "layers": [{ "name": "portcullis", "static_layer": runtime }] },
            "overload_manager": overload::manager(self.max_connections),
            // Create stats only on first use, since there may be ten thousand clusters.
            "deferred_stat_options": { "enable_deferred_creation_stats": true },
        });

        if let Some(fields) = json.as_object_mut() {
            if let Some((id, cluster)) = &self.node {
                fields.insert("node".to_owned(), json!({ "id": id, "cluster": cluster }));
            }
            if let Some(config) = self.metrics.stats_config() {
                fields.insert("stats_config".to_owned(), config);
            }
        }

        metric_sinks::add(&mut json, &self.metrics.sinks);
        json
    }
}

/// An ADS config source. The timeout `0s` means that there is none, so Envoy does not become ready until it has its first configuration.
fn ads_source() -> Value {
    json!({ "ads": {}, "resource_api_version": "V3", "initial_fetch_timeout": "0s" })
}

/// The address of a Unix socket.
fn pipe(path: &Path) -> Value {
    json!({ "pipe": { "path": path } })
}
