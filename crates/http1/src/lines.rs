//! Lines of a head as they arrive, and field lines within them: shared by requests, responses and trailers.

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

    /// Where the line after the last one begins.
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
        let within = input.get(..limit).unwrap_or(input);
        let Some(ahead) = memchr::memchr(b'\n', within.get(self.scanned..).unwrap_or_default()) else {
            self.scanned = within.len();
            return if within.len() == limit { Err(HeadError::BlockTooLarge) } else { Ok(None) };
        };
        let lf = self.scanned + ahead;
        let Some([content @ .., b'\r']) = within.get(self.start..lf) else {
            return Err(HeadError::BareLf);
        };
        let span = Span::new(self.start, self.start + content.len());
        self.count += 1;
        self.start = lf + 1;
        self.scanned = lf + 1;
        Ok(Some(span))
    }

    /// Accepts the line for which [`Lines::next`] just returned `BareLf` (RFC 9112 §2.2). Its fields then need
    /// [`Fields::rewrite_lines`].
    #[cold]
    pub(crate) fn accept_bare_lf(&mut self, input: &[u8]) -> Span {
        let ahead = memchr::memchr(b'\n', input.get(self.scanned..).unwrap_or_default());
        let lf = self.scanned + ahead.unwrap_or_default();
        let span = Span::new(self.start, lf);
        *self = Self { start: lf + 1, scanned: lf + 1, count: self.count + 1 };
        span
    }
}

/// Reads the field line at `line` of `input` into `fields`, whose text will be `input`. Control characters in values
/// are left to [`check_text`].
#[inline(always)]
pub(crate) fn parse_field(
    input: &[u8],
    line: Span,
    fields: &mut Fields,
    limits: HeadLimits,
) -> Result<(), HeadError> {
    let onwards = input.get(line.start as usize..).ok_or(HeadError::FieldLine)?;
    let bytes = input.get(line.start as usize..line.end as usize).ok_or(HeadError::FieldLine)?;
    // The line's end is not plain, so reading on into the input stops there at the latest.
    let mut name_len = syntax::plain_name_len(onwards);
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
        line_end: line.end.saturating_add(2),
        known,
    });
    Ok(())
}

/// The length of a name that has other characters than letters, digits and hyphens, or is at the end of the input.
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
        // Nearly every value.
        [b' ', b'!'..=u8::MAX, .., b'!'..=u8::MAX] => Span::new(end + 1 - value.len(), end),
        _ => trimmed_span(value, end),
    }
}

#[inline(never)]
fn trimmed_span(value: &[u8], end: usize) -> Span {
    let trimmed_start = syntax::trim_ows_start(value);
    let trimmed = syntax::trim_ows_end(trimmed_start);
    let start = end - trimmed_start.len();
    Span::new(start, start + trimmed.len())
}

/// Why a line does not begin with `token ":"`, given its token and what follows.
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

/// Checks `count` complete lines for control characters. This runs once per block, where vector instructions pay
/// off. Each line is known to end with CRLF, so lines are inspected individually only if there are more control
/// characters than that.
pub(crate) fn check_text(lines: &[u8], count: usize) -> Result<(), HeadError> {
    if syntax::count_controls(lines) == 2 * count {
        return Ok(());
    }
    check_each_line(lines)
}

/// Checks complete lines, which may end with a bare LF, for control characters.
pub(crate) fn check_each_line(lines: &[u8]) -> Result<(), HeadError> {
    let mut each = lines.split(|&b| b == b'\n').map(|line| line.strip_suffix(b"\r").unwrap_or(line));
    each.try_for_each(check_line)
}

/// Checks a line without its CRLF for control characters.
pub(crate) fn check_line(line: &[u8]) -> Result<(), HeadError> {
    if syntax::is_field_content(line) { Ok(()) } else { Err(control_character(line)) }
}

/// The error for the first control character in `bytes`.
pub(crate) fn control_character(bytes: &[u8]) -> HeadError {
    match bytes.iter().find(|&&b| (b < 0x20 && b != b'\t') || b == 0x7f) {
        Some(b'\r') => HeadError::BareCr,
        Some(0) => HeadError::Nul,
        _ => HeadError::FieldValue,
    }
}

/// Prefers reporting a CR or NUL in a start line to the syntax error that it caused.
pub(crate) fn line_error(line: &[u8], error: HeadError) -> HeadError {
    match control_character(line) {
        HeadError::FieldValue => error,
        control => control,
    }
}
