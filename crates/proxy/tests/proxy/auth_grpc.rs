//! ExternalAuth over gRPC, with messages encoded and decoded by hand.
//!
//! The numbers are protobuf field numbers of `envoy.service.auth.v3`:
//! - `CheckResponse`: 1 status (its field 1 is the code; empty is OK), 2 denied response, 3 OK response
//! - `OkHttpResponse`: 2 headers, 5 headers to remove, 6 response headers, 7 and 8 query parameters to set and
//!   remove
//! - `DeniedHttpResponse`: 1 status, 2 headers, 3 body
//! - `CheckRequest`: the path `[1, 1, 1, 1, 2]` is the client's IP address, and `[1, 4, 2]` the HTTP request, with
//!   2 method, 3 headers, 4 path, 5 host, 6 scheme, 10 protocol, 11 body

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use h2::server::Builder;
use http::{HeaderMap, HeaderValue, Response};
use portcullis_model::{AuthProtocol, ClientMode, ExternalAuth, Filter, HeaderName};

use crate::client_certificates::{client, mtls_listener, status};
use crate::support::backend::header_values;
use crate::support::client::TestResponse;
use crate::support::http2_backend::{Http2Backend, IncomingRequest};
use crate::support::model::{cluster_key, origin, protocol_of};
use crate::support::tls::Ca;
use crate::support::{Backend, Gateway, Rules, TestProxy};

/// A length-delimited protobuf field.
fn field(tag: u8, content: &[u8]) -> Vec<u8> {
    let (low, high) = (content.len() % 128, u8::try_from(content.len() / 128).unwrap());
    let low = u8::try_from(low).unwrap();
    let length = if high == 0 { vec![low] } else { vec![low | 0x80, high] };
    [&[tag << 3 | 2][..], &length, content].concat()
}

/// A varint protobuf field.
fn number(tag: u8, value: u8) -> Vec<u8> {
    vec![tag << 3, value]
}

/// A `HeaderValueOption` with the `append` flag.
fn header(key: &str, value: &str, append: bool) -> Vec<u8> {
    let pair = [field(1, key.as_bytes()), field(2, value.as_bytes())].concat();
    let append = if append { field(2, &number(1, 1)) } else { Vec::new() };
    [field(1, &pair), append].concat()
}

/// A `HeaderValueOption` with an `append_action`.
fn header_action(key: &str, value: &str, action: u8) -> Vec<u8> {
    let pair = [field(1, key.as_bytes()), field(2, value.as_bytes())].concat();
    [field(1, &pair), number(3, action)].concat()
}

/// The value and the encoded length of a leading varint.
fn varint(bytes: &[u8]) -> (usize, usize) {
    let len = bytes.iter().take_while(|byte| **byte & 0x80 != 0).count() + 1;
    let value = bytes[..len].iter().rev().fold(0, |value, byte| value << 7 | usize::from(byte & 0x7f));
    (value, len)
}

/// The contents of the length-delimited fields with this tag.
fn fields_with_tag(mut message: &[u8], tag: usize) -> Vec<&[u8]> {
    let mut found = Vec::new();
    while !message.is_empty() {
        let (key, len) = varint(message);
        let (value, value_len) = varint(&message[len..]);
        message = &message[len + value_len..];
        if key & 7 == 2 {
            if key >> 3 == tag {
                found.push(&message[..value]);
            }
            message = &message[value..];
        }
    }
    found
}

/// The contents of the nested field at this path of tags.
fn field_at<'m>(message: &'m [u8], tags: &[usize]) -> &'m [u8] {
    tags.iter()
        .fold(message, |message, tag| fields_with_tag(message, *tag).first().copied().unwrap_or_default())
}

