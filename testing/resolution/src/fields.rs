//! Schema paths (`a.b[].c{}`) and the concrete field paths that match them (`a.b[0].c.key`), and edits of fields.

use std::collections::BTreeSet;

use portcullis_api::{Kind, constraints};
use serde_json::{Value, json};

/// The leaf properties below the `spec` of one of Envoy Gateway's kinds, as schema paths.
pub fn leaves(kind: Kind) -> Vec<String> {
    let all: BTreeSet<String> = constraints(kind, "v1alpha1").into_iter().map(|line| line.path).collect();
    let is_leaf = |path: &&String| !all.iter().any(|other| other != *path && is_within(other, path));
    all.iter().filter(is_leaf).filter_map(|path| path.strip_prefix("spec.").map(str::to_owned)).collect()
}

/// Whether a path equals another or is nested in it.
pub fn is_within(path: &str, other: &str) -> bool {
    path.strip_prefix(other).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[', '{']))
}

/// The last two names in a path. A single name is returned twice.
pub fn last_names(path: &str) -> (&str, &str) {
    let bare = |name: &'_ str| name.find(['[', '{']).unwrap_or(name.len());
    let mut names = path.rsplit('.').filter_map(|name| name.get(..bare(name)));
    let last = names.next().unwrap_or(path);
    (names.next().unwrap_or(last), last)
}

/// The concrete paths in a spec that match a schema path.
pub fn concrete_paths(spec: &Value, path: &str) -> Vec<String> {
    found(spec, path).into_iter().map(|(place, _)| place).collect()
}

/// The concrete paths in a spec that match a schema path, with their values.
pub fn found<'v>(spec: &'v Value, path: &str) -> Vec<(String, &'v Value)> {
    let mut found = vec![(String::new(), spec)];
    for part in path.split('.') {
        let end = part.find(['[', '{']).unwrap_or(part.len());
        let (name, steps) = part.split_at(end);
        found = found
            .into_iter()
            .filter_map(|(place, value)| Some((joined(&place, name), value.get(name)?)))
            .collect();
        for step in steps.as_bytes().chunks(2) {
            let entries = found.into_iter();
            found = entries.flat_map(|(place, value)| within(&place, value, step == b"[]")).collect();
        }
    }
    found
}

fn joined(place: &str, name: &str) -> String {
    if place.is_empty() { name.to_owned() } else { format!("{place}.{name}") }
}

fn within<'v>(place: &str, value: &'v Value, is_list: bool) -> Vec<(String, &'v Value)> {
    if is_list {
        let items = value.as_array().into_iter().flatten().enumerate();
        items.map(|(index, item)| (format!("{place}[{index}]"), item)).collect()
    } else {
        let items = value.as_object().into_iter().flatten();
        items.map(|(key, item)| (joined(place, key), item)).collect()
    }
}

/// The schema path of a concrete path that contains no map key.
pub fn schema_path(place: &str) -> String {
    let mut path = String::new();
    let mut is_index = false;
    for letter in place.chars() {
        is_index = (is_index || letter == '[') && letter != ']';
        if !is_index || letter == '[' {
            path.push(letter);
        }
    }
    path
}

/// The JSON pointer of a concrete path whose keys have no punctuation.
pub fn pointer(place: &str) -> String {
    format!("/{}", place.replace(['.', '['], "/").replace(']', ""))
}

/// The object with a value at a JSON pointer, or without one. The parent must exist.
pub fn edited(object: &Value, pointer: &str, value: Option<Value>) -> Value {
    let (parent, last) = pointer.rsplit_once('/').unwrap();
    let key = last.replace("~1", "/").replace("~0", "~");
    let mut object = object.clone();
    match (object.pointer_mut(parent).unwrap(), value) {
        (Value::Array(items), Some(value)) => items[key.parse::<usize>().unwrap()] = value,
        (Value::Array(items), None) => drop(items.remove(key.parse().unwrap())),
        (fields, Some(value)) => fields[key] = value,
        (fields, None) => drop(fields.as_object_mut().unwrap().remove(&key)),
    }
    object
}

/// Other values that a field with this one may accept. None for a list or an object.
pub fn similar_values(value: &Value) -> Vec<Value> {
    match value {
        Value::Bool(flag) => vec![json!(!flag)],
        Value::Number(number) => number.as_i64().into_iter().map(|number| json!(number + 1)).collect(),
        // Another name, duration or quantity, prefix length, and base64 text.
        Value::String(text) => vec![
            json!(format!("{text}x")),
            json!(format!("1{text}")),
            json!(format!("{text}0")),
            json!(format!("YWJj{text}")),
        ],
        _ => Vec::new(),
    }
}

#[test]
fn finds_the_concrete_paths_of_a_schema_path() {
    let spec = json!({"a": [{"b": {"x": 1, "y": 2}}, {"c": 3}]});
    assert_eq!(concrete_paths(&spec, "a[].b{}"), ["a[0].b.x", "a[0].b.y"]);
    assert_eq!(concrete_paths(&spec, "a[].c"), ["a[1].c"]);
    assert_eq!(schema_path("a[10].b"), "a[].b");
    assert_eq!(last_names("a[].b{}"), ("a", "b"));
    assert_eq!(last_names("b"), ("b", "b"));
}
