//! The priority that a client gives a response (RFC 9218). HTTP/2 and HTTP/3 share it.

/// The name of the request header.
pub const PRIORITY_HEADER: &[u8] = b"priority";

/// Urgencies run from 0, which is sent first, to 7 (RFC 9218 §4.1).
const DEFAULT_URGENCY: u8 = 3;
const LEAST_URGENT: u8 = 7;

/// A response keeps its priority for this many bytes, and is then the least urgent. A browser gives a download the
/// same priority as a page. Without this limit, a large download would hold up the pages that are opened meanwhile.
const PRIORITIZED_BYTES: u64 = 2 << 20;

/// How many values of [`Precedence`] each urgency has. The incremental responses of an urgency all share its lowest value,
/// and so take turns. Each other response gets a value of its own above that, the earliest request the highest.
const PRECEDENCES_PER_URGENCY: i32 = 1 << 27;

/// What a client has asked for with a `priority` header or a PRIORITY_UPDATE frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResponsePriority {
    urgency: u8,
    /// Parts of the response are useful, so it takes turns with others of its urgency.
    is_incremental: bool,
}

/// When a response is sent: higher values first, and equal ones in turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Precedence(pub i32);

impl Precedence {
    /// The precedence of a response whose client has given it no priority. Such responses take turns, because they may
    /// be for different users of a proxy in front (RFC 9218 §13.1).
    pub const DEFAULT: Precedence = Precedence(0);

    /// The precedence of a response with this priority. `stream_number` counts the connection's requests. `sent_bytes` is
    /// how much of the response has been sent.
    #[must_use]
    pub fn new(priority: Option<ResponsePriority>, stream_number: u64, sent_bytes: u64) -> Precedence {
        let Some(mut priority) = priority else { return Precedence::DEFAULT };
        if sent_bytes >= PRIORITIZED_BYTES {
            priority = ResponsePriority { urgency: LEAST_URGENT, is_incremental: true };
        }

        let urgency_base =
            (i32::from(DEFAULT_URGENCY) - i32::from(priority.urgency)) * PRECEDENCES_PER_URGENCY;
        if priority.is_incremental {
            return Precedence(urgency_base);
        }
        // RFC 9218 §10: responses that are not incremental are sent one after the other, in the order of their requests.
        let earlier_streams = i32::try_from(stream_number).unwrap_or(i32::MAX);
        Precedence(urgency_base + (PRECEDENCES_PER_URGENCY - 1 - earlier_streams).max(1))
    }
}

impl ResponsePriority {
    /// Reads a value such as `u=1, i`. Members that are unknown or invalid are ignored (RFC 9218 §4).
    #[must_use]
    pub fn parse(value: &[u8]) -> ResponsePriority {
        let mut priority = ResponsePriority { urgency: DEFAULT_URGENCY, is_incremental: false };
        for member in value.split(|byte| *byte == b',') {
            let without_parameters = member.split(|byte| *byte == b';').next().unwrap_or_default();
            match without_parameters.trim_ascii() {
                [b'u', b'=', digit @ b'0'..=b'7'] => priority.urgency = digit - b'0',
                b"i" | b"i=?1" => priority.is_incremental = true,
                b"i=?0" => priority.is_incremental = false,
                _ => {}
            }
        }
        priority
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_and_invalid_members_leave_the_defaults() {
        for (value, urgency, is_incremental) in [
            ("", 3, false),
            ("u=0, i", 0, true),
            ("i,u=7", 7, true),
            ("u=5;x=1, i=?1;y", 5, true),
            ("i, i=?0, u=1, u=2", 2, false),
            ("u=8, i=1", 3, false),
            ("u=-1, U=1, u=, u=11, other=2", 3, false),
        ] {
            let expected = ResponsePriority { urgency, is_incremental };
            assert_eq!(ResponsePriority::parse(value.as_bytes()), expected, "{value}");
        }
    }

    fn precedence(value: &str, stream_number: u64, sent_bytes: u64) -> Precedence {
        Precedence::new(Some(ResponsePriority::parse(value.as_bytes())), stream_number, sent_bytes)
    }

    #[test]
    fn responses_are_ordered_by_urgency_and_then_by_request_unless_they_are_incremental() {
        let first_to_last = [
            precedence("u=0", 0, 0),
            precedence("u=0", 1, 0),
            precedence("u=0", u64::MAX, 0),
            precedence("u=0, i", 0, 0),
            precedence("u=1", 0, PRIORITIZED_BYTES - 1),
            precedence("", 0, 0),
            Precedence::DEFAULT,
            precedence("u=4", 0, 0),
            precedence("u=7, i", 0, 0),
        ];
        assert!(first_to_last.is_sorted_by(|earlier, later| earlier > later), "{first_to_last:?}");
        assert_eq!(precedence("i", 9, 0), Precedence::DEFAULT);
    }

    #[test]
    fn only_a_response_with_a_priority_loses_it_by_its_size() {
        assert_eq!(precedence("u=0", 0, PRIORITIZED_BYTES), precedence("u=7, i", 5, 0));
        assert_eq!(Precedence::new(None, 0, PRIORITIZED_BYTES), Precedence::DEFAULT);
    }
}