/// A service that sends this response to every call, and the buffer that records the last check request.
fn service(message: Vec<u8>, status: &'static str) -> (Http2Backend, Arc<Mutex<Vec<u8>>>) {
    let check_request: Arc<Mutex<Vec<u8>>> = Arc::default();
    let recorded = Arc::clone(&check_request);
    let backend = Http2Backend::handling(&Builder::new(), move |mut incoming: IncomingRequest| {
        let (message, recorded) = (message.clone(), Arc::clone(&recorded));
        async move {
            assert_eq!(incoming.request.uri().path(), "/envoy.service.auth.v3.Authorization/Check");
            assert_eq!(incoming.request.headers()["content-type"], "application/grpc");
            assert_eq!(incoming.request.headers()["te"], "trailers");
            let body = incoming.body().await;
            assert_eq!(
                usize::try_from(u32::from_be_bytes(body[1..5].try_into().unwrap())).unwrap(),
                body.len() - 5
            );
            *recorded.lock().unwrap() = body[5..].to_vec();
            let length = u32::try_from(message.len()).unwrap().to_be_bytes();
            let call = [&[0][..], &length, &message].concat();
            let mut response = incoming.respond.send_response(Response::new(()), false).unwrap();
            response.send_data(Bytes::from(call), false).unwrap();
            let trailers = HeaderMap::from_iter([(
                http::HeaderName::from_static("grpc-status"),
                HeaderValue::from_static(status),
            )]);
            response.send_trailers(trailers).unwrap();
        }
    });
    (backend, check_request)
}

/// A backend that echoes the request's head and body.
fn web() -> Backend {
    Backend::scripted(|connection| {
        while let Some(head) = connection.request() {
            let length =
                header_values(&head, "content-length").first().map_or(0, |length| length.parse().unwrap());
            let body = connection.read_exactly(length);
            connection.respond(&format!("{head}{body}"));
        }
    })
}

fn checked_rules(allowed_headers: &[&str], body_limit: u32) -> Rules {
    let filter = Filter::Auth(ExternalAuth {
        origin: origin("Service", "auth-h2c"),
        port: Some(80),
        cluster: cluster_key("auth-h2c", protocol_of("auth-h2c")),
        protocol: AuthProtocol::Grpc,
        request_headers: allowed_headers.iter().map(|name| HeaderName::new(name).unwrap()).collect(),
        body_limit,
        options: None,
    });
    Rules::new().to("/", "web").filters(vec![filter])
}

fn start(allowed_headers: &[&str], body_limit: u32, web: &Backend, service: &Http2Backend) -> TestProxy {
    let rules = checked_rules(allowed_headers, body_limit);
    let gateway = Gateway::new().http("", rules).backend("web", &[web.address]);
    TestProxy::start(&gateway.backend("auth-h2c", &[service.address]))
}

fn send_request(running: &TestProxy) -> TestResponse {
    running.send(
        "POST /a?b=c HTTP/1.1\r\nHost: x.test\r\nCookie: k=v\r\nX-User: root\r\nX-Gone: 1\r\nX-More: a\r\n\
         Content-Length: 5\r\n\r\nhello",
    )
}

/// `OkHttpResponse`: its headers replace the client's or, with `append`, are added to them.
#[test]
fn an_ok_response_changes_the_request_headers() {
    let headers = [
        header("x-user", "ann", false),
        header("x-more", "b", true),
        header("host", "evil.test", false),
        header("content-length", "9", false),
        header("bad name", "x", false),
    ];
    let headers = headers.iter().flat_map(|header| field(2, header)).collect::<Vec<u8>>();
    let ok_response = [headers, field(5, b"x-gone"), field(5, b"host")].concat();
    let (service, check_request) = service([field(1, b""), field(3, &ok_response)].concat(), "0");
    let web = web();
    let running = start(&[], 5, &web, &service);
    let response = send_request(&running);
    assert_eq!(response.status, 200);
    assert!(response.body.ends_with("\r\n\r\nhello"));
    let head = response.body;
    assert_eq!(header_values(&head, "x-user"), ["ann"]);
    assert_eq!(header_values(&head, "x-more"), ["a", "b"]);
    assert_eq!(header_values(&head, "x-gone"), [""; 0]);
    assert_eq!(
        (header_values(&head, "host"), header_values(&head, "content-length")),
        (vec!["x.test".into()], vec!["5".into()])
    );
    let check_request = check_request.lock().unwrap();
    assert_eq!(field_at(&check_request, &[1, 1, 1, 1, 2]), b"127.0.0.1");
    let http = field_at(&check_request, &[1, 4, 2]);
    let expected: [(usize, &[u8]); 6] =
        [(2, b"POST"), (4, b"/a?b=c"), (5, b"x.test"), (6, b"http"), (10, b"HTTP/1.1"), (11, b"hello")];
    for (tag, value) in expected {
        assert_eq!(field_at(http, &[tag]), value, "{tag}");
    }
    let headers: Vec<_> = fields_with_tag(http, 3)
        .into_iter()
        .map(|entry| (field_at(entry, &[1]), field_at(entry, &[2])))
        .collect();
    assert!(headers.contains(&(b"cookie", b"k=v")) && headers.contains(&(b"x-user", b"root")));
}

