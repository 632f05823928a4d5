//! Access logs: what is logged, in which format, and where to.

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

/// An access log of one listener.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AccessLog {
    /// Which events are logged.
    pub subject: LogSubject,
    /// The format of an entry.
    pub format: LogFormat,
    /// CEL expressions over Envoy's attributes. An entry is written if any of them is true, or if there are none.
    pub conditions: Vec<Arc<str>>,
    /// The files that lines are appended to.
    pub files: Vec<Arc<str>>,
    /// The services that entries are sent to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<LogService>,
}

/// The events that an access log covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LogSubject {
    /// What `Requests` covers, plus connections that match no listener. It does not include `Connections` or
    /// `Attempts`.
    Everything,
    /// Client connections.
    Connections,
    /// Requests, L4 connections and UDP flows.
    Requests,
    /// Upstream attempts.
    Attempts,
}

impl LogSubject {
    /// Whether requests are logged.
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

/// The format of an access log entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum LogFormat {
    /// Text that ends in a newline.
    Text(FormatString),
    /// A JSON object with sorted keys. Each value is a format string, and is normally written as a JSON string. The
    /// exception is a format string that is just one command operator, such as `%DURATION%`. It is written as a number
    /// if the operator is numeric, and as null if the operator has no value for the request.
    Json(BTreeMap<Arc<str>, FormatString>),
    /// A JSON object like `Json`, whose values may be objects themselves.
    NestedJson(BTreeMap<Arc<str>, JsonField>),
}

/// A value in a [`LogFormat::NestedJson`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum JsonField {
    /// A string, a number or null.
    Value(FormatString),
    /// An object with sorted keys.
    Object(BTreeMap<Arc<str>, JsonField>),
}

impl JsonField {
    /// The values in an object at any depth, each with a key such as `outer.inner`.
    #[must_use]
    pub fn flattened(object: &BTreeMap<Arc<str>, JsonField>) -> Vec<(String, &FormatString)> {
        let mut values = Vec::new();
        for (key, field) in object {
            match field {
                JsonField::Value(format) => values.push((key.to_string(), format)),
                JsonField::Object(inner) => {
                    for (inner_key, format) in JsonField::flattened(inner) {
                        values.push((format!("{key}.{inner_key}"), format));
                    }
                }
            }
        }
        values
    }
}

impl LogFormat {
    /// A text format. A final newline is added if it is missing.
    ///
    /// # Errors
    /// When an operator is unknown or incomplete.
    pub fn text(line: &str) -> Result<LogFormat, FormatError> {
        let has_newline = line.ends_with('\n');
        let line = if has_newline { line.to_owned() } else { format!("{line}\n") };
        Ok(LogFormat::Text(FormatString::new(&line)?))
    }

    /// Envoy Gateway's default format.
    #[must_use]
    pub fn standard() -> LogFormat {
        let fields = DEFAULT_FIELDS.iter().filter_map(|(key, text)| {
            let format = FormatString::new(text).ok()?;
            Some((Arc::from(*key), format))
        });
        LogFormat::Json(fields.collect())
    }

    /// The literals and operators of all format strings in this format.
    pub fn parts(&self) -> impl Iterator<Item = &Part> {
        let formats: Vec<&FormatString> = match self {
            LogFormat::Text(line) => vec![line],
            LogFormat::Json(fields) => fields.values().collect(),
            LogFormat::NestedJson(fields) => {
                JsonField::flattened(fields).into_iter().map(|(_, format)| format).collect()
            }
        };
        formats.into_iter().flat_map(FormatString::parts)
    }
}

/// The keys and format strings of the default JSON format.
///
/// Source: Envoy Gateway's documentation of `AccessLogFormat`, "default format".
const DEFAULT_FIELDS: [(&str, &str); 24] = [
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

    /// Without a newline, entries would run together.
    #[test]
    fn a_text_format_ends_in_a_newline() {
        for line in ["%PROTOCOL%", "%PROTOCOL%\n"] {
            let LogFormat::Text(line) = LogFormat::text(line).unwrap() else { panic!() };
            assert_eq!(line.as_str(), "%PROTOCOL%\n");
        }
    }
}
