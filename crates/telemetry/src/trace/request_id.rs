//! Carries the decision to trace a request in its `x-request-id`, so that all proxies that pass the ID on trace the
//! same requests. The encoding is Envoy's: the version digit of the UUID is replaced with a *mark*, which says why the
//! request is traced.

use portcullis_http1::{Known, RequestHead};

/// The header with which a client asks for a trace.
pub(super) const CLIENT_TRACE_ID: &[u8] = b"x-client-trace-id";

/// The position of the mark, which is that of a UUID's version digit (RFC 9562 §4.2).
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
    /// Two numbers to compare with the sampling fractions. They come from the ID, so that every proxy decides alike.
    /// The first is for the fraction of requests that are picked at random, and is taken from the ID's first eight
    /// digits. The second is for the overall fraction, which limits all tracing, and is taken from the last eight.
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

/// Reads eight hexadecimal digits as the high half of a `u64`, because a sampling fraction looks at the high bits of
/// the number that it is given.
fn parse_draw(digits: &[u8]) -> Option<u64> {
    let number = u32::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?;
    Some(u64::from(number) << 32)
}
