//! Whether a file or a changed field is about routes, Gateways or policies, judging by its words.
//!
//! A match only keeps a change from being accepted, so the words are broad.

use std::collections::BTreeSet;

use portcullis_api::FieldPath;
use portcullis_api::field_path::Step;
use serde_json::Value;

use super::documents::Document;

/// What an object of the Gateway API, an Ingress or a chart's values for a route contain.
const MARKS: [&str; 5] =
    ["gateway.networking.", "gateway.envoyproxy.", "parentRefs", "kind: Ingress", "\"kind\":\"Ingress\""];
/// The parts of the names that charts and operators give to such settings, in lower case.
const WORDS: [&str; 7] =
    ["extensionpolicy", "gateway", "ingress", "parentref", "route", "securitypolicy", "trafficpolicy"];
/// The fields that rename, move or relabel a chart's routes, so that a policy may no longer find them.
const NAMING_FIELDS: [&str; 5] =
    ["commonlabels", "nameoverride", "namespaceoverride", "releasename", "targetnamespace"];

pub(super) fn has_routing_objects(text: &str) -> bool {
    MARKS.iter().any(|mark| text.contains(mark))
}

pub(super) fn has_word(text: &str) -> bool {
    contains_any(text, &WORDS)
}

fn contains_any(text: &str, words: &[&str]) -> bool {
    let text = text.to_ascii_lowercase();
    words.iter().any(|word| text.contains(word))
}

/// Whether a line that only one version of a text has is about routing, or any line defines such an object.
pub(super) fn is_in_text(old: &str, new: &str) -> bool {
    let old_lines: BTreeSet<&str> = old.lines().collect();
    let new_lines: BTreeSet<&str> = new.lines().collect();
    has_routing_objects(old)
        || has_routing_objects(new)
        || old_lines.symmetric_difference(&new_lines).any(|line| has_word(line))
}

/// Whether a field is about routing by its path, its value, or the embedded object or list item that it is part of.
pub(super) fn is_in_field(field: &FieldPath, document: &Document) -> bool {
    let path = field.to_string();
    if has_word(&path) || contains_any(&path, &NAMING_FIELDS) {
        return true;
    }

    let mut value = &document.content;
    for step in field.steps() {
        if ["apiVersion", "kind"].iter().filter_map(|key| value.get(key)?.as_str()).any(has_word) {
            return true;
        }
        let child = match step {
            Step::Field(name) | Step::Key(name) => value.get(&**name),
            Step::Index(index) => value.get(index),
        };
        let Some(child) = child else { return false };
        value = child;
        // A patch has its target beside it, in the same item.
        if matches!(step, Step::Index(_)) {
            break;
        }
    }
    let text = value.to_string();
    // A whole release that is added or removed has a name in any case.
    has_word(&text) || (!field.is_root() && !path.contains('[') && contains_any(&text, &NAMING_FIELDS))
}

/// Like [`is_in_field`], but only the names of fields count, and not text such as a dashboard's.
pub(super) fn is_in_field_names(field: &FieldPath, document: &Document) -> bool {
    fn has_name(value: &Value) -> bool {
        match value {
            Value::Object(fields) => fields.iter().any(|(name, value)| has_word(name) || has_name(value)),
            Value::Array(items) => items.iter().any(has_name),
            _ => false,
        }
    }
    has_word(&field.to_string()) || document.at(field.steps()).is_some_and(has_name)
}
