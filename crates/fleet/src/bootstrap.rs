//! What an Envoy is started with: who it is, and where everything else comes from.

mod discovery;
mod metric_sinks;
mod metrics;
mod observed;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};

pub(crate) use observed::move_to;

pub use discovery::{AUTHORITY, CERTIFICATE, Certified, Discovery};
pub use metric_sinks::MetricSink;
pub use metrics::Metrics;

/// What an Envoy is started with.
#[derive(Clone, Debug, PartialEq)]
pub struct Bootstrap {
    /// `node.id` and `node.cluster`. Nothing: its arguments say them.
    pub node: Option<(String, String)>,
    /// The Unix socket of its admin endpoint. Nobody but its user gets at it: it can end Envoy, and shows certificates.
    pub admin: PathBuf,
    /// Where it takes its resources from.
    pub discovery: Discovery,
    /// Connections of clients that it takes at a time, over all listeners.
    pub max_connections: u64,
    /// Where anybody may ask for metrics and health (`/metrics`, `/readyz`, `/livez`), and for nothing else that the admin
    /// endpoint has. None: nowhere.
    pub observed_at: Option<SocketAddr>,
    /// Which metrics it keeps, and how it tells them.
    pub metrics: Metrics,
    /// Runtime keys beside [`runtime`], and in the place of equal ones.
    pub runtime: Map<String, Value>,
}

/// The argument by which Envoy does not search all that it is sent for fields that it does not know, of which it would only
/// warn: a quarter of the time in which it takes a large route table. What it knows it checks all the same.
pub(crate) const WITHOUT_SEARCH: &str = "--ignore-unknown-dynamic-fields";

/// Runtime keys that the resources count on.
#[must_use]
pub fn runtime() -> Map<String, Value> {
    let keys = [
        // Patterns are checked when they are read; Envoy's own limit would refuse some that the API allows.
        ("re2.max_program_size.error_level", Value::from(u32::MAX)),
        // Several fields of a name count as one, joined by commas (RFC 9110 §5.3).
        ("envoy.reloadable_features.match_headers_individually", Value::from(false)),
    ];
    keys.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

impl Bootstrap {
    /// As Envoy reads it. It holds no listener and no route of the model: all of that comes by discovery.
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
                "cds_config": discovered(),
                "lds_config": discovered(),
            },
            "static_resources": observed::resources(self, &self.discovery.cluster()),
            "layered_runtime": { "layers": [{ "name": "portcullis", "static_layer": runtime }] },
            "overload_manager": overload(self.max_connections),
            // Statistics of what was never used are not made: there may be ten thousand clusters.
            "deferred_stat_options": { "enable_deferred_creation_stats": true },
        });
        if let (Some((id, cluster)), Some(fields)) = (&self.node, json.as_object_mut()) {
            fields.insert("node".to_owned(), json!({ "id": id, "cluster": cluster }));
        }
        if let (Some(kept), Some(fields)) = (self.metrics.kept(), json.as_object_mut()) {
            fields.insert("stats_config".to_owned(), kept);
        }
        metric_sinks::add(&mut json, &self.metrics.sinks);
        json
    }
}

/// Without a first configuration Envoy is not ready, however long it takes.
fn discovered() -> Value {
    json!({ "ads": {}, "resource_api_version": "V3", "initial_fetch_timeout": "0s" })
}

fn overload(max_connections: u64) -> Value {
    json!({ "resource_monitors": [{
        "name": "envoy.resource_monitors.global_downstream_max_connections",
        "typed_config": {
            "@type": "type.googleapis.com/envoy.extensions.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig",
            "max_active_downstream_connections": max_connections,
        },
    }] })
}

/// An address that is a path.
fn pipe(path: &Path) -> Value {
    json!({ "pipe": { "path": path } })
}
