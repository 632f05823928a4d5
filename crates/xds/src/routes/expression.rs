//! Rewrites a regular expression for a path or query value into one for the whole `:path` header.
//!
//! Large virtual hosts keep their routes in a match tree (Envoy's generic matching API). A match tree sees only the raw
//! `:path` header, which includes the query and is not percent-decoded. A user's expression for the path alone must not
//! match into the query, and one for a query value must allow for percent-encoding.
//!
//! So the expression is parsed and written out again. Each set of bytes in it is adjusted to how those bytes may appear at
//! that place in `:path`.

#[cfg(test)]
mod tests;

use regex_syntax::ParserBuilder;
use regex_syntax::hir::literal::Extractor;
use regex_syntax::hir::{Class, ClassBytes, ClassBytesRange, Hir, HirKind, Look, Repetition};

/// An expression that matches nothing. Envoy's expressions match bytes, not characters.
const MATCHES_NOTHING: &str = r"[^\x00-\xff]";

/// Rewrites a pattern for a path, so that it cannot match into the query. `None` if it has an anchor in the middle.
pub(super) fn for_path(pattern: &str) -> Option<String> {
    excluding(pattern, b"?")
}

/// Like [`for_path`], for a pattern that covers the path from the start of `:path`.
///
/// Such a pattern may also have an end anchor in the middle, as in `/a($|/)b*`. The anchor is rewritten to consume the query
/// first. `None` if the pattern has both such an anchor and word boundaries, because the consumed query would change where
/// those boundaries match.
pub(super) fn for_whole_path(pattern: &str) -> Option<String> {
    if let Some(expression) = for_path(pattern) {
        return Some(expression);
    }

    let hir = parsed(pattern)?;
    if has_word_boundary(&hir) {
        return None;
    }
    let mut out = String::new();
    write_group(&hir, &|bytes| class_excluding(bytes, b"?"), Position::Whole, &mut out)?;
    Some(out)
}

/// The printable ASCII text that every match of a pattern starts with. Empty if there is none, or the pattern does not
/// parse.
pub(super) fn literal_prefix(pattern: &str) -> String {
    let Some(hir) = parsed(pattern) else { return String::new() };
    let prefixes = Extractor::new().extract(&hir);
    let common = prefixes.longest_common_prefix().unwrap_or_default();
    common.iter().take_while(|byte| byte.is_ascii_graphic()).map(|byte| char::from(*byte)).collect()
}

/// Like [`for_path`], for one path segment: the result cannot match a slash either.
pub(super) fn for_segment(pattern: &str) -> Option<String> {
    excluding(pattern, b"/?")
}

/// Rewrites a pattern so that it matches only ASCII bytes, and none of the `excluded` ones.
fn excluding(pattern: &str, excluded: &[u8]) -> Option<String> {
    rewritten(pattern, &|bytes| class_excluding(bytes, excluded))
}

/// A character class of those `bytes` that are ASCII and not `excluded`.
fn class_excluding(bytes: &ClassBytes, excluded: &[u8]) -> String {
    class(bytes, |byte| byte.is_ascii() && !excluded.contains(&byte))
        .unwrap_or_else(|| MATCHES_NOTHING.to_owned())
}

/// An expression for a query value whose bytes may be percent-encoded. `None` if it has an anchor in the middle, or
/// word boundaries.
pub(super) fn for_query_value(pattern: &str) -> Option<String> {
    if has_word_boundary(&parsed(pattern)?) {
        return None;
    }
    rewritten(pattern, &|bytes| raw_or_encoded(bytes, b"%&#"))
}

/// An expression for a cookie's value that cannot match into the next cookie. `None` if it has an anchor in the middle.
pub(super) fn for_cookie_value(pattern: &str) -> Option<String> {
    rewritten(pattern, &|bytes| {
        class(bytes, |byte| byte != b';').unwrap_or_else(|| MATCHES_NOTHING.to_owned())
    })
}

/// An expression for a literal whose bytes may be percent-encoded. The bytes in `special`, such as the `&` that separates
/// query parameters, match only if they are encoded.
pub(super) fn for_literal(text: &[u8], special: &[u8]) -> String {
    (0..text.len()).filter_map(|position| for_literal_byte(text, position, special)).collect()
}

