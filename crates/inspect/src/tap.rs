//! `portcullis tap`, which shows the requests that pass through a running proxy, as they happen.
//!
//! The proxy streams one JSON line per request from its admin endpoint `/tap`. This module is the client of that
//! stream. The lines can be printed as they are, or as a [`TapTable`]. [`WaitingRequests`] lists the requests that have
//! no response yet.

mod table;
mod waiting;

use std::io::{BufRead, BufReader, ErrorKind, Read};
use std::net::SocketAddr;

use portcullis_controller_core::FatalError;
use portcullis_telemetry::TapFilter;
use serde::Deserialize;
use serde::de::DeserializeOwned;

pub use self::table::{TapTable, TappedRequest};
pub use self::waiting::WaitingRequests;
use crate::admin::AdminResponse;

/// The most bytes of an error response that are shown.
const MAX_ERROR_BYTES: u64 = 512;

const ADDRESS_HINT: &str = "give the --admin address of a running native proxy; in a cluster, run kubectl port-forward to one of its pods";

/// A connection that receives the stream of requests.
pub struct TapClient {
    admin: SocketAddr,
    lines: BufReader<AdminResponse>,
}

/// One line of the stream.
#[derive(Debug, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum TapEvent {
    /// A request has ended.
    Request(Box<TappedRequest>),
    /// Lines were dropped here, because the client read too slowly.
    Dropped {
        /// How many lines were dropped.
        count: u64,
    },
    /// The last line.
    End {
        /// Why the stream ends: `shutdown`, or `takeover` if a new process replaces the proxy.
        reason: String,
    },
    /// A type of line that was added in a later release.
    #[serde(other)]
    Unknown,
}

impl TapClient {
    /// Opens a tap with these parameters of a [`TapFilter`].
    /// The tap gets the requests that start after this function returns.
    ///
    /// # Errors
    /// If a parameter is invalid, no native proxy is at that address, or the proxy refuses.
    pub fn open<'p>(
        admin: SocketAddr,
        parameters: impl IntoIterator<Item = (&'p str, &'p String)>,
    ) -> Result<TapClient, FatalError> {
        let query = query(parameters);
        TapFilter::parse(&query).map_err(|error| FatalError::usage(error.to_string()))?;
        TapClient::get(admin, &format!("/tap?{query}"))
    }

    /// Requests a stream of JSON lines.
    fn get(admin: SocketAddr, target: &str) -> Result<TapClient, FatalError> {
        let response = AdminResponse::get(admin, target).map_err(|error| {
            let message = match error.kind() {
                ErrorKind::ConnectionRefused => format!("nothing is listening at {admin}"),
                _ => format!("cannot tap {admin}: {error}"),
            };
            FatalError::new(message).hint(ADDRESS_HINT)
        })?;
        if response.status() != 200 || !response.has_media_type("application/x-ndjson") {
            return Err(unexpected_response_error(admin, response));
        }
        Ok(TapClient { admin, lines: BufReader::new(response.into_stream()) })
    }

    /// Waits for the next line. Returns the parsed event, and the line's original JSON including its line feed.
    ///
    /// # Errors
    /// If the connection closes before [`TapEvent::End`], or the line is malformed.
    pub fn next_event(&mut self) -> Result<(TapEvent, String), FatalError> {
        self.next_line()
    }

    fn next_line<T: DeserializeOwned>(&mut self) -> Result<(T, String), FatalError> {
        let admin = self.admin;
        let mut line = String::new();
        if self.lines.read_line(&mut line).is_err() || !line.ends_with('\n') {
            return Err(FatalError::new(format!("the connection to the proxy at {admin} was lost")));
        }
        match serde_json::from_str(&line) {
            Ok(event) => Ok((event, line)),
            Err(error) => {
                Err(FatalError::new(format!("the proxy at {admin} sent a malformed line: {error}")))
            }
        }
    }
}

fn query<'p>(parameters: impl IntoIterator<Item = (&'p str, &'p String)>) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(parameters).finish()
}

/// The error for a response that is not the expected stream. If Portcullis itself refused, the body is one line of text
/// with the reason.
fn unexpected_response_error(admin: SocketAddr, response: AdminResponse) -> FatalError {
    let status = response.status();
    if matches!(status, 400 | 403 | 429 | 501) && response.has_media_type("text/plain") {
        let mut reason = String::new();
        if response.take(MAX_ERROR_BYTES).read_to_string(&mut reason).is_ok() {
            return FatalError::new(format!("cannot tap {admin}: {}", reason.trim_end()));
        }
    }

    let servers = "it is Envoy, an older Portcullis or another server";
    FatalError::new(format!("{admin} has no tap (status {status}): {servers}")).hint(ADDRESS_HINT)
}
