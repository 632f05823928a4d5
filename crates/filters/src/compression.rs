//! The response compression filter.
//!
//! Source: the documented behaviour of Envoy's compressor filter, with its defaults.

mod accept_encoding;
mod body_encoder;
mod encoder;

use std::sync::Arc;
use std::task::{Context, Poll, ready};

use portcullis_http1::{Fields, Framing, Known};
use portcullis_model::{Compression, ContentCoding, Reason};

use self::body_encoder::BodyEncoder;
pub(crate) use self::encoder::free_idle_encoders;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{BodyChunk, HttpFilter, Next, Response, ResponseHooks, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;

const ENCODER_FAILED: Stop = Stop::Error { status: 500, reason: Reason::Internal };

#[derive(Debug)]
pub(crate) struct CompressionFilter {
    config: Compression,
    /// The codings of `config`, in order of preference.
    codings: Vec<ContentCoding>,
    /// The media types to compress. `None` for the default ones.
    media_types: Option<Arc<[Arc<str>]>>,
    namespace: Arc<str>,
    /// Whether the backend gets the client's Accept-Encoding, and so may compress by itself.
    forwards_accept_encoding: bool,
}

/// The filter's state for one request.
pub(crate) struct Compressor {
    /// The encoder of the response body. `None` if the client accepts none of the configured codings.
    encoder: Option<Box<BodyEncoder>>,
    /// The shortest body that is compressed, in bytes.
    min_length: u64,
    media_types: Option<Arc<[Arc<str>]>>,
}

impl HttpFilter for CompressionFilter {
    type Config = Compression;
    type State = Compressor;

    fn compile(config: &Compression, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let codings = config.compressors.iter().map(|compressor| compressor.coding).collect();
        let media_types = (!config.media_types.is_empty()).then(|| config.media_types.as_slice().into());
        Ok(CompressionFilter {
            config: config.clone(),
            codings,
            media_types,
            namespace: context.scope.namespace(),
            forwards_accept_encoding: context
                .scope
                .rule
                .is_some_and(|rule| rule.keeps_accept_encoding(context.extras)),
        })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Compressor>, Stop> {
        let headers = &mut host.request().fields;
        let coding = accept_encoding::negotiate(headers, &self.codings);
        if !self.forwards_accept_encoding {
            headers.remove_known(Known::AcceptEncoding);
        }

        let selected = self.config.compressors.iter().find(|compressor| Some(compressor.coding) == coding);
        let min_length = selected.map_or(Compression::DEFAULT_MIN_LENGTH, |compressor| compressor.min_length);
        let encoder = selected.map(|compressor| {
            Box::new(BodyEncoder::new(compressor.coding, compressor.options, host, &self.namespace))
        });
        Ok(Next::ContinueWith(Compressor {
            encoder,
            min_length: min_length.into(),
            media_types: self.media_types.clone(),
        }))
    }
}

impl ResponseHooks for Compressor {
    fn poll_response_head(
        &mut self,
        cx: &mut Context<'_>,
        response: &mut Response<'_>,
    ) -> Poll<Result<(), Stop>> {
        if !self.is_compressible(response) {
            return Poll::Ready(Ok(()));
        }

        // Add `Vary` even if this client gets no compression: a cache must know that another client could.
        add_vary(&mut response.head.fields);

        let length = match response.framing() {
            Framing::None | Framing::Length(0) => return Poll::Ready(Ok(())),
            Framing::Length(length) => Some(length),
            _ => None,
        };
        let Some(encoder) = &mut self.encoder else { return Poll::Ready(Ok(())) };
        // Without memory for an encoder, the response stays uncompressed.
        let Some(coding) = ready!(encoder.poll_start(cx, length)) else { return Poll::Ready(Ok(())) };

        response.head.fields.push_known(Known::ContentEncoding, coding.token().as_bytes());
        weaken_etag(&mut response.head.fields);
        response.filter_body_in_batches();
        Poll::Ready(Ok(()))
    }

    fn poll_response_body(&mut self, cx: &mut Context<'_>, chunk: &mut BodyChunk) -> Poll<Result<(), Stop>> {
        let encoded = self.encoder.as_mut().ok_or(ENCODER_FAILED)?.poll_encode(cx, chunk);
        encoded.map(|encoded| encoded.ok_or(ENCODER_FAILED))
    }
}

impl Compressor {
    /// Whether the response would be compressed for a client that accepts it, if it had a body.
    fn is_compressible(&self, response: &Response<'_>) -> bool {
        let headers = &response.head.fields;
        let length = match response.framing() {
            Framing::Tunnel => return false,
            Framing::Length(length) => Some(length),
            // The response to a HEAD request states the length that a GET would have.
            _ => headers
                .known_value(Known::ContentLength)
                .and_then(|text| str::from_utf8(text).ok()?.parse().ok()),
        };

        response.head.status() != 206 // its Content-Range counts uncompressed bytes
            && length.is_none_or(|length| length >= self.min_length)
            && !headers.has(Known::ContentEncoding)
            && !headers.list_has(Known::CacheControl, b"no-transform")
            && headers.known_value(Known::ContentType).is_none_or(|value| self.is_compressible_type(value))
    }

    fn is_compressible_type(&self, content_type: &[u8]) -> bool {
        let media_type = content_type.split(|byte| *byte == b';').next().unwrap_or_default().trim_ascii();
        let is_this_type = |listed: &str| listed.as_bytes().eq_ignore_ascii_case(media_type);
        match &self.media_types {
            Some(listed) => listed.iter().any(|listed| is_this_type(listed)),
            None => Compression::default_media_types().any(is_this_type),
        }
    }
}

/// Makes a strong ETag weak. A strong ETag promises identical bytes (RFC 9110 §8.8.1), and compression changes the bytes.
fn weaken_etag(headers: &mut Fields) {
    let Some(etag) = headers.get(b"etag") else { return };
    let is_weak = matches!(etag, [b'W' | b'w', b'/', ..]);
    if !is_weak {
        headers.set(b"etag", &[b"W/", etag].concat());
    }
}

/// Adds `Accept-Encoding` to Vary, unless it is listed already.
fn add_vary(headers: &mut Fields) {
    let mut values: Vec<&[u8]> = headers.get_all(b"vary").collect();
    let mut names = values.iter().flat_map(|value| value.split(|byte| *byte == b','));
    if !names.any(|name| name.trim_ascii().eq_ignore_ascii_case(b"accept-encoding")) {
        values.push(b"Accept-Encoding");
        let joined = values.join(b", ".as_slice());
        headers.set(b"vary", &joined);
    }
}
