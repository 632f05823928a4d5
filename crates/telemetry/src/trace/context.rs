//! Reads and writes the `traceparent` header, which tells the next service which trace and span a request belongs to.
//! Its form is `VERSION-TRACE_ID-SPAN_ID-FLAGS`, all in hexadecimal. The lowest flag says whether the trace is sampled.
//!
//! Source: W3C Trace Context, §3.2.

use std::fmt;

pub(super) const TRACEPARENT: &[u8] = b"traceparent";

/// Identifies a span within a trace. Neither ID is zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SpanContext {
    pub(crate) trace: u128,
    pub(crate) span: u64,
    /// Whether the span is exported.
    pub(crate) sampled: bool,
}

impl SpanContext {
    /// Parses a `traceparent` header. `None` if it is invalid. Fields that later versions append are ignored.
    pub(super) fn read(header: &[u8]) -> Option<SpanContext> {
        let mut fields = std::str::from_utf8(header).ok()?.split('-');
        let version = parse_hex(fields.next()?, 2)?;
        let trace = parse_hex(fields.next()?, 32)?;
        let span = parse_hex(fields.next()?, 16)?;
        let flags = parse_hex(fields.next()?, 2)?;

        // The specification forbids the version `ff`, and IDs that are all zeros.
        if version == 0xff || trace == 0 || span == 0 {
            return None;
        }
        // Only later versions may have further fields.
        if version == 0 && fields.next().is_some() {
            return None;
        }
        Some(SpanContext { trace, span: span.try_into().ok()?, sampled: flags & 1 == 1 })
    }
}

/// Parses a field of exactly `digits` lower-case hexadecimal digits.
fn parse_hex(field: &str, digits: usize) -> Option<u128> {
    if field.len() != digits || !field.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')) {
        return None;
    }
    u128::from_str_radix(field, 16).ok()
}

impl fmt::Display for SpanContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "00-{:032x}-{:016x}-{:02x}", self.trace, self.span, u8::from(self.sampled))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_header_is_parsed_strictly() {
        let (trace, span) = ("000000000000000000000000000000ab", "00000000000000cd");
        let read = |header: String| SpanContext::read(header.as_bytes());
        let known = |sampled| Some(SpanContext { trace: 0xab, span: 0xcd, sampled });
        assert_eq!(read(format!("00-{trace}-{span}-03")), known(true));
        assert_eq!(read(format!("01-{trace}-{span}-02-more")), known(false));
        let valid = format!("00-{trace}-{span}-01");
        for (right, wrong) in [
            ("00-", "ff-"),
            ("ab", "00"),
            ("cd", "00"),
            ("ab", "AB"),
            ("ab", "a"),
            ("-01", "-+1"),
            ("-01", "-01-x"),
        ] {
            assert_eq!(read(valid.replace(right, wrong)), None, "{wrong} for {right}");
        }
    }

    proptest! {
        #[test]
        fn formatting_and_parsing_round_trip(trace in 1..=u128::MAX, span in 1..=u64::MAX, sampled: bool) {
            let context = SpanContext { trace, span, sampled };
            prop_assert_eq!(SpanContext::read(context.to_string().as_bytes()), Some(context));
        }
    }
}
