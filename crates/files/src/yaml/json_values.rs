//! Splits a file that has several JSON values in a row. `jq` and `kubectl` write such output, and `kubectl` reads it,
//! but it is not valid YAML. Each value is then parsed by itself, so this module also converts locations within a value
//! to locations within the file.

use super::Location;
use serde::de::IgnoredAny;
use serde_json::Deserializer;

/// If a text consists of two or more JSON objects, returns each with its start location. `None` means that the text
/// should be parsed as YAML, in one piece.
pub(super) fn split(text: &str) -> Option<Vec<(&str, Location)>> {
    if !text.trim_start().starts_with('{') {
        return None;
    }

    let mut values = Vec::new();
    let mut stream = Deserializer::from_str(text).into_iter::<IgnoredAny>();
    let mut start_offset = 0;
    let mut start_location = Location::START;
    while let Some(value) = stream.next() {
        if value.is_err() {
            return None;
        }
        let end_offset = stream.byte_offset();
        let value_text = text.get(start_offset..end_offset)?;
        values.push((value_text, start_location));
        start_location = start_location.after(value_text);
        start_offset = end_offset;
    }
    (values.len() > 1).then_some(values)
}

impl Location {
    /// The beginning of a file.
    pub(crate) const START: Self = Self { line: 1, column: 1 };

    /// The location after a text that starts here.
    pub(crate) fn after(self, text: &str) -> Self {
        let number = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
        let columns = |line: &str| number(line.chars().count());
        match text.rsplit_once('\n') {
            Some((before, last_line)) => {
                let lines = number(before.matches('\n').count() + 1);
                Self { line: self.line.saturating_add(lines), column: columns(last_line).saturating_add(1) }
            }
            None => Self { line: self.line, column: self.column.saturating_add(columns(text)) },
        }
    }

    /// Converts a location within a text that starts at `start` into one within the file.
    pub(super) fn offset_by(self, start: Self) -> Self {
        // Only the text's first line is shifted to the right, since the other lines begin in the file's first column.
        let column = if self.line == 1 { start.column + self.column - 1 } else { self.column };
        Self { line: start.line + self.line - 1, column }
    }
}
