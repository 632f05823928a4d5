//! Splits a JSON object or list into the texts of its values, without decoding them. The caller can then decode each value by
//! itself, so that one bad value does not fail the others.
//!
//! To find where a value ends, we let `serde_json` skip it, which works at any depth of nesting. `serde_json::RawValue` would be
//! the usual tool. But its Cargo feature, `raw_value`, changes how the whole process parses JSON into a `Value`: an object whose
//! first field is named `$serde_json::private::RawValue` is replaced by the JSON in that field's string, or fails to parse.
//! Anyone who can write a field name, such as a key in a free-form map, could then make us read something other than they wrote.

use serde::de::IgnoredAny;
use serde_json::Deserializer;

/// JSON's whitespace. Source: RFC 8259 §2.
const WHITESPACE: [char; 4] = [' ', '\t', '\n', '\r'];

/// The name and the text of each member. `None` if the text is not a JSON object.
pub(super) fn members(text: &str) -> Option<Vec<(String, &str)>> {
    split(text, '{', '}', |cursor| {
        let name = serde_json::from_str(cursor.value()?).ok()?;
        if !cursor.skip(':') {
            return None;
        }
        Some((name, cursor.value()?))
    })
}

/// The text of each element. `None` if the text is not a JSON list.
pub(super) fn elements(text: &str) -> Option<Vec<&str>> {
    split(text, '[', ']', Cursor::value)
}

/// Reads the comma-separated entries between `open` and `close`.
fn split<'t, T>(
    text: &'t str,
    open: char,
    close: char,
    read_entry: impl Fn(&mut Cursor<'t>) -> Option<T>,
) -> Option<Vec<T>> {
    let mut cursor = Cursor { rest: text.trim_matches(WHITESPACE) };
    if !cursor.skip(open) {
        return None;
    }

    let mut entries = Vec::new();
    while !cursor.skip(close) {
        if !entries.is_empty() && !cursor.skip(',') {
            return None;
        }
        entries.push(read_entry(&mut cursor)?);
    }

    if cursor.rest.is_empty() { Some(entries) } else { None }
}

/// The text that is still to be read. It never begins with whitespace.
struct Cursor<'t> {
    rest: &'t str,
}

impl<'t> Cursor<'t> {
    /// Skips a character if it comes next, and returns whether it did.
    fn skip(&mut self, expected: char) -> bool {
        let Some(rest) = self.rest.strip_prefix(expected) else { return false };
        self.rest = rest.trim_start_matches(WHITESPACE);
        true
    }

    /// Takes the text of the next value.
    fn value(&mut self) -> Option<&'t str> {
        let mut values = Deserializer::from_str(self.rest).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let (value, rest) = self.rest.split_at_checked(values.byte_offset())?;
        self.rest = rest.trim_start_matches(WHITESPACE);
        Some(value)
    }
}
