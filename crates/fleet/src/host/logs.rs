//! Forwards the log of a local Envoy into ours, and removes credentials from it on the way.

use std::borrow::Cow;
use std::collections::VecDeque;

use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};

use crate::limits;

/// Envoy's log format: level, component, message.
pub(crate) const FORMAT: &str = "%l\t%n\t%v";

/// The `tracing` target of the forwarded events.
const TARGET: &str = "envoy";

/// The text that protobuf puts in front of a value when it prints one for debugging. When Envoy rejects a resource, it
/// prints the resource in this way, including any credentials in it.
///
/// `portcullis-ads` has the same constant, but is too large a dependency for one string. A test keeps the two equal.
const DUMP_MARKER: &str = "goo.gle/debug";

/// Logs every line of Envoy's log except quoted configuration, until the stream ends. Returns the last few error messages, which explain why Envoy
/// has exited.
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

        // A line without a level may be an error from before Envoy parsed its options.
        let may_be_error = matches!(level, "error" | "critical" | "");
        if may_be_error && !message.is_empty() {
            last_errors.push_back(message.into_owned());
            if last_errors.len() > limits::LAST_ERROR_LINES {
                last_errors.pop_front();
            }
        }
    }
    last_errors.into()
}

/// Removes the configuration that Envoy quotes when it rejects a resource, because it may hold credentials.
///
/// A quote starts at [`DUMP_MARKER`], spans several lines, and ends with a line of `: REASON`. The text before the
/// quote and the reason are joined into one message, which says what was rejected and why.
#[derive(Default)]
struct QuotedConfiguration {
    /// The text before the quote, while the quote lasts. `None` outside a quote.
    start: Option<String>,
}

impl QuotedConfiguration {
    /// Takes the log's next line, and returns the line to forward. `None` if the line starts or continues a quote.
    fn remove_from<'l>(&mut self, line: &'l str) -> Option<Cow<'l, str>> {
        let mut line: Cow<'l, str> = line.into();
        if let Some(start) = self.start.take() {
            let (level, _, _) = split_line(&line);
            if let Some(reason) = line.strip_prefix(": ") {
                // The quote ends with its reason.
                line = format!("{start}{reason}").into();
            } else if level.is_empty() {
                // The quote goes on.
                self.start = Some(start);
                return None;
            } else {
                // A new message starts, so the quote had no reason. Log the text before it alone.
                let (level, component, message) = split_line(&start);
                emit(level, component, message);
            }
        }

        if let Some((start, _)) = line.split_once(DUMP_MARKER) {
            self.start = Some(start.to_owned());
            return None;
        }
        Some(line)
    }
}

/// Splits a line into level, component and message.
///
/// A line that does not match the format gets an empty level and component. It continues a multi-line message, or was
/// written before Envoy parsed its options.
fn split_line(line: &str) -> (&str, &str, &str) {
    let mut parts = line.splitn(3, '\t');
    match (parts.next(), parts.next(), parts.next()) {
        (Some(level), Some(component), Some(message)) => (level, component, message),
        _ => ("", "", line),
    }
}

/// Hides the query of a URL in a message of the `jwt` component. When Envoy cannot fetch a JWKS, it logs that URL, and the query may contain a token.
fn redact<'m>(component: &str, message: &'m str) -> Cow<'m, str> {
    if component != "jwt" {
        return message.into();
    }
    let Some((start, query)) = message.split_once('?') else { return message.into() };
    let (_, rest) = query.split_once(' ').unwrap_or_default();
    format!("{start}?[redacted] {rest}").into()
}

/// Logs one of Envoy's messages at the `tracing` level that corresponds to Envoy's `level`.
fn emit(level: &str, component: &str, message: &str) {
    match level {
        "warning" => tracing::warn!(target: TARGET, component, "{message}"),
        "error" | "critical" => tracing::error!(target: TARGET, component, "{message}"),
        _ => emit_detail(level, component, message),
    }
}

/// The part of `emit` for the levels below `warning`. An unknown level is logged as `info`.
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
