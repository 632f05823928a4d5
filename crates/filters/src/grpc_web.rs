//! The gRPC-Web filter: translates a browser's call to gRPC, and moves the response's trailers into its body.
//!
//! Source: gRPC's "gRPC Web" protocol document, and the behaviour of Envoy's filter.

use std::task::{Context, Poll};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use portcullis_http1::{Fields, Known, RequestHead};
use portcullis_model::Reason;
use portcullis_routing::is_grpc;

use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{BodyChunk, HttpFilter, Next, Response, ResponseHooks, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use crate::limits::MAX_GRPC_WEB_TEXT_BYTES;

/// The first byte of the frame that holds the trailers.
const TRAILERS_FLAG: u8 = 0x80;

#[derive(Debug)]
pub(crate) struct GrpcWebFilter;

/// How a gRPC-Web body is encoded. The encoding of the response is the filter's state for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WebEncoding {
    Binary,
    Base64,
}

/// Whether a request is a gRPC-Web call.
#[must_use]
pub fn is_grpc_web(request: &RequestHead) -> bool {
    WebEncoding::named_in(request, Known::ContentType).is_some()
}

impl WebEncoding {
    /// The encoding that a request's Content-Type or Accept names. `None` if the header is not a gRPC-Web media type.
    fn named_in(request: &RequestHead, header: Known) -> Option<WebEncoding> {
        const PREFIX: &[u8] = b"application/grpc-web";
        let (start, rest) = request.fields.known_value(header)?.split_at_checked(PREFIX.len())?;
        if !start.eq_ignore_ascii_case(PREFIX) {
            return None;
        }
        match rest {
            b"" | b"+proto" => Some(WebEncoding::Binary),
            b"-text" | b"-text+proto" => Some(WebEncoding::Base64),
            _ => None,
        }
    }

    fn content_type(self) -> &'static [u8] {
        match self {
            WebEncoding::Binary => b"application/grpc-web+proto",
            WebEncoding::Base64 => b"application/grpc-web-text+proto",
        }
    }
}

impl HttpFilter for GrpcWebFilter {
    type Config = ();
    type State = WebEncoding;

    fn compile((): &(), _: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(GrpcWebFilter)
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<WebEncoding>, Stop> {
        let Some(request_encoding) = WebEncoding::named_in(host.request(), Known::ContentType) else {
            return Ok(Next::Continue);
        };
        if request_encoding == WebEncoding::Base64 {
            // Browsers cannot stream requests, so the body is a single message, which can be buffered and decoded at once.
            let text = host.buffer_body(MAX_GRPC_WEB_TEXT_BYTES).await?;
            let decoded = decode(&text).ok_or(Stop::Error { status: 400, reason: Reason::BadRequest })?;
            host.replace_body(decoded)?;
        }

        let request = host.request();
        request.fields.set(b"content-type", b"application/grpc");
        request.fields.set(b"grpc-accept-encoding", b"identity"); // browsers cannot decompress messages
        request.accept_trailers();

        // The response is encoded as the request was, unless Accept names an encoding.
        Ok(Next::ContinueWith(WebEncoding::named_in(request, Known::Accept).unwrap_or(request_encoding)))
    }
}

impl ResponseHooks for WebEncoding {
    fn poll_response_head(
        &mut self,
        _: &mut Context<'_>,
        response: &mut Response<'_>,
    ) -> Poll<Result<(), Stop>> {
        let headers = &mut response.head.fields;
        if headers.known_value(Known::ContentType).is_some_and(is_grpc) {
            headers.set(b"content-type", self.content_type());
            // A `grpc-status` in the head means that there are no trailers to move into the body.
            if !headers.has(Known::GrpcStatus) {
                response.filter_body();
            }
        }
        Poll::Ready(Ok(()))
    }

    fn poll_response_body(&mut self, _: &mut Context<'_>, chunk: &mut BodyChunk) -> Poll<Result<(), Stop>> {
        if let Some(trailers) = chunk.trailers.take() {
            chunk.data = [&chunk.data[..], &trailers_frame(&trailers)].concat().into();
        }
        if *self == WebEncoding::Base64 {
            // Encode each chunk by itself, with padding, which the protocol allows. Without padding, the last bytes of a message
            // would have to wait for the next chunk.
            chunk.data = BASE64_STANDARD.encode(&chunk.data).into();
        }
        Poll::Ready(Ok(()))
    }
}

/// Decodes base64 that may have padding in the middle, wherever its sender flushed.
fn decode(text: &[u8]) -> Option<Bytes> {
    // Valid text is a whole number of four-character groups.
    let (groups, []) = text.as_chunks::<4>() else { return None };
    let mut decoded = Vec::with_capacity(groups.len() * 3);
    for segment in groups.split_inclusive(|group| group.ends_with(b"=")) {
        BASE64_STANDARD.decode_vec(segment.as_flattened(), &mut decoded).ok()?;
    }
    Some(decoded.into())
}

/// Trailers as the last frame of a gRPC-Web body: a flag, a length, and the trailers as HTTP/1 header lines.
fn trailers_frame(trailers: &Fields) -> Vec<u8> {
    let mut block = Vec::new();
    for (name, value, _) in trailers.iter() {
        block.extend(name.iter().map(u8::to_ascii_lowercase));
        block.push(b':');
        block.extend_from_slice(value);
        block.extend_from_slice(b"\r\n");
    }
    let length = u32::try_from(block.len()).unwrap_or(u32::MAX).to_be_bytes();
    [&[TRAILERS_FLAG][..], &length, &block].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_may_be_padded_after_any_group() {
        for (text, expected) in [
            ("", Some("")),
            ("YWJj", Some("abc")),
            ("YQ==YmM=ZGVm", Some("abcdef")),
            ("YWJ", None),
            ("Y=Jj", None),
            ("YW*j", None),
        ] {
            assert_eq!(decode(text.as_bytes()).as_deref(), expected.map(str::as_bytes), "{text}");
        }
    }
}
