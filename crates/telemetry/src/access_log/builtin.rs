//! The access log of `--access-log`: one line per request, connection or UDP flow, in a fixed format.

use std::borrow::Cow;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Instant;

use jiff::Timestamp;
use serde_json::json;

use super::{ConfiguredLogs, builtin_l4};
use crate::entry::{RequestEntry, RequestSummary, SessionEntry};
use crate::escape;
use crate::writer::LogWriter;

/// Where and how requests are logged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessLogOptions {
    /// The line format.
    pub format: AccessLogFormat,
    /// The file to append to; `None` is standard output.
    pub path: Option<PathBuf>,
}

/// The format of access log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessLogFormat {
    /// Space-separated fields in a fixed order.
    Text,
    /// One JSON object per line.
    Json,
}

/// Why the access log could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenLogError {
    /// The file cannot be opened.
    #[error("cannot open {0}: {1}")]
    File(PathBuf, io::Error),
    /// The writer thread cannot be started.
    #[error("cannot start the log writer: {0}")]
    Thread(io::Error),
}

/// The access log that is configured on the command line.
pub struct BuiltinLog {
    format: AccessLogFormat,
    writer: LogWriter,
}

impl BuiltinLog {
    /// Opens the log. It shares its queue size and its counter of lost lines with `logs`.
    ///
    /// # Errors
    /// If the file cannot be opened or the writer thread cannot be started.
    pub fn open(options: &AccessLogOptions, logs: &ConfiguredLogs) -> Result<BuiltinLog, OpenLogError> {
        let path = options.path.as_deref();
        let writer = logs.writer(path).map_err(OpenLogError::Thread)?;
        writer.reopen().map_err(|error| {
            OpenLogError::File(path.unwrap_or(Path::new("standard output")).to_owned(), error)
        })?;
        Ok(BuiltinLog { format: options.format, writer })
    }

    /// Reopens the file after rotation. Returns false if the log goes to a standard stream.
    ///
    /// # Errors
    /// If the file cannot be opened. The previous one stays in use.
    pub fn reopen(&self) -> io::Result<bool> {
        self.writer.reopen()
    }

    /// Logs a request.
    pub fn write(&self, entry: &RequestEntry<'_>) {
        self.line(match self.format {
            AccessLogFormat::Text => text(entry),
            AccessLogFormat::Json => json(entry),
        });
    }

    /// Logs an L4 connection or UDP flow.
    pub fn write_session(&self, entry: &SessionEntry<'_>) {
        self.line(match self.format {
            AccessLogFormat::Text => builtin_l4::text(entry),
            AccessLogFormat::Json => builtin_l4::json(entry),
        });
    }

    fn line(&self, line: String) {
        let escaped = match self.format {
            AccessLogFormat::Text => escape::line(&line),
            AccessLogFormat::Json => escape::json(&line),
        };
        let mut line = if let Cow::Owned(escaped) = escaped { escaped } else { line };
        line.push('\n');
        self.writer.write(line.into_bytes());
    }

    /// Waits until the queued lines are written, or until the deadline.
    pub fn flush(&self, deadline: Instant) {
        self.writer.flush(deadline);
    }
}

fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

fn millis(entry: &RequestEntry<'_>) -> f64 {
    (entry.started.elapsed().as_micros() as f64) / 1000.0
}

/// Fields in a fixed order. Those that the client controls are quoted and escaped.
fn text(entry: &RequestEntry<'_>) -> String {
    let none = RequestSummary {
        method: "-".into(),
        authority: "-".into(),
        path: "-".into(),
        user_agent: "-".into(),
    };
    let summary = entry.summary.unwrap_or(&none);
    let request = format!("{} {}{}", summary.method, summary.authority, summary.path);
    let rule = or_dash(entry.rule.map(|rule| rule.index));
    format!(
        "{:.3} {} {request:?} {} {} received={} sent={} ms={:.3} listener={} route={} rule={rule} endpoint={} \
         attempts={} id={} agent={:?}",
        Timestamp::now(),
        entry.client,
        entry.status,
        entry.reason.as_str(),
        entry.received,
        entry.sent,
        millis(entry),
        or_dash(entry.listener.map(|listener| &listener.id)),
        or_dash(entry.route),
        entry.endpoint.unwrap_or("-"),
        entry.attempts,
        request_id(entry.request_id),
        summary.user_agent,
    )
}

