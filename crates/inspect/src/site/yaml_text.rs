//! Writes JSON values as YAML, for the objects and fields that `portcullis site` adds to a user's files. The style
//! matches the files that `portcullis init` writes.

use serde_json::{Map, Value};

use crate::init::manifests::quoted_if_needed;

/// The keys that come first, as the Gateway API's examples have them. Others follow alphabetically.
const LEADING_KEYS: [&str; 18] = [
    "apiVersion",
    "group",
    "kind",
    "metadata",
    "name",
    "namespace",
    "type",
    "parentRefs",
    "targetRefs",
    "mergeType",
    "matches",
    "filters",
    "protocol",
    "scheme",
    "port",
    "hostname",
    "mode",
    "path",
];

/// The lines of a mapping or list in block style, without indentation.
pub(super) fn block(value: &Value) -> Vec<String> {
    match value {
        Value::Object(fields) => ordered(fields).flat_map(|(key, value)| block_entry(key, value)).collect(),
        Value::Array(items) => items.iter().flat_map(block_item).collect(),
        scalar => vec![flow(scalar)],
    }
}

/// The lines of one entry of a mapping in block style.
pub(super) fn block_entry(key: &str, value: &Value) -> Vec<String> {
    if !has_children(value) {
        return vec![flow_entry(key, value)];
    }
    let mut lines = vec![format!("{}:", quoted_if_needed(key))];
    lines.extend(block(value).into_iter().map(|line| format!("  {line}")));
    lines
}

/// The lines of one item of a list in block style, the first of them with the dash.
pub(super) fn block_item(value: &Value) -> Vec<String> {
    let lines = if has_children(value) { block(value) } else { vec![flow(value)] };
    let with_dash_or_indent =
        |(index, line)| if index == 0 { format!("- {line}") } else { format!("  {line}") };
    lines.into_iter().enumerate().map(with_dash_or_indent).collect()
}

/// A value in flow style, on one line.
pub(super) fn flow(value: &Value) -> String {
    match value {
        Value::Object(fields) => {
            let entries: Vec<String> = ordered(fields).map(|(key, value)| flow_entry(key, value)).collect();
            format!("{{{}}}", entries.join(", "))
        }
        Value::Array(items) => format!("[{}]", items.iter().map(flow).collect::<Vec<_>>().join(", ")),
        Value::String(text) => quoted_if_needed(text),
        other => other.to_string(),
    }
}

/// One entry of a mapping, with its value in flow style.
pub(super) fn flow_entry(key: &str, value: &Value) -> String {
    format!("{}: {}", quoted_if_needed(key), flow(value))
}

/// Whether a value is a mapping or list that is not empty. Any other value can only be written in flow style, such as
/// `{}`.
pub(super) fn has_children(value: &Value) -> bool {
    match value {
        Value::Object(fields) => !fields.is_empty(),
        Value::Array(items) => !items.is_empty(),
        _ => false,
    }
}

/// The entries of a mapping in the order in which they are written.
fn ordered(fields: &Map<String, Value>) -> impl Iterator<Item = (&String, &Value)> {
    let mut entries: Vec<_> = fields.iter().collect();
    entries
        .sort_by_key(|(key, _)| LEADING_KEYS.iter().position(|leading| leading == key).unwrap_or(usize::MAX));
    entries.into_iter()
}