/// `HeaderValueOption.append_action`, for a header that is present and for one that is absent.
#[test]
fn append_action_is_honored() {
    const IF_ABSENT: u8 = 1;
    const OVERWRITE: u8 = 2;
    const IF_PRESENT: u8 = 3;
    let headers = [
        header_action("x-user", "ann", IF_ABSENT),
        header_action("x-new", "1", IF_ABSENT),
        header_action("x-more", "b", IF_PRESENT),
        header_action("x-none", "1", IF_PRESENT),
        header_action("x-gone", "2", OVERWRITE),
        header_action("x-other", "1", OVERWRITE),
    ];
    let ok_response = headers.iter().flat_map(|header| field(2, header)).collect::<Vec<u8>>();
    let (service, _) = service([field(1, b""), field(3, &ok_response)].concat(), "0");
    let web = web();
    let head = send_request(&start(&[], 0, &web, &service)).body;
    for (name, values) in [
        ("x-user", &["root"][..]),
        ("x-new", &["1"]),
        ("x-more", &["b"]),
        ("x-none", &[]),
        ("x-gone", &["2"]),
        ("x-other", &["1"]),
    ] {
        assert_eq!(header_values(&head, name), values, "{name}");
    }
}

/// `HeaderValueOption.keep_empty_value`: without it an empty value is not added, but still removes the client's
/// header of that name.
#[test]
fn an_empty_value_is_added_only_with_keep_empty_value() {
    const OVERWRITE: u8 = 2;
    let headers = [
        header_action("x-user", "", OVERWRITE),
        header_action("x-new", "", 0),
        [header_action("x-kept", "", 0), number(4, 1)].concat(),
        [header_action("x-gone", "", OVERWRITE), number(4, 1)].concat(),
    ];
    let ok_response = headers.iter().flat_map(|header| field(2, header)).collect::<Vec<u8>>();
    let (service, _) = service([field(1, b""), field(3, &ok_response)].concat(), "0");
    let web = web();
    let head = send_request(&start(&[], 0, &web, &service)).body;
    for (name, values) in [("x-user", &[][..]), ("x-new", &[]), ("x-kept", &[""]), ("x-gone", &[""])] {
        assert_eq!(header_values(&head, name), values, "{name}");
    }
}

/// `OkHttpResponse`: query parameters are set and removed, and headers are added to forwarded and local responses.
#[test]
fn an_ok_response_changes_the_query_and_the_response_headers() {
    let parameter = |key: &str, value: &str| [field(1, key.as_bytes()), field(2, value.as_bytes())].concat();
    let ok_response = [
        field(6, &header("set-cookie", "a=1", false)),
        field(6, &header_action("set-cookie", "b=2", 0)),
        field(6, &header("x-why", "yes", true)),
        field(6, &header_action("content-length", "0", 2)),
        field(6, &header_action("transfer-encoding", "chunked", 2)),
        field(7, &parameter("b", "x&y")),
        field(7, &parameter("new", "1")),
        field(8, b"gone"),
    ]
    .concat();
    let (service, _) = service([field(1, b""), field(3, &ok_response)].concat(), "0");
    let web = web();
    let running = start(&[], 0, &web, &service);
    let mut client = running.client();
    for _ in 0..2 {
        client.send("GET /a?gone=1&b=c&b=d HTTP/1.1\r\nHost: x.test\r\n\r\n");
        let response = client.read_response();
        assert!(response.body.starts_with("GET /a?b=x%26y&new=1 HTTP/1.1\r\n"), "{}", response.body);
        let named = |name: &str| {
            let named = response.headers.iter().filter(|(found, _)| found == name);
            named.map(|(_, value)| value.clone()).collect::<Vec<_>>()
        };
        assert_eq!(named("set-cookie"), ["a=1", "b=2"]);
        assert_eq!((named("x-why"), named("transfer-encoding")), (vec!["yes".to_owned()], vec![]));
    }
}

