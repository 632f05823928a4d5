//! The objects that a conversion writes, and its report.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Display, Write};

use portcullis_api::{Kind, ObjectKey};
use portcullis_store::Store;
use serde_json::{Value, json};

/// The result of a conversion.
#[derive(Debug, Default)]
pub struct Conversion {
    pub(super) objects: BTreeMap<ObjectKey, Value>,
    /// Each with what it concerns.
    pub(super) differences: BTreeMap<String, BTreeSet<String>>,
    /// What was not converted, and why.
    pub(super) skipped: BTreeMap<String, String>,
    pub(super) converted_hosts: usize,
}

impl Conversion {
    /// The manifests. Routes come last, so that applying them in order leaves none without its policies.
    pub fn manifests(&self) -> impl Iterator<Item = &Value> {
        let with = |is_route| self.objects.iter().filter(move |(key, _)| key.kind.is_route() == is_route);
        with(false).chain(with(true)).map(|(_, manifest)| manifest)
    }

    /// Whether nothing was left out.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.skipped.is_empty()
    }

    /// The differences, and what was left out.
    #[must_use]
    pub fn report(&self) -> String {
        let mut text = String::new();
        for (difference, subjects) in &self.differences {
            let named: Vec<&str> = subjects.iter().map(String::as_str).collect();
            let _ = writeln!(text, "difference: {difference}\n  {}", named.join(", "));
        }
        for (subject, reason) in &self.skipped {
            let _ = writeln!(text, "not converted: {subject}\n  {reason}");
        }
        let (hosts, skipped, differences) =
            (self.converted_hosts, self.skipped.len(), self.differences.len());
        text + &format!("hosts converted: {hosts}; not converted: {skipped}; differences: {differences}\n")
    }

    pub(super) fn differs(&mut self, subject: impl Display, difference: impl Display) {
        self.differences.entry(difference.to_string()).or_default().insert(subject.to_string());
    }

    /// Adds an object unless an equal one has that name, and returns its name. That gets a number if it is taken.
    pub(super) fn add(&mut self, existing: &Store, wanted: &ObjectKey, spec: &Value) -> ObjectKey {
        let mut key = wanted.clone();
        for number in 2.. {
            let manifest = manifest(&key, spec.clone());
            if existing.get(&key).is_none()
                && *self.objects.entry(key.clone()).or_insert_with(|| manifest.clone()) == manifest
            {
                break;
            }
            key = ObjectKey::new(key.kind, &key.namespace, format!("{}-{number}", wanted.name));
        }
        key
    }
}

/// An object, without the fields that are null or empty lists.
pub(super) fn manifest(key: &ObjectKey, spec: Value) -> Value {
    let metadata =
        json!({"name": &*key.name, "namespace": Some(&*key.namespace).filter(|name| !name.is_empty())});
    let mut object =
        json!({"apiVersion": key.kind.api_version(), "kind": key.kind.as_str(), "metadata": metadata});
    object.as_object_mut().and_then(|fields| {
        fields.insert(if key.kind == Kind::Secret { "stringData" } else { "spec" }.into(), spec)
    });
    prune(&mut object);
    object
}

fn prune(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| {
                !field.is_null() && field.as_array().is_none_or(|items| !items.is_empty())
            });
            fields.values_mut().for_each(prune);
        }
        Value::Array(items) => items.iter_mut().for_each(prune),
        _ => {}
    }
}

/// A reference within a namespace.
pub(super) fn reference(key: &ObjectKey) -> Value {
    json!({"group": key.kind.group(), "kind": key.kind.as_str(), "name": &*key.name})
}

/// In the Gateway API's notation, whose numbers have at most five digits.
pub(super) fn duration(time: std::time::Duration) -> String {
    match time.as_secs() {
        seconds @ ..100_000 => format!("{seconds}s"),
        seconds => format!("{}h{}s", (seconds / 3600).min(99_999), seconds % 3600),
    }
}
