//! The spec of Envoy Gateway's BackendTrafficPolicy: how requests are sent to backends.
//!
//! Its connection settings are [`ClusterSettings`]. The larger blocks are in [`rate_limit`], [`response_override`],
//! [`fault_injection`], [`bandwidth_limit`] and [`admission_control`].

pub mod admission_control;
pub mod bandwidth_limit;
pub mod fault_injection;
mod merge;
pub mod rate_limit;
pub mod response_override;

use std::{collections::BTreeMap, sync::Arc};

use serde_json::json;

use self::{
    admission_control::AdmissionControl, bandwidth_limit::BandwidthLimit, fault_injection::FaultInjection,
    rate_limit::RateLimit, response_override::ResponseOverride,
};
use crate::{
    cel::backend_traffic as rules,
    cluster_settings::ClusterSettings,
    envoy_proxy::{
        RoutingType,
        telemetry::{
            metrics::Compression,
            tracing::{CustomTag, SpanName},
        },
    },
    http_filter::Fraction,
    policy::PolicySpec,
    quantity::ByteQuantity,
    schema::{object, open_enum},
    text::TextLimits,
};

/// The operators of `routeStatName`.
pub const ROUTE_STAT_OPERATORS: [&str; 4] =
    ["%ROUTE_KIND%", "%ROUTE_NAMESPACE%", "%ROUTE_NAME%", "%ROUTE_RULE_NAME%"];

object! {
    /// The spec of a BackendTrafficPolicy.
    pub struct BackendTrafficPolicySpec {
        /// How the policy of a route or backend is merged over its parent's. If absent, it replaces the parent's.
        pub merge_type as "mergeType": Option<PolicyMergeType> [.rules(&[&rules::NOT_REPLACE])],
        /// Rejects a share of requests while the backend's success rate is low.
        pub admission_control as "admissionControl": Option<AdmissionControl>,
        /// Limits the transfer rate of bodies.
        pub bandwidth_limit as "bandwidthLimit": Option<BandwidthLimit>,
        /// Response compression. Deprecated in favour of `compressor`.
        pub compression: Vec<Compression> [.max_items(3).rules(&[&rules::DISTINCT_COMPRESSORS])],
        /// Response compression, in order of preference.
        pub compressor: Vec<Compression> [.max_items(3).rules(&[&rules::DISTINCT_COMPRESSORS])],
        /// Injects delays and errors.
        pub fault_injection as "faultInjection": Option<FaultInjection>,
        /// The allowed protocol upgrades; WebSocket if there are none.
        pub http_upgrade as "httpUpgrade": Vec<HttpUpgrade>,
        /// Local and global rate limits.
        pub rate_limit as "rateLimit": Option<RateLimit>,
        /// Limits the buffering of request bodies, and may turn it on.
        pub request_buffer as "requestBuffer": Option<RequestBuffer>,
        /// Replaces responses. The first match applies.
        pub response_override as "responseOverride": Vec<ResponseOverride>,
        /// Whether requests go to a Service's cluster IP or to its endpoints.
        pub routing_type as "routingType": Option<RoutingType>,
        /// Metrics and tracing settings of the routes.
        pub telemetry: Option<BackendTelemetry>,
        /// Whether requests are sent to the backend in the HTTP version that the client used.
        pub use_client_protocol as "useClientProtocol": Option<bool>,
    }
    inline {
        /// What the policy applies to.
        pub targets: PolicySpec,
        /// Timeouts, retries, load balancing, health checks and connection settings.
        pub cluster: ClusterSettings,
    }
    rules rules::BACKEND_TRAFFIC_POLICY
}

open_enum! {
    /// How a policy is merged over its parent's. The CRD accepts any string but `Replace`.
    pub enum PolicyMergeType limits TextLimits::NONE; {
        /// Lists that have keys are merged by them, and rate limit rules are added to the parent's.
        StrategicMerge = "StrategicMerge",
        /// By JSON merge patch (RFC 7396): lists are replaced.
        JsonMerge = "JSONMerge",
    }
}

object! {
    /// An allowed protocol upgrade.
    #[derive(Eq)]
    pub struct HttpUpgrade {
        /// The `Upgrade` token, such as `websocket`, or `CONNECT`. Case is ignored.
        pub upgrade_type as "type": Arc<str>,
        /// Settings of `CONNECT`.
        pub connect: Option<ConnectSettings>,
    }
    rules &[&rules::CONNECT_NEEDS_TYPE]
}

object! {
    /// Settings of `CONNECT` requests.
    #[derive(Eq)]
    pub struct ConnectSettings {
        /// Whether the proxy ends the tunnel and sends its payload to the backend as plain TCP.
        pub terminate: Option<bool>,
    }
}

object! {
    /// Request buffering.
    #[derive(Eq)]
    pub struct RequestBuffer {
        /// The largest body that is buffered, in bytes. A larger one gets 413.
        pub limit: Option<ByteQuantity>,
        /// Which bodies are buffered.
        pub mode: Option<RequestBufferMode> = json!("BufferAndLimit"),
    }
}

open_enum! {
    /// Which request bodies are buffered.
    pub enum RequestBufferMode {
        /// All, before they are forwarded.
        BufferAndLimit = "BufferAndLimit",
        /// Only those that another filter needs whole.
        LimitOnly = "LimitOnly",
    }
}

object! {
    /// Metrics and tracing settings of routes.
    #[derive(Eq)]
    pub struct BackendTelemetry {
        /// Metrics settings.
        pub metrics: Option<BackendMetrics>,
        /// Tracing settings, which override the EnvoyProxy's.
        pub tracing: Option<BackendTracing>,
    }
}

object! {
    /// Metrics settings of routes.
    #[derive(Eq)]
    pub struct BackendMetrics {
        /// The name of a route's stats, with command operators such as `%ROUTE_NAME%`.
        pub route_stat_name as "routeStatName":
            Option<Arc<str>> [.max_length(1024).rules(&[&rules::STAT_NAME_OPERATORS])],
    }
}

object! {
    /// Tracing settings of routes.
    #[derive(Eq)]
    pub struct BackendTracing {
        /// The fraction of requests that are sampled.
        pub sampling_fraction as "samplingFraction": Option<Fraction>,
        /// The fraction of client-forced traces that are sampled.
        pub client_sampling_fraction as "clientSamplingFraction": Option<Fraction>,
        /// The upper bound on the fraction sampled, after all other checks.
        pub overall_sampling_fraction as "overallSamplingFraction": Option<Fraction>,
        /// Custom tags, each with its own source. Deprecated in favour of `tags`.
        pub custom_tags as "customTags": BTreeMap<Arc<str>, CustomTag>,
        /// Tags, with command operators.
        pub tags: BTreeMap<Arc<str>, Arc<str>>,
        /// Span names.
        pub span_name as "spanName": Option<SpanName>,
    }
}
