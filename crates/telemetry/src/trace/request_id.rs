//! The sampling decision in `x-request-id`, in Envoy's encoding: it replaces the version digit of a UUID. Proxies that
//! pass the ID on thereby trace the same requests.

use portcullis_http1::{Known, RequestHead};

/// The header with which a client asks for a trace.
pub(super) const CLIENT_TRACE_ID: &[u8] = b"x-client-trace-id";

/// The position of a UUID's version digit (RFC 9562 §4.2).
const MARK: usize = 14;
/// The marks: sampled at random, forced by a service, and forced by the client.
const SAMPLED: u8 = b'9';
const FORCED: u8 = b'a';
const CLIENT_FORCED: u8 = b'b';

/// A request ID that has the form of a UUID.
#[derive(Clone, Copy)]
pub(super) struct TraceableId {
    text: [u8; 36],
    /// The random numbers for the random and the overall sampling fraction, from its first and last eight digits.
    pub(super) draws: [u64; 2],
}

impl TraceableId {
    pub(super) fn of(head: &RequestHead) -> Option<TraceableId> {
        let text: [u8; 36] = head.fields.known_value(Known::XRequestId)?.try_into().ok()?;
        let draw = |digits: &[u8; 8]| {
            let number = u32::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?;
            Some(u64::from(number) << 32)
        };
        Some(TraceableId { text, draws: [draw(text.first_chunk()?)?, draw(text.last_chunk()?)?] })
    }

    /// Whether an earlier proxy has marked the request as traced.
    pub(super) fn is_marked(&self) -> bool {
        matches!(self.text[MARK], SAMPLED | FORCED | CLIENT_FORCED)
    }

    /// Writes the ID into the head, with a mark if the request is sampled. An earlier proxy's mark is kept.
    pub(super) fn write(mut self, is_sampled: bool, head: &mut RequestHead) {
        if is_sampled && !self.is_marked() {
            self.text[MARK] =
                if head.fields.get(CLIENT_TRACE_ID).is_some() { CLIENT_FORCED } else { SAMPLED };
        }
        head.fields.set(Known::XRequestId.name().as_bytes(), &self.text);
    }
}
