//! Decides a message's *framing*: how the end of its body is marked (RFC 9112 §6.3).

use crate::error::HeadError;
use crate::fields::Fields;
use crate::head::Version;
use crate::known::Known;
use crate::method::Method;
use crate::syntax;

/// Where a message's body ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Framing {
    /// There is no body.
    #[default]
    None,
    /// After this many bytes.
    Length(u64),
    /// At the last chunk; for HTTP/2 and 3: at the end of the stream, the length being unknown.
    Chunked,
    /// At the end of the connection (responses only).
    UntilClose,
    /// Never: what follows is not HTTP (101, and 2xx to CONNECT).
    Tunnel,
}

impl Framing {
    /// The framing of this response towards an HTTP/1 client. A body of unknown length is chunked for HTTP/1.1, and
    /// close-delimited for HTTP/1.0, which has no chunked coding (RFC 9112 §6.1).
    #[must_use]
    pub fn for_client(self, version: Version) -> Self {
        match (self, version) {
            (Self::Chunked, Version::Http10) => Self::UntilClose,
            (Self::UntilClose, version) if version != Version::Http10 => Self::Chunked,
            (framing, _) => framing,
        }
    }
}

/// A message's declared length, and whether it is chunked.
struct DeclaredFraming {
    length: Option<u64>,
    chunked: bool,
}

/// Reads Content-Length and Transfer-Encoding. It is an error, in requests and in responses, to have both fields, to repeat
/// one, or to have any value other than a number or `chunked`. If we guessed what such a message means, some peer could
/// disagree with us about where it ends, and that allows request smuggling (RFC 9112 §11.2).
fn declared(fields: &Fields, version: Version) -> Result<DeclaredFraming, HeadError> {
    let has_length = fields.has(Known::ContentLength);
    if fields.has(Known::TransferEncoding) {
        if version == Version::Http10 {
            return Err(HeadError::TransferEncodingInHttp10);
        }
        if has_length {
            return Err(HeadError::ConflictingFraming);
        }

        let mut codings = fields.known_values(Known::TransferEncoding);
        return match (codings.next(), codings.next()) {
            (Some(coding), None) if coding.eq_ignore_ascii_case(b"chunked") => {
                Ok(DeclaredFraming { length: None, chunked: true })
            }
            _ => Err(HeadError::TransferEncoding),
        };
    }
    Ok(DeclaredFraming { length: fields.content_length()?, chunked: false })
}

impl Fields {
    /// The value of Content-Length, if there is one.
    ///
    /// # Errors
    /// If it is repeated, or not a number.
    pub fn content_length(&self) -> Result<Option<u64>, HeadError> {
        if !self.has(Known::ContentLength) {
            return Ok(None);
        }
        let mut values = self.known_values(Known::ContentLength);
        match (values.next(), values.next()) {
            (Some(value), None) => syntax::parse_decimal(value).map(Some).ok_or(HeadError::ContentLength),
            _ => Err(HeadError::RepeatedContentLength),
        }
    }
}

/// An HTTP/1 request's framing (RFC 9112 §6.3, rules 3 to 7).
pub(crate) fn request(fields: &Fields, version: Version) -> Result<Framing, HeadError> {
    let DeclaredFraming { length, chunked } = declared(fields, version)?;
    if chunked {
        return Ok(Framing::Chunked);
    }
    Ok(length.map_or(Framing::None, Framing::Length))
}

/// An HTTP/2 or 3 request's framing. The end of the stream is authoritative and Content-Length must agree with it
/// (RFC 9113 §8.1.1). `has_no_body` means that the stream has ended with the head.
pub(crate) fn multiplexed(fields: &Fields, has_no_body: bool) -> Result<Framing, HeadError> {
    match (fields.content_length()?, has_no_body) {
        (None | Some(0), true) => Ok(Framing::None),
        (Some(_), true) => Err(HeadError::ContentLength),
        (Some(length), false) => Ok(Framing::Length(length)),
        (None, false) => Ok(Framing::Chunked),
    }
}

/// The framing of an HTTP/1 response to a request of `method` (RFC 9112 §6.3).
///
/// The returned `bool` says that the response is faulty: its status allows no body, but its framing fields are invalid or
/// announce one. The server may then send body bytes after all, so the connection must not be reused. Valid framing fields
/// in a 304 are no fault, as explained below. A Content-Length that such a status forbids is removed from `fields`.
pub(crate) fn response(
    fields: &mut Fields,
    version: Version,
    status: u16,
    method: Method,
) -> Result<(Framing, bool), HeadError> {
    let DeclaredFraming { length, chunked } = match declared(fields, version) {
        Ok(declared) => declared,
        // RFC 9112 §6.3, rule 1: a response with one of these statuses ends with its head, whatever the fields say.
        Err(_) if matches!(status, 100 | 102..=199 | 204 | 304) => {
            fields.remove_known(Known::ContentLength);
            return Ok((Framing::None, true));
        }
        Err(error) => return Err(error),
    };

    let claims_body = chunked || length.is_some_and(|length| length > 0);
    Ok(match status {
        101 => (Framing::Tunnel, claims_body),
        200..=299 if method == Method::Connect => (Framing::Tunnel, claims_body),
        100..=199 | 204 => {
            fields.remove_known(Known::ContentLength); // RFC 9110 §8.6; HTTP/2 clients reject it
            (Framing::None, claims_body)
        }
        // In a 304 or a response to HEAD, the framing fields describe the body that a plain GET would have had
        // (RFC 9112 §6.1). So they are no fault.
        304 => (Framing::None, false),
        _ if method == Method::Head => (Framing::None, false),
        _ if chunked => (Framing::Chunked, false),
        _ => (length.map_or(Framing::UntilClose, Framing::Length), false),
    })
}
