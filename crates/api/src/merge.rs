//! JSON merge patch (RFC 7396) and Kubernetes' strategic merge patch.
//!
//! One algorithm serves both. It also merges the specs of two objects, such as a route's policy over its Gateway's,
//! when their `mergeType` asks for that. The three uses differ only in which lists are merged by key, and in whether
//! `null` and `$patch` are instructions or data.
//!
//! Source: "Strategic Merge Patch" in `sig-api-machinery/strategic-merge-patch.md` of kubernetes/community; merge keys
//! are the `patchMergeKey` tags of the Go types in `k8s.io/api`.

use serde_json::{Map, Value};

/// What identifies an entry of a list that is merged rather than replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MergeKey {
    /// The value of this field.
    Field(&'static str),
    /// `containerPort` or `port`, and `protocol` if the patch gives one: TCP and UDP may use the same number.
    Port,
    /// The entry itself: the list is a set of scalars.
    Value,
    /// Nothing: the entries of both lists are kept.
    Append,
}

/// The lists that are merged, by field name. All other lists are replaced.
pub(crate) type MergeKeys = &'static [(&'static str, MergeKey)];

/// The lists of built-in Kubernetes objects that are merged by key. `tolerations`, `envFrom`, `metrics`, `claims` and
/// `sysctls` are absent on purpose: Kubernetes treats them as atomic, so a patch replaces the whole list.
const KUBERNETES_KEYS: MergeKeys = &[
    ("containers", MergeKey::Field("name")),
    ("env", MergeKey::Field("name")),
    ("ephemeralContainers", MergeKey::Field("name")),
    ("finalizers", MergeKey::Value),
    ("hostAliases", MergeKey::Field("ip")),
    ("imagePullSecrets", MergeKey::Field("name")),
    ("initContainers", MergeKey::Field("name")),
    ("ownerReferences", MergeKey::Field("uid")),
    ("ports", MergeKey::Port),
    ("resourceClaims", MergeKey::Field("name")),
    ("schedulingGates", MergeKey::Field("name")),
    ("secrets", MergeKey::Field("name")),
    ("topologySpreadConstraints", MergeKey::Field("topologyKey")),
    ("volumeDevices", MergeKey::Field("devicePath")),
    ("volumeMounts", MergeKey::Field("mountPath")),
    ("volumes", MergeKey::Field("name")),
];

/// Why a strategic merge patch is malformed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MergeError {
    /// A directive that takes a list has another value.
    #[error("{0} is not a list")]
    NotAList(String),
    /// A field begins with `$` but is not a supported directive.
    #[error("the directive {0} is not supported")]
    UnsupportedDirective(String),
    /// `$patch` has an unknown value.
    #[error("$patch is {0:?}, neither merge, replace nor delete")]
    UnknownAction(String),
    /// An entry of a merged list lacks its merge key.
    #[error("an entry of {list} has no {key}")]
    MissingKey {
        /// The list's field name.
        list: String,
        /// The merge key's field name.
        key: &'static str,
    },
}

/// The rules by which one JSON value is merged into another.
#[derive(Clone, Copy, Debug)]
pub struct Merge {
    keys: MergeKeys,
    syntax: Syntax,
}

/// How the overriding value is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Syntax {
    /// Everything is data. A spec may have a field that holds a patch for later use, and the `null`s and directives of
    /// that patch must not be acted on now.
    Spec,
    /// A JSON merge patch (RFC 7396): `null` removes a field.
    JsonMergePatch,
    /// `null` removes a field, and fields that begin with `$` are directives.
    StrategicPatch,
}

/// The value of `$patch`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Merge,
    Replace,
    Delete,
}

impl Merge {
    /// JSON merge patch (RFC 7396 §2). It never fails.
    pub const JSON_PATCH: Self = Self { keys: &[], syntax: Syntax::JsonMergePatch };

    /// Strategic merge patch of a built-in Kubernetes object.
    pub const STRATEGIC_PATCH: Self = Self { keys: KUBERNETES_KEYS, syntax: Syntax::StrategicPatch };

    /// One spec over another, with these lists merged by key. It never fails.
    pub(crate) const fn specs(keys: MergeKeys) -> Self {
        Self { keys, syntax: Syntax::Spec }
    }

