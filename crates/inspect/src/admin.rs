//! A blocking client for the admin endpoint of a running proxy.

use std::io::{self, Read};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Buf, Bytes};
use http::header::{CONTENT_TYPE, HOST};
use http::response::Parts;
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use portcullis_controller_core::FatalError;
use portcullis_telemetry::{EndpointFault, EndpointsReport, OutcomeReport, SeriesKey};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::time::timeout;

/// How long to wait for the response head, and for each chunk of the body (unless `into_stream` is called). The limit
/// is short because the proxy responds from memory.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The path at which the dashboard serves the state of endpoints, for either engine.
pub(crate) const DASHBOARD_ENDPOINTS_PATH: &str = "/ui/endpoints.json";

pub(crate) const ADDRESS_HINT: &str =
    "use the --admin address of portcullis run; from another machine, run needs --admin-allow-from";

/// A response, whose body is read as it arrives.
pub(crate) struct AdminResponse {
    head: Parts,
    body: Incoming,
    /// What is left of the last chunk.
    unread: Bytes,
    read_timeout: Duration,
    /// Drives the connection, but only while `get` or `read` is running. A caller that stops reading therefore applies
    /// backpressure to the proxy.
    runtime: Runtime,
}

impl AdminResponse {
    /// Sends a GET request for a path and query, and waits for the response head.
    pub(crate) fn get(admin: SocketAddr, target: &str) -> io::Result<AdminResponse> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let response = runtime.block_on(async { timeout(TIMEOUT, send(admin, target)).await })??;
        let (head, body) = response.into_parts();
        Ok(AdminResponse { head, body, unread: Bytes::new(), read_timeout: TIMEOUT, runtime })
    }

    pub(crate) fn status(&self) -> u16 {
        self.head.status.as_u16()
    }

    pub(crate) fn has_media_type(&self, media_type: &str) -> bool {
        self.head
            .headers
            .get(CONTENT_TYPE)
            .is_some_and(|value| value.as_bytes().starts_with(media_type.as_bytes()))
    }

    /// Removes the read timeout, for a streamed body that may pause for any length of time.
    pub(crate) fn into_stream(self) -> AdminResponse {
        AdminResponse { read_timeout: Duration::MAX, ..self }
    }
}

impl Read for AdminResponse {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.unread.is_empty() {
            let next = async { timeout(self.read_timeout, self.body.frame()).await };
            let Some(frame) = self.runtime.block_on(next)? else { return Ok(0) };

            // A frame of trailers has no data, so it leaves `unread` empty and the loop continues.
            self.unread = frame.map_err(io::Error::other)?.into_data().unwrap_or_default();
        }
        (&mut self.unread).reader().read(buffer)
    }
}

/// Sends a GET request on a new connection, which a spawned task drives.
async fn send(admin: SocketAddr, target: &str) -> io::Result<http::Response<Incoming>> {
    let stream = TokioIo::new(TcpStream::connect(admin).await?);
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(stream).await.map_err(io::Error::other)?;
    tokio::spawn(connection); // its errors also reach the response and its body
    let request = http::Request::get(target).header(HOST, admin.to_string()).body(Empty::<Bytes>::new());
    sender.send_request(request.map_err(io::Error::other)?).await.map_err(io::Error::other)
}

/// Fetches the live state of the backends' endpoints. `None` if the process responds with `null`, which means that it
/// does not track that state.
pub(crate) fn known_endpoints(admin: SocketAddr) -> Result<Option<EndpointsReport>, FatalError> {
    let query_error =
        |error| FatalError::new(format!("cannot query the proxy at {admin}: {error}")).hint(ADDRESS_HINT);

    // `/endpoints` is tried first, because it works for clients that may not open the dashboard. Only the native proxy
    // serves that path, so the dashboard's path is the fallback for Envoy.
    for path in ["/endpoints", DASHBOARD_ENDPOINTS_PATH] {
        let mut response = AdminResponse::get(admin, path).map_err(query_error)?;
        // Unless the status is 200, the body stays empty and does not parse, so the next path is tried.
        let mut body = Vec::new();
        if response.status() == 200 {
            response.read_to_end(&mut body).map_err(query_error)?;
        }
        if let Ok(report) = serde_json::from_slice(&body) {
            return Ok(report);
        }
    }
    Err(FatalError::new(format!("{admin} does not report the state of endpoints")).hint(ADDRESS_HINT))
}

/// Fetches the live state of endpoints like [`known_endpoints`], but fails if the process does not know it.
pub(crate) fn endpoints(admin: SocketAddr) -> Result<EndpointsReport, FatalError> {
    known_endpoints(admin)?.ok_or_else(|| {
        FatalError::new(format!("{admin} does not know the state of endpoints"))
            .hint("the controller of fleets never does, and a local Envoy is only asked about 1,000 backends or fewer")
    })
}

/// Fetches the reasons why endpoints fail. Empty if the request fails: only a native proxy reports them.
pub(crate) fn endpoint_faults(admin: SocketAddr) -> Vec<(SeriesKey, EndpointFault)> {
    let Ok(response) = AdminResponse::get(admin, "/traffic") else { return Vec::new() };
    let report: Result<OutcomeReport, _> = serde_json::from_reader(io::BufReader::new(response));
    report.map_or_default(|report| report.endpoints)
}
