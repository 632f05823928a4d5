//! The built-in access log's lines for L4 connections and UDP flows.

use jiff::Timestamp;
use serde_json::json;

use crate::entry::SessionEntry;

fn millis(entry: &SessionEntry<'_>) -> f64 {
    (entry.started.elapsed().as_micros() as f64) / 1000.0
}

/// Fields in a fixed order. The server name, which the client controls, is quoted and escaped.
pub(super) fn text(entry: &SessionEntry<'_>) -> String {
    format!(
        "{:.3} {} {:?} - {} received={} sent={} ms={:.3} listener={} route={} endpoint={} attempts={}",
        Timestamp::now(),
        entry.client,
        format!("{} {}", entry.protocol.as_str(), entry.server_name.unwrap_or("-")),
        entry.reason.as_str(),
        entry.received,
        entry.sent,
        millis(entry),
        entry.listener.id,
        entry.route.map_or_else(|| "-".to_owned(), ToString::to_string),
        entry.endpoint.unwrap_or("-"),
        entry.attempts,
    )
}

/// The fields of a request's line that apply at L4, plus the server name.
pub(super) fn json(entry: &SessionEntry<'_>) -> String {
    json!({
        "time": format!("{:.3}", Timestamp::now()),
        "client": entry.client.to_string(),
        "protocol": entry.protocol.as_str(),
        "server_name": entry.server_name,
        "reason": entry.reason.as_str(),
        "bytes_received": entry.received,
        "bytes_sent": entry.sent,
        "duration_ms": millis(entry),
        "listener": entry.listener.id.to_string(),
        "route": entry.route.map(ToString::to_string),
        "endpoint": entry.endpoint,
        "attempts": entry.attempts,
    })
    .to_string()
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

    /// Client input can neither break a line nor reach a terminal unescaped.
    #[test]
    fn a_server_name_is_escaped() {
        let line = text(&entry(&listener()));
        assert!(line.contains(r#"192.0.2.1:5000 "tls a\u{1b}\n\"b" - no_rule received=0 sent=0"#), "{line}");
        assert!(line.ends_with("listener=Gateway/n/g/tls route=- endpoint=- attempts=0"), "{line}");
        assert!(!line.contains(['\u{1b}', '\n']));
    }

    #[test]
    fn json_has_the_expected_fields() {
        let line: serde_json::Value = serde_json::from_str(&json(&entry(&listener()))).unwrap();
        assert_eq!(line["protocol"], "tls");
        assert_eq!(line["server_name"], "a\u{1b}\n\"b");
        assert_eq!(line["reason"], "no_rule");
        assert_eq!(line["route"], serde_json::Value::Null);
    }
}