    /// Merges `patch` into `target`. The result is `null` if the patch deletes the whole value.
    ///
    /// # Errors
    /// If a strategic merge patch is malformed.
    pub fn apply(self, target: Value, patch: &Value) -> Result<Value, MergeError> {
        self.merge_value(target, patch).map(Option::unwrap_or_default)
    }

    /// Merges the entries of the list field `name`: matching entries in place, new ones at the end. A list
    /// without a merge key is replaced.
    ///
    /// # Errors
    /// If a strategic merge patch is malformed.
    pub fn list(self, name: &str, target: Vec<Value>, patch: &[Value]) -> Result<Vec<Value>, MergeError> {
        let Some(key) = self.key(name) else { return Ok(patch.to_vec()) };
        let mut merged = target;
        if key == MergeKey::Append {
            merged.extend_from_slice(patch);
            return Ok(merged);
        }
        if key == MergeKey::Value {
            let new: Vec<Value> = patch.iter().filter(|value| !merged.contains(value)).cloned().collect();
            merged.extend(new);
            return Ok(merged);
        }

        let actions: Vec<Action> = patch.iter().map(|entry| self.action(entry)).collect::<Result<_, _>>()?;

        // `$patch: replace` in any entry replaces the whole list.
        if actions.contains(&Action::Replace) {
            merged.clear();
        }
        for (entry, action) in patch.iter().zip(actions) {
            // `{"$patch": "replace"}` alone applies to the list and is not an entry.
            let is_marker =
                action == Action::Replace && entry.as_object().is_some_and(|entry| entry.len() == 1);
            if !is_marker {
                self.merge_entry(name, key, &mut merged, entry)?;
            }
        }
        Ok(merged)
    }

    /// The merged value, or `None` if the patch deletes it.
    fn merge_value(self, target: Value, patch: &Value) -> Result<Option<Value>, MergeError> {
        let Value::Object(changes) = patch else { return Ok(Some(patch.clone())) };
        let mut fields = match (self.action(patch)?, target) {
            (Action::Delete, _) => return Ok(None),
            (Action::Merge, Value::Object(fields)) => fields,
            (Action::Merge | Action::Replace, _) => Map::new(),
        };

        let has_directives = self.syntax == Syntax::StrategicPatch;
        if has_directives && let Some(kept) = changes.get("$retainKeys") {
            let kept = directive_list("$retainKeys", kept)?;
            fields.retain(|name, _| kept.iter().any(|kept| kept == name));
        }

        for (name, value) in changes {
            if has_directives && name.starts_with('$') {
                apply_directive(&mut fields, name, value)?;
            } else {
                if let Some(merged) = self.merge_field(name, fields.remove(name), value)? {
                    fields.insert(name.clone(), merged);
                }
            }
        }
        Ok(Some(Value::Object(fields)))
    }

    /// The merged value of one field, or `None` if the patch removes it. `target` is `None` if the field is new.
    fn merge_field(
        self,
        name: &str,
        target: Option<Value>,
        patch: &Value,
    ) -> Result<Option<Value>, MergeError> {
        match (target, patch) {
            (Some(Value::Array(target)), Value::Array(patch)) => {
                Ok(Some(self.list(name, target, patch)?.into()))
            }
            (Some(target @ Value::Object(_)), Value::Object(_)) => self.merge_value(target, patch),
            // In the remaining cases the target has nothing to merge with. A spec's value is simply copied. A patch's value
            // may contain `null`s and directives, so it is merged into an empty value to process them.
            _ if self.syntax == Syntax::Spec => Ok(Some(patch.clone())),
            (_, Value::Null) => Ok(None),
            (_, Value::Array(patch)) => Ok(Some(self.list(name, Vec::new(), patch)?.into())),
            _ => self.merge_value(Value::Null, patch),
        }
    }

