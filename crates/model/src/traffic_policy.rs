//! Per-cluster settings: load balancing, health checks, circuit breakers and connections.
//!
//! Source: Envoy Gateway's `ClusterSettings`, which BackendTrafficPolicy and every `backendSettings` share. A setting that
//! is unset keeps the engine's default. In the native proxy, that default is the limit configured for the whole process.

mod connections;
mod health;
mod load_balancing;
mod overload;

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use connections::{
    DnsFamily, DnsOptions, Preconnect, ProxyProtocolVersion, UpstreamConnectionOptions, UpstreamHttp1Options,
};
pub use health::{
    HealthCheck, HealthCheckLog, HealthEvent, HttpProbe, OutlierDetection, Probe, ProbeVersion,
};
pub use load_balancing::{
    BackendUtilization, ConsistentHash, HashCookie, HashKey, LoadBalancer, LoadBalancerModule,
    OutOfBandReports, ZoneAwareness,
};
pub use overload::{AdmissionControl, CircuitBreaker, RetryBudget, RetryLimit};

use crate::serial::is_default;
use crate::{HeaderName, Http2Options};

/// How a cluster's endpoints are selected and connected to. Default values are omitted when it is serialized.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TrafficPolicy {
    /// The time allowed for connecting to an endpoint.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub connect_timeout: Option<Duration>,
    /// How an endpoint is selected.
    #[serde(skip_serializing_if = "is_default")]
    pub load_balancer: LoadBalancer,
    /// The time in which a new endpoint ramps up to its full share.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub slow_start: Option<Duration>,
    /// How traffic is divided among zones. It replaces the endpoints' topology hints.
    #[serde(skip_serializing_if = "is_default")]
    pub zones: Option<ZoneAwareness>,
    /// Request headers that may name the endpoint, as `IP:port[,IP:port]`. Only the cluster's own endpoints can be
    /// named.
    #[serde(skip_serializing_if = "is_default")]
    pub endpoint_override: Vec<HeaderName>,
    /// Whether the backend's [`EndpointPicker`](crate::EndpointPicker) lists the endpoints for each request, in order of
    /// preference.
    #[serde(skip_serializing_if = "is_default")]
    pub is_picked: bool,
    /// Active health checks.
    #[serde(skip_serializing_if = "is_default")]
    pub health_check: Option<HealthCheck>,
    /// Passive health checks.
    #[serde(skip_serializing_if = "is_default")]
    pub outlier_detection: Option<OutlierDetection>,
    /// Envoy's panic threshold. If less than this percentage of the endpoints is healthy, health is ignored and all
    /// endpoints are used. Zero turns this off.
    #[serde(skip_serializing_if = "is_default")]
    pub panic_threshold: Option<u8>,
    /// Whether requests fail below the `panic_threshold`, instead of going to all endpoints.
    #[serde(skip_serializing_if = "is_default")]
    pub fails_on_panic: bool,
    /// Limits on concurrency.
    #[serde(skip_serializing_if = "is_default")]
    pub circuit_breaker: Option<CircuitBreaker>,
    /// The limit on retries over time, shared by all clusters of the backend.
    #[serde(skip_serializing_if = "is_default")]
    pub retry_budget: Option<RetryBudget>,
    /// Rejects some requests while too many fail.
    #[serde(skip_serializing_if = "is_default")]
    pub admission_control: Option<AdmissionControl>,
    /// Settings of connections to endpoints.
    #[serde(skip_serializing_if = "is_default")]
    pub connection: UpstreamConnectionOptions,
    /// HTTP/1 settings. Setting them also makes the cluster offer only HTTP/1.1 by ALPN, unless the cluster's protocol is
    /// HTTP/2 or `use_client_protocol` is set.
    #[serde(skip_serializing_if = "is_default")]
    pub http1: Option<UpstreamHttp1Options>,
    /// HTTP/2 settings.
    #[serde(skip_serializing_if = "is_default")]
    pub http2: Http2Options,
    /// Whether a request is sent to the endpoint in the HTTP version that the client used. HTTP/3 becomes HTTP/2.
    #[serde(skip_serializing_if = "is_default")]
    pub use_client_protocol: bool,
    /// How endpoint names are resolved.
    #[serde(skip_serializing_if = "is_default")]
    pub dns: DnsOptions,
}

impl TrafficPolicy {
    /// The default policy, in one allocation for all clusters.
    #[must_use]
    pub fn shared_default() -> Arc<TrafficPolicy> {
        static DEFAULT: LazyLock<Arc<TrafficPolicy>> = LazyLock::new(Arc::default);
        Arc::clone(&DEFAULT)
    }

    /// Whether nothing is set.
    #[must_use]
    pub fn is_default(&self) -> bool {
        is_default(self)
    }
}
