//! WebSockets over HTTP/3 (RFC 9220).

use std::time::Duration;

use portcullis_proxy::Drain;
use quinn::VarInt;

use super::protocol::{FRAME_UNEXPECTED, HEADERS, REQUEST_CANCELLED};
use super::{connect, gateway};
use crate::support::http2_backend::Http2Backend;
use crate::support::http3::{Http3, RawStream, Settings, frame, section};
use crate::support::tls::{Authority, http3};
use crate::support::websocket::{accept, switch};
use crate::support::{Backend, Gateway, Rules, Running, eventually, fields};
use crate::websocket_streams::websockets;

const DATA: u8 = 0;

/// RFC 9114 §8.1.
const NO_ERROR: u64 = 0x100;

fn extended<'t>(protocol: &'t str, path: &'t str) -> Vec<(&'t str, &'t str)> {
    vec![
        (":method", "CONNECT"),
        (":protocol", protocol),
        (":scheme", "https"),
        (":authority", "a.test"),
        (":path", path),
        ("sec-websocket-version", "13"),
    ]
}

/// A request for a tunnel.
fn send_request<'c>(client: &'c Http3, path: &str) -> RawStream<'c> {
    client.open_stream(&frame(HEADERS, &section(&extended("websocket", path))))
}

/// A WebSocket backend that echoes in upper case.
fn upper_case_backend() -> Backend {
    Backend::scripted(|connection| {
        let Some(head) = connection.request() else { return };
        connection.write(switch(&head, ""));
        loop {
            let output = connection.exactly(4);
            connection.write(output.to_ascii_uppercase());
            if output == "done" {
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
        connection.write(switch(&head, "Sec-WebSocket-Protocol: chat\r\n") + "hello ");
        assert_eq!(connection.exactly(4), "ping");
        connection.write("pong");
        assert_eq!(connection.rest(), "last");
        connection.write("bye");
    });
    let authority = Authority::new();
    let running = Running::start(&gateway(&authority, &backend));
    let client = connect(&running, &authority);
    let mut tunnel = send_request(&client, "/chat?x=1");
    let (status, text) = tunnel.head();
    assert_eq!(status, 200);
    assert!(text.contains("chat") && !text.contains("accept") && !text.contains("upgrade"), "{text:?}");
    let head = backend.head();
    assert!(head.starts_with("GET /chat?x=1 HTTP/1.1\r\n"), "{head}");
    assert_eq!(
        (fields(&head, "upgrade"), fields(&head, "connection")),
        (vec!["websocket".to_owned()], vec!["upgrade".to_owned()])
    );
    assert_eq!(
        (fields(&head, "host"), fields(&head, "sec-websocket-version")),
        (vec!["a.test".to_owned()], vec!["13".to_owned()])
    );
    assert_eq!(fields(&head, "sec-websocket-key")[0].len(), 24);
    tunnel.say(&frame(DATA, b"ping"));
    assert_eq!(tunnel.data(10), "hello pong");
    // Unknown frames are skipped in a tunnel too, and each direction closes independently.
    tunnel.say(&[frame(0x21, b"grease"), frame(DATA, b"la"), frame(DATA, b""), frame(DATA, b"st")].concat());
    tunnel.send.finish().unwrap();
    assert_eq!(tunnel.data(3), "bye");
    assert_eq!(tunnel.frame(), Ok(None));
    assert_eq!(client.get("a.test", "/none").status, 502, "the connection lives");
    let page = running.metrics();
    assert!(page.contains("portcullis_tunnels_total 1\n"), "{page}");
    assert!(!page.contains("http3_protocol"), "{page}");
}

/// RFC 9220 towards the client, RFC 8441 towards the backend.
#[test]
fn a_websocket_is_a_stream_to_an_endpoint_of_http2() {
    let (backend, authority) = (websockets(), Authority::new());
    let gateway = Gateway::new()
        .listener("a.test", http3(authority.https(&["a.test"])), Rules::new().to("/", "web-h2c"))
        .backend("web-h2c", &[backend.address]);
    let running = Running::start(&gateway);
    let client = connect(&running, &authority);
    let requested = "CONNECT Some(\"websocket\") http://a.test/chat?x None \"13\".";
    let mut tunnel = send_request(&client, "/chat?x");
    assert_eq!(tunnel.head().0, 200);
    assert_eq!(tunnel.data(requested.len()), requested);
    tunnel.say(&frame(DATA, b"hello"));
    assert_eq!(tunnel.data(5), "HELLO");
    tunnel.send.finish().unwrap();
    assert_eq!(tunnel.data(3), "bye");
    assert_eq!(tunnel.frame(), Ok(None));
    let mut refused = send_request(&client, "/forbidden");
    assert_eq!((refused.head().0, refused.data(2), refused.frame()), (403, "no".to_owned(), Ok(None)));
    assert_eq!((backend.connections(), backend.streams()), (1, 2));
    assert!(running.metrics().contains("portcullis_tunnels_total 1\n"));
}

/// No extended CONNECT is sent to an HTTP/2 endpoint whose settings do not enable it.
#[test]
fn an_endpoint_without_tunnels_gets_no_websocket() {
    let (backend, authority) = (Http2Backend::named("plain"), Authority::new());
    let gateway = Gateway::new()
        .listener("a.test", http3(authority.https(&["a.test"])), Rules::new().to("/", "web-h2c"))
        .backend("web-h2c", &[backend.address]);
    let running = Running::start(&gateway);
    let client = connect(&running, &authority);
    assert_eq!(send_request(&client, "/").head().0, 501);
    assert_eq!(client.get("a.test", "/").text(), "plain");
}

/// A failed upgrade is an ordinary response, but never one that the client would take for a successful upgrade.
#[test]
fn only_websockets_become_tunnels() {
    let backend = Backend::scripted(|connection| {
        while let Some(head) = connection.request() {
            connection.write(match head.split(' ').nth(1).unwrap() {
                "/forbidden" => "HTTP/1.1 403 Forbidden\r\nContent-Length: 2\r\n\r\nno".to_owned(),
                "/other-key" => switch(&head, "").replace(&accept(&head), "s3pPLMBiTxaQ9kYGzzhZRbK+xOo="),
                _ => "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi".to_owned(),
            });
        }
    });
    let authority = Authority::new();
    let running = Running::start(&gateway(&authority, &backend));
    let client = connect(&running, &authority);
    let mut forbidden = send_request(&client, "/forbidden");
    assert_eq!((forbidden.head().0, forbidden.data(2), forbidden.frame()), (403, "no".to_owned(), Ok(None)));
    assert_eq!(send_request(&client, "/ok").head().0, 502, "200 would open it");
    assert_eq!(
        send_request(&client, "/other-key").head().0,
        502,
        "a backend that did not understand the handshake"
    );
    for protocol in ["connect-udp", "WebSocket", "webtransport"] {
        let mut other = client.open_stream(&frame(HEADERS, &section(&extended(protocol, "/"))));
        assert_eq!(other.head().0, 501, "{protocol}");
    }
    assert!(running.metrics().contains("portcullis_tunnels_total 0\n"));
    let mut malformed = extended("websocket", "/");
    let without =
        |name: &str| extended("websocket", "/").into_iter().filter(|(this, _)| *this != name).collect();
    malformed[0].1 = "GET";
    for fields in
        [malformed, without(":scheme"), without(":path"), without(":authority"), without(":protocol")]
    {
        let mut dialogue = client.open_stream(&frame(HEADERS, &section(&fields)));
        assert_eq!(dialogue.head().0, 400, "{fields:?}");
    }
    let ended = client.raw(&frame(HEADERS, &section(&extended("websocket", "/")))).unwrap();
    assert_eq!(ended[4..6], [0xff, 4], "400: nothing can follow");
}

/// A reset on one side is passed on as a reset, so that partial data does not look complete.
#[test]
fn a_tunnel_that_is_cut_is_cut_on_both_sides() {
    let (backend, authority) = (upper_case_backend(), Authority::new());
    let running = Running::start(&gateway(&authority, &backend));
    let client = connect(&running, &authority);
    let cancelled = VarInt::from_u32(0x10c);
    // The client sends RESET_STREAM or STOP_SENDING.
    for stops in [false, true] {
        let mut tunnel = send_request(&client, "/");
        tunnel.head();
        tunnel.say(&frame(DATA, b"ping"));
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
    assert_eq!(client.run(async { client.quic.close_reason() }), None, "the connection lives");
}

/// An aborted endpoint connection is not a clean end of stream.
#[test]
fn an_endpoint_that_breaks_off_resets_the_stream() {
    let backend = Backend::scripted(|connection| {
        let head = connection.request().unwrap();
        connection.write(switch(&head, ""));
        connection.exactly(4);
        connection.reset();
    });
    let authority = Authority::new();
    let running = Running::start(&gateway(&authority, &backend));
    let client = connect(&running, &authority);
    let mut tunnel = send_request(&client, "/");
    tunnel.head();
    tunnel.say(&frame(DATA, b"ping"));
    assert_eq!(tunnel.frame(), Err(REQUEST_CANCELLED));
}

/// RFC 9114 §4.4: a tunnel carries only data, and no trailers.
#[test]
fn other_frames_in_a_tunnel_end_the_connection() {
    let (backend, authority) = (upper_case_backend(), Authority::new());
    let running = Running::start(&gateway(&authority, &backend));
    for (name, wrong) in [("trailers", frame(HEADERS, &section(&[("a", "b")]))), ("SETTINGS", frame(4, b""))]
    {
        let client = connect(&running, &authority);
        let mut tunnel = send_request(&client, "/");
        tunnel.head();
        tunnel.say(&wrong);
        assert_eq!(client.closed_with(), FRAME_UNEXPECTED, "{name}");
    }
    let client = connect(&running, &authority);
    let head = frame(HEADERS, &section(&extended("websocket", "/")));
    let _early = client.open_stream(&[&head[..], &frame(HEADERS, &section(&[("a", "b")]))].concat());
    assert_eq!(client.closed_with(), FRAME_UNEXPECTED, "before there is a tunnel");
}

/// A tunnel that is open when the proxy drains runs to completion, and keeps its connection open.
#[test]
fn a_tunnel_outlives_the_beginning_of_a_drain() {
    let (backend, authority) = (upper_case_backend(), Authority::new());
    let running = Running::start(&gateway(&authority, &backend));
    let client = connect(&running, &authority);
    let mut tunnel = send_request(&client, "/");
    tunnel.head();
    let proxy = running.proxy;
    let draining = std::thread::spawn(move || {
        let drain = Drain { delay: Duration::ZERO, timeout: Duration::from_secs(10) };
        (proxy.drain(drain), proxy)
    });
    // Longer than the period in which new streams are still accepted.
    eventually(|| {
        let refused = client.run(async {
            let (mut send, mut receive) = client.quic.open_bi().await.unwrap();
            send.write_all(&frame(HEADERS, &section(&extended("nothing", "/")))).await.unwrap();
            receive.read_to_end(1 << 10).await
        });
        refused.err()
    });
    tunnel.say(&frame(DATA, b"ping"));
    assert_eq!(tunnel.data(4), "PING");
    tunnel.say(&frame(DATA, b"done"));
    assert_eq!(tunnel.data(4), "DONE");
    tunnel.send.finish().unwrap();
    assert_eq!(tunnel.frame(), Ok(None));
    assert_eq!(client.closed_with(), NO_ERROR);
    assert!(draining.join().unwrap().0, "nothing had to be cut");
}

/// The tunnel outlives the idle timeout without any traffic or client keepalives.
#[test]
fn a_silent_tunnel_lives_on() {
    let (backend, authority) = (upper_case_backend(), Authority::new());
    let silence = Duration::from_millis(200);
    let running = Running::limited(&gateway(&authority, &backend), |limits| {
        (limits.idle_timeout, limits.h3_ping) = (silence, silence / 4);
    });
    let settings = Settings { keep_alive: None, ..Settings::default() };
    let client = Http3::connect_with(running.quic(), "a.test", authority.client(&["h3"]), settings).unwrap();
    let mut tunnel = send_request(&client, "/");
    tunnel.head();
    client.run(async { tokio::time::sleep(silence * 4).await });
    tunnel.say(&frame(DATA, b"ping"));
    assert_eq!(tunnel.data(4), "PING");
}

/// More than any flow-control window, in both directions at once.
#[test]
fn a_tunnel_carries_any_amount_both_ways() {
    let length = 3 << 20;
    let backend = Backend::scripted(move |connection| {
        let head = connection.request().unwrap();
        connection.write(switch(&head, ""));
        let output = connection.exactly(length);
        connection.write(output);
    });
    let authority = Authority::new();
    let running = Running::start(&gateway(&authority, &backend));
    let client = connect(&running, &authority);
    let mut tunnel = send_request(&client, "/");
    tunnel.head();
    let body = "0123456789abcdef".repeat(length / 16);
    tunnel.say(&frame(DATA, body.as_bytes()));
    assert!(tunnel.data(length) == body);
    tunnel.send.finish().unwrap();
    assert_eq!(tunnel.frame(), Ok(None));
}
