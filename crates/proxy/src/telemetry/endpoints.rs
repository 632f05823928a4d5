//! The admin endpoint's report of which endpoints currently take requests.

use std::num::NonZeroU16;
use std::sync::{Arc, Weak};

use portcullis_model::{EndpointState, EndpointsKey, Transport};
use serde::{Deserialize, Serialize};

use crate::shared::ProxyState;
use crate::upstream::EndpointStatus;

/// The JSON body of `/endpoints`: every backend that a rule uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EndpointsReport {
    /// Sorted by name.
    pub backends: Vec<ReportedBackend>,
    /// What the native proxy adds to the port of every listener, if anything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port_offset: Option<NonZeroU16>,
}

/// A backend and its endpoints.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedBackend {
    /// `Service` or `Backend`.
    pub kind: String,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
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
    /// Whether it currently takes requests.
    pub used: bool,
    /// The remaining time of its ejection, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ejected_for_seconds: Option<u64>,
    /// Whether it is in slow start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub slow_start: bool,
    /// Whether it fails an active health check, or waits for its first.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unhealthy: bool,
    /// The connections or requests that have failed since its last response, if any. Absent while it is ejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consecutive_failures: Option<u64>,
}

/// Reads the [`EndpointsReport`] of a proxy in this process. It does not keep the proxy alive.
#[derive(Clone, Debug)]
pub struct EndpointsReader(Weak<ProxyState>);

impl EndpointsReader {
    pub(crate) fn new(shared: &Arc<ProxyState>) -> Self {
        Self(Arc::downgrade(shared))
    }

    /// The current report. `None` once the proxy has stopped.
    #[must_use]
    pub fn read(&self) -> Option<EndpointsReport> {
        self.0.upgrade().map(|shared| report(&shared))
    }
}

impl ReportedBackend {
    /// The report of the backend with this key.
    #[must_use]
    pub fn new(key: &EndpointsKey, endpoints: Vec<ReportedEndpoint>) -> Self {
        Self {
            kind: key.origin.kind.to_string(),
            namespace: key.origin.namespace.to_string(),
            name: key.origin.name.to_string(),
            port: (key.port != 0).then_some(key.port),
            protocol: match key.transport {
                Transport::Tcp => "TCP".to_owned(),
                Transport::Udp => "UDP".to_owned(),
            },
            endpoints,
        }
    }
}

/// The report of a proxy.
pub(crate) fn report(shared: &ProxyState) -> EndpointsReport {
    let statuses = shared.endpoints.statuses();
    EndpointsReport {
        backends: statuses.iter().map(|(key, endpoints)| backend(key, endpoints)).collect(),
        port_offset: NonZeroU16::new(shared.options.port_offset),
    }
}

fn backend(key: &EndpointsKey, endpoints: &[EndpointStatus]) -> ReportedBackend {
    ReportedBackend::new(key, endpoints.iter().map(endpoint).collect())
}

fn endpoint(status: &EndpointStatus) -> ReportedEndpoint {
    ReportedEndpoint {
        address: status.address.to_string(),
        state: match status.state {
            EndpointState::Ready => "ready".to_owned(),
            EndpointState::Draining => "draining".to_owned(),
        },
        used: status.used && status.ejected.is_none() && !status.unhealthy,
        ejected_for_seconds: status.ejected,
        slow_start: status.warming,
        unhealthy: status.unhealthy,
        consecutive_failures: (status.failures > 0 && status.ejected.is_none()).then_some(status.failures),
    }
}
