//! When several policies apply to the same traffic, this records which of them each field of the result came from. The
//! `explain` and `status` commands show that.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use portcullis_api::field_path::leaves;
use portcullis_api::intern::intern;
use portcullis_api::security_policy::SKIP_AUTHENTICATION_ANNOTATION;
use portcullis_api::{FieldPath, Kind, Object, ObjectKey, constraints, is_sensitive};
use portcullis_model::{EffectiveField, EffectivePolicy};
use serde_json::Value;

use crate::base::origin::origin;
use crate::base::view::View;

/// The fields of a policy as JSON, without its targets and `mergeType`. `Null` unless the policy was *admitted*, that
/// is, passed schema validation.
pub(crate) fn settings(view: &View<'_>, policy: &ObjectKey) -> Value {
    match view.object(policy) {
        Some(Object::BackendTrafficPolicy(policy)) => policy.spec.settings(),
        Some(Object::ClientTrafficPolicy(policy)) => policy.spec.settings(),
        Some(Object::SecurityPolicy(policy)) => policy.spec.settings(),
        Some(Object::EnvoyExtensionPolicy(policy)) => policy.spec.settings(),
        _ => Value::Null,
    }
}

/// The value of an admitted SecurityPolicy's annotation `portcullis.dev/skip-authentication`.
pub(crate) fn skip_annotation<'v>(view: &'v View<'_>, policy: &ObjectKey) -> Option<&'v str> {
    let Some(Object::SecurityPolicy(policy)) = view.object(policy) else { return None };
    policy.metadata.annotations.as_ref()?.get(SKIP_AUTHENTICATION_ANNOTATION).map(String::as_str)
}

/// Records, for each field of the `effective` settings, the first policy of `in_effect` that sets it.
///
/// `in_effect` are the policies that were merged into `effective`, and `overridden` those that were replaced entirely. Both
/// lists begin with the most specific. A field with its default value is left out, unless it replaces another value.
pub(crate) fn provenance(
    view: &View<'_>,
    effective: &Value,
    in_effect: &[ObjectKey],
    overridden: &[ObjectKey],
) -> EffectivePolicy {
    let policies: Vec<(&ObjectKey, Value)> =
        in_effect.iter().chain(overridden).map(|policy| (policy, settings(view, policy))).collect();
    let written: Vec<WrittenPolicy<'_>> =
        policies.iter().map(|(key, settings)| WrittenPolicy { key, fields: leaves(settings) }).collect();

    let mut fields = Vec::new();
    for (path, value) in leaves(effective) {
        if !path.is_root()
            && let Some(field) = effective_field(&path, value, &written, in_effect)
        {
            fields.push(field);
        }
    }
    fields.sort_by_key(|field| Arc::clone(&field.path));
    fields.shrink_to_fit();

    EffectivePolicy {
        policies: in_effect.iter().map(origin).collect(),
        fields,
        overridden: overridden.iter().map(origin).collect(),
    }
}

/// A policy with the fields that it sets.
struct WrittenPolicy<'a> {
    key: &'a ObjectKey,
    fields: Vec<(FieldPath, &'a Value)>,
}

impl<'a> WrittenPolicy<'a> {
    fn value_at(&self, path: &FieldPath) -> Option<&'a Value> {
        self.fields.iter().find(|(other, _)| other == path).map(|(_, value)| *value)
    }
}

/// Attributes the effective `value` at `path` to the first of the `written` policies that sets the field. `None` if none
/// does, or if the value is the default and replaces no other.
fn effective_field(
    path: &FieldPath,
    value: &Value,
    written: &[WrittenPolicy<'_>],
    in_effect: &[ObjectKey],
) -> Option<EffectiveField> {
    let mut setters = written.iter().filter_map(|policy| Some((policy.key, policy.value_at(path)?)));
    let (winner, winner_value) = setters.next()?;

    // If the effective value differs from the winner's, it is a list to which the other policies in effect have contributed
    // entries. Those policies are then not overridden in this field. Only the policies that are not in effect are.
    let is_merged = winner_value != value;
    let replaced: Vec<_> = setters.filter(|(policy, _)| !is_merged || !in_effect.contains(policy)).collect();
    if is_default(winner.kind, &path.to_string(), value) && replaced.iter().all(|(_, other)| *other == value)
    {
        return None;
    }

    let path = path.to_string();
    Some(EffectiveField {
        overrides: replaced.iter().map(|(policy, _)| origin(policy)).collect(),
        value: intern(&shown_value(winner.kind, &path, value).to_string()),
        path: intern(&path),
        origin: origin(winner),
    })
}

/// The value at `path` as it is shown: with its sensitive fields hidden, and without the defaults in the items of its lists.
fn shown_value(kind: Kind, path: &str, value: &Value) -> Value {
    if is_sensitive(kind, path) {
        return "(hidden)".into();
    }

    match value {
        Value::Array(items) => {
            items.iter().map(|item| shown_value(kind, &format!("{path}[]"), item)).collect()
        }
        Value::Object(fields) => {
            let mut shown = serde_json::Map::new();
            for (name, field) in fields {
                let field_path = format!("{path}.{name}");
                if !is_default(kind, &field_path, field) {
                    shown.insert(name.clone(), shown_value(kind, &field_path, field));
                }
            }
            Value::Object(shown)
        }
        scalar => scalar.clone(),
    }
}

/// Whether the CRD has this default for the field at a path below `spec`.
fn is_default(kind: Kind, path: &str, value: &Value) -> bool {
    static DEFAULTS: LazyLock<BTreeMap<Kind, BTreeMap<String, Value>>> = LazyLock::new(|| {
        let kinds = Kind::ALL.iter().filter(|kind| kind.is_envoy_gateway_policy());
        kinds.map(|kind| (*kind, spec_defaults(*kind))).collect()
    });
    DEFAULTS.get(&kind).and_then(|defaults| defaults.get(path)) == Some(value)
}

/// The defaults in the CRD of a policy kind, by their path below `spec`.
fn spec_defaults(kind: Kind) -> BTreeMap<String, Value> {
    let mut defaults = BTreeMap::new();
    for constraint in constraints(kind, "v1alpha1") {
        if constraint.keyword == "default"
            && let Some(path) = constraint.path.strip_prefix("spec.")
        {
            defaults.insert(path.to_owned(), constraint.value);
        }
    }
    defaults
}
