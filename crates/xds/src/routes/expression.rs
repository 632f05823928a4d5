//! Rewrites a regular expression for a path or query value into one for the whole `:path` header.
//!
//! Envoy's match trees see only `:path`, including the undecoded query. So the expression is parsed and rebuilt
//! from byte sets, each adjusted to how those bytes may appear in `:path`.

#[cfg(test)]
mod tests;

use regex_syntax::ParserBuilder;
use regex_syntax::hir::literal::Extractor;
use regex_syntax::hir::{Class, ClassBytes, ClassBytesRange, Hir, HirKind, Look, Repetition};

/// An expression that matches nothing. Envoy's expressions match bytes, not characters.
const NEVER: &str = r"[^\x00-\xff]";

/// An expression for a path that cannot match into the query. `None` if it has an anchor in the middle.
pub(super) fn for_path(pattern: &str) -> Option<String> {
    excluding(pattern, b"?")
}

/// Like [`for_path`], for an expression that starts where `:path` does. An end anchor in the middle can then be
/// expressed too: it consumes the query, after which only the empty string matches. `None` if it also has word
/// boundaries, which the query would affect.
pub(super) fn for_whole_path(pattern: &str) -> Option<String> {
    for_path(pattern).or_else(|| {
        let hir = parsed(pattern).filter(|hir| !hir.properties().look_set().contains_word())?;
        let mut out = String::new();
        grouped(&hir, &|bytes| class_excluding(bytes, b"?"), Position::Whole, &mut out)?;
        Some(out)
    })
}

/// The ASCII prefix of every match of a pattern.
pub(super) fn literal_prefix(pattern: &str) -> String {
    let prefixes = parsed(pattern).map(|hir| Extractor::new().extract(&hir));
    let prefix = prefixes.as_ref().and_then(|prefixes| prefixes.longest_common_prefix()).unwrap_or_default();
    prefix.iter().take_while(|byte| byte.is_ascii_graphic()).map(|byte| char::from(*byte)).collect()
}

/// [`for_path`] for one path segment.
pub(super) fn for_segment(pattern: &str) -> Option<String> {
    excluding(pattern, b"/?")
}

fn excluding(pattern: &str, excluded: &[u8]) -> Option<String> {
    rewritten(pattern, &|bytes| class_excluding(bytes, excluded))
}

fn class_excluding(bytes: &ClassBytes, excluded: &[u8]) -> String {
    let raw = ranges(bytes, |byte| byte.is_ascii() && !excluded.contains(&byte));
    if raw.is_empty() { NEVER.to_owned() } else { raw }
}

/// An expression for a query value whose bytes may be percent-encoded. `None` if it has an anchor in the middle, or
/// word boundaries.
pub(super) fn for_query_value(pattern: &str) -> Option<String> {
    let has_word_boundary = parsed(pattern)?.properties().look_set().contains_word();
    (!has_word_boundary).then(|| rewritten(pattern, &|bytes| encoded(bytes, b"%&#"))).flatten()
}

/// An expression for a cookie's value that cannot match into the next cookie. `None` if it has an anchor in the middle.
pub(super) fn for_cookie_value(pattern: &str) -> Option<String> {
    rewritten(pattern, &|bytes| {
        Some(ranges(bytes, |byte| byte != b';'))
            .filter(|class| !class.is_empty())
            .unwrap_or_else(|| NEVER.to_owned())
    })
}

/// An expression for a literal whose bytes may be percent-encoded. Those in `special` must be.
pub(super) fn for_literal(text: &[u8], special: &[u8]) -> String {
    (0..text.len()).filter_map(|at| for_literal_byte(text, at, special)).collect()
}

/// Like [`for_literal`], for the byte at index `at`.
pub(super) fn for_literal_byte(text: &[u8], at: usize, special: &[u8]) -> Option<String> {
    let byte = *text.get(at)?;
    // A percent sign is literal unless it starts an escape.
    let is_digit = |at: usize| text.get(at).is_some_and(u8::is_ascii_hexdigit);
    let begins_escape = byte == b'%' && is_digit(at + 1) && is_digit(at + 2);
    let one = ClassBytes::new([ClassBytesRange::new(byte, byte)]);
    let special = if begins_escape { &[special, b"%"].concat() } else { special };
    Some(encoded(&one, special))
}

/// Any byte except one, raw or percent-encoded. Those in `special` must be encoded, and a percent sign always
/// starts an escape.
pub(super) fn other_than(byte: u8, special: &[u8]) -> String {
    let mut others = ClassBytes::new([ClassBytesRange::new(byte, byte)]);
    others.negate();
    encoded(&others, special)
}

fn parsed(pattern: &str) -> Option<Hir> {
    ParserBuilder::new().unicode(false).utf8(false).build().parse(pattern).ok()
}

