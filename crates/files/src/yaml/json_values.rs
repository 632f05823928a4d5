//! JSON values one after the other, as `jq` and `kubectl` write and `kubectl` reads them. To YAML that is no
//! stream of documents.

use super::Place;
use serde::de::IgnoredAny;
use serde_json::Deserializer;

/// The values of a text that is nothing but two or more JSON objects, each with the place where it begins.
pub(super) fn split(text: &str) -> Option<Vec<(&str, Place)>> {
    if !text.trim_start().starts_with('{') {
        return None;
    }
    let mut values = Vec::new();
    let mut stream = Deserializer::from_str(text).into_iter::<IgnoredAny>();
    let (mut begin, mut start) = (0, Place::START);
    while let Some(value) = stream.next() {
        value.ok()?;
        let end = stream.byte_offset();
        let text = text.get(begin..end)?;
        values.push((text, start));
        start = start.after(text);
        begin = end;
    }
    (values.len() > 1).then_some(values)
}

impl Place {
    /// The beginning of a file.
    pub(crate) const START: Self = Self { line: 1, column: 1 };

    /// The place after some text that begins here.
    pub(crate) fn after(self, text: &str) -> Self {
        let number = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
        let columns = |line: &str| number(line.chars().count());
        match text.rsplit_once('\n') {
            Some((before, last)) => {
                let lines = number(before.matches('\n').count() + 1);
                Self { line: self.line.saturating_add(lines), column: columns(last).saturating_add(1) }
            }
            None => Self { line: self.line, column: self.column.saturating_add(columns(text)) },
        }
    }

    /// A place within some text, when that text begins at `start`.
    pub(super) fn from(self, start: Self) -> Self {
        let column = if self.line == 1 { start.column + self.column - 1 } else { self.column };
        Self { line: start.line + self.line - 1, column }
    }
}
