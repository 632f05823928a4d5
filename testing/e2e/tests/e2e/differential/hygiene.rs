//! Malformed requests. Those that the native proxy rejects and Envoy serves are listed in docs/tasks/envoy.md.

use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use portcullis_e2e::{http, manifests, ports, program};

use super::{ENVOY, NATIVE, engines};

/// The markers around the list in the page.
const BEGIN: &str = "<!-- what Envoy answers: written by testing/e2e/tests/e2e/differential.rs -->\n";
const END: &str = "<!-- end -->";

/// Malformed requests, with their descriptions.
const FAULTY: [(&str, &str); 46] = [
    ("a head whose lines end in a bare LF", "GET / HTTP/1.1\nHost: a.test\n\n"),
    ("a line that ends in a bare LF", "GET / HTTP/1.1\r\nX: y\nHost: a.test\r\n\r\n"),
    ("a bare CR in a value", "GET / HTTP/1.1\r\nHost: a.test\r\nX: a\rb\r\n\r\n"),
    ("a NUL in a value", "GET / HTTP/1.1\r\nHost: a.test\r\nX: a\0b\r\n\r\n"),
    ("a control character in a value", "GET / HTTP/1.1\r\nHost: a.test\r\nX: a\x01b\r\n\r\n"),
    ("a folded line", "GET / HTTP/1.1\r\nHost: a.test\r\nX: a\r\n b\r\n\r\n"),
    ("a line without a colon", "GET / HTTP/1.1\r\nHost: a.test\r\nX\r\n\r\n"),
    ("a space before the colon", "GET / HTTP/1.1\r\nHost: a.test\r\nX : y\r\n\r\n"),
    ("an empty name", "GET / HTTP/1.1\r\nHost: a.test\r\n: y\r\n\r\n"),
    ("a name that is no token", "GET / HTTP/1.1\r\nHost: a.test\r\nX(: y\r\n\r\n"),
    ("a name outside ASCII", "GET / HTTP/1.1\r\nHost: a.test\r\nXé: y\r\n\r\n"),
    ("a space before the first field", "GET / HTTP/1.1\r\n Host: a.test\r\n\r\n"),
    ("no Host", "GET / HTTP/1.1\r\nX: y\r\n\r\n"),
    ("an empty Host", "GET / HTTP/1.1\r\nHost:\r\n\r\n"),
    ("two Hosts that differ", "GET / HTTP/1.1\r\nHost: a.test\r\nHost: b.test\r\n\r\n"),
    ("two Hosts that are the same", "GET / HTTP/1.1\r\nHost: a.test\r\nHost: a.test\r\n\r\n"),
    ("a Host with user information", "GET / HTTP/1.1\r\nHost: me@a.test\r\n\r\n"),
    ("a Host with a path", "GET / HTTP/1.1\r\nHost: a.test/x\r\n\r\n"),
    ("a Host with a space", "GET / HTTP/1.1\r\nHost: a test\r\n\r\n"),
    ("a Host with a port that is no number", "GET / HTTP/1.1\r\nHost: a.test:x\r\n\r\n"),
    ("a Host with a port beyond the last", "GET / HTTP/1.1\r\nHost: a.test:65536\r\n\r\n"),
    ("a Host that is a list", "GET / HTTP/1.1\r\nHost: a.test, b.test\r\n\r\n"),
    ("a target and a Host that differ", "GET http://b.test/ HTTP/1.1\r\nHost: a.test\r\n\r\n"),
    ("a target of another scheme", "GET ftp://a.test/ HTTP/1.1\r\nHost: a.test\r\n\r\n"),
    ("a target that is no path", "GET a HTTP/1.1\r\nHost: a.test\r\n\r\n"),
    ("a fragment in the target", "GET /#x HTTP/1.1\r\nHost: a.test\r\n\r\n"),
    ("a malformed escape in the path (`/%zz`)", "GET /%zz HTTP/1.1\r\nHost: a.test\r\n\r\n"),
    ("an escape that is cut (`/%4`)", "GET /%4 HTTP/1.1\r\nHost: a.test\r\n\r\n"),
    ("an escaped NUL in the path (`/%00`)", "GET /%00 HTTP/1.1\r\nHost: a.test\r\n\r\n"),
    ("two spaces before the target", "GET  / HTTP/1.1\r\nHost: a.test\r\n\r\n"),
    ("a tab in the request line", "GET\t/ HTTP/1.1\r\nHost: a.test\r\n\r\n"),
    ("a method that is no token", "G(T / HTTP/1.1\r\nHost: a.test\r\n\r\n"),
    ("a method in small letters", "get / HTTP/1.1\r\nHost: a.test\r\n\r\n"),
    ("a version that nobody knows", "GET / HTTP/1.9\r\nHost: a.test\r\n\r\n"),
    ("a version in small letters", "GET / http/1.1\r\nHost: a.test\r\n\r\n"),
    (
        "two lengths that differ",
        "POST / HTTP/1.1\r\nHost: a.test\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab",
    ),
    (
        "two lengths that are the same",
        "POST / HTTP/1.1\r\nHost: a.test\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\na",
    ),
    ("a length with a sign", "POST / HTTP/1.1\r\nHost: a.test\r\nContent-Length: +1\r\n\r\na"),
    ("a list of lengths", "POST / HTTP/1.1\r\nHost: a.test\r\nContent-Length: 1, 1\r\n\r\na"),
    (
        "a length beside a transfer coding",
        "POST / HTTP/1.1\r\nHost: a.test\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
    ),
    (
        "a transfer coding that nobody knows",
        "POST / HTTP/1.1\r\nHost: a.test\r\nTransfer-Encoding: x\r\n\r\n0\r\n\r\n",
    ),
    (
        "chunked twice",
        "POST / HTTP/1.1\r\nHost: a.test\r\nTransfer-Encoding: chunked, chunked\r\n\r\n0\r\n\r\n",
    ),
    (
        "a transfer coding in HTTP/1.0",
        "POST / HTTP/1.0\r\nHost: a.test\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
    ),
    (
        "a chunk's size with a sign",
        "POST / HTTP/1.1\r\nHost: a.test\r\nTransfer-Encoding: chunked\r\n\r\n+1\r\na\r\n0\r\n\r\n",
    ),
    (
        "a chunk's size that ends in a bare LF",
        "POST / HTTP/1.1\r\nHost: a.test\r\nTransfer-Encoding: chunked\r\n\r\n1\na\r\n0\r\n\r\n",
    ),
    (
        "a chunk that is longer than it says",
        "POST / HTTP/1.1\r\nHost: a.test\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nab\r\n0\r\n\r\n",
    ),
];

