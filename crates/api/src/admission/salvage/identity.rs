//! Makes up a key for a rejected document whose `apiVersion`, `kind` or name is wrong or missing.
//!
//! A rejected route or policy must still deny the traffic that it was written for, and it needs a key to be stored.

use std::hash::{DefaultHasher, Hash, Hasher};

use serde_json::{Map, Value};

use super::{is_salvaged, repaired, schema_of};
use crate::{
    admission::identify::identify,
    kind::Kind,
    names::{Namespace, ObjectKey, SectionName},
    schema::Shape,
    spelling::nearest_within,
};

/// A key under which a rejected document without a valid key can still block its traffic: its intended kind, and a
/// name derived from its content. Returns `None` if its own key is valid, if its kind blocks nothing or cannot be
/// guessed, or if its namespace is invalid even when trimmed and in lower case.
pub fn substitute_key(written: &Value) -> Option<ObjectKey> {
    let identity = identify(written).ok();
    let kind = identity.map(|identity| identity.kind).or_else(|| intended_kind(written))?;
    if !is_salvaged(kind) {
        return None;
    }

    let object = repaired(kind, schema_of(kind)?, written);
    let text = |pointer| object.pointer(pointer).and_then(Value::as_str).filter(|text| !text.is_empty());
    let namespace = text("/metadata/namespace").unwrap_or("default");
    let name = text("/metadata/name").filter(|name| SectionName::new(*name).is_ok());

    // The key is only valid if the repair has not changed the metadata.
    let is_as_written = written.get("metadata") == object.get("metadata");
    let has_valid_key =
        identity.is_some() && is_as_written && name.is_some() && Namespace::new(namespace).is_ok();
    if has_valid_key {
        return None;
    }

    let namespace = Namespace::new(namespace.trim().to_lowercase()).ok()?;
    let mut hasher = DefaultHasher::new();
    written.hash(&mut hasher);
    let name = format!("{}-rejected-{:08x}", name.unwrap_or("unnamed"), hasher.finish() >> 32);
    Some(ObjectKey::new(kind, namespace.shared(), name))
}

/// The kind whose name is closest to the document's `kind`. If that is missing, the kind in the document's API
/// group whose schema has the most fields in common with its spec.
fn intended_kind(written: &Value) -> Option<Kind> {
    let text = |name| written.get(name).and_then(Value::as_str);
    if let Some(name) = text("kind") {
        let singular = name.strip_suffix("ies").map(|stem| format!("{stem}y"));
        let kind_names = Kind::ALL.iter().map(|kind| kind.as_str());
        let nearest = nearest_within(2, singular.as_deref().unwrap_or(name), kind_names)?;
        return Kind::ALL.iter().copied().find(|kind| kind.as_str() == nearest);
    }

    let spec = written.get("spec")?.as_object()?;
    let in_group = |kind: &Kind| text("apiVersion").is_none_or(|version| version.starts_with(kind.group()));
    // `max_by_key` returns the last of equal maxima. The list is reversed so that the earlier kind wins a tie, such as
    // HTTPRoute over GRPCRoute.
    let best =
        Kind::ALL.iter().copied().rev().filter(in_group).max_by_key(|kind| known_field_count(*kind, spec))?;
    known_field_count(best, spec).is_some_and(|count| count > 0).then_some(best)
}

/// How many fields of `spec` the schema of a kind has. `None` if the kind has no schema with a spec.
fn known_field_count(kind: Kind, spec: &Map<String, Value>) -> Option<usize> {
    let Shape::Object(root) = &schema_of(kind)?.schema.shape else { return None };
    let Shape::Object(fields) = &root.iter().find(|field| field.name == "spec")?.schema.shape else {
        return None;
    };
    Some(fields.iter().filter(|field| spec.contains_key(field.name)).count())
}
