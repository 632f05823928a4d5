//! The windows of uploads, and responses that come before their end.

use std::time::Duration;

use portcullis_proxy::Limits;
use quinn::WriteError;

use super::gateway;
use crate::support::http3::{Bare, Http3, RawStream, frame, section};
use crate::support::tls::Ca;
use crate::support::{Backend, TestProxy, delay};

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const KIB: usize = 1024;
/// RFC 9114 §8.1.
const NO_ERROR: u32 = 0x100;

fn post<'c>(client: &'c Bare, content_type: &str) -> RawStream<'c> {
    let fields = [
        (":method", "POST"),
        (":scheme", "https"),
        (":authority", "a.test"),
        (":path", "/"),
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
    let running = TestProxy::start(&gateway(&ca, &backend));
    let client = Http3::bare(running.quic(), "a.test", ca.client(&["h3"]));
    let stopped = Err(WriteError::Stopped(NO_ERROR.into()));
    for (content_type, expected) in [("text/plain", Ok(())), ("application/grpc", stopped)] {
        let mut stream = post(&client, content_type);
        assert_eq!(stream.head().0, 403);
        assert_eq!(stream.frame(), Ok(None));
        assert_eq!(client.run(stream.send.write_all(&frame(DATA, &vec![0; 4096 * KIB]))), expected);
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

    let mut stream = post(&client, "text/plain");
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
