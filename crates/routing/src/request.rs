//! The parts of an HTTP request that route matching reads.
//!
//! A CORS preflight request is matched as the request that it *announces*: the one with the method and header names
//! from its `Access-Control-Request-Method` and `Access-Control-Request-Headers`.

use std::cell::OnceCell;

use portcullis_model::{HeaderName, HeaderValue};

use crate::preflight::{AnnouncedHeaders, Preflight};
use crate::query::Parameters;

/// Access to a request's headers.
pub trait HeaderSource {
    /// The values of every field of a name, in order, without surrounding whitespace.
    ///
    /// The name is in lower case. `host` has the request's authority, whichever HTTP version carried it.
    fn values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a [u8]>;
}

impl HeaderSource for [(HeaderName, HeaderValue)] {
    fn values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a [u8]> {
        let named = self.iter().filter(move |(field, _)| field.as_str() == name);
        named.map(|(_, value)| value.as_bytes())
    }
}

/// Whether a request with this content type is a gRPC call.
///
/// Source: gRPC over HTTP2, "Requests": `application/grpc`, with whatever follows; media types ignore case.
#[must_use]
pub fn is_grpc(content_type: &[u8]) -> bool {
    const GRPC: &[u8] = b"application/grpc";
    content_type.get(..GRPC.len()).is_some_and(|kind| kind.eq_ignore_ascii_case(GRPC))
}

/// A request as matching sees it. Its query is parsed lazily, at most once.
#[derive(Debug)]
pub struct Request<'r, H: ?Sized> {
    /// The host as [`Authority::parse`](crate::Authority::parse) gives it.
    pub host: &'r str,
    /// The path as [`canonical_path`](crate::canonical_path) gives it.
    pub path: &'r str,
    /// The method, compared exactly.
    pub method: &'r str,
    /// The headers.
    pub headers: &'r H,
    /// The headers that a preflight request announces. They match any value, because their values are not known yet.
    announced_headers: AnnouncedHeaders<'r>,
    pub(crate) query: &'r str,
    parameters: OnceCell<Parameters<'r>>,
}

impl<'r, H: HeaderSource + ?Sized> Request<'r, H> {
    /// Creates a request from its canonical host and path, and its raw query (without `?`; empty if it has none).
    #[must_use]
    pub fn new(host: &'r str, path: &'r str, query: &'r str, method: &'r str, headers: &'r H) -> Self {
        Request {
            host,
            path,
            method,
            headers,
            announced_headers: AnnouncedHeaders::default(),
            query,
            parameters: OnceCell::new(),
        }
    }

    /// Turns this preflight request into the request that it announces: the method is replaced, and the announced
    /// header names are added.
    #[must_use]
    pub fn announced(self, preflight: Preflight<'r>) -> Self {
        Request { method: preflight.method, announced_headers: AnnouncedHeaders::new(preflight), ..self }
    }

    /// A copy of this request with another path, to look up the rule that a normalised form of the path would match.
    ///
    /// It is not meant for a result of `announced`, whose announced header names it would lose. No caller needs that,
    /// because these further lookups are skipped for a preflight that is routed as the request it announces.
    #[must_use]
    pub fn with_path<'p>(&'p self, path: &'p str) -> Request<'p, H> {
        Request::new(self.host, path, self.query, self.method, self.headers)
    }

    /// Whether the request is a gRPC call.
    pub(crate) fn is_call(&self) -> bool {
        self.headers.values("content-type").next().is_some_and(is_grpc)
    }

    /// Whether a preflight request names this header in `Access-Control-Request-Headers`.
    pub(crate) fn announces(&self, name: &str) -> bool {
        self.announced_headers.has(name)
    }

    /// The value of the first query parameter of a name, decoded as predicates see it.
    #[must_use]
    pub fn parameter(&self, name: &str) -> Option<Vec<u8>> {
        self.parameters().decoded_first(name)
    }

    pub(crate) fn parameters(&self) -> &Parameters<'r> {
        self.parameters.get_or_init(|| Parameters::parse(self.query))
    }
}
