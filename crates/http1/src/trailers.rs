//! Trailers: the fields that follow a chunked body (RFC 9110 §6.5, RFC 9112 §7.1.2).
//!
//! Trailers arrive after a request has been routed and authorized. A recipient that merged them with the headers could be
//! given, say, another Host or Authorization that the proxy has never checked. So such fields are dropped.

use crate::error::HeadError;
use crate::fields::Fields;
use crate::known::{Known, KnownSet};
use crate::limits::HeadLimits;
use crate::lines::{self, Lines};

/// Known fields that may not be trailers (RFC 9110 §6.5.1): framing, routing, authentication, request modifiers,
/// controls and content format, plus the fields that a proxy sets itself.
const FORBIDDEN: KnownSet = KnownSet::of(&[
    Known::Authorization,
    Known::CacheControl,
    Known::Connection,
    Known::ContentEncoding,
    Known::ContentLength,
    Known::ContentType,
    Known::Cookie,
    Known::Expect,
    Known::Forwarded,
    Known::Host,
    Known::Http2Settings,
    Known::KeepAlive,
    Known::Location,
    Known::MaxForwards,
    Known::ProxyAuthorization,
    Known::ProxyConnection,
    Known::SetCookie,
    Known::Te,
    Known::Trailer,
    Known::TransferEncoding,
    Known::Upgrade,
    Known::XForwardedClientCert,
    Known::XForwardedFor,
    Known::XForwardedHost,
    Known::XForwardedPort,
    Known::XForwardedProto,
    Known::XRequestId,
]);

/// More fields that may not be trailers, for the same reasons. They are listed by name because they are not `Known` ones.
const FORBIDDEN_NAMES: [&[u8]; 10] = [
    b"content-range",
    b"if-match",
    b"if-modified-since",
    b"if-none-match",
    b"if-range",
    b"if-unmodified-since",
    b"proxy-authenticate",
    b"range",
    b"vary",
    b"www-authenticate",
];

/// Whether a field of this name may not be a trailer, and is dropped when it is one.
#[must_use]
pub fn is_forbidden_trailer(name: &[u8]) -> bool {
    is_forbidden(name, Known::from_name(name))
}

fn is_forbidden(name: &[u8], known: Option<Known>) -> bool {
    match known {
        Some(known) => FORBIDDEN.contains(known),
        None => FORBIDDEN_NAMES.iter().any(|forbidden| forbidden.eq_ignore_ascii_case(name)),
    }
}

impl Fields {
    /// Removes the lines that may not be trailers (RFC 9110 §6.5.1).
    pub fn remove_forbidden_trailers(&mut self) {
        let text = &self.text;
        self.entries.retain(|entry| !is_forbidden(entry.name.slice(text), entry.known));
        self.known = self.known.without(FORBIDDEN);
    }
}

/// Collects a trailer section as it arrives.
#[derive(Debug, Clone, Default)]
pub(crate) struct TrailerParser {
    lines: Lines,
    /// The bytes received so far. `fields` holds offsets into them, and takes them over once the section is complete.
    text: Vec<u8>,
    fields: Fields,
    /// A line ended with a bare LF.
    has_bare_lf: bool,
}

impl TrailerParser {
    /// Consumes the part of `input` that belongs to the section. Returns its length and whether the section is
    /// complete.
    pub(crate) fn feed(
        &mut self,
        input: &[u8],
        limits: HeadLimits,
        allows_bare_lf: bool,
    ) -> Result<(usize, bool), HeadError> {
        let mut consumed = 0;
        loop {
            // Only one line is copied at a time, because `input` may continue with the next message after the section.
            let rest = input.get(consumed..).unwrap_or_default();
            let remaining = limits.block_bytes().saturating_sub(self.text.len());
            let line_len = memchr::memchr(b'\n', rest).map_or(rest.len(), |lf| lf + 1).min(remaining);
            self.text.extend_from_slice(rest.get(..line_len).unwrap_or_default());
            consumed += line_len;

            let line = match self.lines.next(&self.text, limits.block_bytes()) {
                Err(HeadError::BareLf) if allows_bare_lf => {
                    self.has_bare_lf = true;
                    Some(self.lines.accept_bare_lf(&self.text))
                }
                line => line?,
            };

            match line {
                None => return Ok((consumed, false)),
                Some(line) if line.is_empty() => {
                    self.finish();
                    return Ok((consumed, true));
                }
                Some(line) => {
                    lines::parse_field(&self.text, line, &mut self.fields, limits)?;
                    lines::check_line(line.slice(&self.text))?;
                }
            }
        }
    }

    /// Moves the text into the fields and drops forbidden trailers.
    fn finish(&mut self) {
        self.fields.text = std::mem::take(&mut self.text);
        self.fields.remove_forbidden_trailers();
        if self.has_bare_lf {
            self.fields.rewrite_lines();
        }
    }

    /// Whether a line ended with a bare LF.
    pub(crate) fn has_bare_lf(&self) -> bool {
        self.has_bare_lf
    }

    /// The fields of a complete section.
    pub(crate) fn fields(&self) -> &Fields {
        &self.fields
    }

    /// Clears the section and keeps the buffers.
    pub(crate) fn clear(&mut self) {
        // `finish` moved the text buffer into the fields. Take it back for the next section.
        if self.text.capacity() == 0 {
            self.text = std::mem::take(&mut self.fields.text);
        }
        self.text.clear();
        self.fields.clear();
        self.lines = Lines::default();
        self.has_bare_lf = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A connection in steady state allocates nothing, whether sections are complete or truncated.
    #[test]
    fn memory_is_kept_from_section_to_section() {
        let mut parser = TrailerParser::default();
        let long = "X: 1\r\n".repeat(200) + "\r\n";
        assert_eq!(parser.feed(long.as_bytes(), HeadLimits::default(), false), Ok((long.len(), true)));
        parser.clear();
        assert!(parser.text.capacity() >= long.len());
        assert_eq!(parser.feed(b"X: 1\r\n", HeadLimits::default(), false), Ok((6, false)));
        parser.clear();
        assert!(parser.text.capacity() >= long.len());
    }
}
