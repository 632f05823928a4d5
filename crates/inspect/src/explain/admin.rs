//! Live endpoint states from the admin endpoint of a running proxy.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use portcullis_controller::FatalError;
use portcullis_proxy::{EndpointsReport, ReportedBackend};

use super::explanation::{EndpointView, Object};

/// The connect and read timeout. The proxy responds from memory.
const TIMEOUT: Duration = Duration::from_secs(5);

const ADDRESS_HINT: &str = "use the --admin address of a running native proxy; Envoy has no /endpoints";

/// Fetches `/endpoints`.
pub(super) fn fetch(admin: SocketAddr) -> Result<EndpointsReport, FatalError> {
    let response = exchange(admin).map_err(|error| {
        FatalError::new(format!("cannot query the proxy at {admin}: {error}")).hint(ADDRESS_HINT)
    })?;
    let parts = response.split_once("\r\n\r\n").filter(|(head, _)| head.starts_with("HTTP/1.1 200 "));
    parts.and_then(|(_, body)| serde_json::from_str(body).ok()).ok_or_else(|| {
        FatalError::new(format!("{admin} is not the admin endpoint of a native proxy")).hint(ADDRESS_HINT)
    })
}

/// Sends the request and reads until the connection closes.
fn exchange(admin: SocketAddr) -> io::Result<String> {
    let mut stream = TcpStream::connect_timeout(&admin, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let request = format!("GET /endpoints HTTP/1.1\r\nHost: {admin}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}

/// Overlays the live state of each endpoint. Endpoints that the proxy does not report keep their resolved state.
pub(super) fn overlay<'a>(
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
