//! Reads and changes the fields of a manifest by JSON pointers. A field that is absent reads as empty.

use serde_json::{Map, Value};

/// Access to the fields of a JSON value by JSON pointers (RFC 6901), such as `/spec/rules/0`.
pub(super) trait Fields {
    /// The value of a field, which is null if the field is absent.
    fn at(&self, pointer: &str) -> &Value;

    /// Sets a field, even to null or an empty list, and creates the mappings above it.
    fn set(&mut self, pointer: &str, value: Value);

    /// Removes a field, and the mappings above it that become empty.
    fn unset(&mut self, pointer: &str);

    /// Whether a field is present and not null.
    fn has(&self, pointer: &str) -> bool {
        !self.at(pointer).is_null()
    }

    /// The value of a field, if that is a string.
    fn text(&self, pointer: &str) -> Option<&str> {
        self.at(pointer).as_str()
    }

    /// The items of a list. Empty if the field is not a list.
    fn items(&self, pointer: &str) -> &[Value] {
        self.at(pointer).as_array().map_or(&[], Vec::as_slice)
    }

    /// The keys of a mapping. Empty if the field is not a mapping.
    fn keys(&self, pointer: &str) -> impl Iterator<Item = &str> {
        self.at(pointer).as_object().into_iter().flat_map(Map::keys).map(String::as_str)
    }

    /// Like `set`, but removes the field if `value` is null or an empty list.
    fn set_or_remove(&mut self, pointer: &str, value: Value) {
        if value.is_null() || value.as_array().is_some_and(Vec::is_empty) {
            self.unset(pointer);
        } else {
            self.set(pointer, value);
        }
    }

    /// Removes items of a list, and the list if that leaves none.
    fn remove_items(&mut self, pointer: &str, is_removed: impl Fn(&Value) -> bool) {
        if self.items(pointer).iter().any(&is_removed) {
            let kept = self.items(pointer).iter().filter(|item| !is_removed(item)).cloned().collect();
            self.set_or_remove(pointer, kept);
        }
    }

    /// Appends to a list.
    fn push(&mut self, pointer: &str, item: Value) {
        let mut items = self.items(pointer).to_vec();
        items.push(item);
        self.set(pointer, items.into());
    }

    /// Keeps the items of a list that `is_kept` accepts. Unlike `remove_items`, this leaves an empty list in place.
    fn retain(&mut self, pointer: &str, is_kept: impl Fn(&Value) -> bool) {
        if self.has(pointer) {
            let kept = self.items(pointer).iter().filter(|item| is_kept(item)).cloned().collect();
            self.set(pointer, kept);
        }
    }
}

impl Fields for Value {
    fn at(&self, pointer: &str) -> &Value {
        self.pointer(pointer).unwrap_or(&Value::Null)
    }

    fn set(&mut self, pointer: &str, value: Value) {
        if let Some(field) = self.pointer_mut(pointer) {
            *field = value;
        } else if let Some((parent, key)) = split(pointer) {
            // The field does not exist yet. Add it to a copy of its parent, and set the parent, which may not exist
            // either.
            let mut fields = self.at(parent).as_object().cloned().unwrap_or_default();
            fields.insert(key, value);
            self.set(parent, fields.into());
        }
    }

    fn unset(&mut self, pointer: &str) {
        let Some((parent, key)) = split(pointer) else { return };
        let Some(Value::Object(fields)) = self.pointer_mut(parent) else { return };
        if fields.remove(&key).is_some() && fields.is_empty() {
            self.unset(parent);
        }
    }
}

/// Splits a pointer into the pointer to its parent, and its last key. In a pointer, `~1` stands for a `/` within a key.
fn split(pointer: &str) -> Option<(&str, String)> {
    let (parent, key) = pointer.rsplit_once('/')?;
    Some((parent, key.replace("~1", "/")))
}

/// The pointer to an annotation. A `/` in its name is escaped as `~1`.
pub(super) fn annotation(name: &str) -> String {
    format!("/metadata/annotations/{}", name.replace('/', "~1"))
}
