//! Generates random requests for the generated resources.

use fastrand::Rng;
use http::Version;

use crate::differential::policies::{LEVELS, LIMIT_HEADER};
use crate::differential::resources::choose;

/// The server names that TLS clients use.
pub(crate) const SERVER_NAMES: [&str; 7] =
    ["a.test", "x.a.test", "y.x.a.test", "z.a.test", "other.test", "deep.er.test", "unknown.example"];
const UNUSUAL_HOSTS: [&str; 6] =
    ["A.Test", "x.a.test:18081", "127.0.0.1", "test", "a.test.", "z.a.test.:18081"];
const GRPC_CONTENT_TYPES: [&str; 3] = ["application/grpc", "application/grpc+proto", "application/grpc-web"];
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
const QUERIES: [&str; 16] = [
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
    "?q=a{|}^[`]",
];
const METHODS: [&str; 6] = ["GET", "GET", "GET", "POST", "PUT", "OPTIONS"];
const HEADERS: [(&str, &str); 7] = [
    ("x-want", "1"),
    ("x-want", "12"),
    ("x-want", "abc"),
    ("x-want", "b"),
    ("x-in", "client"),
    ("x-seen", "claimed"),
    ("x-credential", "client"),
];
const COOKIES: [&str; 4] = ["tier=gold", "a=b; tier=gold", "tier=golden", "tier=none; tier=gold"];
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
    pub(crate) version: Version,
    pub(crate) headers: Vec<(&'static str, &'static str)>,
}

impl Request {
    /// A request for `/` on a host.
    pub(crate) fn of(host: &str, uses_tls: bool) -> Request {
        Request {
            server_name: uses_tls.then(|| host.to_owned()),
            method: "GET",
            host: host.to_owned(),
            target: "/".to_owned(),
            version: Version::HTTP_11,
            headers: Vec::new(),
        }
    }

    /// Whether it is a CORS preflight request.
    pub(crate) fn is_preflight(&self) -> bool {
        self.headers.iter().any(|(name, _)| name.starts_with("access-control-"))
    }

    /// Whether it is a gRPC call.
    pub(crate) fn is_grpc(&self) -> bool {
        self.headers.iter().any(|(_, value)| GRPC_CONTENT_TYPES.contains(value))
    }

    /// The request as `h2` takes it.
    pub(crate) fn for_http2(&self) -> http::Request<()> {
        let scheme = if self.server_name.is_some() { "https" } else { "http" };
        let uri = format!("{scheme}://{}{}", self.host, self.target);
        let builder = http::Request::builder().method(self.method).uri(uri);
        let headers =
            self.headers.iter().copied().chain(self.has_length().then_some(("content-length", "0")));
        headers.fold(builder, |builder, (name, value)| builder.header(name, value)).body(()).unwrap()
    }

    /// Whether it has `Content-Length: 0`.
    pub(crate) fn has_length(&self) -> bool {
        matches!(self.method, "POST" | "PUT")
    }

    /// The request's bytes in HTTP/1.
    pub(crate) fn text(&self) -> String {
        let Request { method, host, target, version, headers, .. } = self;
        let headers: String = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        let length = if self.has_length() { "Content-Length: 0\r\n" } else { "" };
        format!("{method} {target} {version:?}\r\nHost: {host}\r\n{headers}{length}\r\n")
    }
}

pub(crate) fn generate(random: &mut Rng) -> Request {
    let mut request = Request::of(choose(random, &SERVER_NAMES), random.u8(..3) == 0);
    if random.u8(..3) == 0 {
        request.host = choose(random, &[&SERVER_NAMES[..], &UNUSUAL_HOSTS].concat()).to_owned();
    }
    request.target = format!("{}{}", choose(random, &PATHS), choose(random, &QUERIES));
    request.method = choose(random, &METHODS);
    request.headers.extend(HEADERS.into_iter().filter(|_| random.u8(..6) == 0));
    if random.u8(..3) == 0 {
        request.headers.push(("authorization", choose(random, &["good", "bad"])));
    }
    if random.u8(..3) == 0 {
        request.version = Version::HTTP_2;
    }
    match random.u8(..50) {
        0 => request.version = Version::HTTP_10,
        1..10 => add_cors_headers(random, &mut request),
        10..20 => {
            request.method = "POST";
            request.headers.push(("content-type", choose(random, &GRPC_CONTENT_TYPES)));
        }
        _ => {}
    }
    if random.u8(..4) == 0 {
        request.headers.push((LIMIT_HEADER, choose(random, &LEVELS)));
    }
    if random.u8(..4) == 0 {
        request.headers.push(("cookie", choose(random, &COOKIES)));
    }
    request
}

fn add_cors_headers(random: &mut Rng, request: &mut Request) {
    request.headers.push(("origin", choose(random, &ORIGINS)));
    if random.bool() {
        request.method = "OPTIONS";
        request.headers.push(("access-control-request-method", choose(random, &["GET", "POST", "PUT"])));
        if random.bool() {
            request.headers.push(("access-control-request-headers", "x-want, x-other"));
        }
    }
}
