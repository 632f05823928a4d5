//! Lets the receive window of a stream grow, although quinn has one size for all streams of a connection.
//!
//! We want a small window for a request body that is not being read, and a large window for a fast upload. The trick is to
//! configure quinn with [the grown size](crate::limits::H3_GROWN_STREAM_WINDOW), but to announce the small initial size
//! to the client in the handshake.
//!
//! quinn sends a stream's next limit only after an eighth of its configured window has been read. That eighth is a little
//! less than the initial size. So a stream that is not read keeps the initial window, and a stream that is read gets the
//! grown one. quinn would not notice a client that exceeds the initial size, but the connection's window still bounds
//! that client.

use quinn::{Side, VarInt};
use quinn_proto::coding::Codec as _;
use quinn_proto::transport_parameters::TransportParameters;

use crate::limits::H3_STREAM_WINDOW;

/// `initial_max_stream_data_bidi_remote`: the window of the streams that the client opens (RFC 9000 §18.2).
const REQUEST_STREAM_WINDOW: VarInt = VarInt::from_u32(0x06);

/// A copy of the transport parameters that announces the initial stream window. quinn's fields are private, so this
/// edits their encoding (RFC 9000 §18). `None` if that fails.
pub(super) fn with_initial_window(parameters: &TransportParameters) -> Option<TransportParameters> {
    let mut encoded = Vec::new();
    parameters.write(&mut encoded);

    // Each parameter is an ID, a length and a value. All but the stream window are copied.
    let mut edited = Vec::new();
    let mut rest = encoded.as_slice();
    while !rest.is_empty() {
        let from_parameter = rest;
        let id = VarInt::decode(&mut rest).ok()?;
        let length = usize::try_from(VarInt::decode(&mut rest).ok()?.into_inner()).ok()?;
        rest = rest.get(length..)?;
        if id != REQUEST_STREAM_WINDOW {
            edited.extend_from_slice(from_parameter.get(..from_parameter.len() - rest.len())?);
        }
    }

    // The stream window is appended with its new value.
    let mut window = Vec::new();
    VarInt::try_from(H3_STREAM_WINDOW.0).ok()?.encode(&mut window);
    REQUEST_STREAM_WINDOW.encode(&mut edited);
    VarInt::try_from(window.len()).ok()?.encode(&mut edited);
    edited.extend_from_slice(&window);

    // These are a server's parameters, so they are parsed as a client would parse them.
    TransportParameters::read(Side::Client, &mut edited.as_slice()).ok()
}
