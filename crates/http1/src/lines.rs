//! Splits a head into lines as it arrives, and parses its field lines. Requests, responses and trailers share this.

use crate::error::HeadError;
use crate::fields::{Entry, Fields, Span};
use crate::known::Known;
use crate::limits::HeadLimits;
use crate::syntax;

/// Finds lines in a growing input, scanning each byte once.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Lines {
    /// Where the current line begins.
    start: usize,
    /// How far the current line has been scanned for LF.
    scanned: usize,
    /// The number of complete lines.
    count: usize,
}

impl Lines {
    /// Whether no input has been scanned yet.
    pub(crate) fn is_at_start(self) -> bool {
        self.scanned == 0
    }

    /// The number of bytes in the complete lines so far, which is where the next line begins.
    pub(crate) fn consumed(self) -> usize {
        self.start
    }

    /// The number of complete lines so far.
    pub(crate) fn count(self) -> usize {
        self.count
    }

    /// The next complete line, without its CRLF. `Ok(None)` means that more input is needed, and `BlockTooLarge`
    /// that the line does not end within `limit` bytes of the input.
    #[inline(always)]
    pub(crate) fn next(&mut self, input: &[u8], limit: usize) -> Result<Option<Span>, HeadError> {
        let within_limit = input.get(..limit).unwrap_or(input);
        let Some(distance_to_lf) =
            memchr::memchr(b'\n', within_limit.get(self.scanned..).unwrap_or_default())
        else {
            self.scanned = within_limit.len();
            return if within_limit.len() == limit { Err(HeadError::BlockTooLarge) } else { Ok(None) };
        };

        let lf = self.scanned + distance_to_lf;
        let Some([content @ .., b'\r']) = within_limit.get(self.start..lf) else {
            return Err(HeadError::BareLf);
        };

        let span = Span::new(self.start, self.start + content.len());
        self.count += 1;
        self.start = lf + 1;
        self.scanned = lf + 1;
        Ok(Some(span))
    }

    /// Accepts the line for which [`Lines::next`] has just returned `BareLf` (RFC 9112 §2.2). The caller must then call
    /// [`Fields::rewrite_lines`] on the finished head, so that the bare LF is not forwarded.
    #[cold]
    pub(crate) fn accept_bare_lf(&mut self, input: &[u8]) -> Span {
        let distance_to_lf = memchr::memchr(b'\n', input.get(self.scanned..).unwrap_or_default());
        let lf = self.scanned + distance_to_lf.unwrap_or_default();
        let span = Span::new(self.start, lf);
        *self = Self { start: lf + 1, scanned: lf + 1, count: self.count + 1 };
        span
    }
}

/// Parses the field line at `line` of `input`, and adds it to `fields`.
///
/// Only offsets into `input` are stored. The caller must later make `input` the text of `fields`. Control characters in the
/// value are not checked here, but for the whole head at once, by [`check_control_characters`].
#[inline(always)]
pub(crate) fn parse_field(
    input: &[u8],
    line: Span,
    fields: &mut Fields,
    limits: HeadLimits,
) -> Result<(), HeadError> {
    let rest_of_input = input.get(line.start as usize..).ok_or(HeadError::FieldLine)?;
    let bytes = input.get(line.start as usize..line.end as usize).ok_or(HeadError::FieldLine)?;
    // The fast scan reads 16 bytes at a time, and a line may be shorter than that. So it is given the rest of the input. It
    // cannot pass the end of this line, because it stops at CR and LF.
    let mut name_len = syntax::plain_name_len(rest_of_input);
    if bytes.get(name_len) != Some(&b':') {
        name_len = unusual_name_len(bytes, fields);
    }

    let (name, rest) = bytes.split_at_checked(name_len).unwrap_or_default();
    let [b':', value @ ..] = rest else {
        return Err(field_name_error(name, rest));
    };
    if name.is_empty() {
        return Err(HeadError::FieldName);
    }
    if fields.entries.len() >= limits.fields {
        return Err(HeadError::TooManyFields);
    }

    let known = Known::from_token(name);
    if let Some(known) = known {
        fields.known.insert(known);
    }

    let name_start = line.start as usize;
    fields.entries.push(Entry {
        name: Span::new(name_start, name_start + name_len),
        value: value_span(value, line.end as usize),
        line_end: line.end.saturating_add(2), // after the CRLF
        known,
    });
    Ok(())
}

