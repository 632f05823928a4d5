//! Responses that the proxy generates: errors, timeouts and redirects.
//!
//! Each case runs on both engines. The path selects what the backend does (`/close`, `/hang`, `/stall`, `/status/N`):
//! see `backend.rs`.

use std::io::{BufReader, ErrorKind, Write};
use std::sync::Mutex;

use portcullis_e2e::http::Connection;
use portcullis_e2e::manifests;

use super::backend::{header, read_head};
use super::{ENGINES, Engines, TO_BACKEND, block_on, external_auth, http2};

#[test]
fn a_backend_that_closes_gives_502_and_connect_gives_501() {
    let Some(engines) = Engines::with_rules(&format!("{{{TO_BACKEND}}}"), "") else { return };
    for engine in ENGINES {
        let targets = ["GET /close", "GET /status/503", "CONNECT a.test:443", "GET /status/404"];
        assert_eq!(
            targets.map(|target| engines.request(engine, target, "").status),
            [502, 503, 501, 404],
            "{engine}"
        );
    }
}

#[test]
fn a_denial_with_a_2xx_status_becomes_403() {
    let rule = |status| {
        let filter = external_auth(&format!("/status/{status}"), "");
        format!("{{matches: [{{path: {{value: /{status}}}}}], filters: [{filter}], {TO_BACKEND}}}")
    };
    let statuses = [200, 202, 204, 302, 401];
    let Some(engines) = Engines::with_rules(&statuses.map(rule).join(", "), "") else { return };
    for engine in ENGINES {
        let results = statuses.map(|status| engines.request(engine, &format!("GET /{status}"), "").status);
        assert_eq!(results, [200, 403, 403, 302, 401], "{engine}");
    }
}

#[test]
fn a_grpc_call_that_times_out_gets_deadline_exceeded() {
    let rule = format!("{{timeouts: {{request: 100ms}}, {TO_BACKEND}}}");
    let Some(engines) = Engines::with_rules(&rule, "") else { return };
    for engine in ENGINES {
        let call = http::Request::post("http://a.test/hang").header("content-type", "application/grpc");
        let response = block_on(async {
            let (response, _) =
                http2(&engines, engine).await.send_request(call.body(()).unwrap(), true).unwrap();
            response.await.unwrap()
        });
        assert_eq!(response.headers()["grpc-status"], "4", "{engine}");
    }
}

#[test]
fn the_backend_request_timeout_covers_the_response_body() {
    let rule = format!("{{timeouts: {{backendRequest: 2s}}, {TO_BACKEND}}}");
    let Some(engines) = Engines::with_rules(&rule, "") else { return };
    for mut connection in ENGINES.map(|engine| engines.send(engine, "GET /stall", "")) {
        let error = connection.receive("GET").unwrap_err().kind();
        assert!(matches!(error, ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset), "{error}");
    }
}

#[test]
fn an_attempt_that_times_out_is_retried_if_it_is_idempotent() {
    // Leaves the first attempt of each request without a response.
    let seen = Mutex::new(std::collections::HashSet::new());
    let backend = portcullis_testkit::backend::spawn(move |socket| {
        let mut stream = BufReader::new(socket);
        while let Some(head) = read_head(&mut stream) {
            if !seen.lock().unwrap().insert(header(&head, "x-request-id").unwrap().to_owned()) {
                let _ = stream.get_mut().write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n");
            }
        }
    });
    let rule = "{timeouts: {backendRequest: 2s}, retry: {attempts: 2}, backendRefs: [{name: b, port: 80}]}";
    let Some(engines) = Engines::with_rules(rule, &manifests::service("b", backend.port())) else { return };
    let sent = ENGINES.map(|engine| {
        ["GET /", "POST /"].map(|target| engines.send(engine, target, "content-length: 0\r\n"))
    });
    let statuses = sent.map(|both| both.map(|mut connection| connection.receive("GET").unwrap().status));
    assert_eq!(statuses, [[200, 504]; 2]);
}

#[test]
fn a_redirect_omits_the_default_port_of_its_scheme() {
    let rule = "{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}";
    let Some(engines) = Engines::with_rules(rule, "") else { return };
    for engine in ENGINES {
        for (host, expected) in [("a.test", "a.test"), ("a.test:8080", "a.test"), ("[::1]:8080", "[::1]")] {
            let response = Connection::over(engines.connect(engine)).get(host, "/b:443/c?d=%25").unwrap();
            assert_eq!(
                response.header("location"),
                Some(&*format!("https://{expected}/b:443/c?d=%25")),
                "{engine}"
            );
        }
    }
}
