//! `HttpMessage`: one interface to a request and to a response, so that external processing can treat both with the same code.

use std::task::{Context, Poll};

use envoy_types::pb::envoy::config::core::v3::{HeaderMap, HeaderValue};
use portcullis_http1::{Fields, Framing, Known};

use super::mutation::{InvalidMutation, MutableHeaders};
use crate::attributes::header;
use crate::body::{BodyFilter, BodySource};
use crate::filter::{BodyChunk, Response, Stop};
use crate::host::Host;
use crate::request_values::set_target;

/// A request or a response, as external processing reads and changes it.
pub(super) trait HttpMessage: BodySource + MutableHeaders {
    /// The headers and pseudo-headers, as the processor is sent them.
    fn headers(&mut self) -> HeaderMap;

    /// The length of the body, if it is known.
    fn body_length(&mut self) -> Option<u64>;

    /// Replaces the whole body if `chunk` is marked as the last. Otherwise puts it in front of the rest of the body.
    fn set_body(&mut self, chunk: BodyChunk) -> Result<(), Stop>;

    /// Passes the body through a filter while it streams.
    fn stream_body(&mut self, filter: Box<dyn BodyFilter>) -> Result<(), Stop>;
}

/// The given pseudo-headers, followed by headers or trailers with their names in lower case. `Host` is left out, because it is
/// sent as `:authority`.
pub(super) fn header_map(pseudo_headers: Vec<HeaderValue>, fields: &Fields) -> HeaderMap {
    let fields = fields.iter().filter(|(.., known)| *known != Some(Known::Host));
    let fields = fields
        .map(|(name, value, _)| header_entry(&String::from_utf8_lossy(name).to_ascii_lowercase(), value));
    HeaderMap { headers: pseudo_headers.into_iter().chain(fields).collect() }
}

fn header_entry(name: &str, value: &[u8]) -> HeaderValue {
    HeaderValue { key: name.to_owned(), raw_value: value.to_vec(), value: String::new() }
}

fn body_length(framing: Framing) -> Option<u64> {
    match framing {
        Framing::None | Framing::Tunnel => Some(0),
        Framing::Length(length) => Some(length),
        Framing::Chunked | Framing::UntilClose => None,
    }
}

/// The request of a filter host, as an `HttpMessage`.
pub(super) struct HostedRequest<'h, H>(pub(super) &'h mut H);

impl<H: Host> HttpMessage for HostedRequest<'_, H> {
    fn headers(&mut self) -> HeaderMap {
        let scheme = header_entry(":scheme", if self.0.connection().is_tls { b"https" } else { b"http" });
        let request = &*self.0.request();
        let from_request = |name: &str| Some(header_entry(name, &header(request, name)?));
        let pseudo_headers = [
            from_request(":authority"),
            from_request(":path"),
            from_request(":method"),
            Some(scheme),
            // Not a pseudo-header, but it is hop-by-hop and so no longer among the fields.
            from_request("upgrade"),
        ];
        header_map(pseudo_headers.into_iter().flatten().collect(), &request.fields)
    }

    fn body_length(&mut self) -> Option<u64> {
        body_length(self.0.request().framing())
    }

    fn set_body(&mut self, chunk: BodyChunk) -> Result<(), Stop> {
        self.0.set_body(chunk)
    }

    fn stream_body(&mut self, filter: Box<dyn BodyFilter>) -> Result<(), Stop> {
        self.0.stream_body(filter)
    }
}

impl<H: Host> BodySource for HostedRequest<'_, H> {
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyChunk, Stop>> {
        self.0.poll_chunk(cx)
    }
}

impl<H: Host> MutableHeaders for HostedRequest<'_, H> {
    fn fields(&mut self) -> &mut Fields {
        &mut self.0.request().fields
    }

    /// Only `:path` can be set. The request is not routed again for the new path.
    fn set_pseudo_header(&mut self, name: &str, value: &[u8]) -> Result<(), InvalidMutation> {
        if name != ":path" {
            return Ok(());
        }
        let target = std::str::from_utf8(value).map_err(|_| InvalidMutation)?;
        set_target(self.0.request(), target).ok_or(InvalidMutation)
    }
}

impl HttpMessage for Response<'_> {
    fn headers(&mut self) -> HeaderMap {
        header_map(
            vec![header_entry(":status", self.head.status().to_string().as_bytes())],
            &self.head.fields,
        )
    }

    fn body_length(&mut self) -> Option<u64> {
        body_length(self.framing())
    }

    fn set_body(&mut self, chunk: BodyChunk) -> Result<(), Stop> {
        Response::set_body(self, chunk);
        Ok(())
    }

    fn stream_body(&mut self, filter: Box<dyn BodyFilter>) -> Result<(), Stop> {
        Response::stream_body(self, filter);
        Ok(())
    }
}

impl MutableHeaders for Response<'_> {
    fn fields(&mut self) -> &mut Fields {
        &mut self.head.fields
    }

    /// Only `:status` can be set. As in Envoy, an invalid one is ignored.
    fn set_pseudo_header(&mut self, name: &str, value: &[u8]) -> Result<(), InvalidMutation> {
        let status = std::str::from_utf8(value).ok().and_then(|text| text.parse().ok());
        if let (":status", Some(status @ 200..=599)) = (name, status) {
            self.set_status(status);
        }
        Ok(())
    }
}
