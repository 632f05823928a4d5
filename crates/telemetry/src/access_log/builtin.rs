//! The access log of `--access-log`: one line per request, connection or UDP flow, in a fixed format.

use std::borrow::Cow;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Instant, SystemTime};

use super::line::{JsonMillis, JsonString, OrElse, QuotedText, append, lossy, or_dash, string_or_null};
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
    /// Opens the log. It gets the same queue size as the listeners' own `logs`, and shares their counter of lost lines.
    ///
    /// # Errors
    /// If the file cannot be opened or the writer thread cannot be started.
    pub fn open(options: &AccessLogOptions, logs: &ConfiguredLogs) -> Result<BuiltinLog, OpenLogError> {
        let path = options.path.as_deref();
        let writer = logs.writer(path).map_err(OpenLogError::Thread)?;
        if let Err(error) = writer.open_once() {
            let shown_path = path.unwrap_or(Path::new("standard output"));
            return Err(OpenLogError::File(shown_path.to_owned(), error));
        }
        Ok(BuiltinLog { format: options.format, writer })
    }

    /// Reopens the file after rotation. Returns false if the log goes to a standard stream, and so has no file to reopen.
    ///
    /// # Errors
    /// If the file cannot be opened. The log then keeps writing to the file that it had open, until a retry succeeds.
    pub fn reopen(&self) -> io::Result<bool> {
        self.writer.reopen()
    }

    /// Logs a request.
    pub fn write(&self, entry: &RequestEntry<'_>) {
        self.write_line(entry, text, json);
    }

    /// Logs an L4 connection or UDP flow.
    pub fn write_session(&self, entry: &SessionEntry<'_>) {
        self.write_line(entry, builtin_l4::text, builtin_l4::json);
    }

    /// Renders `entry` with `text` or `json`, as the log's format says, escapes control characters and queues the line.
    fn write_line<E>(&self, entry: &E, text: fn(&E, &mut String), json: fn(&E, &mut String)) {
        self.writer.write_with(|line| {
            let escaped = match self.format {
                AccessLogFormat::Text => {
                    text(entry, line);
                    escape::line(line)
                }
                AccessLogFormat::Json => {
                    json(entry, line);
                    escape::json(line)
                }
            };
            if let Cow::Owned(escaped) = escaped {
                *line = escaped;
            }
            line.push('\n');
        });
    }

    /// Waits until the queued lines are written, or until the deadline.
    pub fn flush(&self, deadline: Instant) {
        self.writer.flush(deadline);
    }
}

/// Writes a request's line as text, with fields in a fixed order. Fields that the client controls are quoted and
/// escaped.
fn text(entry: &RequestEntry<'_>, line: &mut String) {
    let [method, authority, target, user_agent] = entry.summary.map_or(["-"; 4], RequestSummary::parts);
    append!(line, SystemTime::now(), " ", entry.client, " ", QuotedText([method, " ", authority, target]));
    append!(line, " ", u64::from(entry.status), " ", entry.reason.as_str());
    append!(line, " received=", entry.received, " sent=", entry.sent, " ms=", entry.started.elapsed());
    append!(line, " listener=", or_dash(entry.listener.map(|listener| &listener.id)));
    append!(line, " route=", or_dash(entry.route), " rule=", or_dash(rule_index(entry)));
    append!(line, " endpoint=", or_dash(entry.endpoint), " attempts=", u64::from(entry.attempts), " id=");

    // A listener may keep the request ID that the client sent. With a space in it, such an ID could pass for further fields
    // of the line, so it is quoted unless it is harmless.
    let id = &*lossy(entry.request_id);
    if can_stand_unquoted(id) {
        append!(line, id);
    } else {
        append!(line, QuotedText(id));
    }

    append!(line, " agent=", QuotedText(user_agent));
    if let Some(pod) = entry.client_pod {
        append!(line, " client_pod=", pod);
    }
}

/// Whether `text` has only visible ASCII characters other than `"`. This uses `fold` and not `all`, because the compiler
/// vectorizes a loop that has no early exit.
fn can_stand_unquoted(text: &str) -> bool {
    text.bytes().fold(true, |all_so_far, byte| all_so_far & byte.is_ascii_graphic() & (byte != b'"'))
}

