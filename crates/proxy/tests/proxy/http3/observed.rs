//! Access logs and metrics of HTTP/3 requests.

use portcullis_proxy::{AccessLogFormat, AccessLogOptions};
use serde_json::{Value, json};

use super::connect;
use super::protocol::{GET, HEADERS};
use crate::support::http3::{Http3, frame, request, section};
use crate::support::tls::{Ca, http3};
use crate::support::websocket::switching_protocols;
use crate::support::{Backend, Gateway, Rules, TestProxy, eventually};

/// Echoes a five-byte body, aborts, or sends "bye" on a WebSocket after receiving four bytes.
fn backend() -> Backend {
    Backend::scripted(|connection| {
        while let Some(head) = connection.request() {
            match head.split(' ').nth(1).unwrap() {
                "/cut" => return connection.write("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\npart"),
                "/chat" => {
                    connection.write(switching_protocols(&head, ""));
                    connection.read_exactly(4);
                    return connection.write("bye");
                }
                _ => {
                    let body = connection.read_exactly(5);
                    connection.respond(&body);
                }
            }
        }
    })
}

const LISTENER: &str = "Gateway/default/gateway/listener-0";

/// A proxy with an access log.
struct Observed {
    backend: Backend,
    running: TestProxy,
    client: Http3,
    log: tempfile::NamedTempFile,
}

impl Observed {
    fn start() -> Observed {
        let (backend, ca) = (backend(), Ca::new());
        let log = tempfile::NamedTempFile::new().unwrap();
        let mut options = TestProxy::options();
        let path = Some(log.path().to_owned());
        options.access_log = Some(AccessLogOptions { format: AccessLogFormat::Json, path });
        let rules = Rules::new().to("/", "web").to("/none", "none");
        let gateway = Gateway::new()
            .listener("a.test", http3(ca.https(&["a.test"])), rules)
            .backend("web", &[backend.address])
            .backend("none", &[]);
        let running = TestProxy::with_options(&gateway, options);
        let client = connect(&running, &ca);
        Observed { backend, running, client, log }
    }

    /// The log line with this zero-based index, which must be the last.
    fn line(&self, number: usize) -> Value {
        let whole = |text: &String| text.ends_with('\n') && text.lines().count() == number + 1;
        let text = eventually(|| std::fs::read_to_string(self.log.path()).ok().filter(whole));
        serde_json::from_str(text.lines().last().unwrap()).unwrap()
    }
}

#[test]
fn a_line_of_the_log_says_how_a_request_was_served() {
    let observed = Observed::start();
    let mut post = request("POST", "a.test", "/p?q=1");
    post.headers_mut().insert("content-length", 5.into());
    post.headers_mut().insert("user-agent", "test/1".parse().unwrap());
    observed.client.exchange(post, b"hello", None).unwrap();
    let line = observed.line(0);
    for (field, value) in [
        ("protocol", json!("HTTP/3")),
        ("method", json!("POST")),
        ("authority", json!("a.test")),
        ("path", json!("/p?q=1")),
        ("user_agent", json!("test/1")),
        ("status", json!(200)),
        ("reason", json!("ok")),
        ("bytes_received", json!(5)),
        ("bytes_sent", json!(5)),
        ("listener", json!(LISTENER)),
        ("route", json!("HTTPRoute/default/route")),
        ("rule", json!(0)),
        ("endpoint", json!(observed.backend.address.to_string())),
        ("attempts", json!(1)),
    ] {
        assert_eq!(line[field], value, "{field}");
    }
    let from = format!("127.0.0.1:{}", observed.client.endpoint.local_addr().unwrap().port());
    assert_eq!(line["client"], json!(from));
}

#[test]
fn every_end_of_a_request_is_logged_and_counted() {
    let observed = Observed::start();
    let client = &observed.client;
    let logged = |number: usize| {
        let line = observed.line(number);
        json!(
            ["protocol", "status", "reason", "listener", "rule", "bytes_received", "bytes_sent"]
                .map(|field| &line[field])
        )
    };
    client.get("a.test", "/none");
    assert_eq!(logged(0), json!(["HTTP/3", 503, "no_endpoint", LISTENER, 1, 0, 0]));
    client.get("b.test", "/");
    assert_eq!(logged(1), json!(["HTTP/3", 404, "no_listener", null, null, 0, 0]));
    client.send_raw(&frame(HEADERS, &section(&[GET[0], GET[1], GET[3]]))).unwrap();
    assert_eq!(logged(2), json!(["HTTP/3", 400, "bad_request", null, null, 0, 0]));
    client.exchange(request("GET", "a.test", "/cut"), b"", None).unwrap_err();
    assert_eq!(logged(3), json!(["HTTP/3", 200, "upstream_reset", LISTENER, 0, 0, 4]));
    let chat = [(":method", "CONNECT"), (":protocol", "websocket"), GET[1], GET[2], (":path", "/chat")];
    let mut tunnel = client.open_stream(&[frame(HEADERS, &section(&chat)), frame(0, b"ping")].concat());
    assert_eq!((tunnel.head().0, tunnel.data(3)), (200, "bye".to_owned()));
    tunnel.send.finish().unwrap();
    assert_eq!(client.run(tunnel.send.stopped()).unwrap(), None, "it has arrived");
    assert_eq!(logged(4), json!(["HTTP/3", 101, "ok", LISTENER, 0, 4, 3]), "when it has ended");
    let page = observed.running.metrics();
    for line in [
        "requests_by_protocol_total{version=\"3\"} 5",
        "requests_total{reason=\"ok\"} 1",
        "requests_total{reason=\"no_endpoint\"} 1",
        "requests_total{reason=\"no_listener\"} 1",
        "requests_total{reason=\"bad_request\"} 1",
        "requests_total{reason=\"upstream_reset\"} 1",
        "responses_total{class=\"1xx\"} 1",
        "responses_total{class=\"2xx\"} 1",
        "responses_total{class=\"4xx\"} 2",
        "responses_total{class=\"5xx\"} 1",
        "request_body_bytes_total 4",
        "response_body_bytes_total 7",
        "tunnels_total 1",
        "tls_handshakes_total 1",
    ] {
        assert!(page.contains(&format!("portcullis_{line}\n")), "{line}\n{page}");
    }
}