/// Otherwise the backend would take the client's `X-User` for the service's.
#[test]
fn an_ok_response_with_an_invalid_header_is_an_error() {
    let ok_response = field(2, &header("x-user", "ann\r\nx-admin: 1", false));
    let (service, _) = service([field(1, b""), field(3, &ok_response)].concat(), "0");
    assert_eq!(send_request(&start(&[], 0, &web(), &service)).status, 503);
}

/// `DeniedHttpResponse` is returned to the client; without one the status is 403.
#[test]
fn a_denial_is_returned_to_the_client() {
    // 61 is not an HTTP status. Below, `0x91, 3` is the varint 401, and code 7 is PERMISSION_DENIED.
    let denied = [field(1, &number(1, 61)), field(2, &header("www-authenticate", "Basic", false))].concat();
    for (denied, expected) in [
        (
            Some(
                [field(1, &[1 << 3, 0x91, 3]), field(2, &header("x-why", "no", false)), field(3, b"login")]
                    .concat(),
            ),
            (401, Some("no"), "login"),
        ),
        (Some(denied), (403, None, "")),
        (None, (403, None, "")),
    ] {
        let message = [field(1, &number(1, 7)), denied.map_or_default(|denied| field(2, &denied))].concat();
        let (service, check_request) = service(message, "0");
        let web = web();
        let running = start(&["cookie"], 0, &web, &service);
        let response = send_request(&running);
        assert_eq!((response.status, response.header("x-why"), response.body.as_str()), expected);
        assert!(web.no_more_heads());
        let check_request = check_request.lock().unwrap();
        let http = field_at(&check_request, &[1, 4, 2]);
        let names: Vec<_> = fields_with_tag(http, 3).into_iter().map(|entry| field_at(entry, &[1])).collect();
        assert_eq!(
            (names, field_at(http, &[11])),
            (vec![&b"cookie"[..]], &b""[..]),
            "only what is listed, and no body"
        );
    }
}

/// A failed call or a malformed response denies the request.
#[test]
fn without_a_valid_response_nothing_passes() {
    for (message, status) in [(field(1, b""), "14"), (vec![0xff, 0xff], "0")] {
        let (service, _) = service(message, status);
        let web = web();
        let running = start(&[], 0, &web, &service);
        assert_eq!(send_request(&running).status, 503);
        assert!(web.no_more_heads());
    }
}

/// Field 4 of `source` and `destination` is their principal.
#[test]
fn principals_follow_the_certificates_of_each_connection() {
    let ((service, check_request), web, ca) = (service(field(1, b""), "0"), web(), Ca::new());
    let gateway = |name| {
        let listener = mtls_listener(&ca.server(&[name, "a.test"]), ClientMode::AllowValidOnly, &[&ca]);
        let gateway = Gateway::new().listener("a.test", listener, checked_rules(&[], 0));
        gateway.backend("web", &[web.address]).backend("auth-h2c", &[service.address])
    };
    let principals = |running: &TestProxy, name| {
        assert_eq!(status(client(running, &ca, Some(&ca.client_certificate(name)))), Some(200));
        let request = check_request.lock().unwrap();
        [1, 2].map(|peer| String::from_utf8_lossy(field_at(&request, &[1, peer, 4])).into_owned())
    };
    let mut running = TestProxy::start(&gateway("old.test"));
    assert_eq!(principals(&running, "ann"), ["CN=ann", "old.test"]);
    assert_eq!(principals(&running, "bob"), ["CN=bob", "old.test"]);
    running.apply(&gateway("new.test").model());
    assert_eq!(principals(&running, "ann"), ["CN=ann", "new.test"]);
}
