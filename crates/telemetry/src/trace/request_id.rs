//! The sampling decision in `x-request-id`, in Envoy's encoding: it replaces the version digit of a UUID. Proxies that
//! pass the ID on thereby trace the same requests.

use portcullis_http1::{Known, RequestHead};

/// The header with which a client asks for a trace.
pub(super) const CLIENT_TRACE_ID: &[u8] = b"x-client-trace-id";

/// The position of a UUID's version digit (RFC 9562 §4.2).
const MARK: usize = 14;
/// The mark of a request that was sampled at random.
const SAMPLED: u8 = b'9';
/// The mark of a request whose trace a service has forced.
const FORCED: u8 = b'a';
/// The mark of a request whose trace the client has forced.
const CLIENT_FORCED: u8 = b'b';

/// A request ID that has the form of a UUID.
#[derive(Clone, Copy)]
pub(super) struct TraceableId {
    text: [u8; 36],
    /// The random numbers for the random and for the overall sampling fraction, taken from the ID's first and last
    /// eight digits.
    pub(super) draws: [u64; 2],
}

impl TraceableId {
    /// The request's `x-request-id`. `None` if it has none, or one that does not have the form of a UUID.
    pub(super) fn from_head(head: &RequestHead) -> Option<TraceableId> {
        let text: [u8; 36] = head.fields.known_value(Known::XRequestId)?.try_into().ok()?;
        let random_draw = parse_draw(text.first_chunk::<8>()?)?;
        let overall_draw = parse_draw(text.last_chunk::<8>()?)?;
        Some(TraceableId { text, draws: [random_draw, overall_draw] })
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

/// Reads eight hexadecimal digits as the high half of a random number.
fn parse_draw(digits: &[u8]) -> Option<u64> {
    let number = u32::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?;
    Some(u64::from(number) << 32)
}
