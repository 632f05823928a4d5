//! Load balancing algorithms and zone awareness.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::HeaderName;

/// A load balancing algorithm.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum LoadBalancer {
    /// Least request. For an Ingress the native proxy uses round robin, as nginx does.
    #[default]
    EngineDefault,
    /// Each endpoint in turn.
    RoundRobin,
    /// Of several endpoints, the one with the fewest active requests.
    LeastRequest,
    /// A random endpoint.
    Random,
    /// Sends requests with the same key to the same endpoint. Requests without the key are spread over all endpoints.
    ConsistentHash(ConsistentHash),
    /// Weighted round robin, with weights from the load that endpoints report (ORCA).
    BackendUtilization(Box<BackendUtilization>),
    /// An algorithm from one of Envoy's dynamic modules.
    DynamicModule(Box<LoadBalancerModule>),
}

/// Consistent hashing: Maglev in Envoy, rendezvous hashing in the native proxy.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ConsistentHash {
    /// What is hashed. The keys that a request has are combined into one hash.
    pub keys: Vec<HashKey>,
    /// The size of Maglev's lookup table, a prime.
    pub table_size: u32,
}

impl ConsistentHash {
    /// Envoy's default for [`table_size`](Self::table_size).
    pub const DEFAULT_TABLE_SIZE: u32 = 65_537;

    /// Hashing of one key, with the default table size.
    #[must_use]
    pub fn by(key: HashKey) -> ConsistentHash {
        ConsistentHash { keys: vec![key], table_size: Self::DEFAULT_TABLE_SIZE }
    }
}

/// An input of consistent hashing.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum HashKey {
    /// The value of this request header.
    Header(HeaderName),
    /// The client's IP address.
    SourceAddress,
    /// The value of this query parameter.
    QueryParameter(Arc<str>),
    /// The value of a cookie.
    Cookie(HashCookie),
}

/// A cookie that is hashed.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HashCookie {
    /// The cookie's name.
    pub name: Arc<str>,
    /// If set, a client without the cookie is given one with this `Max-Age`; zero makes it a session cookie.
    #[serde(with = "crate::serial::time::optional")]
    pub ttl: Option<Duration>,
    /// Other attributes of that cookie.
    pub attributes: BTreeMap<Arc<str>, Arc<str>>,
}

/// How ORCA load reports become weights.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BackendUtilization {
    /// How long an endpoint must have reported before its weight is used.
    #[serde(with = "crate::serial::time")]
    pub blackout_period: Duration,
    /// How long after its last report a weight is dropped.
    #[serde(with = "crate::serial::time")]
    pub expiration_period: Duration,
    /// The time between recalculations.
    #[serde(with = "crate::serial::time")]
    pub update_period: Duration,
    /// How much the error rate adds to the utilization, in percent.
    pub error_penalty_percent: u32,
    /// The metrics to use if a report has no application utilization, such as `named_metrics.foo`.
    pub metric_names: Vec<Arc<str>>,
    /// Whether the reports in responses are passed on to the client.
    pub keep_response_headers: bool,
    /// If set, reports are streamed from each endpoint instead of read from responses.
    pub out_of_band: Option<OutOfBandReports>,
}

/// Load reports from `xds.service.orca.v3.OpenRcaService`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OutOfBandReports {
    /// The time between reports.
    #[serde(with = "crate::serial::time")]
    pub period: Duration,
    /// The port, if it is not the endpoint's.
    pub port: Option<u16>,
    /// The `:authority` of the call.
    pub authority: Option<Arc<str>>,
}

/// A load balancer in a dynamic module of the EnvoyProxy.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LoadBalancerModule {
    /// The module's name.
    pub name: Arc<str>,
    /// The module's file.
    pub path: Option<Arc<str>>,
    /// The name of the load balancer within the module.
    pub policy_name: Arc<str>,
    /// The load balancer's configuration, as JSON.
    pub config: Option<Arc<str>>,
}

/// How traffic is divided among the zones of the endpoints.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum ZoneAwareness {
    /// Prefers the proxy's own zone.
    PreferLocal {
        /// Zones are ignored unless the backend has at least this many endpoints, in all zones together.
        min_endpoints: u64,
        /// The percentage of requests for which the proxy's own zone is preferred.
        percent: u8,
        /// If the proxy's zone has at least this many healthy endpoints, that zone gets all requests, however uneven the
        /// load is.
        force_from: Option<u32>,
    },
    /// In proportion to these weights. Other zones have weight 1.
    Weighted(BTreeMap<Arc<str>, u32>),
}
