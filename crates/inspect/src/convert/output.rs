//! The output of converting Ingresses: the manifests to apply, and a report of what behaves differently or was left out.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Display, Write};
use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_store::Store;
use serde_json::{Map, Value, json};

/// The result of a conversion.
#[derive(Debug, Default)]
pub struct Conversion {
    pub(super) objects: Manifests,
    /// Each difference in behaviour, with the objects or hosts that it concerns.
    pub(super) differences: BTreeMap<String, BTreeSet<String>>,
    /// What was not converted, and why.
    pub(super) skipped: BTreeMap<String, String>,
    pub(super) converted_hosts: usize,
}

impl Conversion {
    /// The manifests. Routes come last, so that when they are applied in order, no route serves traffic before its
    /// policies exist.
    pub fn manifests(&self) -> impl Iterator<Item = &Value> {
        let others = self.objects.by_key.iter().filter(|(key, _)| !key.kind.is_route());
        let routes = self.objects.by_key.iter().filter(|(key, _)| key.kind.is_route());
        others.chain(routes).map(|(_, manifest)| manifest)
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
            let subject_names: Vec<&str> = subjects.iter().map(String::as_str).collect();
            let _ = writeln!(text, "difference: {difference}\n  {}", subject_names.join(", "));
        }
        for (subject, reason) in &self.skipped {
            let _ = writeln!(text, "not converted: {subject}\n  {reason}");
        }

        let _ = writeln!(
            text,
            "hosts converted: {}; not converted: {}; differences: {}",
            self.converted_hosts,
            self.skipped.len(),
            self.differences.len()
        );
        text
    }

    /// Records a difference in behaviour that concerns `subject`.
    pub(super) fn differs(&mut self, subject: impl Display, difference: impl Display) {
        self.differences.entry(difference.to_string()).or_default().insert(subject.to_string());
    }
}

/// The objects to write. Objects with the same kind, namespace and content are stored once, and share one name.
#[derive(Debug, Default)]
pub(super) struct Manifests {
    pub(super) by_key: BTreeMap<ObjectKey, Value>,
    /// The key of each object, by its kind, its namespace and the text of its annotations and spec.
    by_content: BTreeMap<(Kind, Arc<str>, String), ObjectKey>,
}

impl Manifests {
    /// Adds an object unless its namespace has an equal one, and returns the key of the added or equal object.
    ///
    /// If the name in `preferred_key` is taken, here or in `existing`, a number is appended to it.
    pub(super) fn add(&mut self, existing: &Store, preferred_key: &ObjectKey, spec: Value) -> ObjectKey {
        self.add_annotated(existing, preferred_key, None, spec)
    }

    /// Like [`Self::add`], for an object that may have annotations.
    pub(super) fn add_annotated(
        &mut self,
        existing: &Store,
        preferred_key: &ObjectKey,
        annotations: Option<Value>,
        spec: Value,
    ) -> ObjectKey {
        let content = (
            preferred_key.kind,
            Arc::clone(&preferred_key.namespace),
            json!([annotations, spec]).to_string(),
        );
        if let Some(equal) = self.by_content.get(&content) {
            return equal.clone();
        }

        let mut key = preferred_key.clone();
        let mut number = 1;
        while existing.get(&key).is_some() || self.by_key.contains_key(&key) {
            number += 1;
            key = ObjectKey::new(
                preferred_key.kind,
                &preferred_key.namespace,
                format!("{}-{number}", preferred_key.name),
            );
        }

        let mut object = manifest(&key, spec);
        if let (Some(annotations), Some(Value::Object(metadata))) = (annotations, object.get_mut("metadata"))
        {
            metadata.insert("annotations".into(), annotations);
        }

        self.by_key.insert(key.clone(), object);
        self.by_content.insert(content, key.clone());
        key
    }
}

/// The manifest of an object, without the fields that are null or empty lists. A Secret has `spec` as its `stringData`.
pub(super) fn manifest(key: &ObjectKey, spec: Value) -> Value {
    let namespace = Some(&*key.namespace).filter(|name| !name.is_empty());
    let content_field = if key.kind == Kind::Secret { "stringData" } else { "spec" };

    let mut fields = Map::new();
    fields.insert("apiVersion".into(), json!(key.kind.api_version()));
    fields.insert("kind".into(), json!(key.kind.as_str()));
    fields.insert("metadata".into(), json!({"name": &*key.name, "namespace": namespace}));
    fields.insert(content_field.into(), spec);

    let mut object = Value::Object(fields);
    prune(&mut object);
    object
}

/// Removes the fields that are null or empty lists, at any depth.
fn prune(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| {
                let is_empty_list = field.as_array().is_some_and(Vec::is_empty);
                !field.is_null() && !is_empty_list
            });
            fields.values_mut().for_each(prune);
        }
        Value::Array(items) => items.iter_mut().for_each(prune),
        _ => {}
    }
}

/// A reference to an object from within its namespace.
pub(super) fn reference(key: &ObjectKey) -> Value {
    json!({"group": key.kind.group(), "kind": key.kind.as_str(), "name": &*key.name})
}

/// Writes a duration in the Gateway API's notation, whose numbers have at most five digits.
pub(super) fn duration(time: std::time::Duration) -> String {
    match time.as_secs() {
        seconds @ ..100_000 => format!("{seconds}s"),
        // Too many digits for seconds alone, so split off the hours.
        seconds => format!("{}h{}s", (seconds / 3600).min(99_999), seconds % 3600),
    }
}