fn rewritten(pattern: &str, write_class: &dyn Fn(&ClassBytes) -> String) -> Option<String> {
    let mut out = String::new();
    grouped(&parsed(pattern)?, write_class, Position::Part { first: true, last: true }, &mut out)?;
    Some(out)
}

/// The position of a subexpression.
#[derive(Clone, Copy)]
enum Position {
    /// Within a part of `:path`, possibly at the part's start or end.
    Part { first: bool, last: bool },
    /// Anywhere in a path at the start of `:path`.
    Whole,
}

impl Position {
    /// The position of one of its children.
    fn child(self, is_first: bool, is_last: bool) -> Position {
        match self {
            Position::Part { first, last } => {
                Position::Part { first: first && is_first, last: last && is_last }
            }
            Position::Whole => Position::Whole,
        }
    }

    /// How to write an anchor at this position, if possible.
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

/// Writes an expression. `write_class` gives the text for each set of bytes in it.
fn write(
    hir: &Hir,
    write_class: &dyn Fn(&ClassBytes) -> String,
    position: Position,
    out: &mut String,
) -> Option<()> {
    match hir.kind() {
        HirKind::Empty => {}
        HirKind::Literal(literal) => {
            let one = |byte: &u8| write_class(&ClassBytes::new([ClassBytesRange::new(*byte, *byte)]));
            out.extend(literal.0.iter().map(one));
        }
        HirKind::Class(Class::Bytes(class)) => out.push_str(&write_class(class)),
        HirKind::Class(Class::Unicode(class)) => out.push_str(&write_class(&class.to_byte_class()?)),
        HirKind::Look(Look::WordAscii) => out.push_str(r"\b"),
        HirKind::Look(Look::WordAsciiNegate) => out.push_str(r"\B"),
        HirKind::Look(look) => out.push_str(position.anchor(*look)?),
        HirKind::Capture(capture) => grouped(&capture.sub, write_class, position, out)?,
        HirKind::Repetition(repetition) => {
            grouped(&repetition.sub, write_class, position.child(false, false), out)?;
            out.push_str(&quantifier(repetition));
        }
        HirKind::Concat(parts) => {
            let last = parts.len().saturating_sub(1);
            for (index, part) in parts.iter().enumerate() {
                grouped(part, write_class, position.child(index == 0, index == last), out)?;
            }
        }
        HirKind::Alternation(choices) => {
            for (index, choice) in choices.iter().enumerate() {
                out.push_str(if index > 0 { "|" } else { "" });
                write(choice, write_class, position, out)?;
            }
        }
    }
    Some(())
}

/// Writes an expression as a non-capturing group.
fn grouped(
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

/// Matches these bytes raw or percent-encoded (RFC 3986 §2.1). Those in `special` must be encoded.
fn encoded(bytes: &ClassBytes, special: &[u8]) -> String {
    let raw = ranges(bytes, |byte| !special.contains(&byte));
    let escapes: Vec<String> = (0..16u8)
        .filter_map(|high| {
            let low: Vec<u8> = (0..16).filter(|low| contains(bytes, high << 4 | low)).collect();
            (!low.is_empty()).then(|| format!("{}{}", digits(&[high]), digits(&low)))
        })
        .collect();
    match (raw.is_empty(), escapes.is_empty()) {
        (_, true) => NEVER.to_owned(),
        (true, false) => format!("%(?:{})", escapes.join("|")),
        (false, false) => format!("(?:{raw}|%(?:{}))", escapes.join("|")),
    }
}

fn contains(bytes: &ClassBytes, byte: u8) -> bool {
    bytes.ranges().iter().any(|range| (range.start()..=range.end()).contains(&byte))
}

/// Hexadecimal digits in either case.
fn digits(values: &[u8]) -> String {
    let digits = values.iter().filter_map(|value| char::from_digit(u32::from(*value), 16));
    let both = digits.flat_map(|digit| {
        let upper = digit.to_ascii_uppercase();
        [digit].into_iter().chain((upper != digit).then_some(upper))
    });
    format!("[{}]", both.collect::<String>())
}

/// A character class of the bytes that `is_allowed` allows. Empty if there are none.
fn ranges(bytes: &ClassBytes, is_allowed: impl Fn(u8) -> bool) -> String {
    let allowed_bytes: Vec<u8> =
        (0..=u8::MAX).filter(|byte| contains(bytes, *byte) && is_allowed(*byte)).collect();
    let runs = allowed_bytes.chunk_by(|one, next| one + 1 == *next);
    let rewritten: String = runs
        .filter_map(|run| match (run.first()?, run.last()?) {
            (first, last) if first == last => Some(format!(r"\x{first:02x}")),
            (first, last) => Some(format!(r"\x{first:02x}-\x{last:02x}")),
        })
        .collect();
    if rewritten.is_empty() { rewritten } else { format!("[{rewritten}]") }
}
