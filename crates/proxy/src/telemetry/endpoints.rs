//! Builds the [`EndpointsReport`], which shows each backend's endpoints and their health, from the state of the load balancers.

use std::num::NonZeroU16;
use std::sync::{Arc, Weak};

use portcullis_model::{EndpointState, EndpointsKey};
use portcullis_telemetry::{EndpointsReport, ReportedBackend, ReportedEndpoint};

use crate::shared::ProxyState;
use crate::upstream::EndpointStatus;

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

/// The report of a proxy.
pub(crate) fn report(shared: &ProxyState) -> EndpointsReport {
    let statuses = shared.endpoints.statuses();
    EndpointsReport {
        backends: statuses.iter().map(|(key, endpoints)| reported_backend(key, endpoints)).collect(),
        port_offset: NonZeroU16::new(shared.options.port_offset),
    }
}

fn reported_backend(key: &EndpointsKey, endpoints: &[EndpointStatus]) -> ReportedBackend {
    ReportedBackend::new(key, endpoints.iter().map(reported_endpoint).collect())
}

fn reported_endpoint(status: &EndpointStatus) -> ReportedEndpoint {
    // An endpoint that outlier detection has ejected shows its ejection, instead of the failures that led to it.
    let is_ejected = status.ejected.is_some();
    ReportedEndpoint {
        address: status.address.to_string(),
        state: match status.state {
            EndpointState::Ready => "ready".to_owned(),
            EndpointState::Draining => "draining".to_owned(),
        },
        used: status.used && !is_ejected && !status.unhealthy,
        ejected_for_seconds: status.ejected,
        slow_start: status.warming,
        unhealthy: status.unhealthy,
        consecutive_failures: if is_ejected || status.failures == 0 { None } else { Some(status.failures) },
        seconds_since_failure: if is_ejected { None } else { status.seconds_since_failure },
    }
}
