//! Decodes a file's bytes. Like kubectl, it accepts UTF-8, or UTF-16 with a byte order mark (BOM).

use crate::invisible;
use crate::rules::{NOT_UTF8, NOT_YAML};
use crate::yaml::{Location, ParseError};
use std::borrow::Cow;

const BOM: char = '\u{feff}';

/// The text of a file that is not a manifest, decoded as manifests are. `None` if it is not text.
pub fn decode_text(bytes: &[u8]) -> Option<Cow<'_, str>> {
    decode(bytes).ok()
}

/// Decodes a file, and removes the BOM at its start or, in concatenated files, at the start of a line.
///
/// Fails if the file has another encoding, or a character that YAML does not allow.
pub(crate) fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, ParseError> {
    let text = match bytes {
        // The BOM of little-endian UTF-32 begins like that of UTF-16, so this arm comes first.
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => return Err(undecodable("", "the file is UTF-32")),
        [0xff, 0xfe, rest @ ..] => Cow::Owned(utf16(rest, u16::from_le_bytes)?),
        [0xfe, 0xff, rest @ ..] => Cow::Owned(utf16(rest, u16::from_be_bytes)?),
        // ASCII characters that alternate with zero bytes.
        [1..=0x7f, 0, 1..=0x7f, 0, ..] | [0, 1..=0x7f, 0, 1..=0x7f, ..] => {
            return Err(undecodable("", "the file seems to be UTF-16 without a byte order mark"));
        }
        _ => Cow::Borrowed(utf8(bytes)?),
    };

    let text = if text.contains(BOM) {
        Cow::Owned(text.split_inclusive('\n').map(|line| line.trim_start_matches(BOM)).collect())
    } else {
        text
    };

    if let Some((index, c)) = text.char_indices().find(|(_, c)| is_forbidden(*c)) {
        let location = Location::START.after(text.get(..index).unwrap_or_default());
        let message = format!("{}, which YAML does not allow", invisible::describe(c));
        return Err(ParseError::with_rule(&NOT_YAML, location, message));
    }
    Ok(text)
}

/// Decodes UTF-8. The error has the position of the first invalid byte, and its likely cause.
fn utf8(bytes: &[u8]) -> Result<&str, ParseError> {
    std::str::from_utf8(bytes).map_err(|error| {
        let (valid, rest) = bytes.split_at_checked(error.valid_up_to()).unwrap_or_default();
        let message = match rest {
            [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => "UTF-16 begins here, in a file that began as UTF-8",
            [0xa0, ..] => "a byte here is not UTF-8: 0xA0, the no-break space of Latin-1",
            _ => "a byte here is not UTF-8",
        };
        undecodable(&String::from_utf8_lossy(valid), message)
    })
}

/// Decodes UTF-16. `unit` turns two bytes into a code unit, in the file's byte order.
fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, ParseError> {
    let (pairs, odd) = bytes.as_chunks();
    let mut text = String::with_capacity(pairs.len());
    for decoded in char::decode_utf16(pairs.iter().copied().map(unit)) {
        let c = decoded.map_err(|_| undecodable(&text, "half a surrogate pair in UTF-16"))?;
        text.push(c);
    }
    if odd.is_empty() { Ok(text) } else { Err(undecodable(&text, "the file ends within a UTF-16 character")) }
}

/// The error for a file that cannot be decoded. `before` is the text that was decoded so far, which gives the error its
/// position.
fn undecodable(before: &str, message: &str) -> ParseError {
    ParseError::with_rule(&NOT_UTF8, Location::START.after(before), message)
}

/// Whether YAML allows a character only as an escape (YAML 1.1 §5.1).
fn is_forbidden(c: char) -> bool {
    c.is_control() && !matches!(c, '\t' | '\n' | '\r' | '\u{85}')
}
