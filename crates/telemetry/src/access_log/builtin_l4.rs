//! The lines of the built-in access log (`--access-log`) for *sessions*: TCP or TLS connections, and UDP flows.

use std::time::SystemTime;

use super::line::{JsonMillis, JsonString, QuotedText, append, or_dash, string_or_null};
use crate::entry::SessionEntry;

/// Writes a session's line as text, with fields in a fixed order. The server name, which the client controls, is quoted
/// and escaped.
pub(super) fn text(entry: &SessionEntry<'_>, line: &mut String) {
    let session = QuotedText([entry.protocol.as_str(), " ", entry.server_name.unwrap_or("-")]);

    // The `-` stands where a request's line has its status.
    append!(line, SystemTime::now(), " ", entry.client, " ", session, " - ", entry.reason.as_str());
    append!(line, " received=", entry.received, " sent=", entry.sent, " ms=", entry.started.elapsed());
    append!(line, " listener=", entry.listener.id, " route=", or_dash(entry.route));
    append!(line, " endpoint=", or_dash(entry.endpoint), " attempts=", u64::from(entry.attempts));
    if let Some(pod) = entry.client_pod {
        append!(line, " client_pod=", pod);
    }
}

/// Writes a session's line as a JSON object: those fields of a request's line that apply at L4, plus the server name.
pub(super) fn json(entry: &SessionEntry<'_>, line: &mut String) {
    append!(line, r#"{"attempts":"#, u64::from(entry.attempts));
    append!(line, r#","bytes_received":"#, entry.received, r#","bytes_sent":"#, entry.sent);
    append!(line, r#","client":"#, JsonString(entry.client));
    if let Some(pod) = entry.client_pod {
        append!(line, r#","client_pod":"#, JsonString(pod));
    }
    append!(line, r#","duration_ms":"#, JsonMillis(entry.started.elapsed()));
    append!(line, r#","endpoint":"#, string_or_null(entry.endpoint));
    append!(line, r#","listener":"#, JsonString(&entry.listener.id));
    append!(line, r#","protocol":"#, JsonString(entry.protocol.as_str()));
    append!(line, r#","reason":"#, JsonString(entry.reason.as_str()));
    append!(line, r#","route":"#, string_or_null(entry.route));
    append!(line, r#","server_name":"#, string_or_null(entry.server_name));
    append!(line, r#","time":"#, JsonString(SystemTime::now()), "}");
}

#[cfg(test)]
mod tests {

    use std::sync::Arc;

    use portcullis_model::{Listener, ListenerProtocol, Origin, Reason};
    use portcullis_testkit::ListenerBuilder;

    use super::*;
    use crate::entry::L4Protocol;

    fn listener() -> Arc<Listener> {
        let gateway = Origin { kind: "Gateway".into(), namespace: "n".into(), name: "g".into() };
        let protocol = ListenerProtocol::TlsPassthrough(Vec::new());
        ListenerBuilder::new(gateway, "tls").port(443).protocol(protocol).build()
    }

    fn entry(listener: &Listener) -> SessionEntry<'_> {
        SessionEntry {
            peer: ([192, 0, 2, 9], 1).into(),
            fingerprints: None,
            started: std::time::Instant::now(),
            protocol: L4Protocol::Tls,
            client: ([192, 0, 2, 1], 5000).into(),
            client_pod: None,
            listener,
            server_name: Some("a\u{1b}\n\"b"),
            route: None,
            cluster: None,
            endpoint: None,
            attempts: 0,
            reason: Reason::NoRule,
            received: 0,
            sent: 0,
        }
    }

    fn line(format: fn(&SessionEntry<'_>, &mut String)) -> String {
        let mut line = String::new();
        format(&entry(&listener()), &mut line);
        line
    }

    /// Client input can neither break a line nor reach a terminal unescaped.
    #[test]
    fn a_server_name_is_escaped() {
        let line = line(text);
        assert!(line.contains(r#"192.0.2.1:5000 "tls a\u{1b}\n\"b" - no_rule received=0 sent=0"#), "{line}");
        assert!(line.ends_with("listener=Gateway/n/g/tls route=- endpoint=- attempts=0"), "{line}");
        assert!(!line.contains(['\u{1b}', '\n']));
    }

    #[test]
    fn json_has_the_expected_fields() {
        let line: serde_json::Value = serde_json::from_str(&line(json)).unwrap();
        assert_eq!(line["protocol"], "tls");
        assert_eq!(line["server_name"], "a\u{1b}\n\"b");
        assert_eq!(line["reason"], "no_rule");
        assert_eq!(line["route"], serde_json::Value::Null);
    }
}
