//! A structural diff for the values of the *model* (the proxy's configuration): converts two values to generic trees,
//! and lists the fields in which the trees differ.
//!
//! A tree is built by serializing the value, so it has every field, including fields that are added to the model later.
//! `diff` therefore cannot overlook a setting. The fields that are left out or hidden on purpose are listed in `marks`.

mod marks;
mod serializer;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use portcullis_model::Origin;

use super::Both;
pub(super) use marks::Provider;
pub(super) use serializer::{Form, tree};

/// A value of the model, or a part of one.
#[derive(Debug, PartialEq)]
pub(super) enum Value {
    /// The value is not set, or is left out.
    Absent,
    /// A text, number, flag or variant, as it is shown.
    Scalar(String),
    List(Vec<Value>),
    Fields(BTreeMap<String, Value>),
    Hidden(Box<Hidden>),
}

/// A value that may hold a credential or code. It is compared, but the output only gives its `name`.
#[derive(Debug, PartialEq)]
pub(super) struct Hidden {
    pub(super) name: &'static str,
    pub(super) content: Value,
    /// Whether the content is written inline, or read from another object such as a Secret.
    pub(super) provider: Provider,
    /// The objects that the content is read from, where the model records them.
    pub(super) objects: BTreeSet<Origin>,
}

/// Where two trees differ.
#[derive(Debug, Default)]
pub(super) struct Differences<'v> {
    /// A line `PATH: VALUE` for each field that differs. For a list of scalars, the line is `PATH[]: ITEM, ITEM`, with
    /// only the items that the other side lacks.
    pub(super) shown: Both<Vec<String>>,
    /// The hidden values that differ in their content or in their objects.
    pub(super) hidden: Vec<Both<Option<&'v Hidden>>>,
}

impl<'v> Differences<'v> {
    /// Compares two trees. All paths in the result begin with `path`, which may be empty.
    pub(super) fn between(path: &str, trees: &'v Both<Value>) -> Differences<'v> {
        let mut differences = Differences::default();
        differences.add(path, &trees.old, &trees.new);
        differences
    }

    pub(super) fn has_shown(&self) -> bool {
        !self.shown.old.is_empty() || !self.shown.new.is_empty()
    }

    fn add(&mut self, path: &str, old: &'v Value, new: &'v Value) {
        if old == new {
            return;
        }
        match (old, new) {
            (Value::Hidden(old), Value::Hidden(new)) => {
                self.hidden.push(Both { old: Some(old), new: Some(new) });
            }
            (Value::Hidden(old), Value::Absent) => self.hidden.push(Both { old: Some(old), new: None }),
            (Value::Absent, Value::Hidden(new)) => self.hidden.push(Both { old: None, new: Some(new) }),
            (Value::Fields(old), Value::Fields(new)) => self.add_fields(path, Some(old), Some(new)),
            (Value::Fields(old), Value::Absent) if !old.is_empty() => self.add_fields(path, Some(old), None),
            (Value::Absent, Value::Fields(new)) if !new.is_empty() => self.add_fields(path, None, Some(new)),
            (Value::List(old), Value::List(new)) => self.add_list(path, old, new),
            (Value::List(old), Value::Absent) if !old.is_empty() => self.add_list(path, old, &[]),
            (Value::Absent, Value::List(new)) if !new.is_empty() => self.add_list(path, &[], new),
            (old, Value::Absent) => self.shown.old.push(format!("{path}: {}", old.text())),
            (Value::Absent, new) => self.shown.new.push(format!("{path}: {}", new.text())),
            // Different scalars, or values of different shapes, are a removal and an addition.
            (old, new) => {
                self.add(path, old, &Value::Absent);
                self.add(path, &Value::Absent, new);
            }
        }
    }

    fn add_fields(
        &mut self,
        path: &str,
        old: Option<&'v BTreeMap<String, Value>>,
        new: Option<&'v BTreeMap<String, Value>>,
    ) {
        let names: BTreeSet<&String> = old.into_iter().chain(new).flat_map(BTreeMap::keys).collect();
        for name in names {
            let old_field = old.and_then(|fields| fields.get(name)).unwrap_or(&Value::Absent);
            let new_field = new.and_then(|fields| fields.get(name)).unwrap_or(&Value::Absent);
            let field_path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
            self.add(&field_path, old_field, new_field);
        }
    }

    fn add_list(&mut self, path: &str, old: &'v [Value], new: &'v [Value]) {
        let has_only_scalars = old.iter().chain(new).all(|item| matches!(item, Value::Scalar(_)));
        if has_only_scalars {
            let texts = Both { old, new }.map(|items| items.iter().map(Value::text).collect());
            self.add_scalars(path, &texts);
            return;
        }

        // Drop the common tail of the two lists before comparing them by index. Otherwise one inserted or removed item
        // would shift all later items, and they would all be reported as changed.
        let common_tail_len =
            old.iter().rev().zip(new.iter().rev()).take_while(|(old, new)| old == new).count();
        let (old_items, _) = old.split_at(old.len() - common_tail_len);
        let (new_items, _) = new.split_at(new.len() - common_tail_len);
        for index in 0..old_items.len().max(new_items.len()) {
            let old_item = old_items.get(index).unwrap_or(&Value::Absent);
            let new_item = new_items.get(index).unwrap_or(&Value::Absent);
            self.add(&format!("{path}[{index}]"), old_item, new_item);
        }
    }

    /// Shows the items that only one side has. If the lists differ only in order or repetitions, both are shown whole.
    fn add_scalars(&mut self, path: &str, items: &Both<Vec<&str>>) {
        let sets = items.map(|items| items.iter().copied().collect::<BTreeSet<&str>>());
        for (side, side_items) in items.sides() {
            let lines = self.shown.get_mut(side);
            if sets.old == sets.new {
                lines.push(format!("{path}: [{}]", side_items.join(", ")));
                continue;
            }
            let others = sets.get(side.other());
            let only_here: Vec<&str> =
                side_items.iter().copied().filter(|item| !others.contains(item)).collect();
            if !only_here.is_empty() {
                lines.push(format!("{path}[]: {}", only_here.join(", ")));
            }
        }
    }
}

impl Value {
    /// The text of a scalar, or of an empty list or map.
    fn text(&self) -> &str {
        match self {
            Value::Scalar(text) => text,
            Value::List(_) => "[]",
            Value::Fields(_) => "{}",
            Value::Absent | Value::Hidden(_) => "",
        }
    }
}
