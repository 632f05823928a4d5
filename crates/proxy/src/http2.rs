//! What the downstream and upstream sides of HTTP/2 share: the I/O of a connection, keepalive, window tuning and
//! tunnels. The protocol itself is in `portcullis-http2`.

mod keepalive;
mod stream_tunnel;
mod target;
mod transport;
mod window_tuner;

use portcullis_http1::{Fields, KnownSet};
use portcullis_http2::{ErrorCode, Field};

pub(crate) use keepalive::Keepalive;
pub(crate) use stream_tunnel::StreamTunnel;
pub(crate) use target::{encode_target, encoded_target};
pub(crate) use transport::Transport;
pub(crate) use window_tuner::{BodyMeter, WindowTuner};

/// The default send buffer of a connection, in bytes.
pub(crate) const SEND_BUFFER: usize = 64 * 1024;

/// The fields to send: all except the connection-specific ones (RFC 9113 §8.2.2) and those in `also_dropped`.
pub(crate) fn forwarded(fields: &Fields, also_dropped: KnownSet) -> impl Iterator<Item = Field<'_>> {
    let skipped = KnownSet::NOT_FORWARDED.union(also_dropped);
    fields.iter().filter(move |(.., known)| known.is_none_or(|known| !skipped.contains(known)))
}

/// The error code for resetting a stream, when the stream on the other side of the proxy was reset with `code`. Only
/// codes that are about the request are passed on. Codes about the other side's connection become `INTERNAL_ERROR`.
pub(crate) fn forwarded_reset_code(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::CANCEL | ErrorCode::REFUSED_STREAM | ErrorCode::ENHANCE_YOUR_CALM => code,
        _ => ErrorCode::INTERNAL_ERROR,
    }
}
