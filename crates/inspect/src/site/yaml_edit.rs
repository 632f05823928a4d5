//! Edits the text of a YAML document so that it has a new value, replacing only the lines that differ. Serializing the
//! new value instead would destroy the user's comments and formatting.
//!
//! The edits work on lines, using the positions that the manifest parser reports. They do not understand all of YAML:
//! changing a value under an anchor, for example, also changes its aliases. So the result is parsed again, and refused
//! unless it has exactly the wanted value.

use std::ops::Range;
use std::path::Path;

use portcullis_files::{YamlValue, parse_documents};
use serde_json::{Map, Value};

use super::yaml_text::{block_entry, block_item, flow, flow_entry, has_children};

/// Parses a text with one YAML document. `None` if it is invalid, or has no document or several.
pub(super) fn parse(text: &str) -> Option<YamlValue> {
    let mut documents = parse_documents(Path::new("-"), text.as_bytes()).ok()?;
    if documents.len() == 1 { documents.pop() } else { None }
}

/// Edits the text of a document so that it has the value `new`.
///
/// `None` unless the document is in block style, and the result parses to exactly that value.
pub(super) fn with_value(text: &str, new: &Value) -> Option<String> {
    let editor = Editor { lines: text.split_inclusive('\n').collect() };
    let edits = editor.edit_collection(&parse(text)?, new)?;
    let result = editor.apply(edits, line_ending(text))?;
    (parse(&result)?.to_json() == *new).then_some(result)
}

/// The line ending to use in a text: CRLF if it has any, and otherwise LF.
pub(super) fn line_ending(text: &str) -> &'static str {
    if text.contains("\r\n") { "\r\n" } else { "\n" }
}

/// A replacement of some lines of the document.
struct Edit {
    /// The indices of the lines to replace. An empty range inserts.
    range: Range<usize>,
    /// The new lines, without their endings.
    lines: Vec<String>,
}

/// An entry of a block mapping, or an item of a block sequence.
struct Child<'t> {
    /// The key of an entry. `None` for an item.
    key: Option<String>,
    node: YamlValue,
    value: Value,
    /// The indices of the child's lines.
    range: Range<usize>,
    /// What precedes the child's key or dash on its first line. That is indentation, plus the dash of an enclosing item
    /// if the child is on that item's first line: in `  - name: x`, the entry `name` has the lead `  - `.
    lead: &'t str,
}

impl Child<'_> {
    /// Indents lines so that they begin in this child's column.
    fn indented(&self, lines: Vec<String>) -> Vec<String> {
        let indent = " ".repeat(self.lead.len());
        lines.into_iter().map(|line| format!("{indent}{line}")).collect()
    }

    /// The edit that removes this child. `None` if its first line also has the dash of an enclosing item, which would
    /// be lost. The caller then rewrites the whole parent.
    fn removal(&self) -> Option<Edit> {
        if !self.lead.trim().is_empty() {
            return None;
        }
        Some(Edit { range: self.range.clone(), lines: Vec::new() })
    }

    /// The edit that adds `lines` after this child, as its siblings.
    fn followed_by(&self, lines: Vec<String>) -> Edit {
        Edit { range: self.range.end..self.range.end, lines: self.indented(lines) }
    }
}

/// Works out the edits to one document.
struct Editor<'t> {
    /// The document's lines, with their endings.
    lines: Vec<&'t str>,
}

impl<'t> Editor<'t> {
    /// The edits that give the mapping or sequence `node` the value `new`. `None` if its children cannot be edited one
    /// by one, so that the caller has to rewrite all of `node`.
    fn edit_collection(&self, node: &YamlValue, new: &Value) -> Option<Vec<Edit>> {
        match new {
            Value::Object(fields) if !fields.is_empty() => {
                let mut old = Vec::new();
                for (key, value) in node.entries()? {
                    old.push(self.locate_child(node, Some(key), value)?);
                }
                self.edit_mapping(&old, fields)
            }
            Value::Array(items) if !items.is_empty() => {
                let mut old = Vec::new();
                for item in node.items()? {
                    old.push(self.locate_child(node, None, item)?);
                }
                self.edit_sequence(&old, items)
            }
            _ => None,
        }
    }

