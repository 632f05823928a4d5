//! Fetches the output of `status` or `explain` from a running process.
//!
//! If the user names no files, these commands have no configuration of their own. The running process then renders the
//! output from the configuration that it serves.

use std::io::{self, Read};
use std::net::SocketAddr;

use portcullis_controller_core::FatalError;
use serde_json::Value;

use crate::admin::{ADDRESS_HINT, AdminResponse};

/// A view that the admin address serves. The response is always JSON. The parameter `format` is `json` for structured
/// data, or `text` or `table` for a JSON string that holds the rendered output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunningView {
    /// The statuses.
    Status,
    /// An explanation, for the parameters of the dashboard's form.
    Explain,
}

impl RunningView {
    /// The path of [`Status`](Self::Status) on the admin address.
    pub const STATUS_PATH: &str = "/ui/status.json";
    /// The path of [`Explain`](Self::Explain) on the admin address.
    pub const EXPLAIN_PATH: &str = "/ui/explain.json";
    /// A `format` of [`Status`](Self::Status) that lists the failed reads, writes and watches which are being retried,
    /// as a JSON string. An earlier release does not know this format and responds with the statuses, which a client
    /// can tell by the JSON type.
    pub const IO_FAILURES_FORMAT: &str = "io-failures";

    /// A `format` of [`Status`](Self::Status) that lists the problems found in request statistics, as a JSON list. An
    /// earlier release does not know this format and responds with the statuses, which are not such a list.
    pub const TRAFFIC_FORMAT: &str = "traffic";

    /// Fetches this view from the process with this admin address.
    ///
    /// # Errors
    /// If the process cannot be reached, denies access to its dashboard, or is of a release without the view.
    pub fn fetch(self, admin: SocketAddr, parameters: &[(&str, &str)]) -> Result<Value, FatalError> {
        let path = if self == RunningView::Status { Self::STATUS_PATH } else { Self::EXPLAIN_PATH };
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(parameters).finish();
        fetch_json(admin, &format!("{path}?{query}"))
            .map_err(|error| FatalError::new(format!("cannot query {admin}: {error}")).hint(ADDRESS_HINT))
    }
}

fn fetch_json(admin: SocketAddr, target: &str) -> io::Result<Value> {
    let mut response = AdminResponse::get(admin, target)?;
    let mut body = Vec::new();
    response.read_to_end(&mut body)?;

    match response.status() {
        200 => Ok(serde_json::from_slice(&body)?),
        404 => Err(io::Error::other("it has no such view, so name its files too")),
        status => Err(io::Error::other(format!("it responds with status {status}"))),
    }
}
