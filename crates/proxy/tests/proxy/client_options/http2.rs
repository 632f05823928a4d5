//! A listener's HTTP/2 settings.

use portcullis_model::{ClientOptions, Http2Keepalive};

use super::{SHORT, start};
use crate::support::http2::{GET, RawHttp2, frame, goaway, preface, send_raw};

// Frame types (RFC 9113 §6).
const HEADERS: u8 = 1;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
/// END_STREAM and END_HEADERS.
const COMPLETE: u8 = 5;

#[test]
fn streams_and_windows_are_announced() {
    let (running, _backend) = start(|options| {
        options.http2.max_streams = Some(7);
        options.http2.stream_window = Some(0x2_0000);
        options.http2.connection_window = Some(0xffff + 0x3_0000);
    });
    let mut client = RawHttp2::connect(running.address(), b"");
    assert!(client.read_until_after(0, &[0, 3, 0, 0, 0, 7]), "SETTINGS_MAX_CONCURRENT_STREAMS");
    assert!(client.read_until_after(0, &[0, 4, 0, 2, 0, 0]), "SETTINGS_INITIAL_WINDOW_SIZE");
    assert!(client.read_until_after(0, &frame(WINDOW_UPDATE, 0, 0, &[0, 3, 0, 0])));
}

#[test]
fn an_idle_client_that_ignores_pings_is_disconnected() {
    let keepalive = Http2Keepalive {
        interval: Some(SHORT),
        timeout: Some(SHORT),
        jitter_percent: Some(50),
        idle_interval: None,
    };
    let (running, _backend) = start(|options| options.http2.keepalive = Some(keepalive));
    let received = send_raw(running.address(), &preface());
    assert!(received.windows(9).any(|header| header == [0, 0, 8, PING, 0, 0, 0, 0, 0]));
}

#[test]
fn a_connection_gets_goaway_at_its_last_request_its_maximum_age_or_when_idle() {
    let cases: [fn(&mut ClientOptions); 3] = [
        |options| options.connection.max_requests = Some(1),
        |options| options.connection.max_duration = Some(SHORT),
        |options| options.timeouts.http_idle = Some(SHORT * 5),
    ];
    for edit in cases {
        let (running, _backend) = start(edit);
        let mut client = RawHttp2::connect(running.address(), b"");
        client.send(&frame(HEADERS, COMPLETE, 1, GET));
        assert!(client.read_until_after(0, b"web"));
        // A graceful GOAWAY: the highest stream ID, and NO_ERROR.
        assert!(client.read_until_after(0, &frame(GOAWAY, 0, 0, &[0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0])));
    }
}

#[test]
fn a_malformed_request_closes_the_connection_only_if_the_listener_says_so() {
    let connection_header = [GET, b"\x00\x0aconnection\x05close"].concat();
    let other_host = [GET, b"\x00\x04host\x01b"].concat();
    const PROTOCOL_ERROR: u32 = 1;
    for block in [connection_header, other_host] {
        let malformed = frame(HEADERS, COMPLETE, 1, &block);
        let (running, _backend) = start(|options| options.http2.close_on_invalid_message = Some(true));
        assert_eq!(
            goaway(&send_raw(running.address(), &[preface(), malformed.clone()].concat())),
            Some(PROTOCOL_ERROR)
        );
        let (running, _backend) = start(|options| options.http2.close_on_invalid_message = Some(false));
        let mut client = RawHttp2::connect(running.address(), b"");
        client.send(&[malformed, frame(HEADERS, COMPLETE, 3, GET)].concat());
        assert!(client.read_until(b"web"));
    }
}
