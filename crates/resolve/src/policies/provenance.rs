//! Which policy each effective field came from, for `explain` and `status`.

use std::sync::Arc;

use portcullis_api::field_path::leaves;
use portcullis_api::{FieldPath, Object, ObjectKey};
use portcullis_model::{EffectiveField, EffectivePolicy};
use serde_json::Value;

use crate::origin::origin;
use crate::view::View;

/// The fields of an admitted policy as JSON, without its targets and `mergeType`.
pub(crate) fn settings(view: &View<'_>, policy: &ObjectKey) -> Value {
    match view.object(policy) {
        Some(Object::BackendTrafficPolicy(policy)) => policy.spec.settings(),
        Some(Object::ClientTrafficPolicy(policy)) => policy.spec.settings(),
        object => object
            .and_then(Object::policy)
            .map_or(Value::Null, |spec| spec.settings.clone().into_iter().collect()),
    }
}

/// Attributes each field of `effective` to the first of `in_effect` that sets it. Both lists of policies begin with
/// the most specific.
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
        let replaced = setters.filter(|(policy, _)| own_value == value || !in_effect.contains(policy));
        Some(EffectiveField {
            overrides: replaced.map(|(policy, _)| origin(policy)).collect(),
            path: path.to_string().into(),
            value: value.to_string().into(),
            origin: origin(first),
        })
    };
    let leaves = leaves(effective).into_iter().filter(|(path, _)| !path.is_root());
    let mut fields: Vec<EffectiveField> = leaves.filter_map(field).collect();
    fields.sort_by_key(|field| Arc::clone(&field.path));
    EffectivePolicy {
        policies: in_effect.iter().map(origin).collect(),
        fields,
        overridden: overridden.iter().map(origin).collect(),
    }
}
