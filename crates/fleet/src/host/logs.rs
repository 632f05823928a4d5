//! Forwards Envoy's log into ours.

use std::borrow::Cow;
use std::collections::VecDeque;

use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};

use crate::limits;

/// Envoy's log format: level, component, message.
pub(crate) const FORMAT: &str = "%l\t%n\t%v";

/// The `tracing` target of the forwarded events.
const TARGET: &str = "envoy";

/// What protobuf puts before the text form of a message. Envoy quotes invalid configuration this way, with its credentials.
/// It repeats the constant of `portcullis-ads`, which is too large a dependency for one string; a test keeps them equal.
const DUMP_MARKER: &str = "goo.gle/debug";

/// Forwards every line but quoted configuration, until the stream ends. Returns the last few error messages.
pub(crate) async fn forward(stream: impl AsyncRead + Unpin) -> Vec<String> {
    let mut last_errors = VecDeque::new();
    let mut lines = BufReader::new(stream).split(b'\n');
    let mut quote = QuotedConfiguration::default();
    while let Ok(Some(line)) = lines.next_segment().await {
        let line = String::from_utf8_lossy(&line);
        let Some(line) = quote.remove_from(&line) else { continue };
        let (level, component, message) = split_line(&line);
        let message = redact(component, message);
        emit(level, component, &message);
        if matches!(level, "error" | "critical" | "") && !message.is_empty() {
            last_errors.push_back(message.into_owned());
            if last_errors.len() > limits::LAST_ERROR_LINES {
                last_errors.pop_front();
            }
        }
    }
    last_errors.into()
}

/// Joins the lines before and after quoted configuration: what was rejected, and why.
#[derive(Default)]
struct QuotedConfiguration {
    /// The start of the message, while its quote lasts.
    start: Option<String>,
}

impl QuotedConfiguration {
    /// The line to forward, if any.
    fn remove_from<'l>(&mut self, line: &'l str) -> Option<Cow<'l, str>> {
        let line: Cow<'l, str> = match (self.start.take(), line.strip_prefix(": ")) {
            (Some(start), Some(reason)) => format!("{start}{reason}").into(),
            (Some(start), None) if split_line(line).0.is_empty() => {
                self.start = Some(start);
                return None;
            }
            (Some(start), None) => {
                let (level, component, message) = split_line(&start);
                emit(level, component, message);
                line.into()
            }
            (None, _) => line.into(),
        };
        self.start = line.split_once(DUMP_MARKER).map(|(start, _)| start.to_owned());
        self.start.is_none().then_some(line)
    }
}

/// Splits a line into level, component and message. A line that does not match the format continues a multi-line
/// message, or was written before Envoy parsed its options.
fn split_line(line: &str) -> (&str, &str, &str) {
    let mut parts = line.splitn(3, '\t');
    match (parts.next(), parts.next(), parts.next()) {
        (Some(level), Some(component), Some(message)) => (level, component, message),
        _ => ("", "", line),
    }
}

/// Envoy quotes the URL of a key set that it cannot fetch, whose query may have a token.
fn redact<'m>(component: &str, message: &'m str) -> Cow<'m, str> {
    let Some((start, query)) = message.split_once('?').filter(|_| component == "jwt") else {
        return message.into();
    };
    let (_, rest) = query.split_once(' ').unwrap_or_default();
    format!("{start}?[redacted] {rest}").into()
}

fn emit(level: &str, component: &str, message: &str) {
    match level {
        "warning" => tracing::warn!(target: TARGET, component, "{message}"),
        "error" | "critical" => tracing::error!(target: TARGET, component, "{message}"),
        _ => emit_detail(level, component, message),
    }
}

fn emit_detail(level: &str, component: &str, message: &str) {
    match level {
        "trace" => tracing::trace!(target: TARGET, component, "{message}"),
        "debug" => tracing::debug!(target: TARGET, component, "{message}"),
        _ => tracing::info!(target: TARGET, component, "{message}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_and_nacks_are_searched_for_the_same_marker() {
        assert_eq!(DUMP_MARKER, portcullis_ads::DUMP_MARKER);
    }

    #[tokio::test]
    async fn quoted_configuration_is_left_out() {
        let quote = "error\tconfig\trejected: goo.gle/debugstr  \ncredentials {\n  key: \"secret\"\n}\n";
        let text = format!("{quote}: too short\n{quote}error\tmain\tnext\n");
        assert_eq!(forward(text.as_bytes()).await, ["rejected: too short", "next"]);
    }

    #[tokio::test]
    async fn the_last_errors_are_kept() {
        let mut text = "info\tmain\tstarting\n".to_owned();
        for n in 0..=limits::LAST_ERROR_LINES {
            text += &format!("critical\tmain\terror {n}\twith a tab\n");
        }
        text += "warning\tconfig\tnothing\n";
        let last_errors = forward(text.as_bytes()).await;
        assert_eq!(last_errors.len(), limits::LAST_ERROR_LINES);
        assert_eq!(last_errors.first().map(String::as_str), Some("error 1\twith a tab"));
    }
}
