//! A real browser: Chromium loads a page over HTTPS, fetches resources and uses a WebSocket, over HTTP/3, HTTP/2
//! and HTTP/1.1.

mod http3;

use std::fs;
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use portcullis_e2e::{Backend, Browser, Portcullis, TestCa, manifests, ports, program};
use portcullis_testkit::CertAndKey;
use serde_json::{Value, json};

/// A page that fetches resources, exchanges a WebSocket message, and reports the results over the WebSocket.
const PAGE: &str = r#"<!doctype html>
<title>a page</title>
<script>
  const fetched = [...Array(20).keys()].map(n => fetch("/" + n).then(answer => answer.status));
  Promise.all(fetched).then(statuses => {
    const socket = new WebSocket("wss://" + location.host + "/websocket");
    let first = true;
    socket.onopen = () => socket.send("a word");
    socket.onmessage = event => {
      if (!first) return;
      first = false;
      const protocol = performance.getEntriesByType("navigation")[0].nextHopProtocol;
      const saw = {protocol, statuses, secure: isSecureContext, heard: event.data};
      socket.send(JSON.stringify(saw));
    };
  });
</script>
"#;

/// A WebSocket echo backend that also reports JSON messages to the test.
fn backend(received: Sender<Value>) -> SocketAddr {
    portcullis_testkit::backend::spawn(move |stream| {
        let Ok(mut socket) = tungstenite::accept(stream) else { return };
        while let Ok(message) = socket.read() {
            if let Ok(report) = serde_json::from_str(message.to_text().unwrap_or_default()) {
                let _ = received.send(report);
            }
            let _ = socket.send(message);
        }
    })
}

/// Three listeners on one port (HTTP/3, HTTP/2, and HTTP/1.1 only), with one route for pages and one for
/// WebSockets.
fn resources(port: u16, pair: &CertAndKey, pages: SocketAddr, websockets: SocketAddr) -> String {
    let listener = |name: &str, protocol: &str, options: &str| {
        format!(
            "{{name: {name}, hostname: {name}.test, port: {port}, protocol: {protocol}, \
             tls: {{certificateRefs: [{{name: pair}}], options: {{{options}}}}}}}"
        )
    };
    let listeners = [
        listener("three", "microgateway.airlock.com/http3", ""),
        listener("two", "HTTPS", ""),
        listener("one", "HTTPS", "portcullis.dev/alpn-protocols: http/1.1"),
    ];
    let mut resources = manifests::gateway(&listeners.join(", "));
    for (name, path, backend) in [("pages", "/", pages), ("websockets", "/websocket", websockets)] {
        resources += &manifests::prefix(name, path, backend.port());
    }
    resources + "---\n" + &pair.secret("pair")
}

/// Loads the page from a host and returns its report.
fn page_report(reports: &Receiver<Value>, host: &str, port: u16, trusted: &CertAndKey) -> Value {
    let force_quic = format!("--origin-to-force-quic-on=three.test:{port}"); // Alt-Svc would only apply to the next visit
    let mut browser = Browser::start("MAP *.test 127.0.0.1", trusted, &[&force_quic]);
    browser.navigate(&format!("https://{host}:{port}/"));
    reports.recv_timeout(Duration::from_secs(60)).unwrap_or_else(|_| panic!("no report from {host}"))
}

#[test]
fn a_browser_loads_pages_and_uses_websockets() {
    if !Browser::is_usable() {
        return;
    }
    program::binary(); // builds it outside the timeouts
    let pages = Backend::named(PAGE);
    let (received, reports) = channel();
    let pair = TestCa::default().issue(&["one.test", "two.test", "three.test"]);
    let port = ports::free();
    let folder = tempfile::tempdir().unwrap();
    let resources = resources(port, &pair, pages.address, backend(received));
    fs::write(folder.path().join("all.yaml"), resources).unwrap();
    let _running = Portcullis::run(folder.path(), [] as [&str; 0]);
    for (host, protocol) in [("three.test", "h3"), ("two.test", "h2"), ("one.test", "http/1.1")] {
        let expected =
            json!({"protocol": protocol, "statuses": vec![200; 20], "secure": true, "heard": "a word"});
        assert_eq!(page_report(&reports, host, port, &pair), expected);
    }
}