#[test]
fn requests_that_only_envoy_serves_are_documented() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let folder = tempfile::tempdir().unwrap();
    let port = ports::free();
    fs::write(folder.path().join("all.yaml"), manifests::served(port)).unwrap();
    let _engines = engines(folder.path(), &envoy, &[]);
    let [native, with_envoy] = [NATIVE, ENVOY].map(|ip| SocketAddr::from((ip, port)));
    let sound = "GET / HTTP/1.1\r\nHost: a.test\r\n\r\n";
    assert!(is_answered(native, sound) && is_answered(with_envoy, sound));
    let (mut by_envoy, mut by_us) = (String::new(), String::new());
    for (name, request) in FAULTY {
        match (is_answered(native, request), is_answered(with_envoy, request)) {
            (false, true) => by_envoy.push_str(&format!("- {name}\n")),
            (true, false) => by_us.push_str(&format!("- {name}\n")),
            _ => {}
        }
    }
    let list = format!("{by_envoy}\nThe other way round:\n\n{by_us}");
    let page = program::root().join("docs/tasks/envoy.md");
    let text = fs::read_to_string(&page).unwrap();
    let (before, rest) = text.split_once(BEGIN).expect("the list has its place");
    let (listed, after) = rest.split_once(END).expect("the list has an end");
    if std::env::var_os("PORTCULLIS_WRITE").is_some() {
        fs::write(&page, format!("{before}{BEGIN}{list}{END}{after}")).unwrap();
    } else {
        assert_eq!(listed, list, "PORTCULLIS_WRITE=1 writes the list anew");
    }
}

/// Whether the first response has status 200.
fn is_answered(server: SocketAddr, request: &str) -> bool {
    let mut stream = TcpStream::connect(server).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(2))).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    let mut answer = Vec::new();
    let mut part = [0; 4096];
    // A server that waits for more input has not served the request.
    while let Ok(read @ 1..) = stream.read(&mut part) {
        answer.extend_from_slice(&part[..read]);
        if answer.windows(4).any(|end| end == b"\r\n\r\n") {
            break;
        }
    }
    answer.starts_with(b"HTTP/1.1 200 ") || answer.starts_with(b"HTTP/1.0 200 ")
}

/// Envoy would ignore everything after the last colon when routing, and repeat it in redirects.
#[test]
fn a_malformed_authority_gets_400() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (folder, port) = (tempfile::tempdir().unwrap(), ports::free());
    let redirect = "filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]";
    let redirecting = manifests::http(port).replace("backendRefs: [{name: a, port: 80}]", redirect);
    fs::write(folder.path().join("all.yaml"), redirecting).unwrap();
    let _engines = engines(folder.path(), &envoy, &[]);
    let valid =
        ["a.test", "A.test.:65535", "a.test:", "a%41_~", "[::1]:80", "[::ffff:1.2.3.4]", "1.2.3.4:080"];
    let invalid = [
        "a.test:1@evil.test",
        "me@a.test",
        "a.test:x",
        "a.test:65536",
        "a.test:+1",
        "a:1:2",
        "a%4",
        "[::1",
        "[x]",
        "[1:2]",
        "[::1::]",
        "[::1.2.3.256]",
        "[::1]x",
    ];
    for ip in [NATIVE, ENVOY] {
        for (host, status) in valid.map(|host| (host, 302)).into_iter().chain(invalid.map(|host| (host, 400)))
        {
            assert_eq!(http::get((ip, port).into(), host, "/").unwrap().status, status, "{ip}: {host}");
        }
    }
}
