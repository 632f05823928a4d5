//! Removes the configuration that Envoy quotes in a NACK. It may hold API keys and password hashes, and the message is
//! logged and written to statuses.

/// What protobuf puts before the text form of a message. Envoy quotes invalid configuration this way, with its credentials.
pub const DUMP_MARKER: &str = "goo.gle/debug";

/// What follows the text form, which has no line that begins with a colon.
const DUMP_END: &str = "\n: ";

/// Envoy truncates a NACK at 4,096 bytes, which is usually before the reason.
const REASON_TRUNCATED: &str = "a field is invalid; Envoy's log says which";

/// The message without quoted configuration.
pub(super) fn without_configuration(message: &str) -> String {
    let mut parts = message.split(DUMP_MARKER);
    let start = parts.next().unwrap_or_default();
    let reasons = parts.map(|dump| dump.split_once(DUMP_END).map_or(REASON_TRUNCATED, |(_, reason)| reason));
    std::iter::once(start).chain(reasons).collect()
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
