//! Which policy each effective field came from, for `explain` and `status`.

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

/// The fields of an admitted policy as JSON, without its targets and `mergeType`.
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

/// Attributes each field of `effective` to the first of `in_effect` that sets it. Both lists of policies begin with
/// the most specific. A field that has its default is left out, unless it replaces another value.
pub(crate) fn provenance(
    view: &View<'_>,
    effective: &Value,
    in_effect: &[ObjectKey],
    overridden: &[ObjectKey],
) -> EffectivePolicy {
    let policies: Vec<(&ObjectKey, Value)> =
        in_effect.iter().chain(overridden).map(|policy| (policy, settings(view, policy))).collect();
    let written: Vec<_> = policies.iter().map(|(policy, settings)| (*policy, leaves(settings))).collect();
    let field = |(path, value): (FieldPath, &Value)| {
        let mut setters = written.iter().filter_map(|(policy, fields)| {
            fields.iter().find(|(other, _)| *other == path).map(|(_, value)| (*policy, *value))
        });
        // The most specific policy that sets the field wins. The remaining setters may be overridden.
        let (first, own_value) = setters.next()?;
        // A list that differs from the winner's includes the parent policy's entries, so it does not override those.
        let replaced: Vec<_> =
            setters.filter(|(policy, _)| own_value == value || !in_effect.contains(policy)).collect();
        if is_default(first.kind, &path.to_string(), value)
            && replaced.iter().all(|(_, other)| *other == value)
        {
            return None;
        }
        Some(EffectiveField {
            overrides: replaced.iter().map(|(policy, _)| origin(policy)).collect(),
            value: intern(&shown_value(first.kind, &path, value).to_string()),
            path: intern(&path.to_string()),
            origin: origin(first),
        })
    };
    let leaves = leaves(effective).into_iter().filter(|(path, _)| !path.is_root());
    let mut fields: Vec<EffectiveField> = leaves.filter_map(field).collect();
    fields.sort_by_key(|field| Arc::clone(&field.path));
    fields.shrink_to_fit();
    EffectivePolicy {
        policies: in_effect.iter().map(origin).collect(),
        fields,
        overridden: overridden.iter().map(origin).collect(),
    }
}

/// A value without its sensitive fields, and without the defaults in the items of its lists.
fn shown_value(kind: Kind, path: &FieldPath, value: &Value) -> Value {
    fn shown(kind: Kind, path: &str, value: &Value) -> Value {
        match value {
            _ if is_sensitive(kind, path) => "(hidden)".into(),
            Value::Array(items) => items.iter().map(|item| shown(kind, &format!("{path}[]"), item)).collect(),
            Value::Object(fields) => {
                let fields = fields.iter().map(|(name, value)| (name, format!("{path}.{name}"), value));
                let written = fields.filter(|(_, path, value)| !is_default(kind, path, value));
                written.map(|(name, path, value)| (name.clone(), shown(kind, &path, value))).collect()
            }
            scalar => scalar.clone(),
        }
    }
    shown(kind, &path.to_string(), value)
}

/// Whether the CRD has this default for the field at a path below `spec`.
fn is_default(kind: Kind, path: &str, value: &Value) -> bool {
    static DEFAULTS: LazyLock<BTreeMap<Kind, BTreeMap<String, Value>>> = LazyLock::new(|| {
        let of_kind = |kind| {
            let defaults = constraints(kind, "v1alpha1").into_iter().filter(|line| line.keyword == "default");
            defaults
                .filter_map(|line| Some((line.path.strip_prefix("spec.")?.to_owned(), line.value)))
                .collect()
        };
        Kind::ALL
            .iter()
            .filter(|kind| kind.is_envoy_gateway_policy())
            .map(|kind| (*kind, of_kind(*kind)))
            .collect()
    });
    DEFAULTS.get(&kind).and_then(|defaults| defaults.get(path)) == Some(value)
}
