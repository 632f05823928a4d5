//! Converts a query to the parsed request head that the proxy's code works on, and back.

use portcullis_http1::{HeadLimits, RequestHead, RequestParser};
use portcullis_model::{HeaderName, HeaderValue, Reason};

use super::explanation::Rejection;
use super::query::RequestQuery;

impl RequestQuery {
    /// The head that the proxy's parser makes of a query, or its rejection if the request is malformed.
    ///
    /// The size limits of a head are options of the proxy and not in the manifests, so none applies.
    pub(super) fn head(&self) -> Result<RequestHead, Rejection> {
        // The parser takes CONNECT only without a path.
        let method = if self.method == "CONNECT" { "GET" } else { &self.method };
        let path = &self.path;
        let parameters = self.query.as_ref().map(|parameters| format!("?{parameters}")).unwrap_or_default();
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

    /// The head of a query that the listener has already prepared for routing, and so has lost its Connection header.
    pub(super) fn prepared_head(&self) -> Result<RequestHead, Rejection> {
        let mut query = self.clone();
        // An Upgrade header counts only if the Connection header names it.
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
