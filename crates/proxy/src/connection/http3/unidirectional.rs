//! The client's unidirectional streams: control, QPACK, and unknown types (RFC 9114 §6.2).

use std::rc::Rc;

use bytes::Bytes;
use portcullis_http2::ResponsePriority;
use quinn::RecvStream;

use super::frame::{Code, Header, kind, varint};
use super::qpack::{self, DecoderStream, instructions};
use super::{SharedConnectionState, settings};
use crate::buffers::READ_BUFFER_BYTES;

/// Stream types (RFC 9114 §6.2; RFC 9204 §4.2).
pub(super) const CONTROL: u64 = 0x0;
const PUSH: u64 = 0x1;
const QPACK_ENCODER: u64 = 0x2;
const QPACK_DECODER: u64 = 0x3;

/// The largest payload, in bytes, of a control stream's frame that we read instead of skipping. It has room for two
/// hundred settings.
const MAX_CONTROL_FRAME_BYTES: u64 = 4096;

/// Reads a stream that the client has opened, until it ends.
pub(super) async fn receive(shared: Rc<SharedConnectionState>, mut stream: RecvStream) {
    // These streams carry no request, so they count towards the connection's flood limit.
    if !shared.flood.count() {
        return shared.fail(Code::ExcessiveLoad);
    }

    let mut bytes = Bytes::new();
    let Some(stream_type) = read_stream_type(&mut stream, &mut bytes).await else { return };
    let result = match stream_type {
        // Each of these streams may be opened only once. `record_stream_type` returns false the second time.
        CONTROL | QPACK_ENCODER | QPACK_DECODER if !shared.record_stream_type(stream_type) => {
            Err(Code::StreamCreation)
        }
        CONTROL => read_control_stream(&shared, &mut stream, bytes).await,
        QPACK_ENCODER => {
            let read = |bytes: &[u8]| instructions::read_encoder_stream(bytes);
            read_instructions(&mut stream, bytes, read).await.map_err(|_| Code::QpackEncoderStream)
        }
        QPACK_DECODER => {
            let mut decoder = DecoderStream::default();
            let read = |bytes: &[u8]| decoder.read(bytes);
            read_instructions(&mut stream, bytes, read).await.map_err(|_| Code::QpackDecoderStream)
        }
        PUSH => Err(Code::StreamCreation), // only a server may open a push stream
        _ => {
            // A stream of an unknown type is stopped, which is not an error (RFC 9114 §6.2).
            // Stopping only fails if the client has already ended the stream.
            let _ = stream.stop(Code::StreamCreation.into());
            return;
        }
    };

    // The control and QPACK streams must stay open for the life of the connection. So even a clean end of one of them is
    // a connection error.
    shared.fail(result.err().unwrap_or(Code::ClosedCriticalStream));
}

/// The next bytes of a stream. `None` if it has ended or failed.
async fn read_chunk(stream: &mut RecvStream) -> Option<Bytes> {
    let in_order = true;
    stream.read_chunk(READ_BUFFER_BYTES, in_order).await.ok().flatten().map(|chunk| chunk.bytes)
}

/// Reads the stream type, and leaves the bytes that follow it in `rest`. `None` if the stream ends first.
async fn read_stream_type(stream: &mut RecvStream, rest: &mut Bytes) -> Option<u64> {
    let mut prefix = Vec::new();
    loop {
        prefix.extend_from_slice(&read_chunk(stream).await?);
        if let Some((stream_type, length)) = varint(&prefix) {
            prefix.drain(..length);
            *rest = prefix.into();
            return Some(stream_type);
        }
    }
}

/// Reads the client's control stream: SETTINGS first, then the few frames that concern a server. `bytes` were read
/// with the stream's type. `Ok` means that the stream has ended.
async fn read_control_stream(
    shared: &SharedConnectionState,
    stream: &mut RecvStream,
    mut bytes: Bytes,
) -> Result<(), Code> {
    let mut header = Header::default();
    let mut has_settings = false;
    let mut push_ids = PushIdLimits::default();
    loop {
        let (frame_type, length) = loop {
            if let Some(type_and_length) = header.feed(&mut bytes) {
                break type_and_length;
            }
            let Some(next) = read_chunk(stream).await else { return Ok(()) };
            bytes = next;
        };

        if !shared.flood.count() {
            return Err(Code::ExcessiveLoad);
        }

        // Which frames are allowed is decided before their payload is read.
        match frame_type {
            kind::SETTINGS if !has_settings => has_settings = true,
            _ if !has_settings => return Err(Code::MissingSettings),
            kind::GOAWAY | kind::MAX_PUSH_ID | kind::PRIORITY_UPDATE => {}
            kind::CANCEL_PUSH => return Err(Code::Id), // the proxy never promises a push
            kind::SETTINGS | kind::DATA | kind::HEADERS | kind::PUSH_PROMISE => {
                return Err(Code::FrameUnexpected);
            }
            other if kind::RESERVED_FROM_HTTP2.contains(&other) => return Err(Code::FrameUnexpected),
            _ => {
                // Frames of unknown types are ignored.
                if !skip(stream, &mut bytes, length).await {
                    return Ok(());
                }
                continue;
            }
        }

        let Some(payload) = read_payload(stream, &mut bytes, length).await? else { return Ok(()) };
        match frame_type {
            kind::SETTINGS => shared.max_section_size.set(settings::read(&payload)?.unwrap_or(u64::MAX)),
            kind::PRIORITY_UPDATE => update_priority(shared, &payload)?,
            kind::GOAWAY => push_ids.on_goaway(push_id(&payload)?)?,
            _ => push_ids.on_max_push_id(push_id(&payload)?)?, // MAX_PUSH_ID
        }
    }
}

