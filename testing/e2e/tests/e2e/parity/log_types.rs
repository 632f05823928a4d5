//! Access logs of the types `Listener` and `Upstream`.

use portcullis_e2e::http::Connection;
use portcullis_e2e::manifests::{route, service, with_envoy_proxy};
use portcullis_e2e::{Engine, Engines, echo};
use portcullis_testkit::wait_for;
use serde_json::json;

#[test]
fn each_connection_and_each_attempt_has_a_line() {
    let folder = tempfile::tempdir().unwrap();
    let file = |engine: Engine| folder.path().join(format!("{engine:?}.log"));
    let yaml = route("a", "retry: {codes: [503], attempts: 1}")
        + &service("app", echo::spawn(|_| echo::response(503, "", "")));
    let manifests = |engine, port| {
        let formats = [
            ("Listener", "connection %DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%\n"),
            ("Upstream", "attempt %REQ(:path)% %RESPONSE_CODE%\n"),
        ];
        let settings = formats.map(|(kind, text)| {
            json!({"type": kind, "format": {"type": "Text", "text": text}, "sinks": [{"type": "File", "file": {"path": file(engine)}}]})
        });
        with_envoy_proxy(port, &format!("telemetry: {}", json!({"accessLog": {"settings": settings}})))
            + &yaml
    };
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), manifests) else { return };
    for engine in Engine::ALL {
        let mut connection = Connection::open(engines.address(engine)).unwrap();
        assert_eq!(
            ["/a", "/unrouted"].map(|path| connection.get("a.test", path).unwrap().status),
            [503, 404]
        );
        drop(connection);
        let log = wait_for("the connection is logged", || {
            let log = std::fs::read_to_string(file(engine)).unwrap_or_default();
            if log.contains("connection") { Ok(log) } else { Err(log) }
        });
        assert_eq!(log, "attempt /a 503\nattempt /a 503\nconnection 127.0.0.1\n", "{engine:?}");
    }
}
