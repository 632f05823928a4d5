//! Schema paths (`a.b[].c{}`) and the concrete field paths that match them (`a.b[0].c.key`).

use std::collections::BTreeSet;

use portcullis_api::{Kind, constraints};
use serde_json::Value;

/// The leaf properties below the `spec` of one of Envoy Gateway's kinds, as schema paths.
pub(crate) fn leaves(kind: Kind) -> Vec<String> {
    let all: BTreeSet<String> = constraints(kind, "v1alpha1").into_iter().map(|line| line.path).collect();
    let is_leaf = |path: &&String| !all.iter().any(|other| other != *path && is_within(other, path));
    all.iter().filter(is_leaf).filter_map(|path| path.strip_prefix("spec.").map(str::to_owned)).collect()
}

/// Whether a path equals another or is nested in it.
pub(crate) fn is_within(path: &str, other: &str) -> bool {
    path.strip_prefix(other).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[', '{']))
}

/// The last two names in a path. A single name is returned twice.
pub(crate) fn last_names(path: &str) -> (&str, &str) {
    let bare = |name: &'_ str| name.find(['[', '{']).unwrap_or(name.len());
    let mut names = path.rsplit('.').filter_map(|name| name.get(..bare(name)));
    let last = names.next().unwrap_or(path);
    (names.next().unwrap_or(last), last)
}

/// The concrete paths in a spec that match a schema path.
pub(crate) fn concrete_paths(spec: &Value, path: &str) -> Vec<String> {
    found(spec, path).into_iter().map(|(place, _)| place).collect()
}

/// The concrete paths in a spec that match a schema path, with their values.
pub(crate) fn found<'v>(spec: &'v Value, path: &str) -> Vec<(String, &'v Value)> {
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
pub(crate) fn schema_path(place: &str) -> String {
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

#[test]
fn finds_the_concrete_paths_of_a_schema_path() {
    let spec = serde_json::json!({"a": [{"b": {"x": 1, "y": 2}}, {"c": 3}]});
    assert_eq!(concrete_paths(&spec, "a[].b{}"), ["a[0].b.x", "a[0].b.y"]);
    assert_eq!(concrete_paths(&spec, "a[].c"), ["a[1].c"]);
    assert_eq!(schema_path("a[10].b"), "a[].b");
    assert_eq!(last_names("a[].b{}"), ("a", "b"));
    assert_eq!(last_names("b"), ("b", "b"));
}
