//! WebSockets over HTTP/3 (RFC 9220).

use std::time::Duration;

use portcullis_proxy::Drain;
use portcullis_testkit::repeat_if_stalled;
use quinn::VarInt;

use super::protocol::{FRAME_UNEXPECTED, HEADERS, REQUEST_CANCELLED};
use super::{connect, gateway};
use crate::support::http2_backend::Http2Backend;
use crate::support::http3::{Http3, RawStream, Settings, frame, section};
use crate::support::tls::{Ca, http3};
use crate::support::websocket::{accept_key, switching_protocols};
use crate::support::{Backend, Gateway, Rules, TestProxy, eventually, header_values};
use crate::websocket_streams::websockets;

const DATA: u8 = 0;

/// RFC 9114 §8.1.
const NO_ERROR: u64 = 0x100;

fn extended_connect<'t>(protocol: &'t str, path: &'t str) -> Vec<(&'t str, &'t str)> {
    vec![
        (":method", "CONNECT"),
        (":protocol", protocol),
        (":scheme", "https"),
        (":authority", "a.test"),
        (":path", path),
        ("sec-websocket-version", "13"),
    ]
}

/// Sends an extended CONNECT for a WebSocket.
fn open_websocket<'c>(client: &'c Http3, path: &str) -> RawStream<'c> {
    client.open_stream(&frame(HEADERS, &section(&extended_connect("websocket", path))))
}

/// A WebSocket backend that echoes in upper case.
fn upper_case_backend() -> Backend {
    Backend::scripted(|connection| {
        let Some(head) = connection.request() else { return };
        connection.write(switching_protocols(&head, ""));
        loop {
            let received = connection.read_exactly(4);
            connection.write(received.to_ascii_uppercase());
            if received == "done" {
                break;
            }
        }
    })
}

/// The backend sees an HTTP/1.1 upgrade and the client a tunnel on its stream. Each sees the other's close.
#[test]
fn a_websocket_is_an_upgrade_to_its_backend() {
    let backend = Backend::scripted(|connection| {
        let head = connection.request().unwrap();
        connection.write(switching_protocols(&head, "Sec-WebSocket-Protocol: chat\r\n") + "hello ");
        assert_eq!(connection.read_exactly(4), "ping");
        connection.write("pong");
        assert_eq!(connection.read_rest(), "last");
        connection.write("bye");
    });
    let ca = Ca::new();
    let running = TestProxy::start(&gateway(&ca, &backend));
    let client = connect(&running, &ca);
    let mut tunnel = open_websocket(&client, "/chat?x=1");
    let (status, text) = tunnel.head();
    assert_eq!(status, 200);
    assert!(text.contains("chat") && !text.contains("accept") && !text.contains("upgrade"), "{text:?}");
    let head = backend.head();
    assert!(head.starts_with("GET /chat?x=1 HTTP/1.1\r\n"), "{head}");
    assert_eq!(
        (header_values(&head, "upgrade"), header_values(&head, "connection")),
        (vec!["websocket".to_owned()], vec!["upgrade".to_owned()])
    );
    assert_eq!(
        (header_values(&head, "host"), header_values(&head, "sec-websocket-version")),
        (vec!["a.test".to_owned()], vec!["13".to_owned()])
    );
    assert_eq!(header_values(&head, "sec-websocket-key")[0].len(), 24);
    tunnel.write(&frame(DATA, b"ping"));
    assert_eq!(tunnel.data(10), "hello pong");
    // Unknown frames are skipped in a tunnel too, and each direction closes independently.
    tunnel
        .write(&[frame(0x21, b"grease"), frame(DATA, b"la"), frame(DATA, b""), frame(DATA, b"st")].concat());
    tunnel.send.finish().unwrap();
    assert_eq!(tunnel.data(3), "bye");
    assert_eq!(tunnel.frame(), Ok(None));
    assert_eq!(client.get("a.test", "/none").status, 502, "the connection stays open");
    let page = running.metrics();
    assert!(page.contains("portcullis_tunnels_total 1\n"), "{page}");
    assert!(!page.contains("http3_protocol"), "{page}");
}

/// RFC 9220 towards the client, RFC 8441 towards the backend.
#[test]
fn a_websocket_is_a_stream_to_an_endpoint_of_http2() {
    let (backend, ca) = (websockets(), Ca::new());
    let gateway = Gateway::new()
        .listener("a.test", http3(ca.https(&["a.test"])), Rules::new().to("/", "web-h2c"))
        .backend("web-h2c", &[backend.address]);
    let running = TestProxy::start(&gateway);
    let client = connect(&running, &ca);
    let expected_request = "CONNECT Some(\"websocket\") http://a.test/chat?x None \"13\".";
    let mut tunnel = open_websocket(&client, "/chat?x");
    assert_eq!(tunnel.head().0, 200);
    assert_eq!(tunnel.data(expected_request.len()), expected_request);
    tunnel.write(&frame(DATA, b"hello"));
    assert_eq!(tunnel.data(5), "HELLO");
    tunnel.send.finish().unwrap();
    assert_eq!(tunnel.data(3), "bye");
    assert_eq!(tunnel.frame(), Ok(None));
    let mut refused = open_websocket(&client, "/forbidden");
    assert_eq!((refused.head().0, refused.data(2), refused.frame()), (403, "no".to_owned(), Ok(None)));
    assert_eq!((backend.connections(), backend.streams()), (1, 2));
    running.assert_metric("portcullis_tunnels_total 1\n");
}