    /// Changes or removes each of the `old` entries of a mapping, and appends the new keys.
    fn edit_mapping(&self, old: &[Child<'_>], new: &Map<String, Value>) -> Option<Vec<Edit>> {
        let mut edits = Vec::new();
        for child in old {
            match new.get(child.key.as_ref()?) {
                Some(value) => edits.extend(self.edit_child(child, value)),
                None => edits.push(child.removal()?),
            }
        }

        let last = old.iter().max_by_key(|child| child.range.end)?;
        for (key, value) in new {
            if !old.iter().any(|child| child.key.as_ref() == Some(key)) {
                edits.push(last.followed_by(block_entry(key, value)));
            }
        }
        Some(edits)
    }

    /// Turns the `old` items of a sequence into `new`.
    ///
    /// An item that is also in `new` keeps its lines, and with them its comments. Each other item is changed into the
    /// next new value, or else removed.
    fn edit_sequence(&self, old: &[Child<'_>], new: &[Value]) -> Option<Vec<Edit>> {
        let mut edits = Vec::new();

        // The new values that have not been placed yet.
        let mut remaining = new;
        for (index, child) in old.iter().enumerate() {
            if let Some(position) = remaining.iter().position(|value| *value == child.value) {
                // This item stays, and the new items before it are inserted.
                let (added, rest) = remaining.split_at_checked(position)?;
                let lines = child.indented(added.iter().flat_map(block_item).collect());
                edits.push(Edit { range: child.range.start..child.range.start, lines });
                remaining = rest.get(1..)?;
            } else if let Some((value, rest)) = remaining.split_first()
                && !old.iter().skip(index + 1).any(|later| later.value == *value)
            {
                // No later old item equals the next new value, so no item will be kept for it. Edit this item to become it.
                edits.extend(self.edit_child(child, value));
                remaining = rest;
            } else {
                edits.push(child.removal()?);
            }
        }

        edits.push(old.last()?.followed_by(remaining.iter().flat_map(block_item).collect()));
        Some(edits)
    }

    /// The edits that give a child the value `new`: within the child if possible, and otherwise by writing it afresh.
    fn edit_child(&self, child: &Child<'_>, new: &Value) -> Vec<Edit> {
        if child.value == *new {
            return Vec::new();
        }
        self.edit_collection(&child.node, new).unwrap_or_else(|| vec![self.rewrite(child, new)])
    }

    /// Replaces all lines of a child. A child in flow style (`[a, b]`) keeps that style. The child's comments are moved
    /// to the end of its first line.
    fn rewrite(&self, child: &Child<'_>, new: &Value) -> Edit {
        let old_lines = self.lines.get(child.range.clone()).unwrap_or_default();
        let is_one_line = old_lines.len() == 1;
        let is_flow = is_one_line && has_children(&child.value) && old_lines.concat().contains(['{', '[']);
        let rendered = match &child.key {
            Some(key) if is_flow => vec![flow_entry(key, new)],
            Some(key) => block_entry(key, new),
            None if is_flow => vec![format!("- {}", flow(new))],
            None => block_item(new),
        };

        let mut lines = child.indented(rendered);
        let comments = old_lines.iter().filter_map(|line| trailing_comment(line));
        if let Some(first) = lines.first_mut() {
            // Put the lead back in place of the indentation, since the lead may have the dash of an enclosing item.
            *first = format!("{}{}", child.lead, first.trim_start());
            first.extend(comments);
        }
        Edit { range: child.range.clone(), lines }
    }

    /// Finds the lines of `node`. It is the value of the entry `key` in the mapping `parent`, or, if `key` is `None`,
    /// an item of the sequence `parent`.
    ///
    /// `None` unless the child is in block style, and is written out within its parent.
    fn locate_child(&self, parent: &YamlValue, key: Option<&str>, node: YamlValue) -> Option<Child<'t>> {
        let position = node.position();

        // A node that begins before its parent comes from a YAML alias: its position is that of the anchor.
        if position.line < parent.position().line {
            return None;
        }

        // Lines and columns count from 1. An entry's position is that of its key, and an item's position is after its
        // dash.
        let start = (position.line as usize).checked_sub(1)?;
        let before = self.lines.get(start)?.get(..(position.column as usize).checked_sub(1)?)?;
        let lead = if key.is_some() { before } else { before.trim_end().strip_suffix('-')? };

        // Anything else before the key or dash, such as `{` or `[`, means that the child is not in block style.
        if !lead.chars().all(|char| char == ' ' || char == '-') {
            return None;
        }

        let range = start..self.end_of(start, lead.len(), key.is_some());
        Some(Child { key: key.map(str::to_owned), value: node.to_json(), node, range, lead })
    }

    /// The index of the first line after a child, which begins on line `start` in `column`. The child extends over the
    /// following lines that are indented further.
    ///
    /// The comments that follow at the child's own indentation belong to what comes next.
    fn end_of(&self, start: usize, column: usize, has_key: bool) -> usize {
        let mut end = start + 1;
        for (index, line) in self.lines.iter().enumerate().skip(start + 1) {
            let content = line.trim();
            let indent = line.len() - line.trim_start_matches(' ').len();
            if content.is_empty() || (content.starts_with('#') && indent <= column) {
                continue;
            }

            // Two kinds of line belong to the child without being indented further: the items of a sequence, whose
            // dashes may be in the column of their key, and the closing bracket of a flow collection.
            let is_own_item = has_key && indent == column && (content == "-" || content.starts_with("- "));
            let closes_flow = content.starts_with([']', '}']);
            if indent <= column && !is_own_item && !closes_flow {
                break;
            }
            end = index + 1;
        }
        end
    }

    /// The document's text after `edits`, whose lines get the line ending `ending`. `None` if two edits overlap.
    fn apply(&self, mut edits: Vec<Edit>, ending: &str) -> Option<String> {
        edits.sort_by_key(|edit| (edit.range.start, edit.range.end));
        let mut text = String::new();
        let mut next_line = 0;
        for edit in edits {
            text.extend(self.lines.get(next_line..edit.range.start)?.iter().copied());
            for line in edit.lines {
                // The document's last line may lack its ending.
                if !text.is_empty() && !text.ends_with('\n') {
                    text.push_str(ending);
                }
                text.extend([line.as_str(), ending]);
            }
            next_line = edit.range.end;
        }

        text.extend(self.lines.get(next_line..)?.iter().copied());
        Some(text)
    }
}

/// The comment that ends a line, with the spaces before it.
fn trailing_comment(line: &str) -> Option<&str> {
    // A ` #` starts a comment only outside a quoted string.
    let mut before_each_hash = line.match_indices(" #").filter_map(|(index, _)| line.get(..index));
    let code = before_each_hash.find(|before| has_balanced_quotes(before))?;
    line.get(code.trim_end().len()..).map(str::trim_end)
}

/// Whether `text` has an even number of each kind of quote, and so does not end within a quoted string.
fn has_balanced_quotes(text: &str) -> bool {
    let without_escapes = text.replace("\\\"", "");
    ['"', '\''].iter().all(|quote| without_escapes.matches(*quote).count().is_multiple_of(2))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_lines_of_what_differs_change() {
        for (old, new, expected) in [
            ("# top\na: 1  # why\nb: 'x'\n", json!({"a": 2, "b": "x"}), "# top\na: 2  # why\nb: 'x'\n"),
            (
                "a:\n    b: 1\n\n# c\nc: 1",
                json!({"a": {"b": 1, "d": 2}, "c": 1}),
                "a:\n    b: 1\n    d: 2\n\n# c\nc: 1",
            ),
            ("a: 1", json!({"a": 1, "b": [1]}), "a: 1\nb:\n  - 1\n"),
            ("a: 1\r\nb: 2\r\n", json!({"a": 1, "c": "no"}), "a: 1\r\nc: \"no\"\r\n"),
            (
                "a:\n- 1\n# two\n- 2\n- 3\nb: 1\n",
                json!({"a": [0, 1, 3, 4], "b": 1}),
                "a:\n- 0\n- 1\n# two\n- 3\n- 4\nb: 1\n",
            ),
            (
                "a:\n  - b: 1 # one\n    c: 2\n",
                json!({"a": [{"b": 3, "c": 2}]}),
                "a:\n  - b: 3 # one\n    c: 2\n",
            ),
            ("a:\n  - b: 1 # one\n    c: 2\n", json!({"a": [{"c": 2}]}), "a:\n  - c: 2 # one\n"),
            ("a: {b: \"x #y\"} # z\n", json!({"a": {"b": 1, "c": [2]}}), "a: {b: 1, c: [2]} # z\n"),
            ("a: |\n  x\n  # y\nb: 1\n", json!({"b": 1}), "b: 1\n"),
            ("a: &x\n  b: 1\nc: *x\n", json!({"a": {"b": 1}, "c": {"b": 2}}), "a: &x\n  b: 1\nc:\n  b: 2\n"),
        ] {
            assert_eq!(with_value(old, &new).as_deref(), Some(expected), "{old}");
        }
    }

    #[test]
    fn an_edit_that_would_change_more_is_refused() {
        assert_eq!(with_value("a: &x\n  b: 1\nc: *x\n", &json!({"a": {"b": 2}, "c": {"b": 1}})), None);
        assert_eq!(with_value("{\n  \"a\": 1\n}\n", &json!({"a": 1, "b": 2})), None);
    }

    #[test]
    fn any_damaged_document_is_refused_or_gets_exactly_the_new_value() {
        let text = "# a\na: &x\n  b: 1 # c\n  d: [1, {e: 2}]\nf:\n- g: |\n    h\n- *x\ni: 'j'\n";
        let new = json!({"a": {"b": 2, "k": [1]}, "f": [{"g": "h\n"}, 3], "l": "m"});
        let mut edited = 0;
        for at in 0..text.len() {
            for replacement in ["", " ", "\n", "\r", "\t", "#", "-", ":", "? ", "'", "{", "é", "\n---\n"] {
                let damaged = [&text[..at], replacement, &text[at + 1..]].concat();
                let Some(result) = with_value(&damaged, &new) else { continue };
                assert_eq!(parse(&result).unwrap().to_json(), new, "{damaged:?}");
                edited += 1;
            }
        }
        assert!(edited > 100, "{edited}");
    }
}
