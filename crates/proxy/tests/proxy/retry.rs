//! Retries: what is retried, on which endpoint, and the final response.

use std::collections::HashMap;
use std::io::Write;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use portcullis_model::{Retry, RetryTrigger};
use portcullis_proxy::Bytes;
use portcullis_testkit::{eventually, repeat_if_stalled};

use crate::support::backend::{Connection, closed_port, header_values};
use crate::support::http2::send_raw;
use crate::support::{Backend, Gateway, Rules, TestProxy};

fn retry(codes: &[u16], attempts: u32) -> Retry {
    Retry {
        codes: codes.to_vec(),
        attempts,
        backoff: Duration::from_millis(1),
        options: portcullis_model::RetryOptions::default(),
    }
}

fn rules(retry: Retry) -> Rules {
    Rules::new().to("/", "web").retry(retry)
}

fn gateway_with(retry: Retry, backend: &Backend) -> Gateway {
    Gateway::new().http("", rules(retry)).backend("web", &[backend.address])
}

fn body(connection: &mut Connection, head: &str) -> String {
    match header_values(head, "content-length").first() {
        Some(length) => connection.read_exactly(length.parse().unwrap()),
        None if header_values(head, "transfer-encoding").is_empty() => String::new(),
        None => connection.read_until("0\r\n\r\n"),
    }
}

/// Responds to each path with the given statuses in order, repeating the last. The body identifies the attempt.
fn failing(statuses: &'static [u16]) -> Backend {
    let attempts_by_path: Arc<Mutex<HashMap<String, usize>>> = Arc::default();
    Backend::scripted(move |connection| {
        while let Some(head) = connection.request() {
            let sent = body(connection, &head);
            let path = head.split(' ').nth(1).unwrap().to_owned();
            let mut attempts_by_path = attempts_by_path.lock().unwrap();
            let count = attempts_by_path.entry(path).or_default();
            let status = statuses.get(*count).or(statuses.last()).unwrap();
            *count += 1;
            let response_body = format!("{count} {sent}");
            connection.write(format!(
                "HTTP/1.1 {status} S\r\nContent-Length: {}\r\n\r\n{response_body}",
                response_body.len()
            ));
        }
    })
}

/// HTTPRouteRetry: `attempts` counts retries after the first attempt. The client gets the last response, whatever
/// its status.
#[test]
fn statuses_are_retried_up_to_the_attempt_limit() {
    for (statuses, retry, expected) in [
        (&[500, 500, 200][..], retry(&[500], 2), (200, "3 ")),
        (&[500, 502, 503], retry(&[500, 502, 503], 2), (503, "3 ")),
        (&[500, 200], retry(&[503], 2), (500, "1 ")),
        (&[500, 200], retry(&[500], 0), (500, "1 ")),
        (&[500, 200], retry(&[], 2), (500, "1 ")),
    ] {
        let statuses: &'static [u16] = statuses.to_vec().leak();
        let backend = failing(statuses);
        let running = TestProxy::start(&gateway_with(retry, &backend));
        let response = running.send("GET /a?b HTTP/1.1\r\nHost: a\r\n\r\n");
        assert_eq!((response.status, response.body.as_str()), expected, "{statuses:?}");
    }
}

/// gRPC UNAVAILABLE before any message means that the call was not processed. It is retried without an entry in
/// `codes`.
#[test]
fn a_grpc_server_that_is_not_available_is_retried() {
    let backend = Backend::scripted(|connection| {
        while connection.request().is_some() {
            let status = if connection.number == 0 { 14 } else { 5 };
            connection
                .write(format!("HTTP/1.1 200 OK\r\ngrpc-status: {status}\r\nContent-Length: 0\r\n\r\n"));
        }
    });
    let running = TestProxy::start(&gateway_with(retry(&[], 3), &backend));
    assert_eq!(running.client().get("a", "/").header("grpc-status"), Some("5"));
}

/// A second head would become a part of the first response's body.
#[test]
fn a_response_that_has_started_is_not_retried() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.write("HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\npart");
    });
    let mut retry = retry(&[], 2);
    retry.options.triggers = Some(vec![RetryTrigger::Reset]);
    let running = TestProxy::start(&gateway_with(retry, &backend));
    send_raw(running.address(), b"GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_eq!(backend.connections(), 1);
}

/// A status in `codes` is retried for every method, with the same body and framing.
#[test]
fn a_body_is_sent_again_whole() {
    let backend = failing(&[503, 503, 200]);
    let running = TestProxy::start(&gateway_with(retry(&[503], 2), &backend));
    let response = running.send("POST /length HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello");
    assert_eq!((response.status, response.body.as_str()), (200, "3 hello"));
    let mut client = running.client();
    client.send("POST /chunks HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n");
    client.send("2\r\nhe\r\n");
    client.send("3\r\nllo\r\n0\r\n\r\n");
    let response = client.read_response();
    assert_eq!(response.status, 200);
    let sent = response.body.strip_prefix("3 ").unwrap().replace("2\r\nhe\r\n3\r\nllo\r\n", "5\r\nhello\r\n");
    assert_eq!(sent, "5\r\nhello\r\n0\r\n\r\n");
    assert_eq!(client.get("a", "/after").status, 200, "the client's connection is still usable");
}

