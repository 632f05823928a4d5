//! Live endpoint states from the admin endpoint of a running proxy.

use portcullis_telemetry::{EndpointsReport, ReportedBackend};

use super::explanation::{EndpointView, Object};

/// Overlays the live state of each endpoint. Endpoints that the proxy does not report keep their resolved state.
pub(crate) fn overlay<'a>(
    report: &EndpointsReport,
    protocol: &str,
    backends: impl Iterator<Item = (&'a Object, Option<u16>, &'a mut [EndpointView])>,
) {
    for (object, port, endpoints) in backends {
        let is_same_backend = |reported: &&ReportedBackend| {
            matches_reference(reported, object, port) && reported.protocol == protocol
        };
        let Some(reported) = report.backends.iter().find(is_same_backend) else { continue };
        for endpoint in endpoints {
            if let Some(reported) =
                reported.endpoints.iter().find(|reported| reported.address == endpoint.address)
            {
                endpoint.used = reported.used;
                endpoint.ejected_for_seconds = reported.ejected_for_seconds;
                endpoint.slow_start = reported.slow_start;
                endpoint.unhealthy = reported.unhealthy;
                endpoint.consecutive_failures = reported.consecutive_failures;
            }
        }
    }
}

/// The report has no port for a `Backend`, even if the reference has one.
fn matches_reference(reported: &ReportedBackend, object: &Object, port: Option<u16>) -> bool {
    *reported.kind == *object.kind
        && *reported.namespace == *object.namespace
        && *reported.name == *object.name
        && (reported.port.is_none() || reported.port == port)
}
