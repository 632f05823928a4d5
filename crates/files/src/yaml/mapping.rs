//! Builds the entries of a YAML mapping as kubectl would: converts keys to strings, expands merge keys (`<<`), and
//! reports duplicate keys.

use super::number::Number;
use super::scalar::ScalarValue;
use super::{Content, Entry, Location, Node, ParseError, Scalar};
use std::collections::HashMap;
use std::collections::hash_map::Entry as Slot;
use std::rc::Rc;

/// The merge key of YAML 1.1.
pub(super) const MERGE: &str = "<<";

/// A key of a mapping, as it is written.
pub(super) struct Key {
    pub(super) node: Node,
    /// Whether the key is `<<`, unquoted and untagged.
    pub(super) is_merge: bool,
}

/// A key and its value as they are written, before merge keys are expanded.
pub(super) struct Pair {
    pub(super) key: Key,
    pub(super) value: Node,
}

/// The entries of a mapping whose pairs were written in this order.
///
/// As in kubectl's parser, a merged value overrides keys before its `<<` and is overridden by keys after it. A key
/// that is written twice is an error.
pub(super) fn entries(pairs: Vec<Pair>, parse_errors: &mut Vec<ParseError>) -> Vec<Entry> {
    let mut mapping = Mapping::default();
    for Pair { key, value } in pairs {
        if key.is_merge {
            mapping.merge(value, parse_errors);
            continue;
        }
        match key_text(&key.node) {
            Ok(name) => {
                let entry = Entry { key: name, location: key.node.location, value };
                mapping.insert_explicit(entry, parse_errors);
            }
            Err(parse_error) => parse_errors.push(parse_error),
        }
    }
    mapping.entries
}

/// The number of entries that the merge keys among these pairs copy.
pub(super) fn merged_entries(pairs: &[Pair]) -> usize {
    let entry_count = |node: &Node| match &node.content {
        Content::Mapping(entries) => entries.len(),
        Content::Sequence(_) | Content::Scalar(_) => 0,
    };
    let merged_count = |pair: &Pair| match &pair.value.content {
        Content::Sequence(items) => items.iter().map(entry_count).sum(),
        Content::Mapping(_) | Content::Scalar(_) => entry_count(&pair.value),
    };
    pairs.iter().filter(|pair| pair.key.is_merge).map(merged_count).sum()
}

/// The hint for a second `apiVersion` in a mapping, which usually means that two objects were joined without `---`.
const SEPARATOR_HINT: &str = "remove one of them, or write --- before it if another object begins here";

/// A mapping that is being built from its pairs.
#[derive(Default)]
struct Mapping {
    entries: Vec<Entry>,
    index: HashMap<Rc<str>, KnownKey>,
}

/// A key that a mapping already has.
struct KnownKey {
    /// The key's index in the mapping's entries.
    position: usize,
    /// Where the key is written in this mapping itself. `None` if it was only merged in.
    written_at: Option<Location>,
}

impl Mapping {
    /// Adds an entry that is written in this mapping. It overrides a merged one, but a second written one is an error.
    fn insert_explicit(&mut self, entry: Entry, parse_errors: &mut Vec<ParseError>) {
        let location = entry.location;
        match self.index.entry(entry.key.clone()) {
            Slot::Occupied(slot) => {
                let known = slot.into_mut();
                if let Some(first) = known.written_at {
                    let message = format!("the key {:?} is already set at {first}", entry.key);
                    let hint = (&*entry.key == "apiVersion").then(|| SEPARATOR_HINT.to_owned());
                    parse_errors.push(ParseError { hint, ..ParseError::new(location, message) });
                    return;
                }
                known.written_at = Some(location);
                replace(&mut self.entries, known.position, entry);
            }
            Slot::Vacant(slot) => {
                slot.insert(KnownKey { position: self.entries.len(), written_at: Some(location) });
                self.entries.push(entry);
            }
        }
    }

    /// Expands a merge key, whose `value` must be a mapping or a list of mappings.
    fn merge(&mut self, value: Node, parse_errors: &mut Vec<ParseError>) {
        match value.content {
            Content::Mapping(entries) => self.insert_merged(&entries),
            Content::Sequence(items) => {
                // In reverse, so that an earlier mapping overrides a later one.
                for item in items.iter().rev() {
                    match &item.content {
                        Content::Mapping(entries) => self.insert_merged(entries),
                        _ => parse_errors.push(ParseError::new(item.location, INVALID_MERGE_VALUE)),
                    }
                }
            }
            Content::Scalar(_) => parse_errors.push(ParseError::new(value.location, INVALID_MERGE_VALUE)),
        }
    }

    /// Adds the entries of a merged mapping, which override those that this mapping has so far.
    fn insert_merged(&mut self, entries: &[Entry]) {
        for entry in entries.iter().cloned() {
            match self.index.entry(entry.key.clone()) {
                Slot::Occupied(slot) => replace(&mut self.entries, slot.get().position, entry),
                Slot::Vacant(slot) => {
                    slot.insert(KnownKey { position: self.entries.len(), written_at: None });
                    self.entries.push(entry);
                }
            }
        }
    }
}

const INVALID_MERGE_VALUE: &str = "the merge key << takes a mapping, or a list of mappings";

fn replace(entries: &mut [Entry], position: usize, entry: Entry) {
    if let Some(old) = entries.get_mut(position) {
        *old = entry;
    }
}

/// A key as a JSON string. A key that YAML resolves to a boolean or a number is written in its resolved form, as
/// kubectl does, so `on:` becomes `"true"`.
fn key_text(node: &Node) -> Result<Rc<str>, ParseError> {
    let Content::Scalar(Scalar { text, value }) = &node.content else {
        return Err(ParseError::new(node.location, "a key must be a scalar").with_hint(TEMPLATE_HINT));
    };
    match value {
        ScalarValue::Text => Ok(text.clone()),
        ScalarValue::Bool(value) => Ok(value.to_string().into()),
        ScalarValue::Number(Number::Signed(value)) => Ok(value.to_string().into()),
        ScalarValue::Number(Number::Float(value)) => Ok(short_float(*value).into()),
        ScalarValue::Number(Number::Unsigned(_)) => {
            Err(ParseError::new(node.location, format!("{text} is too large a number for a key")))
        }
        ScalarValue::Null => Err(ParseError::new(node.location, "a key must not be null")),
        ScalarValue::NotFinite => Ok(text.to_lowercase().into()), // already reported
    }
}

/// The hint for a key that is not a scalar. To YAML, `{{ .Values.name }}` is a mapping whose key is a mapping.
const TEMPLATE_HINT: &str = "if the file is a template, render it first; if the braces are text, quote them";

/// Formats a float as Go's `FormatFloat(value, 'g', -1, 32)` does: the shortest digits that give the same 32-bit float.
fn short_float(value: f64) -> String {
    let value = value as f32;
    let scientific = format!("{value:e}");
    let Some((digits, exponent)) = scientific.split_once('e') else { return scientific };

    // Go uses plain notation for these exponents. Otherwise it writes the exponent with a sign and at least two digits.
    match exponent.parse::<i32>() {
        Ok(-4..=5) => format!("{value}"),
        Ok(exponent) => format!("{digits}e{}{:02}", if exponent < 0 { '-' } else { '+' }, exponent.abs()),
        Err(_) => scientific,
    }
}