/// No extended CONNECT is sent to an HTTP/2 endpoint whose settings do not enable it.
#[test]
fn an_endpoint_without_tunnels_gets_no_websocket() {
    let (backend, ca) = (Http2Backend::named("plain"), Ca::new());
    let gateway = Gateway::new()
        .listener("a.test", http3(ca.https(&["a.test"])), Rules::new().to("/", "web-h2c"))
        .backend("web-h2c", &[backend.address]);
    let running = TestProxy::start(&gateway);
    let client = connect(&running, &ca);
    assert_eq!(open_websocket(&client, "/").head().0, 501);
    assert_eq!(client.get("a.test", "/").text(), "plain");
}

/// A failed upgrade is an ordinary response, but never one that the client would take for a successful upgrade.
#[test]
fn only_websockets_become_tunnels() {
    let backend = Backend::scripted(|connection| {
        while let Some(head) = connection.request() {
            connection.write(match head.split(' ').nth(1).unwrap() {
                "/forbidden" => "HTTP/1.1 403 Forbidden\r\nContent-Length: 2\r\n\r\nno".to_owned(),
                "/other-key" => {
                    switching_protocols(&head, "").replace(&accept_key(&head), "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=")
                }
                _ => "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi".to_owned(),
            });
        }
    });
    let ca = Ca::new();
    let running = TestProxy::start(&gateway(&ca, &backend));
    let client = connect(&running, &ca);
    let mut forbidden = open_websocket(&client, "/forbidden");
    assert_eq!((forbidden.head().0, forbidden.data(2), forbidden.frame()), (403, "no".to_owned(), Ok(None)));
    assert_eq!(open_websocket(&client, "/ok").head().0, 502, "200 would open it");
    assert_eq!(
        open_websocket(&client, "/other-key").head().0,
        502,
        "a backend that did not understand the handshake"
    );
    for protocol in ["connect-udp", "WebSocket", "webtransport"] {
        let mut other = client.open_stream(&frame(HEADERS, &section(&extended_connect(protocol, "/"))));
        assert_eq!(other.head().0, 501, "{protocol}");
    }
    assert!(running.metrics().contains("portcullis_tunnels_total 0\n"));
    let mut malformed = extended_connect("websocket", "/");
    let without = |name: &str| {
        extended_connect("websocket", "/").into_iter().filter(|(this, _)| *this != name).collect()
    };
    malformed[0].1 = "GET";
    for fields in
        [malformed, without(":scheme"), without(":path"), without(":authority"), without(":protocol")]
    {
        let mut stream = client.open_stream(&frame(HEADERS, &section(&fields)));
        assert_eq!(stream.head().0, 400, "{fields:?}");
    }
    let ended = client.send_raw(&frame(HEADERS, &section(&extended_connect("websocket", "/")))).unwrap();
    // After the frame header and the QPACK prefix, `0xff, 4` is the static entry `:status: 400`.
    assert_eq!(ended[4..6], [0xff, 4], "400: nothing can follow");
}

/// A reset on one side is passed on as a reset, so that partial data does not look complete.
#[test]
fn a_client_reset_aborts_both_directions() {
    let (backend, ca) = (upper_case_backend(), Ca::new());
    let running = TestProxy::start(&gateway(&ca, &backend));
    let client = connect(&running, &ca);
    let cancelled = VarInt::from_u32(0x10c);
    // The client sends RESET_STREAM or STOP_SENDING.
    for stops in [false, true] {
        let mut tunnel = open_websocket(&client, "/");
        tunnel.head();
        tunnel.write(&frame(DATA, b"ping"));
        assert_eq!(tunnel.data(4), "PING");
        match stops {
            true => tunnel.receive.stop(cancelled).unwrap(),
            false => tunnel.send.reset(cancelled).unwrap(),
        }
        match stops {
            true => assert_eq!(client.run(tunnel.send.stopped()).unwrap(), Some(cancelled)),
            false => assert_eq!(tunnel.frame(), Err(REQUEST_CANCELLED)),
        }
    }
    assert_eq!(client.run(async { client.quic.close_reason() }), None, "the connection stays open");
}

