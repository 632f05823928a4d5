//! The windows of uploads, and responses that come before their end.

use std::time::Duration;

use portcullis_proxy::Limits;
use quinn::WriteError;

use super::gateway;
use crate::support::http3::{Bare, Http3, RawStream, frame, section};
use crate::support::tls::{Ca, http3};
use crate::support::{Backend, Gateway, Rules, TestProxy, delay};

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const KIB: usize = 1024;
/// RFC 9114 §8.1.
const NO_ERROR: u32 = 0x100;

fn post<'c>(client: &'c Bare, path: &str, content_type: &str) -> RawStream<'c> {
    let fields = [
        (":method", "POST"),
        (":scheme", "https"),
        (":authority", "a.test"),
        (":path", path),
        ("content-type", content_type),
    ];
    client.open_stream(&frame(HEADERS, &section(&fields)))
}

/// Chromium loses a response that comes with STOP_SENDING.
#[test]
fn an_upload_is_discarded_after_an_early_response_unless_it_is_a_grpc_call() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.write("HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n");
        connection.read_rest();
    });
    let ca = Ca::new();
    let rules = Rules::new().to("/forbidden", "web").to("/down", "down");
    let gateway = Gateway::new()
        .listener("a.test", http3(ca.https(&["a.test"])), rules)
        .backend("web", &[backend.address])
        .backend("down", &[]);
    let running = TestProxy::start(&gateway);
    let client = Http3::bare(running.quic(), "a.test", ca.client(&["h3"]));
    let stopped = Err(WriteError::Stopped(NO_ERROR.into()));
    // From the backend, from the proxy, and for a head that is invalid.
    for (path, content_type, expected) in [
        ("/forbidden", "text/plain", Ok(())),
        ("/down", "text/plain", Ok(())),
        ("/unknown", "text/plain", Ok(())),
        ("invalid", "text/plain", Ok(())),
        ("/forbidden", "application/grpc", stopped),
    ] {
        let mut stream = post(&client, path, content_type);
        assert_eq!(stream.frame().unwrap().unwrap().0, HEADERS);
        assert_eq!(stream.frame(), Ok(None), "{path}");
        let body = frame(DATA, &vec![0; 4096 * KIB]);
        assert_eq!(client.run(stream.send.write_all(&body)), expected, "{path}");
    }
}

/// The most that a client may send at once: at the start of an upload, and after 512 KiB of it were read.
fn windows(limit: impl FnOnce(&mut Limits)) -> [usize; 2] {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.read_exactly(512 * KIB);
        connection.write("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n");
        connection.wait_for_end();
    });
    let ca = Ca::new();
    let running = TestProxy::with_limits(&gateway(&ca, &backend), limit);
    let client =
        Http3::bare(delay::udp(running.quic(), Duration::from_millis(5)), "a.test", ca.client(&["h3"]));

    let mut stream = post(&client, "/", "text/plain");
    let body = frame(DATA, &vec![0; 4096 * KIB]);
    let initial = client.run(stream.send.write(&body)).unwrap();
    stream.write(&body[initial..513 * KIB]);
    assert_eq!(stream.head().0, 200);
    let later = client.run(stream.send.write(&body[513 * KIB..])).unwrap();
    [initial, later]
}

#[test]
fn the_window_of_an_upload_grows_once_it_is_read_unless_it_is_set_or_memory_is_small() {
    let [initial, later] = windows(|_| {});
    assert_eq!(initial / KIB, 255, "all but the head");
    assert!((1536 * KIB..=1792 * KIB).contains(&later), "{later}");

    for (name, value) in [("h3-window-bytes", "255Ki"), ("memory-bytes", "512Mi")] {
        let [_, later] = windows(|limits| limits.set(name, value).unwrap());
        assert!(later <= 256 * KIB, "{name}: {later}");
    }
}
