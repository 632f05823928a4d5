//! The frames that carry a header block (RFC 9113 §4.1, §6.2, §6.10).

/// The largest frame payload, in bytes. The proxy does not raise `SETTINGS_MAX_FRAME_SIZE`.
pub(super) const MAX_PAYLOAD: usize = 16_384;
/// A frame's header, and the priority fields of HEADERS, in bytes.
const HEADER_SIZE: usize = 9;
const PRIORITY_SIZE: usize = 5;

/// Frame types.
const HEADERS: u8 = 0x1;
const CONTINUATION: u8 = 0x9;

/// Flags.
const END_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;

/// A frame whose header has arrived.
#[derive(Clone, Copy)]
pub(super) struct Frame<'a> {
    kind: u8,
    flags: u8,
    stream: [u8; 4],
    length: usize,
    /// `None` until all of it has arrived.
    payload: Option<&'a [u8]>,
}

impl<'a> Frame<'a> {
    pub(super) fn parse(bytes: &'a [u8]) -> Option<Frame<'a>> {
        let (&[high, middle, low, kind, flags, a, b, c, d], rest) =
            bytes.split_first_chunk::<HEADER_SIZE>()?;
        let length = usize::from(high) << 16 | usize::from(middle) << 8 | usize::from(low);
        Some(Frame { kind, flags, stream: [a & 0x7f, b, c, d], length, payload: rest.get(..length) })
    }

    /// Its size with the header, in bytes.
    pub(super) fn size(&self) -> usize {
        HEADER_SIZE + self.length
    }

    pub(super) fn starts_block(&self) -> bool {
        self.kind == HEADERS
    }

    /// The header block of a HEADERS frame, if it is complete and valid, and has no CONTINUATION.
    pub(super) fn whole_block(&self) -> Option<&'a [u8]> {
        let (_, fragment) = self.priority_and_fragment()?;
        (self.flags & END_HEADERS != 0 && self.length <= MAX_PAYLOAD).then_some(fragment)
    }

    /// The payload of a HEADERS frame, without padding.
    fn priority_and_fragment(&self) -> Option<(&'a [u8], &'a [u8])> {
        let mut payload = self.payload?;
        if self.flags & PADDED != 0 {
            let (padding, rest) = payload.split_first()?;
            payload = rest.get(..rest.len().checked_sub(usize::from(*padding))?)?;
        }
        payload.split_at_checked(if self.flags & PRIORITY == 0 { 0 } else { PRIORITY_SIZE })
    }
}

/// Why input does not start with a header block.
pub(super) enum BlockError {
    /// More input is needed.
    Incomplete,
    /// Its frames are too large, too many, wrongly padded, or interrupted by another frame.
    Invalid,
}

/// A HEADERS frame with its CONTINUATION frames.
pub(super) struct HeaderBlock<'a> {
    first: Frame<'a>,
    priority: &'a [u8],
    /// The HPACK-encoded fields.
    pub(super) fields: Vec<u8>,
    /// The size of all its frames, in bytes.
    pub(super) size: usize,
}

impl<'a> HeaderBlock<'a> {
    pub(super) fn parse(input: &'a [u8], max_frames: usize) -> Result<HeaderBlock<'a>, BlockError> {
        let first = Frame::parse(input).ok_or(BlockError::Incomplete)?;
        let (mut size, mut payloads) = (0, Vec::new());
        loop {
            let frame = input.get(size..).and_then(Frame::parse).ok_or(BlockError::Incomplete)?;
            let belongs = size == 0 || (frame.kind == CONTINUATION && frame.stream == first.stream);
            if !belongs || frame.length > MAX_PAYLOAD || payloads.len() == max_frames {
                return Err(BlockError::Invalid);
            }
            payloads.push(frame.payload.ok_or(BlockError::Incomplete)?);
            size += frame.size();
            if frame.flags & END_HEADERS != 0 {
                break;
            }
        }
        let (priority, fragment) = first.priority_and_fragment().ok_or(BlockError::Invalid)?;
        let fields = [fragment, &payloads.get(1..).unwrap_or_default().concat()].concat();
        Ok(HeaderBlock { first, priority, fields, size })
    }

    /// The frames of the same header block with other fields.
    pub(super) fn frames_with(&self, fields: &[u8]) -> Vec<u8> {
        let payloads = [self.priority, fields].concat();
        let (mut rest, mut frames) = (payloads.as_slice(), Vec::new());
        let (mut kind, mut flags) = (HEADERS, self.first.flags & !(PADDED | END_HEADERS));
        loop {
            let (payload, remainder) = rest.split_at(rest.len().min(MAX_PAYLOAD));
            let [.., high, middle, low] = payload.len().to_be_bytes();
            let end = if remainder.is_empty() { END_HEADERS } else { 0 };
            frames.extend_from_slice(&[high, middle, low, kind, flags | end]);
            frames.extend_from_slice(&self.first.stream);
            frames.extend_from_slice(payload);
            if remainder.is_empty() {
                return frames;
            }
            (rest, kind, flags) = (remainder, CONTINUATION, 0);
        }
    }
}
