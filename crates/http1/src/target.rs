//! Request targets: the four forms of RFC 9112 §3.2.

use crate::authority::Authority;
use crate::error::HeadError;
use crate::fields::{Fields, Span};
use crate::method::Method;
use crate::syntax;

/// The form a request target had.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum TargetForm {
    /// `/path?query` (RFC 9112 §3.2.1); HTTP/2 and 3 requests count as this.
    #[default]
    Origin,
    /// `http://host/path?query` (§3.2.2).
    Absolute,
    /// `host:port`, which only CONNECT uses (§3.2.3).
    Authority,
    /// `*`, which only OPTIONS uses (§3.2.4).
    Asterisk,
}

/// A supported URI scheme.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Scheme {
    /// http
    Http,
    /// https
    Https,
}

impl Scheme {
    /// The scheme of this name in any case (RFC 3986 §3.1).
    #[must_use]
    pub fn from_bytes(name: &[u8]) -> Option<Self> {
        if name.eq_ignore_ascii_case(b"http") {
            Some(Self::Http)
        } else if name.eq_ignore_ascii_case(b"https") {
            Some(Self::Https)
        } else {
            None
        }
    }
}

/// The spans of a target's parts. An empty path in an absolute target means `/`.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Target {
    pub(crate) form: TargetForm,
    pub(crate) scheme: Option<Scheme>,
    pub(crate) authority: Span,
    pub(crate) path: Span,
    pub(crate) query: Option<Span>,
    /// The path or query still needs [`Target::encode_non_ascii`].
    pub(crate) has_non_ascii: bool,
}

/// Appends `bytes` to `out`, with those for which `is_encoded` is true percent-encoded (RFC 3986 §2.1).
pub fn percent_encode(out: &mut Vec<u8>, bytes: &[u8], is_encoded: impl Fn(u8) -> bool) {
    let digit = |value: u8| if value < 10 { b'0' + value } else { b'A' + value - 10 };
    for &byte in bytes {
        if is_encoded(byte) {
            out.extend_from_slice(&[b'%', digit(byte >> 4), digit(byte & 15)]);
        } else {
            out.push(byte);
        }
    }
}

impl Target {
    /// Reads the target at `span` of `text`.
    pub(crate) fn parse(method: Method, text: &[u8], span: Span) -> Result<Self, HeadError> {
        let bytes = span.slice(text);

        // Of all bytes that are invalid in a target, only non-ASCII ones are tolerated. They are percent-encoded later. So
        // if the target fails the check, we check the ASCII parts again, and if those pass, non-ASCII bytes were the cause.
        let has_non_ascii = !syntax::is_target(bytes);
        if has_non_ascii {
            let mut ascii_runs = bytes.split(|byte| !byte.is_ascii());
            if !ascii_runs.all(syntax::is_target) {
                return Err(HeadError::TargetCharacter);
            }
        }

        let target = Self::parse_form(method, bytes, span)?;
        Ok(Self { has_non_ascii, ..target })
    }

    /// Percent-encodes the non-ASCII bytes of the path and query, as browsers do. Other clients send those bytes raw, and
    /// many backends reject that. Call this once `fields` holds the head's text.
    #[inline]
    pub(crate) fn encode_non_ascii(&mut self, fields: &mut Fields) {
        if std::mem::take(&mut self.has_non_ascii) {
            self.path = append_encoded(fields, self.path);
            self.query = self.query.map(|query| append_encoded(fields, query));
        }
    }

    /// Parses the target in the form that the method and the first byte imply. `span` is where `bytes` is in the head.
    #[inline]
    fn parse_form(method: Method, bytes: &[u8], span: Span) -> Result<Self, HeadError> {
        match (bytes, method) {
            (_, Method::Connect) => Self::authority_form(bytes, span),
            ([b'/', ..], _) => Ok(Self::origin_form(bytes, span)),
            (b"*", Method::Options) => Ok(Self { form: TargetForm::Asterisk, path: span, ..Self::default() }),
            _ => Self::absolute_form(bytes, span),
        }
    }

    /// Parses `/path?query`.
    fn origin_form(bytes: &[u8], span: Span) -> Self {
        let start = span.start as usize;
        let end = span.end as usize;
        match memchr::memchr(b'?', bytes) {
            None => Self { path: span, ..Self::default() },
            Some(question_mark) => Self {
                path: Span::new(start, start + question_mark),
                query: Some(Span::new(start + question_mark + 1, end)),
                ..Self::default()
            },
        }
    }

    /// Parses `host:port`. Both parts are required (RFC 9112 §3.2.3).
    fn authority_form(bytes: &[u8], span: Span) -> Result<Self, HeadError> {
        match Authority::parse(bytes)? {
            Authority { host: [_, ..], port: Some(_) } => {
                Ok(Self { form: TargetForm::Authority, authority: span, ..Self::default() })
            }
            _ => Err(HeadError::Target),
        }
    }

    /// Parses `scheme://authority/path?query`. The host is required, and the path and query are optional.
    fn absolute_form(bytes: &[u8], span: Span) -> Result<Self, HeadError> {
        let colon = memchr::memmem::find(bytes, b"://").ok_or(HeadError::Target)?;
        let scheme = Scheme::from_bytes(bytes.get(..colon).unwrap_or_default()).ok_or(HeadError::Scheme)?;

        let authority_start = colon + "://".len();
        let rest = bytes.get(authority_start..).unwrap_or_default();
        let authority_len = memchr::memchr2(b'/', b'?', rest).unwrap_or(rest.len());
        let (authority, path_and_query) = rest.split_at_checked(authority_len).unwrap_or_default();
        if Authority::parse(authority)?.host.is_empty() {
            return Err(HeadError::Host);
        }

        // `authority_start` is an offset in the target, but spans need offsets in the head.
        let authority_in_head = span.start as usize + authority_start;
        let path_in_head = authority_in_head + authority_len;
        let origin = Self::origin_form(path_and_query, Span::new(path_in_head, span.end as usize));
        Ok(Self {
            form: TargetForm::Absolute,
            scheme: Some(scheme),
            authority: Span::new(authority_in_head, path_in_head),
            ..origin
        })
    }
}

/// Appends a copy of `part` to the head's text, with its non-ASCII bytes percent-encoded. Returns the copy's span.
#[cold]
fn append_encoded(fields: &mut Fields, part: Span) -> Span {
    let mut encoded = Vec::new();
    percent_encode(&mut encoded, part.slice(&fields.text), |byte| !byte.is_ascii());
    fields.append(&encoded)
}
