//! Converts HTTP/3 field sections to and from message heads, with the validation that all HTTP versions share.
//!
//! A *field section* is the block of headers or trailers in a HEADERS frame, encoded with QPACK (RFC 9204). No dynamic
//! table is used or allowed: it would be memory that clients control, and one more thing to flood.

use portcullis_http1::{
    Fields, HeadError, HeadLimits, KnownSet, PseudoFields, RequestHead, Version, check_multiplexed_field,
};

use super::frame::Code;
use super::qpack::{self, Section, write_field};
use crate::connection::rejection::Rejection;
use crate::exchange::websocket::{self, WEBSOCKET};
use crate::http2::forwarded;
use crate::limits::Limits;

/// Why a section was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SectionError {
    /// The request gets an error response.
    Rejected(Rejection),
    /// The connection is closed.
    Connection(Code),
}

impl From<HeadError> for SectionError {
    fn from(error: HeadError) -> SectionError {
        SectionError::Rejected(error.into())
    }
}

/// The largest section that is decoded, in bytes. It is twice the head limit, because QPACK counts 32 more bytes for each
/// field. The exact head limit is checked after decoding, and a section that exceeds it gets a regular 431.
pub(super) fn max_decoded_bytes(limits: &Limits) -> usize {
    limits.head_bytes.0.saturating_mul(2)
}

fn decode(section: &[u8], limits: &Limits) -> Result<Section, SectionError> {
    Section::decode(section, max_decoded_bytes(limits)).map_err(|error| match error {
        qpack::Error::TooLarge => HeadError::BlockTooLarge.into(),
        qpack::Error::Malformed => SectionError::Connection(Code::QpackDecompression),
    })
}

/// Reads a section into a request head, which [`finish`] still has to validate.
pub(super) fn read(head: &mut RequestHead, section: &[u8], limits: &Limits) -> Result<(), SectionError> {
    let fields = decode(section, limits)?;
    match pseudo_fields(&fields)? {
        (pseudo, None) => head.start_multiplexed(Version::Http3, pseudo)?,
        (pseudo, Some(protocol)) if protocol == WEBSOCKET.as_bytes() => {
            head.start_extended_connect(Version::Http3, pseudo, protocol)?;
        }
        (_, Some(_)) => return Err(SectionError::Rejected(Rejection::UNKNOWN_PROTOCOL)),
    }

    // A pseudo-header after a regular field is added like any field, and `finish` then rejects its name.
    for (name, value) in fields.iter().skip_while(|(name, _)| is_pseudo(name)) {
        head.fields.push(name, value);
    }
    Ok(())
}

/// Validates a head that `read` has filled. This is a separate step, because it needs to know whether a body follows.
/// `nonce` supplies the `Sec-WebSocket-Key` that an HTTP/1 endpoint requires.
pub(super) fn finish(
    head: &mut RequestHead,
    has_no_body: bool,
    limits: &Limits,
    nonce: impl FnOnce() -> [u8; 16],
) -> Result<(), SectionError> {
    let limits = HeadLimits { block: limits.head_bytes.0, fields: limits.head_fields };
    head.finish_multiplexed(limits, has_no_body)?;
    if head.upgrade().is_some() {
        websocket::add_key(head, nonce());
    }
    Ok(())
}

fn is_pseudo(name: &[u8]) -> bool {
    name.first() == Some(&b':')
}

/// Reads the pseudo-headers, and separately the `:protocol` of an extended CONNECT (RFC 9220 §3).
///
/// They must come first, appear once, be defined for requests and not be empty (RFC 9114 §4.3).
fn pseudo_fields(fields: &Section) -> Result<(PseudoFields<'_>, Option<&[u8]>), HeadError> {
    let (mut method, mut scheme, mut authority, mut path, mut protocol) = (None, None, None, None, None);
    for (name, value) in fields.iter().take_while(|(name, _)| is_pseudo(name)) {
        let slot = match name {
            b":method" => &mut method,
            b":scheme" => &mut scheme,
            b":authority" => &mut authority,
            b":path" => &mut path,
            b":protocol" => &mut protocol,
            _ => return Err(HeadError::PseudoField),
        };
        let is_repeated = slot.replace(value).is_some();
        if is_repeated || value.is_empty() {
            return Err(HeadError::PseudoField);
        }
    }

    let method = method.ok_or(HeadError::PseudoField)?;
    if protocol.is_some() && method != b"CONNECT" {
        return Err(HeadError::PseudoField);
    }
    Ok((PseudoFields { method, scheme, authority, path }, protocol))
}

