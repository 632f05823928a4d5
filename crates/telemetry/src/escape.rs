//! Escaping of control characters, so that text from manifests, file names and peers cannot drive a terminal, forge a
//! line or reorder what a reader sees.

use std::borrow::Cow;
use std::fmt::Write;

/// Whether a character must never be printed raw: the C0 and C1 controls and DEL, the line and paragraph separators, and the
/// characters that change the direction of text (the Unicode property `Bidi_Control`, UAX #9).
#[must_use]
pub fn is_control(char: char) -> bool {
    char.is_control()
        || matches!(char, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// One line of text, with control characters written as `\n`, `\r`, `\t` or `\u{1b}`. Backslashes stay as they are,
/// so escaping twice changes nothing.
#[must_use]
pub fn line(text: &str) -> Cow<'_, str> {
    replace(text, is_control, |char, escaped| escaped.extend(char.escape_default()))
}

/// Escapes serialized JSON further. Serializers escape only the control characters below U+0020, so this writes the others
/// in the form `\u202e`.
///
/// In JSON they can occur only inside strings, where an escape means the same, so the document keeps its value. The same
/// holds for YAML in which they occur only in double-quoted strings.
#[must_use]
pub fn json(serialized: &str) -> Cow<'_, str> {
    let is_left_raw = |char| char >= '\u{7f}' && is_control(char);
    replace(serialized, is_left_raw, |char, escaped| {
        let _ = write!(escaped, "\\u{:04x}", u32::from(char)); // writing to a String does not fail
    })
}

/// Copies `text`, and lets `escape` write each character for which `needs_escape` holds. Borrows `text` if there is no
/// such character.
fn replace(
    text: &str,
    needs_escape: impl Fn(char) -> bool,
    escape: impl Fn(char, &mut String),
) -> Cow<'_, str> {
    // Nearly every access log line is printable ASCII, and takes this fast path. It uses `fold` and not `all`, because the
    // compiler vectorizes a loop that has no early exit.
    let is_printable_ascii =
        text.bytes().fold(true, |all_so_far, byte| all_so_far & matches!(byte, b' '..=b'~'));
    if is_printable_ascii || !text.contains(&needs_escape) {
        return Cow::Borrowed(text);
    }

    let mut escaped = String::with_capacity(text.len() + 16);
    for char in text.chars() {
        if needs_escape(char) { escape(char, &mut escaped) } else { escaped.push(char) }
    }
    Cow::Owned(escaped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_and_all_else_stays() {
        for (raw, escaped) in [
            ("a\nb\r\tc", r"a\nb\r\tc"),
            ("\0\u{1b}[31m\u{7}", r"\u{0}\u{1b}[31m\u{7}"),
            ("\u{7f}\u{85}\u{9b}", r"\u{7f}\u{85}\u{9b}"),
            ("\u{2028}\u{2029}", r"\u{2028}\u{2029}"),
            ("\u{202e}\u{2066}\u{200f}\u{61c}", r"\u{202e}\u{2066}\u{200f}\u{61c}"),
            (r#"é 日本 \d+ "q" 'q'"#, r#"é 日本 \d+ "q" 'q'"#),
        ] {
            assert_eq!(line(raw), escaped);
            assert_eq!(line(escaped), escaped, "escaping twice changes nothing");
        }
    }

    #[test]
    fn escaped_json_keeps_its_value() {
        let all: String = ('\0'..='\u{2100}').collect();
        let value = serde_json::json!({ &all: [&all] });
        let pretty = format!("{value:#}");
        let escaped = json(&pretty);
        assert!(!escaped.contains(|char| char != '\n' && is_control(char)));
        assert_eq!(serde_json::from_str::<serde_json::Value>(&escaped).unwrap(), value);
    }
}
