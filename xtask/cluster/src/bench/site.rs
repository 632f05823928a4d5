//! A proxy-independent description of the configuration and of the requests sent to it.

use std::net::Ipv4Addr;

use super::guards::TOKENS;

/// The default hostname.
pub(super) const HOST: &str = "bench.example";
/// The smallest body; larger ones repeat it.
pub(super) const BODY: &str = "hello world\n";
/// Routes of each ListenerSet.
pub(super) const ROUTES_PER_SET: usize = 16;
/// From this body size on, peers get correspondingly larger buffers.
const LARGE_BODY_BYTES: usize = 64 * 1024;
/// The size of the page that a browser gets.
pub(super) const PAGE_BYTES: usize = 3 * 1024;

#[derive(Clone, Copy)]
pub(super) struct Site {
    pub(super) protocol: Protocol,
    /// The certificate's key type, if the proxy terminates TLS.
    pub(super) tls: Option<Key>,
    pub(super) routes: Routes,
    /// The routes that requests are generated for. Separate from `routes`, so that a small table can receive the
    /// requests of a large one.
    pub(super) requested: Routes,
    /// Request body size in bytes.
    pub(super) upload: usize,
    /// Response body size in bytes.
    pub(super) download: usize,
    /// Whether requests have the fields of `browser-headers.txt`, and responses those of a web page.
    pub(super) browser: bool,
    /// Whether requests carry bearer tokens. Separate from `policy`, so that a proxy without one can receive them.
    pub(super) tokens: bool,
    pub(super) access_log: bool,
    pub(super) policy: Option<Policy>,
    /// Worker threads of Portcullis. Peers always have one.
    pub(super) workers: u8,
    /// The address of the backend's first endpoint. Only Portcullis and Envoy follow one that is not the default.
    pub(super) backend_ip: Ipv4Addr,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Policy {
    /// JWT authentication, an IP allow list and a local rate limit.
    Guards,
    RateLimit,
    /// The backend sends HTML that differs for each request.
    Compression(Coding),
    /// The backend has four endpoints, of which one is slow.
    LeastRequest,
    RequestBuffer,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Coding {
    Gzip,
    Brotli,
    Zstd,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Protocol {
    Http1,
    Http2,
    Http3,
    Grpc,
    WebSocket,
    /// HTTP/1.1 through a TCP proxy.
    Tcp,
    /// HTTP/1.1 over TLS that the backend terminates.
    Passthrough,
    Udp,
}

#[derive(Clone, Copy)]
pub(super) enum Key {
    P256,
    Rsa2048,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Routes {
    /// One route that matches every request.
    One,
    /// This many routes under one host, each with its own prefix.
    Prefixes(usize),
    /// This many prefixes in as few routes as the API allows.
    PackedPrefixes(usize),
    Hosts(usize),
    /// Routes with the same path and different header matches.
    Headers(usize),
    Expressions(usize),
    /// Hosts with a Service and endpoints each.
    Services(usize),
    /// Like `Services`, with an Ingress for each host.
    Ingresses(usize),
    /// Each with a host, a certificate and [`ROUTES_PER_SET`] routes.
    ListenerSets(usize),
    /// One route that sets ten headers, rewrites the path, has CORS and mirrors 1 %.
    Filtered,
}

impl Site {
    pub(super) const fn new(protocol: Protocol) -> Site {
        Site {
            protocol,
            tls: None,
            routes: Routes::One,
            requested: Routes::One,
            upload: 0,
            download: BODY.len(),
            browser: false,
            tokens: false,
            access_log: false,
            policy: None,
            workers: 1,
            backend_ip: Ipv4Addr::LOCALHOST,
        }
    }

    pub(super) const fn with_tls(self, key: Key) -> Site {
        Site { tls: Some(key), ..self }
    }

    pub(super) const fn with_routes(self, routes: Routes) -> Site {
        Site { routes, requested: routes, ..self }
    }

    pub(super) const fn with_policy(self, policy: Policy) -> Site {
        Site { policy: Some(policy), ..self }
    }

    /// A browser's requests, with an access log.
    pub(super) const fn for_browser(self) -> Site {
        Site { browser: true, download: PAGE_BYTES, access_log: true, ..self }
    }

    /// The content coding of responses, as in `Accept-Encoding`.
    pub(super) fn coding(&self) -> Option<&'static str> {
        match self.policy? {
            Policy::Compression(Coding::Gzip) => Some("gzip"),
            Policy::Compression(Coding::Brotli) => Some("br"),
            Policy::Compression(Coding::Zstd) => Some("zstd"),
            _ => None,
        }
    }

    /// The number of the backend's endpoints. They have consecutive addresses and one port.
    pub(super) fn endpoints(&self) -> usize {
        if self.policy == Some(Policy::LeastRequest) { 4 } else { 1 }
    }

    pub(super) fn client_uses_tls(&self) -> bool {
        self.tls.is_some() || self.protocol == Protocol::Passthrough
    }

    /// The path of a site with one route.
    pub(super) fn path(&self) -> &'static str {
        match self.protocol {
            Protocol::Grpc => "/bench.Echo/Say",
            _ if self.browser => "/products/42?colour=brown",
            _ if self.download == BODY.len() => "/",
            _ => "/body",
        }
    }

    /// One request per line: host, path and an optional header.
    pub(super) fn requests(&self) -> String {
        match self.requested {
            Routes::One => {
                let request = |field: String| format!("{HOST} {}{field}\n", self.path());
                match self.coding() {
                    Some(coding) => request(format!(" Accept-Encoding: {coding}")),
                    None if self.tokens => TOKENS
                        .iter()
                        .map(|token| request(format!(" Authorization: Bearer {token}")))
                        .collect(),
                    None => request(String::new()),
                }
            }
            Routes::Filtered => format!("{HOST} /filtered/page Origin: https://app.example\n"),
            Routes::Prefixes(count) | Routes::PackedPrefixes(count) | Routes::Expressions(count) => {
                each(count, |n| format!("{HOST} {}/42\n", prefix(n)))
            }
            Routes::Hosts(count) | Routes::Services(count) | Routes::Ingresses(count) => {
                each(count, |n| format!("{} /\n", host(n)))
            }
            Routes::Headers(count) => each(count, |n| format!("{HOST} / X-Tenant: tenant-{n:05}\n")),
            Routes::ListenerSets(count) => each(count * ROUTES_PER_SET, |n| {
                format!("{} {}\n", host(n / ROUTES_PER_SET), prefix(n % ROUTES_PER_SET))
            }),
        }
    }

    /// The flags for a template's `#if` and `#unless` sections.
    pub(super) fn flags(&self) -> Vec<&'static str> {
        let flags = [
            Some(self.protocol.name()),
            self.tls.map(|_| "tls"),
            (self.routes == Routes::Filtered).then_some("filters"),
            (self.upload.max(self.download) >= LARGE_BODY_BYTES).then_some("large"),
            (self.protocol == Protocol::Http2 && self.upload >= LARGE_BODY_BYTES).then_some("http2-upload"),
            matches!(self.routes, Routes::Ingresses(_)).then_some("ingress"),
            self.browser.then_some("browser"),
            self.access_log.then_some("log"),
            (self.policy == Some(Policy::Guards)).then_some("guards"),
            (self.policy == Some(Policy::LeastRequest)).then_some("least-request"),
            self.coding(),
        ];
        flags.into_iter().flatten().collect()
    }
}

impl Protocol {
    pub(super) fn name(self) -> &'static str {
        match self {
            Protocol::Http1 => "http1",
            Protocol::Http2 => "http2",
            Protocol::Http3 => "http3",
            Protocol::Grpc => "grpc",
            Protocol::WebSocket => "websocket",
            Protocol::Tcp => "tcp",
            Protocol::Passthrough => "passthrough",
            Protocol::Udp => "udp",
        }
    }
}

pub(super) fn host(number: usize) -> String {
    format!("host-{number:05}.example")
}

pub(super) fn prefix(number: usize) -> String {
    format!("/service-{number:05}")
}

pub(super) fn expression(number: usize) -> String {
    format!("/[a-z]+-{number:05}/[0-9]+")
}

/// Concatenates `text(n)` for each `n` below `count`.
pub(super) fn each(count: usize, text: impl Fn(usize) -> String) -> String {
    (0..count).map(text).collect()
}
