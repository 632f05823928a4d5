//! Generates random requests for the generated resources.

use fastrand::Rng;

use crate::differential::resources::choose;

/// The server names that TLS clients use.
pub(crate) const SERVER_NAMES: [&str; 7] =
    ["a.test", "x.a.test", "y.x.a.test", "z.a.test", "other.test", "deep.er.test", "unknown.example"];
const ODD_HOSTS: [&str; 6] = ["A.Test", "x.a.test:18081", "127.0.0.1", "test", "a.test.", "z.a.test.:18081"];
const CALL_TYPES: [&str; 3] = ["application/grpc", "application/grpc+proto", "application/grpc-web"];
const PATHS: [&str; 34] = [
    "/",
    "/a",
    "/a/",
    "/a/b",
    "/ab",
    "/a/b/c",
    "/a/b/c/d",
    "/b",
    "/b/c",
    "/a/17",
    "/a/x",
    "/abc",
    "/c",
    "/a//b",
    "//a",
    "/%61",
    "/a/%2e%2e/b",
    "/a/./b",
    "/a/b/..",
    "/a%2Fb",
    "/a/b%20c",
    "/A",
    "/a;p=1",
    "/a/b/c/",
    "/%7Euser",
    "/a/b/../../a/b",
    "/b%2F..%2Fa",
    "/%5Ca/b",
    "/;x/a/b",
    "/c/..%3B/a/17",
    "//a//b/c",
    "/a;p%2Fb",
    "/a/b%2F%2e%2e%2F..%5Cb",
    "/b;v=1/c",
];
const QUERIES: [&str; 15] = [
    "",
    "",
    "?q=1",
    "?q=2&q=1",
    "?q=1&q=2",
    "?x=1&q=a1",
    "?q",
    "?",
    "?%71=%31",
    "?qq=1&%7=2&q=%31%32",
    "?%71=2&q=1",
    "?q=1?q=1",
    "?%=1&q=%61b",
    "?=&&q=1",
    "?q=%ZZ1",
];
const METHODS: [&str; 6] = ["GET", "GET", "GET", "POST", "PUT", "OPTIONS"];
const HEADERS: [(&str, &str); 6] = [
    ("x-want", "1"),
    ("x-want", "12"),
    ("x-want", "abc"),
    ("x-want", "b"),
    ("x-in", "client"),
    ("x-seen", "claimed"),
];
const ORIGINS: [&str; 4] =
    ["https://app.test", "http://sub.test", "https://evil.example", "http://x.test:81"];

/// A request.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    /// The SNI of its connection, if it uses TLS.
    pub(crate) server_name: Option<String>,
    pub(crate) method: &'static str,
    pub(crate) host: String,
    pub(crate) target: String,
    version: &'static str,
    pub(crate) headers: Vec<(&'static str, &'static str)>,
}

impl Request {
    /// A request for `/` on a host.
    pub(crate) fn of(host: &str, over_tls: bool) -> Request {
        Request {
            server_name: over_tls.then(|| host.to_owned()),
            method: "GET",
            host: host.to_owned(),
            target: "/".to_owned(),
            version: "1.1",
            headers: Vec::new(),
        }
    }

    /// Whether it is a CORS preflight request.
    pub(crate) fn is_preflight(&self) -> bool {
        self.headers.iter().any(|(name, _)| name.starts_with("access-control-"))
    }

    /// Whether it is a gRPC call.
    pub(crate) fn is_call(&self) -> bool {
        self.headers.iter().any(|(_, value)| CALL_TYPES.contains(value))
    }

    /// The request's bytes on the wire.
    pub(crate) fn text(&self) -> String {
        let Request { method, host, target, version, headers, .. } = self;
        let headers: String = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        let length = if matches!(*method, "POST" | "PUT") { "Content-Length: 0\r\n" } else { "" };
        format!("{method} {target} HTTP/{version}\r\nHost: {host}\r\n{headers}{length}\r\n")
    }
}

pub(crate) fn draw(random: &mut Rng) -> Request {
    let mut request = Request::of(choose(random, &SERVER_NAMES), random.u8(..3) == 0);
    if random.u8(..3) == 0 {
        request.host = choose(random, &[&SERVER_NAMES[..], &ODD_HOSTS].concat()).to_owned();
    }
    request.target = format!("{}{}", choose(random, &PATHS), choose(random, &QUERIES));
    request.method = choose(random, &METHODS);
    request.headers.extend(HEADERS.into_iter().filter(|_| random.u8(..6) == 0));
    if random.u8(..3) == 0 {
        request.headers.push(("authorization", choose(random, &["good", "bad"])));
    }
    match random.u8(..50) {
        0 => request.version = "1.0",
        1..10 => from_a_page(random, &mut request),
        10..20 => {
            request.method = "POST";
            request.headers.push(("content-type", choose(random, &CALL_TYPES)));
        }
        _ => {}
    }
    request
}

fn from_a_page(random: &mut Rng, request: &mut Request) {
    request.headers.push(("origin", choose(random, &ORIGINS)));
    if random.bool() {
        request.method = "OPTIONS";
        request.headers.push(("access-control-request-method", choose(random, &["GET", "POST", "PUT"])));
        if random.bool() {
            request.headers.push(("access-control-request-headers", "x-want, x-other"));
        }
    }
}
