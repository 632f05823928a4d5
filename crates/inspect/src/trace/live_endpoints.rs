//! Adds the live state of endpoints, such as ejection and failed health checks, to an explanation. A trace only knows
//! the configured endpoints, so that state comes from a running proxy's report.

use portcullis_telemetry::{EndpointsReport, ReportedBackend};

use super::explanation::{EndpointView, Object};

/// Copies the live state of each endpoint from a proxy's report to its view. An endpoint that the proxy does not report
/// keeps its configured state.
///
/// Each of `backends` is the object and port that a reference names, with the views of its endpoints.
pub(crate) fn overlay<'a>(
    report: &EndpointsReport,
    protocol: &str,
    backends: impl Iterator<Item = (&'a Object, Option<u16>, &'a mut [EndpointView])>,
) {
    for (object, port, endpoints) in backends {
        let reported_backend = report
            .backends
            .iter()
            .find(|reported| matches_reference(reported, object, port) && reported.protocol == protocol);
        let Some(reported_backend) = reported_backend else { continue };
        for endpoint in endpoints {
            if let Some(reported) =
                reported_backend.endpoints.iter().find(|reported| reported.address == endpoint.address)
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

/// Whether a reported backend is the one that a reference names. The report has no port for a `Backend`, even if the
/// reference has one, so a missing port matches any.
fn matches_reference(reported: &ReportedBackend, object: &Object, port: Option<u16>) -> bool {
    *reported.kind == *object.kind
        && *reported.namespace == *object.namespace
        && *reported.name == *object.name
        && (reported.port.is_none() || reported.port == port)
}
