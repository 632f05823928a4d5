//! Converts a request to trace (a `RequestQuery`) to the proxy's own type for a parsed request head, and back. That
//! lets a trace run the proxy's real code on the request.

use portcullis_http1::{HeadLimits, RequestHead, RequestParser};
use portcullis_model::{HeaderName, HeaderValue, Reason};

use super::explanation::Rejection;
use super::query::RequestQuery;

impl RequestQuery {
    /// The head that the proxy's parser makes of a query, or its rejection if the request is malformed.
    ///
    /// The proxy's size limits for a head are command-line options, which a trace cannot know. So no limit is applied.
    pub(super) fn head(&self) -> Result<RequestHead, Rejection> {
        // The parser rejects CONNECT with a path. So parse the request as GET, and restore the method afterwards.
        let method = if self.method == "CONNECT" { "GET" } else { &self.method };
        let path = &self.path;
        let parameters = self.query.as_ref().map_or_default(|parameters| format!("?{parameters}"));
        let mut text = format!("{method} {path}{parameters} HTTP/1.1\r\n").into_bytes();
        for (name, value) in &self.headers {
            text.extend([name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"].concat());
        }
        text.extend_from_slice(b"\r\n");

        let mut head = RequestHead::new();
        RequestParser::new(HeadLimits { block: usize::MAX, fields: usize::MAX })
            .parse(&text, &mut head)
            .map_err(|error| Rejection::with(error.status(), Reason::BadRequest, error.to_string()))?;
        head.set_method(self.method.as_bytes());
        Ok(head)
    }

    /// The head of a query that has already been prepared for routing, which removed hop-by-hop headers such as
    /// `Connection`.
    pub(super) fn prepared_head(&self) -> Result<RequestHead, Rejection> {
        let mut query = self.clone();
        // The parser only recognizes an upgrade if `Connection` names it, so put that header back for parsing.
        // `strip_hop_by_hop` removes it again.
        if self.header("upgrade").is_some()
            && let Some(name) = HeaderName::new("connection")
            && let Some(value) = HeaderValue::new(b"upgrade")
        {
            query.headers.push((name, value));
        }
        let mut head = query.head()?;
        head.strip_hop_by_hop();
        Ok(head)
    }

    /// The same query with the target and the headers of a prepared head.
    pub(super) fn with_head(&self, head: &RequestHead) -> RequestQuery {
        let mut headers: Vec<_> =
            head.fields.iter().filter_map(|(name, value, _)| query_header(name, value)).collect();
        // A prepared head keeps its Upgrade header apart from the other fields.
        if let Some(protocols) = head.upgrade() {
            headers.extend(query_header(b"upgrade", protocols));
        }

        RequestQuery {
            path: String::from_utf8_lossy(head.path()).into_owned(),
            query: head.query().map(|query| String::from_utf8_lossy(query).into_owned()),
            headers,
            ..self.clone()
        }
    }
}

/// A header as a query holds it. `None` if the name or the value is invalid.
fn query_header(name: &[u8], value: &[u8]) -> Option<(HeaderName, HeaderValue)> {
    let name = HeaderName::new(str::from_utf8(name).ok()?)?;
    let value = HeaderValue::new(value)?;
    Some((name, value))
}
