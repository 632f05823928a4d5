//! The instruction counts of parsing and writing HTTP/1.

use std::hint::black_box;

use portcullis_http1::{
    ChunkDecoder, ConnectionField, Exchange, Framing, LAST_CHUNK, Piece, RequestHead, RequestParser,
    ResponseHead, ResponseParser, write_chunk, write_request, write_response,
};

use crate::Outcome;
use crate::counter::{self, ensure, repeat};
use crate::wire::{self, RESPONSE};

const TIMES: usize = 2_000;

pub(crate) fn run() -> Outcome {
    counter::begin()?;
    requests()?;
    responses()?;
    chunks()
}

/// Consecutive copies of a message, because the cost of copying and comparing bytes depends on their alignment.
fn repeated(message: &[u8]) -> Vec<u8> {
    message.repeat(TIMES)
}

fn requests() -> Outcome {
    let request = wire::request("/articles/2026/a-long-title?page=2");
    let all = repeated(&request);
    let mut inputs = all.chunks(request.len()).cycle();
    let (mut parser, mut head, mut out) = (RequestParser::default(), RequestHead::new(), Vec::new());
    repeat("request head: parse", TIMES, || {
        black_box(parser.parse(inputs.next().unwrap_or_default(), &mut head)?);
        Ok(())
    })?;
    repeat("request head: parse and rewrite", TIMES, || {
        parser.parse(inputs.next().unwrap_or_default(), &mut head)?;
        head.strip_hop_by_hop();
        out.clear();
        write_request(&mut out, &head, head.framing(), ConnectionField::Absent, b"x-request-id: 1\r\n");
        ensure(black_box(&out).starts_with(b"GET /art"), "another request is written")
    })
}

fn responses() -> Outcome {
    let all = repeated(RESPONSE);
    let mut inputs = all.chunks(RESPONSE.len()).cycle();
    let (mut parser, mut head, mut out) = (ResponseParser::default(), ResponseHead::new(), Vec::new());
    repeat("response head: parse", TIMES, || {
        black_box(parser.parse(inputs.next().unwrap_or_default(), Exchange::default(), &mut head)?);
        Ok(())
    })?;
    repeat("response head: parse and rewrite", TIMES, || {
        parser.parse(inputs.next().unwrap_or_default(), Exchange::default(), &mut head)?;
        head.strip_hop_by_hop();
        out.clear();
        write_response(&mut out, &head, Framing::Length(12), ConnectionField::Absent, b"");
        ensure(black_box(&out).starts_with(b"HTTP/1.1 200"), "another response is written")
    })
}

fn chunks() -> Outcome {
    let mut body = Vec::new();
    (0..16).for_each(|_| write_chunk(&mut body, &[b'x'; 100]));
    body.extend_from_slice(LAST_CHUNK);
    let (mut decoder, mut out) = (ChunkDecoder::default(), Vec::new());
    repeat("body of 16 chunks: decode and encode", TIMES, || {
        decoder.reset();
        out.clear();
        let mut rest = black_box(body.as_slice());
        while let (used, Piece::Data(data)) = decoder.decode(rest)? {
            write_chunk(&mut out, data);
            rest = rest.get(used..).unwrap_or_default();
        }
        ensure(decoder.is_ended() && !black_box(&out).is_empty(), "the body has not ended")
    })
}