/// The length of the field name at the start of `line`, when the fast scan did not reach the colon. That happens if the
/// name has characters other than letters, digits and hyphens, or is near the end of the input. Also records in
/// `fields` whether the name has an underscore.
#[inline(never)]
fn unusual_name_len(line: &[u8], fields: &mut Fields) -> usize {
    let name_len = syntax::token_len(line);
    fields.may_have_underscore |= line.iter().take(name_len).any(|b| *b == b'_');
    name_len
}

/// The span of `value`, which ends at `end`, without surrounding white space.
#[inline(always)]
fn value_span(value: &[u8], end: usize) -> Span {
    match value {
        // Nearly every value follows exactly one space, and has no white space at its end. The `+ 1` skips that space.
        [b' ', b'!'..=u8::MAX, .., b'!'..=u8::MAX] => Span::new(end + 1 - value.len(), end),
        _ => trimmed_span(value, end),
    }
}

/// The slow path of `value_span`, for any amount of white space.
#[inline(never)]
fn trimmed_span(value: &[u8], end: usize) -> Span {
    let trimmed_start = syntax::trim_ows_start(value);
    let trimmed = syntax::trim_ows_end(trimmed_start);
    let start = end - trimmed_start.len();
    Span::new(start, start + trimmed.len())
}

/// The error for a line that does not begin with `token ":"`. `name` is the leading token, and `rest` what follows it.
#[cold]
#[inline(never)]
fn field_name_error(name: &[u8], rest: &[u8]) -> HeadError {
    match rest.first() {
        None => HeadError::FieldLine,
        Some(b' ' | b'\t') if name.is_empty() => HeadError::ObsFold,
        Some(b' ' | b'\t') if syntax::trim_ows(rest).first() == Some(&b':') => HeadError::SpaceBeforeColon,
        Some(b'\r') => HeadError::BareCr,
        Some(0) => HeadError::Nul,
        Some(_) if !rest.contains(&b':') => HeadError::FieldLine,
        Some(_) => HeadError::FieldName,
    }
}

/// Checks `count` complete lines, each ending with CRLF, for forbidden control characters.
///
/// It is fastest to count the control characters of a whole head, with vector instructions. If there are exactly two for each
/// line, they are the CRLFs. Only if there are more are the lines inspected one by one, because the extra ones may be tabs,
/// which are allowed.
pub(crate) fn check_control_characters(lines: &[u8], count: usize) -> Result<(), HeadError> {
    if syntax::count_controls(lines) == 2 * count {
        return Ok(());
    }
    check_each_line(lines)
}

/// Checks complete lines, which may end with a bare LF, for control characters.
pub(crate) fn check_each_line(lines: &[u8]) -> Result<(), HeadError> {
    for line in lines.split(|&b| b == b'\n') {
        check_line(line.strip_suffix(b"\r").unwrap_or(line))?;
    }
    Ok(())
}

/// Checks a line without its CRLF for control characters.
pub(crate) fn check_line(line: &[u8]) -> Result<(), HeadError> {
    if syntax::is_field_content(line) { Ok(()) } else { Err(control_character_error(line)) }
}

/// The error for the first control character in `bytes`. It is `FieldValue` for any but CR and NUL, and also if there is none.
pub(crate) fn control_character_error(bytes: &[u8]) -> HeadError {
    match bytes.iter().find(|&&b| (b < 0x20 && b != b'\t') || b == 0x7f) {
        Some(b'\r') => HeadError::BareCr,
        Some(0) => HeadError::Nul,
        _ => HeadError::FieldValue,
    }
}

/// The error to report for an invalid start line. A CR or NUL in the line is the real cause of its syntax `error`. So if the
/// line's first control character is one of those, that is reported instead.
pub(crate) fn start_line_error(line: &[u8], error: HeadError) -> HeadError {
    match control_character_error(line) {
        HeadError::FieldValue => error,
        control => control,
    }
}
