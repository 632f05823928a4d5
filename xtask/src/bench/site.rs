//! What a proxy serves and is asked for, said once for all proxies and all loads.

/// The host of all that has no host of its own.
pub(super) const HOST: &str = "bench.example";
/// The smallest body; larger ones repeat it.
pub(super) const BODY: &str = "hello world\n";
/// Routes of each ListenerSet.
pub(super) const ROUTES_A_SET: usize = 16;
/// From this size of a body on, peers are given buffers to match.
const LARGE: usize = 64 * 1024;

#[derive(Clone, Copy)]
pub(super) struct Site {
    pub(super) protocol: Protocol,
    /// The certificate's key, if the proxy ends TLS.
    pub(super) tls: Option<Key>,
    pub(super) routes: Routes,
    /// Requests are those that these routes take, so that a small table can get the requests of a large one.
    pub(super) asked: Routes,
    /// Bytes of a request's body.
    pub(super) upload: usize,
    /// Bytes of an answer's body.
    pub(super) download: usize,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Protocol {
    Http1,
    Http2,
    Http3,
    Grpc,
    WebSocket,
    /// HTTP/1.1 that the proxy takes for mere bytes.
    Tcp,
    /// The same in TLS that the backend ends.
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
    /// One that takes every request.
    One,
    /// So many routes under one host, a prefix each.
    Prefixes(usize),
    /// So many prefixes in as few routes as the API allows.
    PackedPrefixes(usize),
    Hosts(usize),
    /// Routes of one path that a header tells apart.
    Headers(usize),
    Expressions(usize),
    /// Hosts with a Service and endpoints each.
    Services(usize),
    /// Each with a host, a certificate and [`ROUTES_A_SET`] routes.
    ListenerSets(usize),
    /// One that sets ten headers, rewrites, allows an origin and mirrors 1 %.
    Filtered,
}

impl Site {
    pub(super) const fn of(protocol: Protocol) -> Site {
        Site { protocol, tls: None, routes: Routes::One, asked: Routes::One, upload: 0, download: BODY.len() }
    }

    pub(super) const fn secured(self, key: Key) -> Site {
        Site { tls: Some(key), ..self }
    }

    pub(super) const fn routed(self, routes: Routes) -> Site {
        Site { routes, asked: routes, ..self }
    }

    pub(super) fn is_asked_over_tls(&self) -> bool {
        self.tls.is_some() || self.protocol == Protocol::Passthrough
    }

    /// The path of a site with one route.
    pub(super) fn path(&self) -> &'static str {
        match self.protocol {
            Protocol::Grpc => "/bench.Echo/Say",
            _ if self.download == BODY.len() => "/",
            _ => "/body",
        }
    }

    /// A request a line: host, path, and perhaps a field.
    pub(super) fn requests(&self) -> String {
        match self.asked {
            Routes::One => format!("{HOST} {}\n", self.path()),
            Routes::Filtered => format!("{HOST} /filtered/page Origin: https://app.example\n"),
            Routes::Prefixes(count) | Routes::PackedPrefixes(count) | Routes::Expressions(count) => {
                each(count, |n| format!("{HOST} {}/42\n", prefix(n)))
            }
            Routes::Hosts(count) | Routes::Services(count) => each(count, |n| format!("{} /\n", host(n))),
            Routes::Headers(count) => each(count, |n| format!("{HOST} / X-Tenant: tenant-{n:05}\n")),
            Routes::ListenerSets(count) => each(count * ROUTES_A_SET, |n| {
                format!("{} {}\n", host(n / ROUTES_A_SET), prefix(n % ROUTES_A_SET))
            }),
        }
    }

    /// The words that choose among the parts of a template.
    pub(super) fn traits(&self) -> Vec<&'static str> {
        let traits = [
            Some(self.protocol.name()),
            self.tls.map(|_| "tls"),
            (self.routes == Routes::Filtered).then_some("filters"),
            (self.upload.max(self.download) >= LARGE).then_some("large"),
        ];
        traits.into_iter().flatten().collect()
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

/// A text for each number below a count, joined.
pub(super) fn each(count: usize, text: impl Fn(usize) -> String) -> String {
    (0..count).map(text).collect()
}
