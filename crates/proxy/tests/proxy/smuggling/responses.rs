//! Ambiguously framed backend responses. The client gets 502 or an aborted connection, never two responses to one
//! request, and the backend connection is not reused.

use std::sync::Mutex;

use super::{collect_responses, send_and_read_all};
use crate::support::{Backend, Gateway, TestProxy};

/// The case's name, the backend's response to a GET, and the body that the client must receive: `None` if the
/// response must be rejected.
pub(crate) fn cases() -> Vec<(&'static str, &'static str, Option<&'static str>)> {
    let rejected = heads().into_iter().chain(bodies()).map(|(name, bytes)| (name, bytes, None));
    let accepted = accepted().into_iter().map(|(name, bytes, body)| (name, bytes, Some(body)));
    rejected.chain(accepted).collect()
}

/// Heads that are malformed or contradictory.
fn heads() -> Vec<(&'static str, &'static str)> {
    vec![
        (
            "both framings",
            "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        ),
        ("two lengths", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\nhey"),
        ("two equal lengths", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 2\r\n\r\nhi"),
        ("a negative length", "HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\nhi"),
        ("a length in words", "HTTP/1.1 200 OK\r\nContent-Length: two\r\n\r\nhi"),
        ("a list of lengths", "HTTP/1.1 200 OK\r\nContent-Length: 2, 2\r\n\r\nhi"),
        ("a length with a sign", "HTTP/1.1 200 OK\r\nContent-Length: +2\r\n\r\nhi"),
        (
            "a coding twice",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        ),
        (
            "two lengths, one after a bare LF",
            "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nX: y\nContent-Length: 3\r\n\r\nhey",
        ),
        ("a continued line after a bare LF", "HTTP/1.1 200 OK\r\nX: y\n Content-Length: 2\r\n\r\nhi"),
        ("bare CR in a value", "HTTP/1.1 200 OK\r\nX: y\rz\r\nContent-Length: 2\r\n\r\nhi"),
        ("a continued line", "HTTP/1.1 200 OK\r\nX: y\r\n z\r\nContent-Length: 2\r\n\r\nhi"),
        ("space before the colon", "HTTP/1.1 200 OK\r\nContent-Length : 2\r\n\r\nhi"),
        ("NUL in a value", "HTTP/1.1 200 OK\r\nX: y\0\r\nContent-Length: 2\r\n\r\nhi"),
        ("no version", "200 OK\r\nContent-Length: 2\r\n\r\nhi"),
        ("another protocol", "ICY 200 OK\r\nContent-Length: 2\r\n\r\nhi"),
        ("a status of two digits", "HTTP/1.1 20 OK\r\nContent-Length: 2\r\n\r\nhi"),
        ("a status of four digits", "HTTP/1.1 2000 OK\r\nContent-Length: 2\r\n\r\nhi"),
        ("a status below 100", "HTTP/1.1 099 OK\r\nContent-Length: 2\r\n\r\nhi"),
        (
            "unsolicited 101",
            "HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\nConnection: upgrade\r\n\r\nhi",
        ),
    ]
}

/// Bodies that do not match their heads.
fn bodies() -> Vec<(&'static str, &'static str)> {
    vec![
        (
            "a chunk size with a sign",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n+2\r\nhi\r\n0\r\n\r\n",
        ),
        (
            "a chunk size beyond all bounds",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n10000000000000000\r\nhi\r\n0\r\n\r\n",
        ),
        (
            "a chunk that is longer than it says",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nhi\r\n0\r\n\r\n",
        ),
    ]
}

/// Complete responses, with bare LF or followed by unsolicited bytes.
fn accepted() -> Vec<(&'static str, &'static str, &'static str)> {
    vec![
        ("bare LF", "HTTP/1.1 200 OK\nContent-Length: 2\n\nhi", "hi"),
        ("bare LF in a value", "HTTP/1.1 200 OK\r\nX: y\nContent-Length: 2\r\n\r\nhi", "hi"),
        (
            "a second response after bare LF",
            "HTTP/1.1 200 OK\r\nContent-Length: 0\n\nHTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nbad",
            "",
        ),
        (
            "a second response after the first",
            "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhiHTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nbad",
            "hi",
        ),
        (
            "a response with a body after 204",
            "HTTP/1.1 204 No Content\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nbad",
            "",
        ),
        ("a response with a body after 304", "HTTP/1.1 304 Not Modified\r\nContent-Length: 3\r\n\r\nbad", ""),
        ("a body beyond its length", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi and more", "hi"),
        ("something behind the last chunk", "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n0\r\n\r\n", ""),
    ]
}

#[test]
fn an_ambiguous_response_is_rejected() {
    let response = std::sync::Arc::new(Mutex::new(""));
    let script = std::sync::Arc::clone(&response);
    let backend = Backend::scripted(move |connection| {
        while let Some(head) = connection.request() {
            match head.starts_with("GET /bystander ") {
                true => connection.respond("fine"),
                false => connection.write(*script.lock().unwrap()),
            }
        }
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    for (name, bytes, expected_body) in cases() {
        *response.lock().unwrap() = bytes;
        let received =
            send_and_read_all(running.address(), b"GET /x HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
        match expected_body {
            Some(body) => {
                let all = collect_responses(&received);
                assert_eq!(all.len(), 1, "{name}: {received:?}");
                assert_eq!(all[0].1, body, "{name}: {received:?}");
            }
            None => {
                // An error in the head gives 502. A later one can only abort the connection.
                let refused = received.starts_with("HTTP/1.1 502 ");
                let cut =
                    received.is_empty() || received.contains("chunked") && !received.ends_with("0\r\n\r\n");
                assert!(refused || cut, "{name}: {received:?}");
                assert!(received.matches("HTTP/1.1 ").count() <= 1, "{name}: {received:?}");
            }
        }
        assert_eq!(running.client().get("a", "/bystander").body, "fine", "after {name}");
    }
}
