//! What is logged of requests and connections, and how a line is written.

mod format;
mod operator;
mod start_time;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use format::{FormatError, FormatString, Part};
pub use operator::{Field, Operator};
pub use start_time::StartTime;

use crate::LogService;

/// A log of one listener.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AccessLog {
    /// What its lines are about.
    pub subject: LogSubject,
    /// How a line is written.
    pub format: LogFormat,
    /// CEL expressions over Envoy's attributes, one of which must hold; every line is written without any.
    pub conditions: Vec<Arc<str>>,
    /// The files that lines are appended to.
    pub files: Vec<Arc<str>>,
    /// The services that it is sent to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<LogService>,
}

/// What the lines of a log are about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LogSubject {
    /// Requests, and connections and flows below HTTP; besides, connections that no listener takes.
    Everything,
    /// Connections of clients.
    Connections,
    /// Requests, and connections and flows below HTTP.
    Requests,
    /// Attempts to backends.
    Attempts,
}

impl LogSubject {
    /// Whether a request is a line.
    #[must_use]
    pub const fn covers_requests(self) -> bool {
        matches!(self, LogSubject::Everything | LogSubject::Requests)
    }
}

impl fmt::Display for LogSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            LogSubject::Everything => "everything",
            LogSubject::Connections => "connections",
            LogSubject::Requests => "requests",
            LogSubject::Attempts => "attempts",
        })
    }
}

/// How a line is written.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum LogFormat {
    /// As text, which ends in a line break.
    Text(FormatString),
    /// As a JSON object, keys sorted. A value that is one operator alone is a number if it counts something, and null
    /// if it is absent.
    Json(BTreeMap<Arc<str>, FormatString>),
}

impl LogFormat {
    /// A line of text; a line break is added where it ends without one.
    ///
    /// # Errors
    /// When an operator is not known or not complete.
    pub fn text(line: &str) -> Result<LogFormat, FormatError> {
        let ended = line.ends_with('\n');
        let line = if ended { line.to_owned() } else { format!("{line}\n") };
        Ok(LogFormat::Text(FormatString::new(&line)?))
    }

    /// A line with the fields that Envoy Gateway writes where nothing else is said.
    #[must_use]
    pub fn standard() -> LogFormat {
        let fields =
            STANDARD.iter().map(|(key, value)| Some((Arc::from(*key), FormatString::new(value).ok()?)));
        LogFormat::Json(fields.flatten().collect())
    }

    /// Every part of the format.
    pub fn parts(&self) -> impl Iterator<Item = &Part> {
        let (text, json) = match self {
            LogFormat::Text(line) => (Some(line), None),
            LogFormat::Json(fields) => (None, Some(fields.values())),
        };
        text.into_iter().chain(json.into_iter().flatten()).flat_map(|value| value.parts().iter())
    }
}

/// Source: Envoy Gateway's documentation of `AccessLogFormat`, "default format".
const STANDARD: [(&str, &str); 24] = [
    ("start_time", "%START_TIME%"),
    ("method", "%REQ(:METHOD)%"),
    ("x-envoy-origin-path", "%REQ(X-ENVOY-ORIGINAL-PATH?:PATH)%"),
    ("protocol", "%PROTOCOL%"),
    ("response_code", "%RESPONSE_CODE%"),
    ("response_flags", "%RESPONSE_FLAGS%"),
    ("response_code_details", "%RESPONSE_CODE_DETAILS%"),
    ("connection_termination_details", "%CONNECTION_TERMINATION_DETAILS%"),
    ("upstream_transport_failure_reason", "%UPSTREAM_TRANSPORT_FAILURE_REASON%"),
    ("bytes_received", "%BYTES_RECEIVED%"),
    ("bytes_sent", "%BYTES_SENT%"),
    ("duration", "%DURATION%"),
    ("x-envoy-upstream-service-time", "%RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)%"),
    ("x-forwarded-for", "%REQ(X-FORWARDED-FOR)%"),
    ("user-agent", "%REQ(USER-AGENT)%"),
    ("x-request-id", "%REQ(X-REQUEST-ID)%"),
    (":authority", "%REQ(:AUTHORITY)%"),
    ("upstream_host", "%UPSTREAM_HOST%"),
    ("upstream_cluster", "%UPSTREAM_CLUSTER%"),
    ("upstream_local_address", "%UPSTREAM_LOCAL_ADDRESS%"),
    ("downstream_local_address", "%DOWNSTREAM_LOCAL_ADDRESS%"),
    ("downstream_remote_address", "%DOWNSTREAM_REMOTE_ADDRESS%"),
    ("requested_server_name", "%REQUESTED_SERVER_NAME%"),
    ("route_name", "%ROUTE_NAME%"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_standard_line_has_24_fields() {
        let LogFormat::Json(fields) = LogFormat::standard() else { panic!() };
        assert_eq!(fields.len(), 24);
        assert!(fields.values().all(|field| matches!(field.parts(), [Part::Operator { .. }])));
    }

    /// Lines that ran together would be of use to nobody.
    #[test]
    fn a_line_of_text_ends() {
        for line in ["%PROTOCOL%", "%PROTOCOL%\n"] {
            let LogFormat::Text(line) = LogFormat::text(line).unwrap() else { panic!() };
            assert_eq!(line.as_str(), "%PROTOCOL%\n");
        }
    }
}
