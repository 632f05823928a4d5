//! `portcullis tap --waiting`: lists the requests in a running proxy that are still waiting for a response.
//!
//! The ordinary tap only shows a request once it has ended, so it cannot show requests that hang. This list comes from
//! the admin endpoint `/tap/waiting`.

use std::net::SocketAddr;

use portcullis_controller_core::FatalError;
use portcullis_telemetry::{TapFilter, escape};
use serde::Deserialize;

use super::table::{MAX_WIDTH, duration, without_kind};
use super::{TapClient, query};
use crate::render::Paint;

/// The columns between the wait and the request.
const COLUMNS: [&str; 5] = ["WAITS FOR", "CLIENT", "ROUTE", "BACKEND", "ENDPOINT"];

/// The requests that were waiting at one moment.
#[derive(Debug, Default)]
pub struct WaitingRequests {
    /// The requests, each with its JSON line, the longest wait first.
    listed: Vec<(WaitingRequest, String)>,
    summary: Summary,
}

#[derive(Debug, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Line {
    Waiting(Box<WaitingRequest>),
    /// The last line.
    Summary(Summary),
    /// A type of line that was added in a later release.
    #[serde(other)]
    Unknown,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct WaitingRequest {
    waiting_ms: f64,
    waits_for: String,
    client: String,
    client_pod: Option<String>,
    method: String,
    authority: String,
    path: String,
    route: Option<String>,
    backend: Option<String>,
    endpoint: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Summary {
    waiting: usize,
    unresponsive_workers: usize,
}

impl WaitingRequests {
    /// Reads the waiting requests that these parameters of a [`TapFilter`] select, and keeps at most `limit`.
    ///
    /// # Errors
    /// If a parameter is invalid, no native proxy is at that address, the proxy refuses, or its response is incomplete.
    pub fn read<'p>(
        admin: SocketAddr,
        parameters: impl IntoIterator<Item = (&'p str, &'p String)>,
        limit: usize,
    ) -> Result<WaitingRequests, FatalError> {
        let query = query(parameters);
        TapFilter::parse_waiting(&query).map_err(|error| FatalError::usage(error.to_string()))?;
        let mut client = TapClient::get(admin, &format!("/tap/waiting?{query}"))?;

        let mut listed = Vec::new();
        loop {
            match client.next_line()? {
                (Line::Waiting(request), json) if listed.len() < limit => listed.push((*request, json)),
                (Line::Summary(summary), _) => return Ok(WaitingRequests { listed, summary }),
                (Line::Waiting(_) | Line::Unknown, _) => {}
            }
        }
    }

    /// A JSON line for each request.
    #[must_use]
    pub fn json(&self) -> String {
        self.listed.iter().map(|(_, json)| escape::json(json)).collect()
    }

    /// A heading and a line for each request, with control characters escaped. Empty without requests.
    #[must_use]
    pub fn table(&self, paint: Paint) -> String {
        if self.listed.is_empty() {
            return String::new();
        }

        let mut widths = COLUMNS.map(str::len);
        for (request, _) in &self.listed {
            for (value, width) in request.columns().iter().zip(&mut widths) {
                *width = escape::line(value).chars().count().clamp(*width, MAX_WIDTH);
            }
        }

        let align = |values: [&str; COLUMNS.len()]| {
            let cells = values.map(escape::line).into_iter().zip(widths);
            cells.map(|(value, width)| format!("{value:<width$}")).collect::<Vec<_>>().join("  ")
        };

        let mut lines = vec![paint.strong(format!(" WAITING  {}  REQUEST", align(COLUMNS))).to_string()];
        for (request @ WaitingRequest { method, authority, path, .. }, _) in &self.listed {
            let target = format!("{method} {authority}{path}");
            let wait = duration(request.waiting_ms);
            lines.push(format!("{wait:>8}  {}  {}", align(request.columns()), escape::line(&target)));
        }
        lines.join("\n") + "\n"
    }

    /// What the list does not show, for standard error. Empty if there is nothing to add.
    #[must_use]
    pub fn notes(&self) -> String {
        let Summary { waiting, unresponsive_workers } = self.summary;
        let shown = self.listed.len();
        let mut notes = Vec::new();
        if waiting > shown {
            let omitted = waiting - shown;
            notes.push(format!("note: showing {shown} of {waiting} waiting requests; {omitted} left out\n"));
        }
        if unresponsive_workers > 0 {
            notes.push(format!(
                "warning: the list is incomplete; workers that did not respond: {unresponsive_workers}\n"
            ));
        } else if waiting == 0 {
            notes.push("No requests are waiting.\n".to_owned());
        }
        notes.concat()
    }
}

impl WaitingRequest {
    fn columns(&self) -> [&str; COLUMNS.len()] {
        let client = self.client_pod.as_deref().unwrap_or(&self.client);
        let [route, backend] =
            [&self.route, &self.backend].map(|name| name.as_deref().map_or("-", without_kind));
        [&self.waits_for, client, route, backend, self.endpoint.as_deref().unwrap_or("-")]
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rows_are_aligned_and_escaped() {
        let requests = [
            json!({"waiting_ms": 12_034, "waits_for": "response", "client": "10.0.0.9:5000", "method": "GET",
                "authority": "a.test", "path": "/\u{1b}[2J", "route": "HTTPRoute/ns/r", "backend": "Service/ns/app:80",
                "endpoint": "10.0.0.2:80"}),
            json!({"waiting_ms": 7, "waits_for": "authorization", "client": "10.0.0.9:5001", "client_pod": "ns/pod",
                "method": "PUT", "authority": "b.test", "path": "/"}),
        ];
        let listed = requests.map(|request| (serde_json::from_value(request).unwrap(), String::new()));
        let table =
            WaitingRequests { listed: listed.into(), ..WaitingRequests::default() }.table(Paint::PLAIN);
        let expected = r" WAITING  WAITS FOR      CLIENT         ROUTE  BACKEND    ENDPOINT     REQUEST
   12.0s  response       10.0.0.9:5000  ns/r   ns/app:80  10.0.0.2:80  GET a.test/\u{1b}[2J
   7.0ms  authorization  ns/pod         -      -          -            PUT b.test/
";
        assert_eq!(table, expected);
    }

    #[test]
    fn an_incomplete_list_does_not_say_that_nothing_waits() {
        let summary = Summary { waiting: 0, unresponsive_workers: 1 };
        let notes = WaitingRequests { listed: Vec::new(), summary }.notes();
        assert_eq!(notes, "warning: the list is incomplete; workers that did not respond: 1\n");
    }
}
