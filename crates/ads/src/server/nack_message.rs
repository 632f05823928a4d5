//! Removes the configuration that Envoy quotes in a NACK's message. That configuration may hold API keys and password
//! hashes, and the message is logged and written to the status of Kubernetes objects.

/// What protobuf puts before the text form of a message. Envoy quotes invalid configuration in that form, including its
/// credentials.
pub const DUMP_MARKER: &str = "goo.gle/debug";

/// What ends the quoted configuration and precedes the reason. It cannot occur within the configuration, because no
/// line of protobuf's text form begins with a colon.
const DUMP_END: &str = "\n: ";

/// Stands in for a reason that was cut off. Envoy truncates a NACK at 4,096 bytes, which is usually before the reason.
const REASON_TRUNCATED: &str = "a field is invalid; Envoy's log says which";

/// A NACK's message without the configuration that it quotes.
pub(super) fn without_configuration(message: &str) -> String {
    let mut parts = message.split(DUMP_MARKER);
    let mut cleaned = parts.next().unwrap_or_default().to_owned();

    // Each further part is quoted configuration, followed by the reason why it is invalid.
    for part in parts {
        match part.split_once(DUMP_END) {
            Some((_configuration, reason)) => cleaned.push_str(reason),
            None => cleaned.push_str(REASON_TRUNCATED),
        }
    }
    cleaned
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_and_the_reasons_remain() {
        let dump = "goo.gle/debugstr  \ncredentials {\n  key: \"secret\\n: x\"\n}\n";
        for (message, expected) in [
            ("a: duplicate domain".to_owned(), "a: duplicate domain"),
            (format!("a: {dump}: too short\nb: {dump}: too long"), "a: too short\nb: too long"),
            (format!("a: {dump}...(truncated)"), "a: a field is invalid; Envoy's log says which"),
        ] {
            assert_eq!(without_configuration(&message), expected);
        }
    }
}