/// Reads trailers, dropping those that must not be forwarded (RFC 9110 §6.5.1).
pub(super) fn read_trailers(section: &[u8], limits: &Limits) -> Result<Fields, SectionError> {
    let decoded = decode(section, limits)?;
    if decoded.len() > limits.head_fields {
        return Err(HeadError::TooManyFields.into());
    }

    let mut trailers = Fields::new();
    for (name, value) in decoded.iter() {
        check_multiplexed_field(name, value)?;
        trailers.push(name, value);
    }
    trailers.remove_forbidden_trailers();
    Ok(trailers)
}

/// The size of a section as clients count it, with 32 extra bytes per field (RFC 9114 §4.2.2).
pub(super) fn size(status: Option<u16>, fields: &Fields) -> u64 {
    let field_size = |name_len: usize, value_len: usize| (name_len + value_len + qpack::OVERHEAD) as u64;
    let status_size = if status.is_some() { field_size(":status".len(), "200".len()) } else { 0 };
    let fields_size: u64 = fields.iter().map(|(name, value, _)| field_size(name.len(), value.len())).sum();
    status_size + fields_size
}

/// Encodes a status and fields, without the connection-specific ones that HTTP/3 forbids (RFC 9114 §4.2).
pub(super) fn write(status: Option<u16>, fields: &Fields) -> Vec<u8> {
    let mut section = qpack::PREFIX.to_vec();
    if let Some(status) = status {
        write_field(&mut section, b":status", status.to_string().as_bytes());
    }
    let also_dropped = KnownSet::of(&[]);
    for (name, value, _) in forwarded(fields, also_dropped) {
        // HTTP/3 requires lowercase names, but a response from an HTTP/1 endpoint may have others.
        if name.iter().any(u8::is_ascii_uppercase) {
            write_field(&mut section, &name.to_ascii_lowercase(), value);
        } else {
            write_field(&mut section, name, value);
        }
    }
    section
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn section(fields: &[(&str, &str)]) -> Vec<u8> {
        let mut section = qpack::PREFIX.to_vec();
        fields.iter().for_each(|(name, value)| write_field(&mut section, name.as_bytes(), value.as_bytes()));
        section
    }

    const GET: [(&str, &str); 4] =
        [(":method", "GET"), (":scheme", "https"), (":authority", "a.test"), (":path", "/p?q")];

    const CONNECT: (&str, &str) = (":method", "CONNECT");

    fn parse(fields: &[(&str, &str)]) -> Result<RequestHead, SectionError> {
        let mut head = RequestHead::new();
        read(&mut head, &section(fields), &Limits::default())?;
        finish(&mut head, !fields.contains(&CONNECT), &Limits::default(), || [0; 16]).map(|()| head)
    }

    #[test]
    fn a_section_becomes_a_head() {
        let head =
            parse(&[&GET[..], &[("accept", "*/*"), ("cookie", "a=1"), ("cookie", "b=2")]].concat()).unwrap();
        assert_eq!(head.version(), Version::Http3);
        assert_eq!(
            (head.method_name(), head.path(), head.query()),
            (&b"GET"[..], &b"/p"[..], Some(&b"q"[..]))
        );
        assert_eq!(head.fields.get(b"cookie"), Some(&b"a=1; b=2"[..]));
        assert_eq!(head.host(), Some(&b"a.test"[..]));
    }

    /// RFC 9114 §4.2, §4.3: malformed sections are rejected, so nothing can be smuggled into an HTTP/1 request.
    #[test]
    fn malformed_sections_are_rejected() {
        let with = |more: &[(&'static str, &'static str)]| [&GET[..], more].concat();
        let bad = SectionError::Rejected(Rejection::MALFORMED);
        let without = |name: &str| GET.into_iter().filter(|(this, _)| *this != name).collect::<Vec<_>>();
        let replaced = |name: &str, value: &'static str| {
            GET.into_iter()
                .map(|(this, old)| (this, if this == name { value } else { old }))
                .collect::<Vec<_>>()
        };
        for fields in [
            with(&[(":path", "/other")]),
            with(&[("a", "b"), (":path", "/")]),
            with(&[(":status", "200")]),
            with(&[(":protocol", "websocket")]),
            with(&[("Upper", "x")]),
            with(&[("a", "b\r\nx-evil: 1")]),
            with(&[("a\r\nx-evil", "1")]),
            with(&[("a", "b\0")]),
            with(&[("a:b", "c")]),
            with(&[("", "c")]),
            with(&[("a", " padded")]),
            with(&[("connection", "close")]),
            with(&[("transfer-encoding", "chunked")]),
            with(&[("te", "gzip")]),
            with(&[("host", "b.test")]),
            with(&[("host", "a.test"), ("host", "a.test")]),
            with(&[("content-length", "1"), ("content-length", "1")]),
            with(&[("content-length", "x")]),
            without(":method"),
            without(":scheme"),
            without(":authority"),
            without(":path"),
            replaced(":path", ""),
            replaced(":path", "/a b HTTP/1.1\r\nx: y"),
            replaced(":path", "a"),
            replaced(":method", "GET / HTTP/1.1\r\nx:"),
            replaced(":authority", ""),
            replaced(":authority", "a.test/b"),
            replaced(":scheme", "ftp"),
            Vec::new(),
        ] {
            assert_eq!(parse(&fields).err(), Some(bad), "{fields:?}");
        }
    }

    /// RFC 9220 §3: an extended CONNECT has a scheme and a path, and an HTTP/1.1 backend sees it as an upgrade.
    #[test]
    fn a_connect_with_a_protocol_asks_for_an_upgrade() {
        let extended_connect = |protocol| [&[CONNECT, (":protocol", protocol)], &GET[1..]].concat();
        let head = parse(&extended_connect("websocket")).unwrap();
        assert_eq!((head.method_name(), head.upgrade()), (&b"GET"[..], Some(&b"websocket"[..])));
        assert_eq!(head.fields.get(b"sec-websocket-key"), Some(&b"AAAAAAAAAAAAAAAAAAAAAA=="[..]));
        assert_eq!(
            parse(&extended_connect("other")).err(),
            Some(SectionError::Rejected(Rejection::UNKNOWN_PROTOCOL))
        );
        let bad = Some(SectionError::Rejected(Rejection::MALFORMED));
        for omitted in 2..5 {
            let mut fields = extended_connect("websocket");
            fields.remove(omitted);
            assert_eq!(parse(&fields).err(), bad, "{fields:?}");
        }
        assert_eq!(
            parse(&[extended_connect("websocket"), vec![("content-length", "0")]].concat()).err(),
            bad
        );
    }

    #[test]
    fn a_response_carries_no_connection_specific_header() {
        let mut fields = Fields::new();
        for name in ["connection", "keep-alive", "transfer-encoding", "upgrade", "proxy-connection"] {
            fields.push(name.as_bytes(), b"x");
        }
        fields.push(b"X-Kept", b"y");
        assert_eq!(write(None, &fields), b"\0\0\x26x-kept\x01y");
    }

    #[test]
    fn large_heads_get_431() {
        let long = "x".repeat(Limits::default().head_bytes.0 * 3);
        let found = parse(&[&GET[..], &[("a", &long)]].concat()).err();
        assert_eq!(found, Some(SectionError::Rejected(Rejection::TOO_LARGE)));
        let many: Vec<_> = GET.into_iter().chain(std::iter::repeat_n(("a", "b"), 1000)).collect();
        assert_eq!(parse(&many).err(), Some(SectionError::Rejected(Rejection::TOO_LARGE)));
    }

    #[test]
    fn a_dynamic_table_reference_closes_the_connection() {
        let mut head = RequestHead::new();
        let found = read(&mut head, &[0, 0, 0x80], &Limits::default());
        assert_eq!(found, Err(SectionError::Connection(Code::QpackDecompression)));
    }

    #[test]
    fn trailers_are_validated_and_forbidden_ones_are_dropped() {
        let limits = Limits::default();
        let trailers = read_trailers(&section(&[("grpc-status", "0"), ("host", "b")]), &limits).unwrap();
        let kept: Vec<_> = trailers.iter().map(|(name, value, _)| (name, value)).collect();
        assert_eq!(kept, [(&b"grpc-status"[..], &b"0"[..])]);
        for bad in [(":path", "/"), ("a", "b\r\nc: d"), ("A", "b")] {
            let found = read_trailers(&section(&[bad]), &limits).err();
            assert_eq!(found, Some(SectionError::Rejected(Rejection::MALFORMED)), "{bad:?}");
        }
    }

    proptest! {
        /// No input panics, and whatever is accepted is safe for HTTP/1: it cannot inject a line.
        #[test]
        fn any_section_is_rejected_or_safe_for_a_backend(
            fields in prop::collection::vec(("[ -~\r\n\0]{0,9}|:path|:method|host", "[ -~\r\n\0]{0,12}"), 0..4),
            bytes: Vec<u8>,
        ) {
            let mut head = RequestHead::new();
            let _ = read(&mut head, &bytes, &Limits::default());
            let fields: Vec<_> = fields.iter().map(|(name, value)| (&**name, &**value)).collect();
            if let Ok(head) = parse(&[&GET[..], &fields].concat()) {
                for (name, value, _) in head.fields.iter() {
                    prop_assert!(!name.iter().chain(value).any(|byte| matches!(byte, b'\r' | b'\n' | 0)));
                    prop_assert!(!name.is_empty() && !name.contains(&b':') && !name.contains(&b' '));
                }
                prop_assert_eq!(head.path(), b"/p");
            }
        }
    }
}