/// Applies a PRIORITY_UPDATE frame. Its payload is the ID of a request stream, and then the value of a `priority`
/// header (RFC 9218 §7.2).
fn update_priority(shared: &SharedConnectionState, payload: &[u8]) -> Result<(), Code> {
    let (stream_id, id_length) = varint(payload).ok_or(Code::Frame)?;
    // RFC 9000 §2.1: the IDs of a client's bidirectional streams are multiples of 4.
    if !stream_id.is_multiple_of(4) {
        return Err(Code::Id);
    }
    let value = payload.get(id_length..).unwrap_or_default();
    shared.send_queue.update_priority(stream_id, ResponsePriority::parse(value));
    Ok(())
}

/// Reads a frame's payload. `None` if the stream ends first.
async fn read_payload(
    stream: &mut RecvStream,
    bytes: &mut Bytes,
    length: u64,
) -> Result<Option<Vec<u8>>, Code> {
    if length > MAX_CONTROL_FRAME_BYTES {
        return Err(Code::ExcessiveLoad);
    }

    let length = usize::try_from(length).unwrap_or(usize::MAX);
    let mut payload = Vec::new();
    loop {
        let missing = length - payload.len();
        payload.extend_from_slice(&bytes.split_to(bytes.len().min(missing)));
        if payload.len() == length {
            return Ok(Some(payload));
        }
        match read_chunk(stream).await {
            Some(next) => *bytes = next,
            None => return Ok(None),
        }
    }
}

/// Skips a payload. False if the stream ends first.
async fn skip(stream: &mut RecvStream, bytes: &mut Bytes, mut left: u64) -> bool {
    loop {
        let skipped = bytes.len().min(usize::try_from(left).unwrap_or(usize::MAX));
        drop(bytes.split_to(skipped));
        left -= skipped as u64;
        if left == 0 {
            return true;
        }
        match read_chunk(stream).await {
            Some(next) => *bytes = next,
            None => return false,
        }
    }
}

/// Parses the payload of GOAWAY or MAX_PUSH_ID, which is one push ID.
fn push_id(payload: &[u8]) -> Result<u64, Code> {
    match varint(payload) {
        Some((push_id, length)) if length == payload.len() => Ok(push_id),
        _ => Err(Code::Frame),
    }
}

/// The client's limits on push IDs. The proxy never pushes, and keeps these only to detect a protocol violation.
#[derive(Default)]
struct PushIdLimits {
    /// The last MAX_PUSH_ID.
    max_push_id: Option<u64>,
    /// The push ID of the last GOAWAY.
    goaway_id: Option<u64>,
}

impl PushIdLimits {
    /// RFC 9114 §7.2.7: MAX_PUSH_ID must not decrease.
    fn on_max_push_id(&mut self, push: u64) -> Result<(), Code> {
        match self.max_push_id.replace(push) {
            Some(previous) if push < previous => Err(Code::Id),
            _ => Ok(()),
        }
    }

    /// RFC 9114 §5.2: the ID of GOAWAY must not increase.
    fn on_goaway(&mut self, push: u64) -> Result<(), Code> {
        match self.goaway_id.replace(push) {
            Some(previous) if push > previous => Err(Code::Id),
            _ => Ok(()),
        }
    }
}

/// Reads QPACK instructions until the stream ends.
async fn read_instructions(
    stream: &mut RecvStream,
    mut bytes: Bytes,
    mut read: impl FnMut(&[u8]) -> Result<(), qpack::Error>,
) -> Result<(), qpack::Error> {
    loop {
        read(&bytes)?;
        match read_chunk(stream).await {
            Some(next) => bytes = next,
            None => return Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_push_id_is_exactly_one_varint() {
        assert_eq!(push_id(&[5]), Ok(5));
        assert_eq!((push_id(&[]), push_id(&[5, 5])), (Err(Code::Frame), Err(Code::Frame)));
    }

    #[test]
    fn max_push_id_never_decreases_and_goaway_never_increases() {
        let mut push_ids = PushIdLimits::default();
        assert_eq!(
            [5, 5, 7, 6].map(|push| push_ids.on_max_push_id(push)),
            [Ok(()), Ok(()), Ok(()), Err(Code::Id)]
        );
        assert_eq!(
            [7, 7, 0, 1].map(|push| push_ids.on_goaway(push)),
            [Ok(()), Ok(()), Ok(()), Err(Code::Id)]
        );
    }
}
