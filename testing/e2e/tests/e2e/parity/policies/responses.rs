//! BackendTrafficPolicy's compression and error pages (`responseOverride`), on both engines.

use std::io::{BufRead, BufReader, Read, Write};

use flate2::read::GzDecoder;
use portcullis_e2e::manifests;

use super::{TO_SERVICE_B, backend_policy, response, spawn_backend};
use crate::parity::backend::{header, read_head};
use crate::parity::{ENGINES, Engines, head};

const ACCEPT_GZIP: &str = "accept-encoding: gzip\r\n";

/// Serves a route with gzip compression to the backend at this port.
fn with_gzip(port: u16) -> Option<Engines> {
    let policy = backend_policy("HTTPRoute", "r", "compressor: [{type: Gzip, gzip: {}}]");
    Engines::with_rules(&format!("{{{TO_SERVICE_B}}}"), &(manifests::service("b", port) + &policy))
}

#[test]
fn text_is_compressed_for_clients_that_accept_it() {
    let page = || "All work and no play. ".repeat(100);
    let backend = spawn_backend(move |head| match head.split(' ').nth(1).unwrap() {
        "/short" => response(200, "content-type: text/html\r\n", "short"),
        "/image" => response(200, "content-type: image/png\r\n", &page()),
        _ => response(200, "content-type: text/html\r\n", &page()),
    });
    let Some(engines) = with_gzip(backend) else { return };
    for engine in ENGINES {
        let compressed = engines.request(engine, "GET /", ACCEPT_GZIP);
        let headers = ["content-encoding", "vary"].map(|name| compressed.header(name));
        assert_eq!(headers, [Some("gzip"), Some("Accept-Encoding")], "{engine}");
        let mut text = String::new();
        GzDecoder::new(&compressed.body[..]).read_to_string(&mut text).unwrap();
        assert_eq!(text, page(), "{engine}");

        for (target, accepted, body) in [
            ("GET /", "", page()),
            ("GET /", "accept-encoding: br\r\n", page()),
            ("GET /image", ACCEPT_GZIP, page()),
            ("GET /short", ACCEPT_GZIP, "short".to_owned()),
        ] {
            let plain = engines.request(engine, target, accepted);
            let found = (plain.header("content-encoding"), plain.text());
            assert_eq!(found, (None, body), "{engine} {target} {accepted}");
        }
    }
}

/// The backend sends one event and never ends the stream.
#[test]
fn the_compressor_does_not_hold_back_an_event_stream() {
    const EVENT: &str = "data: an event that is longer than the minimum length";
    let backend = spawn_backend(|_| {
        let head = "HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\ntransfer-encoding: chunked\r\n\r\n";
        format!("{head}{:x}\r\n{EVENT}\n\n\r\n", EVENT.len() + 2)
    });
    let Some(engines) = with_gzip(backend) else { return };
    for engine in ENGINES {
        let mut stream = BufReader::new(engines.connect(engine));
        stream.get_mut().write_all(head("GET /", ACCEPT_GZIP).as_bytes()).unwrap();
        let received = read_head(&mut stream).unwrap();
        let headers = ["content-type", "content-encoding"].map(|name| header(&received, name));
        assert_eq!(headers, [Some("text/event-stream"), None], "{engine}");
        // The first line is the chunk's size.
        assert_eq!(stream.lines().nth(1).unwrap().unwrap(), EVENT, "{engine}");
    }
}

#[test]
fn error_pages_replace_the_responses_of_backends_and_of_the_proxy() {
    let settings = "responseOverride: [\
        {match: {statusCodes: [{type: Value, value: 404}]}, \
         response: {statusCode: 410, contentType: text/plain, body: {type: Inline, inline: Gone}}}, \
        {match: {statusCodes: [{type: Range, range: {start: 500, end: 599}}]}, \
         response: {contentType: text/html, body: {type: ValueRef, valueRef: {group: '', kind: ConfigMap, name: page}}}}]";
    let page = "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: page}\ndata: {response.body: '<p>Sorry</p>'}\n";
    let Some(engines) = Engines::with_policies(&(backend_policy("Gateway", "web", settings) + page)) else {
        return;
    };
    for engine in ENGINES {
        for (target, expected) in [
            ("GET /close", (502, Some("text/html"), "<p>Sorry</p>")),
            ("GET /status/500", (500, Some("text/html"), "<p>Sorry</p>")),
            ("GET /status/404", (410, Some("text/plain"), "Gone")),
            ("GET /status/403", (403, None, "")),
        ] {
            let response = engines.request(engine, target, "");
            let body = response.text();
            let found = (response.status, response.header("content-type"), body.as_str());
            assert_eq!(found, expected, "{engine} {target}");
        }
    }
}
