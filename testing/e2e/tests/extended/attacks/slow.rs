//! Slow clients: heads and bodies that never end, and responses that are never read.

use crate::attacks::compare_with_baseline;
use crate::attacks::frames::{
    END_HEADERS, END_STREAM, HEADERS, PREFACE, SETTINGS, WINDOW_UPDATE, frame, request,
};
use crate::attacks::load::Client;

/// The number of connections, and their total bytes or requests per second.
const CONNECTIONS: usize = 300;
const RATE: usize = 600;

fn client(opening: &[u8], reads: bool, action: impl FnMut(u32) -> Vec<u8> + Send + 'static) -> Client {
    Client { opening: opening.to_vec(), action: Box::new(action), reads }
}

/// A harmless client that sends one HTTP/1.1 request per action.
fn requests() -> Client {
    client(b"", true, |_| b"GET / HTTP/1.1\r\nHost: a\r\n\r\n".to_vec())
}

/// Slowloris: the request head is sent one byte at a time.
#[test]
fn heads() {
    let attack = || client(b"GET / HTTP/1.1\r\nHost: a\r\nX: ", true, |_| b"x".to_vec());
    compare_with_baseline("slow heads", attack, requests, CONNECTIONS, RATE);
}

#[test]
fn bodies() {
    let attack = || {
        let opening = b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000\r\n\r\n";
        client(opening, true, |_| b"x".to_vec())
    };
    compare_with_baseline("slow bodies", attack, requests, CONNECTIONS, RATE);
}

/// Each connection requests a 256 KiB response and never reads it.
#[test]
fn readers() {
    let attack = || client(b"GET /long HTTP/1.1\r\nHost: a\r\n\r\n", false, |_| Vec::new());
    compare_with_baseline("slow readers", attack, requests, CONNECTIONS, RATE);
}

/// The same over HTTP/2: 100 streams per connection whose windows stay closed (RFC 9113 §6.9.2). The harmless
/// client requests as much and reads it.
#[test]
fn windows() {
    fn with_stream_window(window: u32, connection: &[u8]) -> Client {
        // Setting 4 is SETTINGS_INITIAL_WINDOW_SIZE.
        let settings = frame(SETTINGS, 0, 0, &[&[0, 4], &window.to_be_bytes()[..]].concat());
        let get =
            |number: u32| frame(HEADERS, END_STREAM | END_HEADERS, 2 * number + 1, &request("GET", "/long"));
        let requests = (0..100).flat_map(get).collect();
        client(&[PREFACE.to_vec(), settings, connection.to_vec(), requests].concat(), true, |_| Vec::new())
    }
    let attack = || with_stream_window(0, &[]);
    let harmless = || {
        let largest: u32 = (1 << 31) - 1;
        with_stream_window(largest, &frame(WINDOW_UPDATE, 0, 0, &(largest - 65_535).to_be_bytes()))
    };
    compare_with_baseline("closed windows", attack, harmless, CONNECTIONS / 30, RATE);
}
