//! Reading response heads of HTTP/1 (RFC 9112 §4 and §5).

use crate::connection::{self, ConnectionOptions};
use crate::error::HeadError;
use crate::fields::Span;
use crate::framing;
use crate::head::ResponseHead;
use crate::known::Known;
use crate::limits::HeadLimits;
use crate::lines::{self, Lines};
use crate::method::Method;
use crate::request::version;
use crate::syntax;

/// The properties of a request that parsing its response depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Exchange<'a> {
    /// The method that was sent.
    pub method: Method,
    /// The Upgrade that was sent, if any.
    pub upgrade: Option<&'a [u8]>,
}

/// Parses response heads from a growing input, scanning each byte once however the input is split.
#[derive(Debug, Clone, Default)]
pub struct ResponseParser {
    limits: HeadLimits,
    lines: Lines,
    /// The status line has been read.
    in_fields: bool,
    /// A line of this head ended with a bare LF.
    has_bare_lf: bool,
    /// The previous head was an interim (1xx) response with a fault that we tolerated. The final response is then marked
    /// as repaired too, so that the connection is not reused.
    after_repaired_interim: bool,
}

impl ResponseParser {
    /// A parser with these limits.
    #[must_use]
    pub fn new(limits: HeadLimits) -> Self {
        Self { limits, ..Self::default() }
    }

    /// Discards a partial head, so that the parser can be used for another connection.
    pub fn restart(&mut self) {
        *self = Self::new(self.limits);
    }

    /// Continues parsing; see [`RequestParser::parse`](crate::RequestParser::parse). An
    /// [interim](ResponseHead::is_interim) response is followed by another response to the same request.
    ///
    /// Three faults that leave only one interpretation are repaired: lines that end with a bare LF, extra spaces
    /// before the status, and framing fields on a status without a body. [`ResponseHead::keep_alive`] is then false.
    ///
    /// # Errors
    /// If the head is invalid in any other way. In particular, ambiguous framing is never repaired: on a reused
    /// connection, a wrong guess could deliver one client's response to another client.
    pub fn parse(
        &mut self,
        input: &[u8],
        exchange: Exchange<'_>,
        head: &mut ResponseHead,
    ) -> Result<Option<usize>, HeadError> {
        if self.lines.is_at_start() {
            head.clear();
        }

        let result = self.advance(input, exchange, head);
        let needs_more_input = matches!(result, Ok(None));
        if !needs_more_input {
            self.restart();
            self.after_repaired_interim = head.was_repaired && head.is_interim();
        }
        result
    }

    /// Consumes the complete lines so far. At the empty line, copies the text into `head` and validates it.
    fn advance(
        &mut self,
        input: &[u8],
        exchange: Exchange<'_>,
        head: &mut ResponseHead,
    ) -> Result<Option<usize>, HeadError> {
        loop {
            let line = match self.lines.next(input, self.limits.block_bytes()) {
                Ok(Some(line)) => line,
                Ok(None) => return Ok(None),
                Err(HeadError::BareLf) => {
                    self.has_bare_lf = true;
                    self.lines.accept_bare_lf(input)
                }
                Err(error) => return Err(error),
            };

            if !self.in_fields {
                parse_status_line(input, line, head)?;
                self.in_fields = true;
            } else if line.is_empty() {
                break;
            } else {
                lines::parse_field(input, line, &mut head.fields, self.limits)?;
            }
        }

        let consumed = self.lines.consumed();
        let text = input.get(..consumed).unwrap_or_default();
        head.fields.text.extend_from_slice(text);
        if self.has_bare_lf {
            lines::check_each_line(text)?;
            head.fields.rewrite_lines();
        } else {
            lines::check_control_characters(text, self.lines.count())?;
        }

        head.was_repaired |= self.has_bare_lf | self.after_repaired_interim;
        finish(exchange, head)?;
        Ok(Some(consumed))
    }
}

/// Derives the framing, connection options and upgrade from a complete head, and checks a 101 against the request.
fn finish(exchange: Exchange<'_>, head: &mut ResponseHead) -> Result<(), HeadError> {
    let (framing, was_repaired) =
        framing::response(&mut head.fields, head.version, head.status, exchange.method)?;
    head.framing = framing;
    head.was_repaired |= was_repaired;
    head.connection = ConnectionOptions::from_fields(&head.fields);
    head.upgrade = connection::upgrade(&head.fields, head.connection, head.version);
    if head.status == 101 && !switch_was_offered(exchange.upgrade, head.upgrade()) {
        return Err(HeadError::UnexpectedSwitch);
    }
    Ok(())
}

