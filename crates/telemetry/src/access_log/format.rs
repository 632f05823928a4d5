//! Renders text and JSON log formats.

use std::borrow::Cow;

use portcullis_model::{FormatString, LogFormat, Part};

use super::line::{JsonString, append};
use super::values::Values;
use crate::escape;

/// The placeholder for a missing value.
pub(crate) const ABSENT: &str = "-";

/// Writes a log line, including its line break, into an empty buffer.
pub(super) fn line(format: &LogFormat, values: &Values<'_>, line: &mut String) {
    match format {
        LogFormat::Text(format) => text(format, values, line, ABSENT, escape_from),
        LogFormat::Json(fields) => {
            let mut value = String::with_capacity(256);
            for (key, format) in fields {
                append!(line, if line.is_empty() { "{" } else { "," }, JsonString(&**key), ":");
                value.clear();
                json(format, values, &mut value, line);
            }
            line.push_str(if line.is_empty() { "{}" } else { "}" });
            if let Cow::Owned(escaped) = escape::json(line) {
                *line = escaped;
            }
            line.push('\n');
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
fn json(format: &FormatString, values: &Values<'_>, value: &mut String, line: &mut String) {
    if let [Part::Operator { operator, length }] = format.parts() {
        if !values.write(operator, value) {
            line.push_str("null");
        } else if operator.is_number() && length.is_none() {
            line.push_str(value);
        } else {
            truncate_from(value, 0, *length);
            append!(line, JsonString(&**value));
        }
    } else {
        text(format, values, value, ABSENT, |_, _| {});
        append!(line, JsonString(&**value));
    }
}

/// Truncates what was written since `start` to `length` bytes.
fn truncate_from(text: &mut String, start: usize, length: Option<usize>) {
    if let Some(length) = length.filter(|length| start.saturating_add(*length) < text.len()) {
        text.truncate(text.floor_char_boundary(start.saturating_add(length)));
    }
}