/// A listener may keep the client's own ID, so one that could pass for further fields is quoted.
fn request_id(id: &[u8]) -> String {
    let text = String::from_utf8_lossy(id);
    if id.iter().all(|byte| byte.is_ascii_graphic() && *byte != b'"') {
        text.into_owned()
    } else {
        format!("{text:?}")
    }
}

fn json(entry: &RequestEntry<'_>) -> String {
    json_fields(entry).to_string()
}

/// The object that the JSON access log has for a request.
#[must_use]
pub fn json_fields(entry: &RequestEntry<'_>) -> serde_json::Value {
    let summary = entry.summary;
    json!({
        "time": format!("{:.3}", Timestamp::now()),
        "client": entry.client.to_string(),
        "method": summary.map(|summary| &summary.method),
        "authority": summary.map(|summary| &summary.authority),
        "path": summary.map(|summary| &summary.path),
        "user_agent": summary.map(|summary| &summary.user_agent),
        "protocol": entry.protocol(),
        "status": entry.status,
        "reason": entry.reason.as_str(),
        "bytes_received": entry.received,
        "bytes_sent": entry.sent,
        "duration_ms": millis(entry),
        "listener": entry.listener.map(|listener| listener.id.to_string()),
        "route": entry.route.map(ToString::to_string),
        "rule": entry.rule.map(|rule| rule.index),
        "endpoint": entry.endpoint,
        "attempts": entry.attempts,
        "request_id": String::from_utf8_lossy(entry.request_id),
    })
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use portcullis_http1::Version;
    use portcullis_model::Reason;

    use super::*;

    static SUMMARY: LazyLock<RequestSummary> = LazyLock::new(|| RequestSummary {
        method: "GET".into(),
        authority: "a.test".into(),
        path: "/\u{1b}\"x".into(),
        user_agent: "curl \u{7}".into(),
    });

    fn entry() -> RequestEntry<'static> {
        RequestEntry {
            started: Instant::now(),
            client: ([192, 0, 2, 1], 5000).into(),
            version: Version::Http2,
            request_id: b"id",
            summary: Some(&SUMMARY),
            listener: None,
            route: None,
            rule: None,
            cluster: None,
            endpoint: None,
            attempts: 0,
            status: 404,
            reason: Reason::NoRule,
            received: 0,
            sent: 0,
        }
    }

    /// Client input can neither break a line nor reach a terminal unescaped.
    #[test]
    fn client_input_is_escaped() {
        let line = text(&entry());
        assert!(line.contains(r#"192.0.2.1:5000 "GET a.test/\u{1b}\"x" 404 no_rule"#), "{line}");
        assert!(!line.contains(['\u{1b}', '\u{7}', '\n']));
    }

    /// RFC 3339 in milliseconds, always three digits of them, so that lines sort and columns align.
    #[test]
    fn timestamps_have_millisecond_precision() {
        let (text, json) = (text(&entry()), json(&entry()));
        let json: serde_json::Value = serde_json::from_str(&json).unwrap();
        for time in [text.split(' ').next().unwrap(), json["time"].as_str().unwrap()] {
            assert!(time.parse::<Timestamp>().is_ok(), "{time}");
            assert_eq!(
                (time.len(), &time[19..20], &time[23..]),
                ("2026-01-02T03:04:05.678Z".len(), ".", "Z"),
                "{time}"
            );
        }
    }

    #[test]
    fn json_has_the_expected_fields() {
        let line: serde_json::Value = serde_json::from_str(&json(&entry())).unwrap();
        assert_eq!(line["protocol"], "HTTP/2");
        assert_eq!(line["reason"], "no_rule");
        assert_eq!(line["route"], serde_json::Value::Null);
        assert_eq!(line["path"], "/\u{1b}\"x");
    }
}
