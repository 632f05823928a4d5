//! [`PrunedFields`]: the status fields that the API server silently drops (*prunes*), because the installed CRD does not have them. That
//! happens with an older CRD, or with one from the Gateway API's standard channel.
//!
//! The stored status would then always differ from the desired one, and we would write it again and again. So we learn these fields from
//! the responses to our writes, and leave them out from then on.

use std::collections::BTreeSet;

use serde_json::Value;

/// The paths of the fields that we wrote, but that were missing in the response. In a path, `*` stands for every item of a list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PrunedFields {
    paths: BTreeSet<Vec<String>>,
}

impl PrunedFields {
    /// Compares a written status with the API server's response. Returns whether a new pruned field was found.
    pub(crate) fn learn(&mut self, written: &Value, returned: &Value) -> bool {
        let count_before = self.paths.len();
        collect_missing(written, returned, &mut Vec::new(), &mut self.paths);
        self.paths.len() > count_before
    }

    /// Removes the pruned fields.
    pub(super) fn strip(&self, status: &mut Value) {
        for path in &self.paths {
            strip(status, path);
        }
    }
}

/// Adds to `missing_paths` each field that `written` has and `returned` lacks. `path` is where the two values are in the status.
/// Lists are compared item by item, and only if they have the same length.
fn collect_missing(
    written: &Value,
    returned: &Value,
    path: &mut Vec<String>,
    missing_paths: &mut BTreeSet<Vec<String>>,
) {
    match (written, returned) {
        (Value::Object(written), Value::Object(returned)) => {
            for (field, value) in written {
                path.push(field.clone());
                match returned.get(field) {
                    Some(returned) => collect_missing(value, returned, path, missing_paths),
                    None => {
                        missing_paths.insert(path.clone());
                    }
                }
                path.pop();
            }
        }
        (Value::Array(written), Value::Array(returned)) if written.len() == returned.len() => {
            path.push("*".to_owned());
            for (written, returned) in written.iter().zip(returned) {
                collect_missing(written, returned, path, missing_paths);
            }
            path.pop();
        }
        _ => {}
    }
}

/// Removes the field at `path` below a value.
fn strip(value: &mut Value, path: &[String]) {
    let Some((first, rest)) = path.split_first() else { return };
    match value {
        Value::Array(items) if first == "*" => {
            for item in items {
                strip(item, rest);
            }
        }
        Value::Object(fields) if rest.is_empty() => {
            fields.remove(first);
        }
        Value::Object(fields) => {
            if let Some(field) = fields.get_mut(first) {
                strip(field, rest);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn fields_missing_from_the_response_are_omitted_from_then_on() {
        let mut pruned = PrunedFields::default();
        let written = json!({"attachedListenerSets": 0, "addresses": [{"value": "a", "routability": ""}, {"value": "b"}]});
        let returned = json!({"addresses": [{"value": "a"}, {"value": "b"}]});
        assert!(pruned.learn(&written, &returned));
        assert!(!pruned.learn(&written, &returned));
        let mut later =
            json!({"attachedListenerSets": 3, "addresses": [{"value": "c", "routability": "Cluster"}]});
        pruned.strip(&mut later);
        assert_eq!(later, json!({"addresses": [{"value": "c"}]}));
    }

    /// Different list lengths or values say nothing about the schema.
    #[test]
    fn nothing_is_learned_from_other_differences() {
        let mut pruned = PrunedFields::default();
        assert!(!pruned.learn(&json!({"parents": [{"a": 1}, {"b": 2}]}), &json!({"parents": [{"a": 1}]})));
        assert!(!pruned.learn(&json!({"x": 1}), &json!({"x": 2, "y": 3})));
        assert_eq!(pruned, PrunedFields::default());
    }
}