/// An aborted endpoint connection is not a clean end of stream.
#[test]
fn an_endpoint_that_breaks_off_resets_the_stream() {
    let backend = Backend::scripted(|connection| {
        let head = connection.request().unwrap();
        connection.write(switching_protocols(&head, ""));
        connection.read_exactly(4);
        connection.reset();
    });
    let ca = Ca::new();
    let running = TestProxy::start(&gateway(&ca, &backend));
    let client = connect(&running, &ca);
    let mut tunnel = open_websocket(&client, "/");
    tunnel.head();
    tunnel.write(&frame(DATA, b"ping"));
    assert_eq!(tunnel.frame(), Err(REQUEST_CANCELLED));
}

/// RFC 9114 §4.4: a tunnel carries only data, and no trailers.
#[test]
fn other_frames_in_a_tunnel_end_the_connection() {
    let (backend, ca) = (upper_case_backend(), Ca::new());
    let running = TestProxy::start(&gateway(&ca, &backend));
    for (name, wrong) in [("trailers", frame(HEADERS, &section(&[("a", "b")]))), ("SETTINGS", frame(4, b""))]
    {
        let client = connect(&running, &ca);
        let mut tunnel = open_websocket(&client, "/");
        tunnel.head();
        tunnel.write(&wrong);
        assert_eq!(client.closed_with(), FRAME_UNEXPECTED, "{name}");
    }
    let client = connect(&running, &ca);
    let head = frame(HEADERS, &section(&extended_connect("websocket", "/")));
    let _early = client.open_stream(&[&head[..], &frame(HEADERS, &section(&[("a", "b")]))].concat());
    assert_eq!(client.closed_with(), FRAME_UNEXPECTED, "before there is a tunnel");
}

/// A tunnel that is open when the proxy drains runs to completion, and keeps its connection open.
#[test]
fn a_tunnel_outlives_the_beginning_of_a_drain() {
    let (backend, ca) = (upper_case_backend(), Ca::new());
    let running = TestProxy::start(&gateway(&ca, &backend));
    let client = connect(&running, &ca);
    let mut tunnel = open_websocket(&client, "/");
    tunnel.head();
    let proxy = running.proxy;
    let draining = std::thread::spawn(move || {
        let drain = Drain { delay: Duration::ZERO, timeout: Duration::from_secs(10) };
        (proxy.drain(drain), proxy)
    });
    // Wait until the drain has advanced so far that new streams are rejected.
    eventually(|| {
        let refused = client.run(async {
            let (mut send, mut receive) = client.quic.open_bi().await.unwrap();
            send.write_all(&frame(HEADERS, &section(&extended_connect("nothing", "/")))).await.unwrap();
            receive.read_to_end(1 << 10).await
        });
        refused.err()
    });
    tunnel.write(&frame(DATA, b"ping"));
    assert_eq!(tunnel.data(4), "PING");
    tunnel.write(&frame(DATA, b"done"));
    assert_eq!(tunnel.data(4), "DONE");
    tunnel.send.finish().unwrap();
    assert_eq!(tunnel.frame(), Ok(None));
    assert_eq!(client.closed_with(), NO_ERROR);
    assert!(draining.join().unwrap().0, "the drain did not time out");
}

/// The tunnel outlives the idle timeout without any traffic or client keepalives.
#[test]
fn an_idle_tunnel_stays_open() {
    repeat_if_stalled(Duration::from_millis(200), || {
        let backend = upper_case_backend();
        let ca = Ca::new();
        let silence = Duration::from_millis(200);
        let running = TestProxy::with_limits(&gateway(&ca, &backend), |limits| {
            (limits.idle_timeout, limits.h3_ping) = (silence, silence / 4);
        });
        let settings = Settings { keep_alive: None, ..Settings::default() };
        let client = Http3::connect_with(running.quic(), "a.test", ca.client(&["h3"]), settings).unwrap();
        let mut tunnel = open_websocket(&client, "/");
        tunnel.head();
        client.run(async { tokio::time::sleep(silence * 4).await });
        tunnel.write(&frame(DATA, b"ping"));
        assert_eq!(tunnel.data(4), "PING");
    });
}

/// More than any flow-control window, in both directions at once.
#[test]
fn a_tunnel_carries_any_amount_both_ways() {
    let length = 3 << 20;
    let backend = Backend::scripted(move |connection| {
        let head = connection.request().unwrap();
        connection.write(switching_protocols(&head, ""));
        let received = connection.read_exactly(length);
        connection.write(received);
    });
    let ca = Ca::new();
    let running = TestProxy::start(&gateway(&ca, &backend));
    let client = connect(&running, &ca);
    let mut tunnel = open_websocket(&client, "/");
    tunnel.head();
    let body = "0123456789abcdef".repeat(length / 16);
    tunnel.write(&frame(DATA, body.as_bytes()));
    assert!(tunnel.data(length) == body);
    tunnel.send.finish().unwrap();
    assert_eq!(tunnel.frame(), Ok(None));
}
