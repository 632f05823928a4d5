//! Guesses from keywords whether a file or a changed field is about *routing*: routes, Gateways or their policies.
//!
//! `diff` lets a user accept changes to files that it cannot evaluate, but not if they seem to affect routing. A false
//! match only means that a change gets a review, so the keywords are deliberately broad.

use std::collections::BTreeSet;

use portcullis_api::FieldPath;
use portcullis_api::field_path::Step;
use serde_json::Value;

use super::documents::Document;

/// Texts that mark an object of the Gateway API, an Ingress, or a chart's values for a route.
const OBJECT_MARKERS: [&str; 5] =
    ["gateway.networking.", "gateway.envoyproxy.", "parentRefs", "kind: Ingress", "\"kind\":\"Ingress\""];
/// The parts of the names that charts and operators give to routing settings, in lower case.
const WORDS: [&str; 7] =
    ["extensionpolicy", "gateway", "ingress", "parentref", "route", "securitypolicy", "trafficpolicy"];
/// The fields that rename, move or relabel a chart's routes, so that a policy may no longer find them.
const NAMING_FIELDS: [&str; 5] =
    ["commonlabels", "nameoverride", "namespaceoverride", "releasename", "targetnamespace"];

/// Whether a text seems to define a route, a Gateway or a policy.
pub(super) fn has_routing_objects(text: &str) -> bool {
    OBJECT_MARKERS.iter().any(|mark| text.contains(mark))
}

/// Whether a text contains a word that suggests routing, in any case.
pub(super) fn has_routing_word(text: &str) -> bool {
    contains_any(text, &WORDS)
}

fn contains_any(text: &str, words: &[&str]) -> bool {
    let text = text.to_ascii_lowercase();
    words.iter().any(|word| text.contains(word))
}

/// Whether the change of a text is about routing: either version defines a routing object, or a line that only one
/// version has contains a routing word.
pub(super) fn text_change_suggests_routing(old: &str, new: &str) -> bool {
    let old_lines: BTreeSet<&str> = old.lines().collect();
    let new_lines: BTreeSet<&str> = new.lines().collect();
    has_routing_objects(old)
        || has_routing_objects(new)
        || old_lines.symmetric_difference(&new_lines).any(|line| has_routing_word(line))
}

/// Whether a field is about routing, judging by its path, its value,
/// or the embedded object or list item that it is part of.
pub(super) fn field_suggests_routing(field: &FieldPath, document: &Document) -> bool {
    let path = field.to_string();
    if has_routing_word(&path) || contains_any(&path, &NAMING_FIELDS) {
        return true;
    }

    // Walk down to the field, and check the kind of each object on the way.
    let mut value = &document.content;
    for step in field.steps() {
        if ["apiVersion", "kind"].iter().filter_map(|key| value.get(key)?.as_str()).any(has_routing_word) {
            return true;
        }
        let child = match step {
            Step::Field(name) | Step::Key(name) => value.get(&**name),
            Step::Index(index) => value.get(index),
        };
        let Some(child) = child else { return false };
        value = child;
        // Stop at a list item and judge all of it. In a list of patches, the changed field may be the patch's text,
        // while the `target` next to it says that a route is patched.
        if matches!(step, Step::Index(_)) {
            break;
        }
    }

    let text = value.to_string();
    if has_routing_word(&text) {
        return true;
    }
    // A whole document or list item, such as a newly added release, normally contains naming fields, so there they
    // are no sign of routing.
    let is_whole_document_or_item = field.is_root() || path.contains('[');
    !is_whole_document_or_item && contains_any(&text, &NAMING_FIELDS)
}

/// Like [`field_suggests_routing`], but only the names of fields count. Values are ignored, because text such as a
/// Grafana dashboard may mention routes without affecting any.
pub(super) fn field_names_suggest_routing(field: &FieldPath, document: &Document) -> bool {
    has_routing_word(&field.to_string()) || document.at(field.steps()).is_some_and(has_routing_field_name)
}

/// Whether the name of any field in a value, at any depth, has a routing word.
fn has_routing_field_name(value: &Value) -> bool {
    match value {
        Value::Object(fields) => {
            fields.iter().any(|(name, value)| has_routing_word(name) || has_routing_field_name(value))
        }
        Value::Array(items) => items.iter().any(has_routing_field_name),
        _ => false,
    }
}