/// Writes a request's line as a JSON object, with fields in alphabetical order.
fn json(entry: &RequestEntry<'_>, line: &mut String) {
    let parts = entry.summary.map_or([None; 4], |summary| summary.parts().map(Some));
    let [method, authority, target, user_agent] = parts.map(string_or_null);

    append!(line, r#"{"attempts":"#, u64::from(entry.attempts), r#","authority":"#, authority);
    append!(line, r#","bytes_received":"#, entry.received, r#","bytes_sent":"#, entry.sent);
    append!(line, r#","client":"#, JsonString(entry.client));
    if let Some(pod) = entry.client_pod {
        append!(line, r#","client_pod":"#, JsonString(pod));
    }
    append!(line, r#","duration_ms":"#, JsonMillis(entry.started.elapsed()));
    append!(line, r#","endpoint":"#, string_or_null(entry.endpoint));
    append!(line, r#","listener":"#, string_or_null(entry.listener.map(|listener| &listener.id)));
    append!(line, r#","method":"#, method, r#","path":"#, target);
    append!(line, r#","protocol":"#, JsonString(entry.protocol()));
    append!(line, r#","reason":"#, JsonString(entry.reason.as_str()));
    append!(line, r#","request_id":"#, JsonString(&*lossy(entry.request_id)));
    append!(line, r#","route":"#, string_or_null(entry.route));
    append!(line, r#","rule":"#, OrElse(rule_index(entry), "null"));
    append!(line, r#","status":"#, u64::from(entry.status));
    append!(line, r#","time":"#, JsonString(SystemTime::now()), r#","user_agent":"#, user_agent, "}");
}

fn rule_index(entry: &RequestEntry<'_>) -> Option<u64> {
    entry.rule.map(|rule| rule.index as u64)
}

/// The object that the JSON access log has for a request.
#[must_use]
pub fn json_fields(entry: &RequestEntry<'_>) -> serde_json::Value {
    let mut line = String::new();
    json(entry, &mut line);
    serde_json::from_str(&line).unwrap_or_default() // it is always an object
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use jiff::Timestamp;
    use portcullis_http1::Version;
    use portcullis_model::Reason;

    use super::*;

    static SUMMARY: LazyLock<RequestSummary> =
        LazyLock::new(|| RequestSummary::new([b"GET", b"a.test", b"/\x1b\"x"], None, b"curl \x07"));

    fn line(format: fn(&RequestEntry<'_>, &mut String)) -> String {
        let mut line = String::new();
        format(&entry(), &mut line);
        line
    }

    fn entry() -> RequestEntry<'static> {
        RequestEntry {
            started: Instant::now(),
            client: ([192, 0, 2, 1], 5000).into(),
            client_pod: None,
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
        let line = line(text);
        assert!(line.contains(r#"192.0.2.1:5000 "GET a.test/\u{1b}\"x" 404 no_rule"#), "{line}");
        assert!(!line.contains(['\u{1b}', '\u{7}', '\n']));
    }

    /// RFC 3339 in milliseconds, always three digits of them, so that lines sort and columns align.
    #[test]
    fn timestamps_have_millisecond_precision() {
        let (text, json) = (line(text), line(json));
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
    fn only_a_line_of_the_mesh_names_a_client_pod() {
        assert!(!line(text).contains("client_pod") && !line(json).contains("client_pod"));
        let (entry, mut line) = (RequestEntry { client_pod: Some("shop/cart-0"), ..entry() }, String::new());
        text(&entry, &mut line);
        assert_eq!(line.rsplit(' ').next(), Some("client_pod=shop/cart-0"));
        assert_eq!(json_fields(&entry)["client_pod"], "shop/cart-0");
    }

    #[test]
    fn json_has_the_expected_fields() {
        let line: serde_json::Value = serde_json::from_str(&line(json)).unwrap();
        assert_eq!(line["protocol"], "HTTP/2");
        assert_eq!(line["reason"], "no_rule");
        assert_eq!(line["route"], serde_json::Value::Null);
        assert_eq!(line["path"], "/\u{1b}\"x");
    }
}