/// Like [`for_literal`], for the byte at `position`. `None` if that is past the end.
pub(super) fn for_literal_byte(text: &[u8], position: usize, special: &[u8]) -> Option<String> {
    let byte = *text.get(position)?;

    // A percent sign may be raw, unless it would then start an escape.
    let has_hex_digit_at = |index: usize| text.get(index).is_some_and(u8::is_ascii_hexdigit);
    let begins_escape = byte == b'%' && has_hex_digit_at(position + 1) && has_hex_digit_at(position + 2);
    let special = if begins_escape { &[special, b"%"].concat() } else { special };
    Some(raw_or_encoded(&single_byte(byte), special))
}

/// An expression for any byte except `byte`, raw or percent-encoded. The bytes in `special` match only if they are
/// encoded, and a percent sign always starts an escape.
pub(super) fn other_than(byte: u8, special: &[u8]) -> String {
    let mut others = single_byte(byte);
    others.negate();
    raw_or_encoded(&others, special)
}

fn single_byte(byte: u8) -> ClassBytes {
    ClassBytes::new([ClassBytesRange::new(byte, byte)])
}

/// The syntax tree of a pattern that matches bytes, as Envoy's do. `None` if it is invalid.
fn parsed(pattern: &str) -> Option<Hir> {
    ParserBuilder::new().unicode(false).utf8(false).build().parse(pattern).ok()
}

fn has_word_boundary(hir: &Hir) -> bool {
    hir.properties().look_set().contains_word()
}

/// Rewrites a pattern for one part of `:path`, with the text of `write_class` for each set of bytes in it. `None` if
/// the pattern is invalid, or has an anchor other than at its start or end.
fn rewritten(pattern: &str, write_class: &dyn Fn(&ClassBytes) -> String) -> Option<String> {
    let mut out = String::new();
    write_group(&parsed(pattern)?, write_class, Position::Part { first: true, last: true }, &mut out)?;
    Some(out)
}

/// Where a subexpression stands, which decides whether its anchors can be kept.
#[derive(Clone, Copy)]
enum Position {
    /// Within a part of `:path`, possibly at the part's start or end.
    Part { first: bool, last: bool },
    /// Anywhere in a pattern that covers the path from the start of `:path`. Anchors can be kept at any place here.
    Whole,
}

impl Position {
    /// The position of a child of the subexpression, given whether it is the first and the last child.
    fn child(self, is_first: bool, is_last: bool) -> Position {
        match self {
            Position::Part { first, last } => {
                Position::Part { first: first && is_first, last: last && is_last }
            }
            Position::Whole => Position::Whole,
        }
    }

    /// How to write an anchor at this position. At the start or end of a part it is redundant, and is left out. `None`
    /// if it cannot be expressed.
    fn anchor(self, look: Look) -> Option<&'static str> {
        match (self, look) {
            (Position::Part { first, .. }, Look::Start | Look::StartLF) => first.then_some(""),
            (Position::Part { last, .. }, Look::End | Look::EndLF) => last.then_some(""),
            (Position::Whole, Look::Start | Look::StartLF) => Some("^"),
            (Position::Whole, Look::End | Look::EndLF) => Some(r"(?:\?.*)?$"),
            _ => None,
        }
    }
}