/// Whether the client offered every protocol that a 101 switches to (RFC 9110 §7.8).
fn switch_was_offered(offered: Option<&[u8]>, switched: Option<&[u8]>) -> bool {
    let (Some(offered), Some(switched)) = (offered, switched) else { return false };
    let was_offered =
        |protocol: &[u8]| syntax::list(offered).any(|offer| offer.eq_ignore_ascii_case(protocol));
    syntax::list(switched).all(was_offered)
}

/// Parses `HTTP-version SP 3DIGIT SP [ reason-phrase ]` into `head`. The second space may be missing along with the
/// phrase, because widely used servers omit it.
fn parse_status_line(input: &[u8], line: Span, head: &mut ResponseHead) -> Result<(), HeadError> {
    let bytes = line.slice(input);

    // The most common status line needs no scan for control characters.
    if bytes != b"HTTP/1.1 200 OK" && !syntax::is_field_content(bytes) {
        return Err(lines::start_line_error(bytes, HeadError::StatusLine));
    }

    let (protocol, mut rest) = bytes.split_at_checked("HTTP/1.1".len()).ok_or(HeadError::StatusLine)?;
    head.version = version(protocol)?;

    // Extra spaces before the status are tolerated, but the connection is not reused.
    while rest.starts_with(b"  ") {
        rest = rest.get(1..).unwrap_or_default();
        head.was_repaired = true;
    }

    let (digits, reason) = match rest {
        [b' ', a, b, c] => ([*a, *b, *c], &b""[..]),
        [b' ', a, b, c, b' ', reason @ ..] => ([*a, *b, *c], reason),
        _ => return Err(HeadError::StatusLine),
    };
    let status = syntax::parse_decimal(&digits).and_then(|n| u16::try_from(n).ok());
    head.status = status.filter(|status| *status >= 100).ok_or(HeadError::StatusLine)?;

    let end = line.end as usize;
    head.reason = Span::new(end - reason.len(), end);
    Ok(())
}

impl ResponseHead {
    /// Determines the framing of a response that was begun with [`ResponseHead::start`] and whose fields came from
    /// HTTP/2 or 3. `ended` means that no body follows.
    ///
    /// # Errors
    /// For Content-Length that is repeated, malformed, or at odds with `ended`.
    pub fn finish_multiplexed(&mut self, ended: bool, method: Method) -> Result<(), HeadError> {
        let bodiless = method == Method::Head || matches!(self.status, 100..=199 | 204 | 304);
        if bodiless {
            // Such a response has no body. For HEAD and 304, its Content-Length describes the body that a plain GET would have
            // had. That is still forwarded to the client, so it must be valid. The other statuses must not have the field.
            self.fields.content_length()?;
            if matches!(self.status, 100..=199 | 204) {
                self.fields.remove_known(Known::ContentLength); // RFC 9110 §8.6
            }
            self.framing = framing::Framing::None;
            return Ok(());
        }

        self.framing = match framing::multiplexed(&self.fields, ended)? {
            // An HTTP/1 response without a length lasts until the connection closes. So an empty body must be
            // declared, or an HTTP/1 client would wait for one.
            framing::Framing::None => framing::Framing::Length(0),
            declared => declared,
        };
        Ok(())
    }

    /// Turns the response into the equivalent HTTP/1.1 101, after an HTTP/2 or 3 stream has become a tunnel for
    /// `protocol` (RFC 8441 §5).
    pub fn finish_switch(&mut self, protocol: &[u8]) {
        self.status = 101;
        self.framing = framing::Framing::Tunnel;
        self.upgrade = Some(self.fields.append(protocol));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A connection in steady state allocates nothing.
    #[test]
    fn memory_is_kept_from_response_to_response() {
        let long = format!("HTTP/1.1 200 OK\r\n{}\r\n", "X: 1\r\n".repeat(200));
        let short = "HTTP/1.1 200 OK\r\n\r\n";
        let (mut parser, mut head) = (ResponseParser::default(), ResponseHead::new());
        let [first, second] = [&long, short].map(|input| {
            parser.parse(input.as_bytes(), Exchange::default(), &mut head).unwrap().unwrap();
            (head.fields.text.capacity(), head.fields.entries.capacity())
        });
        assert!(first.0 >= long.len() && first.1 >= 200, "{first:?}");
        assert_eq!(second, first);
    }
}
