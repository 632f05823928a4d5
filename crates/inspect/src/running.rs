//! `status` and `explain` without files: the running process renders them from its own configuration.

use std::io::{self, Read};
use std::net::SocketAddr;

use portcullis_controller_core::FatalError;
use serde_json::Value;

use crate::admin::{ADDRESS_HINT, AdminResponse};

/// A view that the admin address serves. Its parameter `format` is `json`, or `text` or `table` for a JSON string.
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
    /// The `format` of [`Status`](Self::Status) that gives the reads, writes and watches that are being retried, as a JSON
    /// string. Earlier releases respond with the statuses, which are no string.
    pub const IO_FAILURES_FORMAT: &str = "io-failures";

    /// The `format` of [`Status`](Self::Status) that gives the problems that traffic shows, as a JSON list. Earlier releases
    /// respond with the statuses, which are no such list.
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
