//! The admin endpoint's report of which endpoints currently take requests.

use std::num::NonZeroU16;

use portcullis_model::{EndpointsKey, Transport};
use serde::{Deserialize, Serialize};

/// The JSON body of `/endpoints`: every backend that a rule uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EndpointsReport {
    /// Sorted by name.
    pub backends: Vec<ReportedBackend>,
    /// The offset that Portcullis's own proxy adds to each listener's port to get the port that it binds. Absent if zero.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port_offset: Option<NonZeroU16>,
}

/// A backend and its endpoints.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedBackend {
    /// `Service` or `Backend`.
    pub kind: String,
    /// The backend's namespace.
    pub namespace: String,
    /// The backend's name.
    pub name: String,
    /// The Service's port; none for a `Backend`, whose endpoints have ports of their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// `TCP` or `UDP`.
    pub protocol: String,
    /// Sorted by address.
    pub endpoints: Vec<ReportedEndpoint>,
}

/// An endpoint of a backend.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReportedEndpoint {
    /// An address and port, or `unix:` and a path.
    pub address: String,
    /// `ready` or `draining`.
    pub state: String,
    /// Whether the endpoint currently takes requests.
    pub used: bool,
    /// The remaining time of the endpoint's ejection, in seconds. Absent if it is not ejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ejected_for_seconds: Option<u64>,
    /// Whether the endpoint is in slow start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub slow_start: bool,
    /// Whether the endpoint fails an active health check, or waits for its first.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unhealthy: bool,
    /// The connections or requests that have failed since the endpoint's last response, if any. Absent while it is
    /// ejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consecutive_failures: Option<u64>,
    /// How long ago the last of the `consecutive_failures` was, in seconds. Absent without them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds_since_failure: Option<u64>,
}

impl ReportedBackend {
    /// The report of the backend with this key.
    #[must_use]
    pub fn new(key: &EndpointsKey, endpoints: Vec<ReportedEndpoint>) -> Self {
        Self {
            kind: key.origin.kind.to_string(),
            namespace: key.origin.namespace.to_string(),
            name: key.origin.name.to_string(),
            // The key of a `Backend`, whose endpoints have ports of their own, has the port 0.
            port: (key.port != 0).then_some(key.port),
            protocol: match key.transport {
                Transport::Tcp => "TCP".to_owned(),
                Transport::Udp => "UDP".to_owned(),
            },
            endpoints,
        }
    }
}
