//! The access log of `--access-log`: a line a request, connection or flow, in a form of our own.

use std::borrow::Cow;
use std::io;
use std::path::Path;
use std::time::Instant;

use jiff::Timestamp;
use serde_json::json;

use super::record::{Record, Summary};
use super::session::SessionRecord;
use super::{LogWriter, Logs, session_lines};
use crate::escape;
use crate::options::{AccessLogFormat, AccessLogOptions};
use crate::proxy::StartError;

/// The log that the process is started with.
pub(crate) struct AccessLog {
    format: AccessLogFormat,
    writer: LogWriter,
}

impl AccessLog {
    /// Opens the log; it shares its queue size and its count of lost lines with `logs`.
    pub(crate) fn open(options: &AccessLogOptions, logs: &Logs) -> Result<AccessLog, StartError> {
        let path = options.path.as_deref();
        let writer = logs.writer(path)?;
        writer.reopen().map_err(|error| {
            StartError::AccessLog(path.unwrap_or(Path::new("standard output")).to_owned(), error)
        })?;
        Ok(AccessLog { format: options.format, writer })
    }

    /// Opens the file anew; false if lines go to standard output.
    pub(crate) fn reopen(&self) -> io::Result<bool> {
        self.writer.reopen()
    }

    pub(crate) fn write(&self, record: &Record) {
        self.line(match self.format {
            AccessLogFormat::Text => text(record),
            AccessLogFormat::Json => json(record),
        });
    }

    pub(crate) fn write_session(&self, record: &SessionRecord) {
        self.line(match self.format {
            AccessLogFormat::Text => session_lines::text(record),
            AccessLogFormat::Json => session_lines::json(record),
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

    /// Waits until the queued lines are written, but not past the deadline.
    pub(crate) fn flush(&self, deadline: Instant) {
        self.writer.flush(deadline);
    }
}

fn millis(record: &Record) -> f64 {
    (record.started.elapsed().as_micros() as f64) / 1000.0
}

/// Words in a fixed order; those that a client chooses are quoted and escaped.
fn text(record: &Record) -> String {
    let none =
        Summary { method: "-".into(), authority: "-".into(), path: "-".into(), user_agent: "-".into() };
    let summary = record.summary.as_ref().unwrap_or(&none);
    let request = format!("{} {}{}", summary.method, summary.authority, summary.path);
    let rule = record.rule().map_or_else(|| "-".into(), |rule| rule.to_string());
    format!(
        "{:.3} {} {request:?} {} {} received={} sent={} ms={:.3} listener={} route={} rule={rule} endpoint={} \
         attempts={} id={} agent={:?}",
        Timestamp::now(),
        record.client,
        record.status,
        record.reason.as_str(),
        record.received,
        record.sent,
        millis(record),
        record.listener(),
        record.route(),
        record.endpoint(),
        record.attempts,
        String::from_utf8_lossy(&record.request_id),
        summary.user_agent,
    )
}

fn json(record: &Record) -> String {
    let summary = record.summary.as_ref();
    let present = |text: String| (text != "-").then_some(text);
    json!({
        "time": format!("{:.3}", Timestamp::now()),
        "client": record.client.to_string(),
        "method": summary.map(|summary| &summary.method),
        "authority": summary.map(|summary| &summary.authority),
        "path": summary.map(|summary| &summary.path),
        "user_agent": summary.map(|summary| &summary.user_agent),
        "protocol": protocol(record),
        "status": record.status,
        "reason": record.reason.as_str(),
        "bytes_received": record.received,
        "bytes_sent": record.sent,
        "duration_ms": millis(record),
        "listener": present(record.listener()),
        "route": present(record.route()),
        "rule": record.rule(),
        "endpoint": present(record.endpoint().to_owned()),
        "attempts": record.attempts,
        "request_id": String::from_utf8_lossy(&record.request_id),
    })
    .to_string()
}

pub(super) fn protocol(record: &Record) -> &'static str {
    use portcullis_http1::Version;
    match record.version {
        Version::Http10 => "HTTP/1.0",
        Version::Http11 => "HTTP/1.1",
        Version::Http2 => "HTTP/2",
        Version::Http3 => "HTTP/3",
    }
}

#[cfg(test)]
mod tests {
    use portcullis_http1::Version;

    use super::*;
    use crate::reason::Reason;

    fn record() -> Record {
        let mut record = Record::new(([192, 0, 2, 1], 5000).into(), Version::Http2);
        record.summary = Some(Summary {
            method: "GET".into(),
            authority: "a.test".into(),
            path: "/\u{1b}\"x".into(),
            user_agent: "curl \u{7}".into(),
        });
        record.status = 404;
        record.reason = Reason::NoRule;
        record.request_id = b"id".to_vec();
        record
    }

    /// A line is one line, and nothing a client sends reaches a terminal raw.
    #[test]
    fn what_a_client_sends_is_escaped() {
        let line = text(&record());
        assert!(line.contains(r#"192.0.2.1:5000 "GET a.test/\u{1b}\"x" 404 no_rule"#), "{line}");
        assert!(!line.contains(['\u{1b}', '\u{7}', '\n']));
    }

    /// RFC 3339 in milliseconds, always three digits of them, so that lines sort and columns align.
    #[test]
    fn times_have_three_digits_of_a_second() {
        let (text, json) = (text(&record()), json(&record()));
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
    fn json_has_a_field_for_each_question() {
        let line: serde_json::Value = serde_json::from_str(&json(&record())).unwrap();
        assert_eq!(line["protocol"], "HTTP/2");
        assert_eq!(line["reason"], "no_rule");
        assert_eq!(line["route"], serde_json::Value::Null);
        assert_eq!(line["path"], "/\u{1b}\"x");
    }
}
