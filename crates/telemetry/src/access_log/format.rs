//! Renders text and JSON log formats.

use std::borrow::Cow;

use portcullis_model::{FormatString, LogFormat, Part};

use super::values::Values;
use crate::escape;

/// The placeholder for a missing value.
pub(crate) const ABSENT: &str = "-";

/// A log line, including its line break.
pub(super) fn line(format: &LogFormat, values: &Values<'_>) -> Vec<u8> {
    match format {
        LogFormat::Text(format) => {
            let mut line = String::with_capacity(256);
            text(format, values, &mut line, ABSENT, escape_from);
            line.into_bytes()
        }
        LogFormat::Json(fields) => {
            let mut line = Vec::with_capacity(1024);
            let mut value = String::new();
            for (key, format) in fields {
                line.push(if line.is_empty() { b'{' } else { b',' });
                quoted(key, &mut line);
                line.push(b':');
                value.clear();
                json(format, values, &mut value, &mut line);
            }
            line.extend_from_slice(if line.is_empty() { b"{}" } else { b"}" });
            if !line.is_ascii() || line.contains(&0x7f) {
                line = escape::json(&String::from_utf8_lossy(&line)).into_owned().into_bytes();
            }
            line.push(b'\n');
            line
        }
    }
}

/// Renders a format string, with control characters escaped.
pub(crate) fn render(format: &FormatString, values: &Values<'_>) -> String {
    let mut rendered = String::new();
    text(format, values, &mut rendered, ABSENT, escape_from);
    rendered
}

/// Renders a format string without escaping, and with `absent` for a missing value.
pub(crate) fn expand(format: &FormatString, values: &Values<'_>, absent: &str) -> String {
    let mut expanded = String::new();
    text(format, values, &mut expanded, absent, |_, _| {});
    expanded
}

/// Appends a rendered format. `escape` receives the line and the offset of the value just written.
fn text(
    format: &FormatString,
    values: &Values<'_>,
    line: &mut String,
    absent: &str,
    escape: impl Fn(&mut String, usize),
) {
    for part in format.parts() {
        match part {
            Part::Literal(literal) => line.push_str(literal),
            Part::Operator { operator, length } => {
                let start = line.len();
                if values.write(operator, line) {
                    truncate_from(line, start, *length);
                    escape(line, start);
                } else {
                    line.push_str(absent);
                }
            }
        }
    }
}

/// Escapes the control characters in what was written since `start`.
fn escape_from(line: &mut String, start: usize) {
    if let Some(Cow::Owned(escaped)) = line.get(start..).map(escape::line) {
        line.replace_range(start.., &escaped);
    }
}

/// A format that is a single operator keeps its type; any other is a string. Only JSON escaping applies.
fn json(format: &FormatString, values: &Values<'_>, value: &mut String, line: &mut Vec<u8>) {
    if let [Part::Operator { operator, length }] = format.parts() {
        if !values.write(operator, value) {
            line.extend_from_slice(b"null");
        } else if operator.is_number() && length.is_none() {
            line.extend_from_slice(value.as_bytes());
        } else {
            truncate_from(value, 0, *length);
            quoted(value, line);
        }
    } else {
        text(format, values, value, ABSENT, |_, _| {});
        quoted(value, line);
    }
}

/// Truncates what was written since `start` to `length` bytes.
fn truncate_from(text: &mut String, start: usize, length: Option<usize>) {
    if let Some(length) = length.filter(|length| start.saturating_add(*length) < text.len()) {
        text.truncate(text.floor_char_boundary(start.saturating_add(length)));
    }
}

fn quoted(text: &str, line: &mut Vec<u8>) {
    // Writing into memory does not fail.
    let _ = serde_json::to_writer(line, text);
}