    /// Merges one patch entry into the list entry with the same key, or appends it if there is none.
    fn merge_entry(
        self,
        list: &str,
        key: MergeKey,
        merged: &mut Vec<Value>,
        entry: &Value,
    ) -> Result<(), MergeError> {
        // The caller has dealt with `MergeKey::Value` and `MergeKey::Append`, so the other arms are for `MergeKey::Port`.
        let field = match key {
            MergeKey::Field(field) => field,
            _ if entry.get("containerPort").is_some() => "containerPort",
            _ => "port",
        };
        let id = entry.get(field);

        // A patch must give the key. In a spec, an entry without the key matches nothing and is appended.
        if id.is_none() && self.syntax != Syntax::Spec {
            return Err(MergeError::MissingKey { list: list.to_owned(), key: field });
        }

        let has_same_key = |other: &Value| {
            id.is_some() && other.get(field) == id && (key != MergeKey::Port || same_protocol(other, entry))
        };
        let index = merged.iter().position(has_same_key);
        let old_entry = match index {
            Some(index) => merged.remove(index),
            None => Value::Null,
        };
        if let Some(after) = self.merge_value(old_entry, entry)? {
            merged.insert(index.unwrap_or(merged.len()), after);
        }
        Ok(())
    }

    fn key(self, list: &str) -> Option<MergeKey> {
        self.keys.iter().find(|(name, _)| *name == list).map(|(_, key)| *key)
    }

    /// What the `$patch` directive of a value asks for. Only a strategic merge patch has directives.
    fn action(self, patch: &Value) -> Result<Action, MergeError> {
        let directive = if self.syntax == Syntax::StrategicPatch { patch.get("$patch") } else { None };
        match directive.map(|value| value.as_str().unwrap_or_default()) {
            None | Some("merge") => Ok(Action::Merge),
            Some("replace") => Ok(Action::Replace),
            Some("delete") => Ok(Action::Delete),
            Some(other) => Err(MergeError::UnknownAction(other.to_owned())),
        }
    }
}

/// Applies `$deleteFromPrimitiveList`. The caller has already applied `$patch` and `$retainKeys`.
fn apply_directive(fields: &mut Map<String, Value>, name: &str, value: &Value) -> Result<(), MergeError> {
    if name == "$patch" || name == "$retainKeys" {
        return Ok(());
    }
    let Some(list) = name.strip_prefix("$deleteFromPrimitiveList/") else {
        return Err(MergeError::UnsupportedDirective(name.to_owned()));
    };
    let deleted = directive_list(name, value)?;
    if let Some(Value::Array(values)) = fields.get_mut(list) {
        values.retain(|value| !deleted.contains(value));
    }
    Ok(())
}

fn directive_list<'a>(name: &str, value: &'a Value) -> Result<&'a Vec<Value>, MergeError> {
    value.as_array().ok_or_else(|| MergeError::NotAList(name.to_owned()))
}

/// Whether a patch entry applies to a port's protocol. An entry without `protocol` applies to any.
fn same_protocol(port: &Value, patch: &Value) -> bool {
    let protocol = |entry: &Value| entry.get("protocol").and_then(Value::as_str).unwrap_or("TCP").to_owned();
    patch.get("protocol").is_none() || protocol(port) == protocol(patch)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn nulls_and_directives_are_data_in_a_spec_and_instructions_in_a_patch() {
        let base = json!({"a": 1, "b": {"c": 2}, "d": 3});
        let over = json!({"a": null, "b": {"$patch": "delete"}});
        let merged = |merge: Merge| merge.apply(base.clone(), &over).unwrap();
        assert_eq!(merged(Merge::specs(&[])), json!({"a": null, "b": {"c": 2, "$patch": "delete"}, "d": 3}));
        assert_eq!(merged(Merge::JSON_PATCH), json!({"b": {"c": 2, "$patch": "delete"}, "d": 3}));
        assert_eq!(merged(Merge::STRATEGIC_PATCH), json!({"d": 3}));
    }

    #[test]
    fn an_entry_without_its_key_is_appended_in_a_spec_and_rejected_in_a_patch() {
        let (base, over) = (json!({"env": [{"value": "1"}]}), json!({"env": [{"value": "2"}]}));
        assert_eq!(
            Merge::specs(KUBERNETES_KEYS).apply(base.clone(), &over),
            Ok(json!({"env": [{"value": "1"}, {"value": "2"}]}))
        );
        assert_eq!(
            Merge::STRATEGIC_PATCH.apply(base, &over),
            Err(MergeError::MissingKey { list: "env".to_owned(), key: "name" })
        );
    }
}
