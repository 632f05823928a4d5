//! HTTP/2 code shared by the downstream and upstream sides: header conversion, keepalive, window tuning and
//! tunnels.

mod keepalive;
mod pinger;
mod stream_tunnel;
mod window_tuner;

use h2::Reason as Code;
use http::{HeaderMap, HeaderName, HeaderValue};
use portcullis_http1::{Fields, Known, KnownSet, is_forbidden_trailer, percent_encode};

pub(crate) use keepalive::Keepalive;
pub(crate) use pinger::Pinger;
pub(crate) use stream_tunnel::StreamTunnel;
pub(crate) use window_tuner::{BodyMeter, WindowTuner};

/// A size for `h2`, which panics at a window above 2^31 - 1 (RFC 9113 §6.9.1).
pub(crate) fn setting(size: usize) -> u32 {
    u32::try_from(size).unwrap_or(u32::MAX).min(u32::MAX >> 1)
}

/// Converts fields for `h2`, omitting `without` and connection-specific fields (RFC 9113 §8.2.2).
pub(crate) fn headers(fields: &Fields, without: Option<Known>) -> HeaderMap {
    let mut headers = HeaderMap::with_capacity(fields.len());
    for (name, value, known) in fields.iter() {
        if known.is_some_and(|known| Some(known) == without || KnownSet::NOT_FORWARDED.contains(known)) {
            continue;
        }
        if let (Ok(name), Ok(value)) = (HeaderName::from_bytes(name), HeaderValue::from_bytes(value)) {
            headers.append(name, value);
        }
    }
    headers
}

/// Whether [`encode_target`] encodes this byte in a path, in a query or in both.
pub(crate) fn may_need_encoding(byte: u8) -> bool {
    matches!(byte, b'"' | b'<' | b'>' | b'`' | 0x80..)
}

/// Percent-encodes the bytes of a request target that clients send raw and `h2` cannot carry. Browsers encode the
/// same ones (WHATWG URL §1.3).
pub(crate) fn encode_target(target: &[u8]) -> Vec<u8> {
    let (path, query) = target.split_at(target.iter().position(|&byte| byte == b'?').unwrap_or(target.len()));
    let mut encoded = Vec::with_capacity(target.len());
    percent_encode(&mut encoded, path, |byte| may_need_encoding(byte) && byte != b'"');
    percent_encode(&mut encoded, query, |byte| may_need_encoding(byte) && byte != b'`');
    encoded
}

/// The trailers that may be forwarded (RFC 9110 §6.5.1).
pub(crate) fn trailers(trailers: Option<&HeaderMap>) -> Fields {
    let mut fields = Fields::new();
    for (name, value) in trailers.into_iter().flatten() {
        if !is_forbidden_trailer(name.as_str().as_bytes()) {
            fields.push(name.as_str().as_bytes(), value.as_bytes());
        }
    }
    fields
}

/// The error code for resetting a stream whose counterpart was reset with `code`. Codes that concern only the other
/// connection become `INTERNAL_ERROR`.
pub(crate) fn forwarded_reset_code(code: Code) -> Code {
    match code {
        Code::CANCEL | Code::REFUSED_STREAM | Code::ENHANCE_YOUR_CALM => code,
        _ => Code::INTERNAL_ERROR,
    }
}
