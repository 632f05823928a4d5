//! Per-cluster settings for connecting and load balancing.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::HeaderName;

/// How a cluster's endpoints are selected and connected to. Default values are omitted when it is serialized.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TrafficPolicy {
    /// The time allowed for connecting to an endpoint. `None` uses the engine's default.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "Option::is_none")]
    pub connect_timeout: Option<Duration>,
    /// How an endpoint is selected.
    #[serde(skip_serializing_if = "LoadBalancer::is_default")]
    pub load_balancer: LoadBalancer,
}

impl TrafficPolicy {
    /// Whether nothing is set.
    #[must_use]
    pub fn is_default(&self) -> bool {
        *self == TrafficPolicy::default()
    }
}

/// A load balancing algorithm.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum LoadBalancer {
    /// Round robin in the native proxy, least request in Envoy.
    #[default]
    EngineDefault,
    /// Sends requests with the same key to the same endpoint. Requests without the key are spread over all endpoints.
    ConsistentHash(HashKey),
}

impl LoadBalancer {
    fn is_default(&self) -> bool {
        *self == LoadBalancer::default()
    }
}

/// The input of consistent hashing.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum HashKey {
    /// The value of this request header.
    Header(HeaderName),
    /// The client's IP address.
    SourceAddress,
}
