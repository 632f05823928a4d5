//! Renders the live requests of `portcullis tap` as a table, with one line for each request.

use portcullis_telemetry::escape;
use serde::Deserialize;

use crate::render::Paint;

/// The columns between the duration and the request, and their initial widths in characters.
const COLUMNS: [(&str, usize); 4] = [("REASON", 17), ("ROUTE", 20), ("BACKEND", 20), ("ENDPOINT", 15)];
/// A column grows to at most this many characters. A longer value shifts only its own line.
pub(super) const MAX_WIDTH: usize = 48;

/// The fields of a request's line that the table shows.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct TappedRequest {
    time: String,
    client_pod: Option<String>,
    method: Option<String>,
    authority: Option<String>,
    path: Option<String>,
    status: u16,
    reason: String,
    duration_ms: f64,
    route: Option<String>,
    rule: Option<usize>,
    backend: Option<String>,
    endpoint: Option<String>,
    error: Option<String>,
    filters: Vec<FilterOutcome>,
    retries: Vec<RetriedAttempt>,
}

#[derive(Debug, Deserialize)]
struct FilterOutcome {
    filter: String,
    outcome: String,
    policy: Option<String>,
}

#[derive(Debug, Deserialize)]
struct RetriedAttempt {
    endpoint: String,
    status: u16,
    reason: String,
}

/// Aligns requests as they arrive. The widths cannot be computed in advance, so a column is widened whenever a value
/// does not fit.
#[derive(Debug)]
pub struct TapTable {
    paint: Paint,
    widths: [usize; COLUMNS.len()],
}

impl TapTable {
    /// A table without rows.
    #[must_use]
    pub fn new(paint: Paint) -> TapTable {
        TapTable { paint, widths: COLUMNS.map(|(_, width)| width) }
    }

    /// The line of column names.
    pub fn heading(&mut self) -> String {
        let columns = self.align(COLUMNS.map(|(name, _)| name));
        format!("{}\n", self.paint.strong(format!("TIME (UTC)    STATUS  DURATION  {columns}REQUEST")))
    }

    /// A request's line, with control characters escaped.
    pub fn row(&mut self, request: &TappedRequest) -> String {
        let route = match (&request.route, request.rule) {
            (Some(route), Some(rule)) => format!("{}#{rule}", without_kind(route)),
            _ => "-".to_owned(),
        };
        let backend = request.backend.as_deref().map_or("-", without_kind);
        let endpoint = request.endpoint.as_deref().unwrap_or("-");
        let columns = self.align([&request.reason, &route, backend, endpoint]);

        let paint = self.paint;
        let status = match request.status {
            // Status 0 means that no response was sent.
            0 => paint.error("-".to_owned()),
            status @ 500.. => paint.error(status.to_string()),
            status @ 400.. => paint.warning(status.to_string()),
            status => paint.good(status.to_string()),
        };
        // This is the `HH:MM:SS.mmm` of an RFC 3339 timestamp.
        let time = paint.faint(request.time.get(11..23).unwrap_or("-"));
        let duration = duration(request.duration_ms);
        format!("{time:<12}  {status:<6}  {duration:>8}  {columns}{}\n", escape::line(&request.description()))
    }

    /// Pads the values to the widths of their columns, and widens a column for a value that does not fit.
    fn align(&mut self, values: [&str; COLUMNS.len()]) -> String {
        let mut text = String::new();
        for (value, width) in values.map(escape::line).iter().zip(&mut self.widths) {
            *width = value.chars().count().clamp(*width, MAX_WIDTH);
            text += &format!("{value:<0$}  ", *width);
        }
        text
    }
}

impl TappedRequest {
    /// The request's method and target, and then in brackets its client pod, each filter's outcome,
    /// its retries and its error.
    fn description(&self) -> String {
        let authority = self.authority.as_deref().unwrap_or_default();
        let path = self.path.as_deref().unwrap_or_default();
        let mut text =
            self.method.as_ref().map_or("-".into(), |method| format!("{method} {authority}{path}"));

        let mut notes = Vec::new();
        if let Some(pod) = &self.client_pod {
            notes.push(format!("from {pod}"));
        }
        for FilterOutcome { filter, outcome, policy } in &self.filters {
            notes.push(match policy {
                Some(policy) => format!("{filter}: {outcome}, {policy}"),
                None => format!("{filter}: {outcome}"),
            });
        }
        for RetriedAttempt { endpoint, status, reason } in &self.retries {
            notes.push(match status {
                // Status 0 means that the attempt got no response.
                0 => format!("retried after {reason} at {endpoint}"),
                _ => format!("retried after {status} from {endpoint}"),
            });
        }
        notes.extend(self.error.clone());

        for note in notes {
            text += &format!("  [{note}]");
        }
        text
    }
}

/// `namespace/name` of `Kind/namespace/name`.
pub(super) fn without_kind(object: &str) -> &str {
    object.split_once('/').map_or(object, |(_, name)| name)
}

pub(super) fn duration(millis: f64) -> String {
    if millis < 1000.0 { format!("{millis:.1}ms") } else { format!("{:.1}s", millis / 1000.0) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rows_are_aligned_and_escaped_and_show_each_decision() {
        let requests = [
            json!({"time": "2026-01-02T03:04:05.678Z", "method": "GET", "authority": "a.test", "path": "/\u{1b}[2J\n",
                "status": 200, "reason": "ok", "duration_ms": 1.26, "route": "HTTPRoute/ns/r", "rule": 1,
                "backend": "Service/ns/app:80", "endpoint": "10.0.0.2:80",
                "filters": [{"filter": "jwt", "outcome": "passed", "policy": "SecurityPolicy/ns/p"}],
                "retries": [{"endpoint": "10.0.0.1:80", "status": 503, "reason": "ok"}]}),
            json!({"time": "2026-01-02T03:04:06.000Z", "status": 400, "reason": "bad_request", "duration_ms": 2500}),
        ];
        let mut table = TapTable::new(Paint::PLAIN);
        let mut text = table.heading();
        text.extend(requests.map(|request| table.row(&serde_json::from_value(request).unwrap())));
        let expected = r"TIME (UTC)    STATUS  DURATION  REASON             ROUTE                 BACKEND               ENDPOINT         REQUEST
03:04:05.678  200        1.3ms  ok                 ns/r#1                ns/app:80             10.0.0.2:80      GET a.test/\u{1b}[2J\n  [jwt: passed, SecurityPolicy/ns/p]  [retried after 503 from 10.0.0.1:80]
03:04:06.000  400         2.5s  bad_request        -                     -                     -                -
";
        assert_eq!(text, expected);
    }
}
