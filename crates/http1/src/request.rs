//! Reading request heads of HTTP/1 (RFC 9112 §2 to §5).

use crate::error::HeadError;
use crate::fields::Span;
use crate::head::{RequestHead, Version};
use crate::limits::HeadLimits;
use crate::lines::{self, Lines};
use crate::method::Method;
use crate::syntax;
use crate::target::Target;
use crate::validate;

/// Parses request heads from a growing input, scanning each byte once however the input is split.
#[derive(Debug, Clone, Default)]
pub struct RequestParser {
    limits: HeadLimits,
    lines: Lines,
    stage: Stage,
}

/// Which line the parser expects next.
#[derive(Debug, Clone, Copy, Default)]
enum Stage {
    /// The request line. One empty line before it is allowed (RFC 9112 §2.2).
    #[default]
    Start,
    /// The request line, after one empty line was skipped.
    StartAfterEmptyLine,
    /// A field line, or the empty line that ends the head.
    Fields,
}

impl RequestParser {
    /// A parser with these limits.
    #[must_use]
    pub fn new(limits: HeadLimits) -> Self {
        Self { limits, ..Self::default() }
    }

    /// Whether part of a head has been received. That tells a client that stalls within a request from one that is only
    /// idle between requests.
    #[must_use]
    pub fn in_head(&self) -> bool {
        !self.lines.is_at_start()
    }

    /// Continues parsing. `input` starts at the beginning of the head, and may only grow between calls. Once the
    /// head is complete, returns its length in bytes; `head` is then valid and the parser is ready for the next
    /// one. `Ok(None)` means that more input is needed.
    ///
    /// # Errors
    /// If the head is invalid, as soon as that is known.
    pub fn parse(&mut self, input: &[u8], head: &mut RequestHead) -> Result<Option<usize>, HeadError> {
        if self.lines.is_at_start() {
            head.clear();
        }

        let result = self.advance(input, head);
        let needs_more_input = matches!(result, Ok(None));
        if !needs_more_input {
            *self = Self::new(self.limits);
        }
        result
    }

    /// Consumes the complete lines so far. At the empty line, copies the text into `head` and validates it.
    fn advance(&mut self, input: &[u8], head: &mut RequestHead) -> Result<Option<usize>, HeadError> {
        let limit = self.limits.block_bytes();
        loop {
            let line = match (self.lines.next(input, limit), self.stage) {
                (Ok(Some(line)), _) => line,
                (Ok(None), _) => return Ok(None),
                // The request line alone exceeds the limit, which gets status 414 instead of 431.
                (Err(HeadError::BlockTooLarge), Stage::Start | Stage::StartAfterEmptyLine) => {
                    return Err(HeadError::TargetTooLong);
                }
                (Err(error), _) => return Err(error),
            };

            match (line.is_empty(), self.stage) {
                (true, Stage::Start) => self.stage = Stage::StartAfterEmptyLine,
                (true, Stage::StartAfterEmptyLine) => return Err(HeadError::LeadingEmptyLines),
                (true, Stage::Fields) => break,
                (false, Stage::Fields) => lines::parse_field(input, line, &mut head.fields, self.limits)?,
                (false, Stage::Start | Stage::StartAfterEmptyLine) => {
                    parse_request_line(input, line, head)
                        .map_err(|error| lines::start_line_error(line.slice(input), error))?;
                    self.stage = Stage::Fields;
                }
            }
        }

        let consumed = self.lines.consumed();
        let text = input.get(..consumed).unwrap_or_default();
        lines::check_control_characters(text, self.lines.count())?;

        head.fields.text.extend_from_slice(text);
        head.target.encode_non_ascii(&mut head.fields);
        validate::http1(head)?;
        Ok(Some(consumed))
    }
}

/// Parses `method SP request-target SP HTTP-version` into `head` (RFC 9112 §3). Only single spaces are accepted. The RFC
/// permits laxer parsing, but then we and a backend could split the same line differently.
fn parse_request_line(input: &[u8], line: Span, head: &mut RequestHead) -> Result<(), HeadError> {
    let bytes = line.slice(input);
    let method_len = syntax::token_len(bytes);
    let (method, rest) = bytes.split_at_checked(method_len).unwrap_or_default();
    let [b' ', rest @ ..] = rest else {
        return Err(if rest.is_empty() { HeadError::RequestLine } else { HeadError::Method });
    };
    if method.is_empty() {
        return Err(HeadError::Method);
    }

    // Nearly every request ends like this, which saves searching for the last space.
    let (target_len, version) = match rest.strip_suffix(b" HTTP/1.1") {
        Some(target) => (target.len(), Version::Http11),
        None => {
            let space = memchr::memrchr(b' ', rest).ok_or(HeadError::RequestLine)?;
            (space, version(rest.get(space + 1..).unwrap_or_default())?)
        }
    };
    if target_len == 0 {
        return Err(HeadError::RequestLine);
    }

    let start = line.start as usize;
    let target_start = start + method_len + 1;
    head.version = version;
    head.method = Method::from_bytes(method);
    head.method_name = Span::new(start, start + method_len);
    head.target = Target::parse(head.method, input, Span::new(target_start, target_start + target_len))?;
    Ok(())
}

/// Parses `HTTP/` DIGIT `.` DIGIT (RFC 9112 §2.3). Only 1.0 and 1.1 are supported.
pub(crate) fn version(bytes: &[u8]) -> Result<Version, HeadError> {
    match bytes {
        b"HTTP/1.1" => Ok(Version::Http11),
        b"HTTP/1.0" => Ok(Version::Http10),
        [b'H', b'T', b'T', b'P', b'/', major, b'.', minor]
            if major.is_ascii_digit() && minor.is_ascii_digit() =>
        {
            Err(HeadError::UnsupportedVersion)
        }
        _ => Err(HeadError::Version),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ConnectionField, write_request};

    /// A connection in steady state allocates nothing.
    #[test]
    fn memory_is_kept_from_request_to_request() {
        let input = b"GET http://b/ HTTP/1.1\r\nHost: a\r\nConnection: close\r\nX: 1\r\n\r\n";
        let (mut parser, mut head, mut out) = (RequestParser::default(), RequestHead::new(), Vec::new());
        let mut once = || {
            parser.parse(input, &mut head).unwrap().unwrap();
            head.strip_hop_by_hop();
            head.fields.set(b"x", b"2");
            out.clear();
            write_request(&mut out, &head, head.framing(), ConnectionField::Close, b"y: 3\r\n");
            let fields = &head.fields;
            (
                fields.text.as_ptr(),
                fields.text.capacity(),
                fields.entries.as_ptr(),
                out.as_ptr(),
                out.capacity(),
            )
        };
        let first = once();
        assert_eq!(once(), first);
    }
}