/// Writes an expression to `out`. `write_class` gives the text for each set of bytes in it. `None` if the expression
/// has something that cannot be expressed.
fn write(
    hir: &Hir,
    write_class: &dyn Fn(&ClassBytes) -> String,
    position: Position,
    out: &mut String,
) -> Option<()> {
    match hir.kind() {
        HirKind::Empty => {}
        HirKind::Literal(literal) => {
            for &byte in &literal.0 {
                out.push_str(&write_class(&single_byte(byte)));
            }
        }
        HirKind::Class(Class::Bytes(class)) => out.push_str(&write_class(class)),
        HirKind::Class(Class::Unicode(class)) => out.push_str(&write_class(&class.to_byte_class()?)),
        HirKind::Look(Look::WordAscii) => out.push_str(r"\b"),
        HirKind::Look(Look::WordAsciiNegate) => out.push_str(r"\B"),
        HirKind::Look(look) => out.push_str(position.anchor(*look)?),
        HirKind::Capture(capture) => write_group(&capture.sub, write_class, position, out)?,
        HirKind::Repetition(repetition) => {
            // Nothing in a repetition is sure to be at the start or the end.
            let is_at_edge = false;
            write_group(&repetition.sub, write_class, position.child(is_at_edge, is_at_edge), out)?;
            out.push_str(&quantifier(repetition));
        }
        HirKind::Concat(parts) => {
            let last = parts.len().saturating_sub(1);
            for (index, part) in parts.iter().enumerate() {
                write_group(part, write_class, position.child(index == 0, index == last), out)?;
            }
        }
        HirKind::Alternation(choices) => {
            for (index, choice) in choices.iter().enumerate() {
                if index > 0 {
                    out.push('|');
                }
                write(choice, write_class, position, out)?;
            }
        }
    }
    Some(())
}

/// Writes an expression as a non-capturing group.
fn write_group(
    hir: &Hir,
    write_class: &dyn Fn(&ClassBytes) -> String,
    position: Position,
    out: &mut String,
) -> Option<()> {
    out.push_str("(?:");
    write(hir, write_class, position, out)?;
    out.push(')');
    Some(())
}

fn quantifier(Repetition { min, max, .. }: &Repetition) -> String {
    match max {
        Some(max) => format!("{{{min},{max}}}"),
        None => format!("{{{min},}}"),
    }
}

/// An expression for these bytes, raw or percent-encoded (RFC 3986 §2.1). The bytes in `special` match only if they are
/// encoded.
fn raw_or_encoded(bytes: &ClassBytes, special: &[u8]) -> String {
    // One alternative for each first digit of an escape, with all the second digits that go with it.
    let mut escapes = Vec::new();
    for high in 0..16u8 {
        let lows: Vec<u8> = (0..16).filter(|low| contains(bytes, high << 4 | low)).collect();
        if !lows.is_empty() {
            escapes.push(format!("{}{}", hex_digit_class(&[high]), hex_digit_class(&lows)));
        }
    }
    if escapes.is_empty() {
        return MATCHES_NOTHING.to_owned();
    }

    let encoded = format!("%(?:{})", escapes.join("|"));
    match class(bytes, |byte| !special.contains(&byte)) {
        Some(raw) => format!("(?:{raw}|{encoded})"),
        None => encoded,
    }
}

fn contains(bytes: &ClassBytes, byte: u8) -> bool {
    bytes.ranges().iter().any(|range| (range.start()..=range.end()).contains(&byte))
}

/// A character class of the hexadecimal digits with these values, in either case.
fn hex_digit_class(values: &[u8]) -> String {
    let mut digits = String::new();
    for digit in values.iter().filter_map(|value| char::from_digit(u32::from(*value), 16)) {
        digits.push(digit);
        if digit.is_ascii_lowercase() {
            digits.push(digit.to_ascii_uppercase());
        }
    }
    format!("[{digits}]")
}

/// A character class of those `bytes` that `is_allowed` allows. `None` if there are none.
fn class(bytes: &ClassBytes, is_allowed: impl Fn(u8) -> bool) -> Option<String> {
    let allowed_bytes: Vec<u8> =
        (0..=u8::MAX).filter(|byte| contains(bytes, *byte) && is_allowed(*byte)).collect();
    if allowed_bytes.is_empty() {
        return None;
    }

    let consecutive_runs = allowed_bytes.chunk_by(|previous, next| previous + 1 == *next);
    let ranges: String = consecutive_runs.map(class_range).collect();
    Some(format!("[{ranges}]"))
}

/// A run of consecutive bytes as an item of a character class.
fn class_range(run: &[u8]) -> String {
    match run {
        [] => String::new(),
        [only] => format!(r"\x{only:02x}"),
        [first, .., last] => format!(r"\x{first:02x}-\x{last:02x}"),
    }
}
