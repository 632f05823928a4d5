//! Values of the model as trees, and the fields in which two of them differ.
//!
//! A tree is built by serializing the value, so it has every field, including those that the model gains later. The only
//! exceptions are listed in `marks`.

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
    /// It is not set, or is left out.
    Absent,
    /// A text, number, flag or variant, as it is shown.
    Scalar(String),
    List(Vec<Value>),
    Fields(BTreeMap<String, Value>),
    Hidden(Box<Hidden>),
}

/// A value that is compared, but only named, because it may hold a credential or code.
#[derive(Debug, PartialEq)]
pub(super) struct Hidden {
    pub(super) name: &'static str,
    pub(super) content: Value,
    pub(super) provider: Provider,
    /// The objects that the content is read from, where the model records them.
    pub(super) objects: BTreeSet<Origin>,
}

/// Where two trees differ.
#[derive(Debug, Default)]
pub(super) struct Differences<'v> {
    /// Each as `PATH: VALUE`. Of a list of scalars, only the items that the other side lacks, as `PATH[]: ITEM, ITEM`.
    pub(super) shown: Both<Vec<String>>,
    /// The hidden values that differ in their content or in their objects.
    pub(super) hidden: Vec<Both<Option<&'v Hidden>>>,
}

impl<'v> Differences<'v> {
    /// All paths begin with `path`, which may be empty.
    pub(super) fn between(path: &str, trees: &'v Both<Value>) -> Differences<'v> {
        let mut differences = Differences::default();
        differences.add(path, &trees.old, &trees.new);
        differences
    }

    pub(super) fn has_shown(&self) -> bool {
        !self.shown.old.is_empty() || !self.shown.new.is_empty()
    }

    fn add(&mut self, path: &str, old: &'v Value, new: &'v Value) {
        match (old, new) {
            _ if old == new => {}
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
            let field = |fields: Option<&'v BTreeMap<String, Value>>| {
                fields.and_then(|fields| fields.get(name)).unwrap_or(&Value::Absent)
            };
            let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
            self.add(&path, field(old), field(new));
        }
    }

    fn add_list(&mut self, path: &str, old: &'v [Value], new: &'v [Value]) {
        if old.iter().chain(new).all(|item| matches!(item, Value::Scalar(_))) {
            return self
                .add_scalars(path, &Both { old, new }.map(|items| items.iter().map(Value::text).collect()));
        }
        // Without the equal end, an inserted or removed item does not shift those after it.
        let equal_end = old.iter().rev().zip(new.iter().rev()).take_while(|(old, new)| old == new).count();
        let item = |items: &'v [Value], index: usize| {
            items.get(index).filter(|_| index + equal_end < items.len()).unwrap_or(&Value::Absent)
        };
        for index in 0..old.len().max(new.len()) - equal_end {
            self.add(&format!("{path}[{index}]"), item(old, index), item(new, index));
        }
    }

    fn add_scalars(&mut self, path: &str, items: &Both<Vec<&str>>) {
        let sets = items.map(|items| items.iter().copied().collect::<BTreeSet<&str>>());
        for (side, own) in items.sides() {
            let lines = self.shown.get_mut(side);
            if sets.old == sets.new {
                lines.push(format!("{path}: [{}]", own.join(", ")));
                continue;
            }
            let others = sets.get(side.other());
            let only_here: Vec<&str> = own.iter().copied().filter(|item| !others.contains(item)).collect();
            if !only_here.is_empty() {
                lines.push(format!("{path}[]: {}", only_here.join(", ")));
            }
        }
    }
}

impl Value {
    /// Of a value without parts.
    fn text(&self) -> &str {
        match self {
            Value::Scalar(text) => text,
            Value::List(_) => "[]",
            Value::Fields(_) => "{}",
            Value::Absent | Value::Hidden(_) => "",
        }
    }
}