/// A body over the replay limit is not retried, so the first response is final.
#[test]
fn a_body_beyond_the_limit_is_sent_once() {
    let backend = failing(&[503, 200]);
    let limited = |name: &'static str| {
        let limit = move |limits: &mut portcullis_proxy::Limits| match name {
            "replay" => limits.replay_bytes = Bytes(4),
            _ => limits.copied_bytes = Bytes(4),
        };
        TestProxy::with_limits(&gateway_with(retry(&[503], 3), &backend), limit)
    };
    for name in ["replay", "all"] {
        let running = limited(name);
        let post = |path: &str, body: &str| {
            let length = body.len();
            running.send(&format!(
                "POST /{name}{path} HTTP/1.1\r\nHost: a\r\nContent-Length: {length}\r\n\r\n{body}"
            ))
        };
        assert_eq!(post("/long", "hello").body, "1 hello");
        assert_eq!(post("/short", "hell").body, "2 hell");
    }
}

/// Retries prefer an untried endpoint. A failed connect is retried without an entry in `codes`.
#[test]
fn another_endpoint_is_tried_after_a_refused_connection() {
    let backend = Backend::named("alive");
    let gateway = Gateway::new().http("", rules(retry(&[], 3)));
    let gateway = gateway.backend("web", &[closed_port(), backend.address, closed_port(), closed_port()]);
    let running = TestProxy::start(&gateway);
    for _ in 0..8 {
        let response = running.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n");
        assert_eq!((response.status, response.body.as_str()), (200, "alive"));
    }
}

/// A failed connect is an attempt: `attempts: 0` allows no second one, and in the end it is 503.
#[test]
fn connection_errors_end_with_503() {
    let backend = Backend::named("alive");
    let gateway = |attempts, addresses: &[std::net::SocketAddr]| {
        TestProxy::start(&Gateway::new().http("", rules(retry(&[], attempts))).backend("web", addresses))
    };
    let running = gateway(0, &[closed_port(), backend.address]);
    let statuses: Vec<u16> = (0..4).map(|_| running.client().get("a", "/").status).collect();
    assert_eq!(statuses.iter().filter(|status| **status == 503).count(), 2, "{statuses:?}");
    let running = gateway(2, &[closed_port(), closed_port(), closed_port(), backend.address]);
    let statuses: Vec<u16> = (0..4).map(|_| running.client().get("a", "/").status).collect();
    assert_eq!(statuses.iter().filter(|status| **status == 503).count(), 1, "{statuses:?}");
}

/// A connection that breaks after the request was sent may have been processed: it is not tried again.
#[test]
fn a_request_that_may_have_been_processed_is_not_sent_again() {
    let backend = Backend::scripted(|connection| {
        connection.request();
    });
    let running = TestProxy::start(&gateway_with(retry(&[500, 502, 503, 504], 5), &backend));
    assert_eq!(running.client().get("a", "/").status, 502);
    assert_eq!(backend.connections(), 1);
}

/// An attempt that takes longer than `backendRequest` is followed by another if the method is idempotent.
#[test]
fn a_timed_out_attempt_is_retried_if_idempotent() {
    let script = |connection: &mut Connection| {
        while let Some(head) = connection.request() {
            if connection.number == 0 || head.starts_with("POST") {
                connection.write("HTTP/1.1 200 O"); // a partial head must not be joined to the next response
                connection.read_rest();
            } else {
                connection.respond("second");
            }
        }
    };
    let backend = Backend::scripted(script);
    let rules = rules(retry(&[], 3)).timeouts(None, Some(50));
    let gateway = Gateway::new().http("", rules).backend("web", &[backend.address]);
    let running = TestProxy::start(&gateway);
    assert_eq!(running.client().get("a", "/").body, "second");
    let response = running.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n");
    assert_eq!(response.status, 504);
}

/// `request` covers all attempts and the backoff between them.
#[test]
fn the_request_timeout_covers_attempts_and_backoff() {
    repeat_if_stalled(Duration::from_millis(100), || {
        let backend = failing(&[500]);
        let retry = Retry { backoff: Duration::from_secs(3600), ..retry(&[500], 1) };
        let rules = rules(retry).timeouts(Some(100), None);
        let gateway = Gateway::new().http("", rules).backend("web", &[backend.address]);
        let running = TestProxy::start(&gateway);
        let began = Instant::now();
        assert_eq!(running.client().get("a", "/").status, 504);
        assert!(began.elapsed() >= Duration::from_millis(100));
    });
}

/// A client disconnect cancels the remaining attempts.
#[test]
fn a_disconnect_during_backoff_cancels_the_retry() {
    let backend = failing(&[500]);
    let retry = Retry { backoff: Duration::from_secs(3600), ..retry(&[500], 1) };
    let running = TestProxy::start(&gateway_with(retry, &backend));
    let mut client = running.client();
    client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    backend.head();
    socket2::SockRef::from(&client.stream).set_linger(Some(Duration::ZERO)).unwrap();
    client.stream.flush().unwrap();
    drop(client);
    eventually(|| {
        running.metrics().contains("portcullis_requests_total{reason=\"client_closed\"} 1").then_some(())
    });
}

/// HTTPRouteTimeouts.backendRequest limits each attempt, excluding the backoff. Attempts that time out are retried
/// as often as the rule allows.
#[test]
fn the_backend_timeout_applies_to_each_attempt() {
    repeat_if_stalled(Duration::from_millis(100), || {
        let backend = Backend::silent();
        let rules = rules(retry(&[], 2)).timeouts(None, Some(100));
        let running = TestProxy::start(&Gateway::new().http("", rules).backend("web", &[backend.address]));
        let began = Instant::now();
        assert_eq!(running.client().get("a", "/").status, 504);
        assert!(began.elapsed() >= Duration::from_millis(300));
        eventually(|| backend.connections() >= 3);
        assert_eq!(backend.connections(), 3);
    });
}
