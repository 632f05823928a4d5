//! Prunes the fields that a schema does not define.

use serde_json::{Map, Value};

use super::{
    ValidationContext,
    protections::{UnknownField, misplaced_spec_field},
    rules::{UNKNOWN_FIELD, UNKNOWN_FIELD_IN_PROTECTION},
};
use crate::{
    diagnostic::Diagnostic,
    field_path::Step,
    kind::Kind,
    schema::{Field, Schema, Shape},
    spelling::nearest,
};

/// The fields of `metadata`.
const METADATA_FIELDS: [&str; 15] = [
    "annotations",
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "deletionTimestamp",
    "finalizers",
    "generateName",
    "generation",
    "labels",
    "managedFields",
    "name",
    "namespace",
    "ownerReferences",
    "resourceVersion",
    "selfLink",
    "uid",
];

/// Removes unknown fields at any depth, with a diagnostic each.
pub(super) fn prune(schema: &Schema, value: &mut Value, ctx: &mut ValidationContext) {
    match (&schema.shape, value) {
        (Shape::Object(fields), Value::Object(values)) => {
            let names: Vec<_> = fields.iter().map(|field| field.name).collect();
            remove_unknown(&names, fields, values, ctx);
            for field in fields {
                if let Some(value) = values.get_mut(field.name) {
                    ctx.within(field.step.clone(), |ctx| {
                        prune(&field.schema, value, ctx);
                    });
                }
            }
        }
        (Shape::Metadata, Value::Object(values)) => remove_unknown(&METADATA_FIELDS, &[], values, ctx),
        (Shape::Map { values: schema, .. }, Value::Object(entries)) => {
            for (key, value) in entries {
                ctx.within(Step::Key(key.as_str().into()), |ctx| {
                    prune(schema, value, ctx);
                });
            }
        }
        (Shape::List(list), Value::Array(items)) => {
            for (index, item) in items.iter_mut().enumerate() {
                ctx.within(Step::Index(index), |ctx| prune(&list.items, item, ctx));
            }
        }
        _ => {}
    }
}

/// Removes the fields that are not among `names`, with a diagnostic each. `fields` has their schemas, if known.
fn remove_unknown(
    names: &[&'static str],
    fields: &[Field],
    values: &mut Map<String, Value>,
    ctx: &mut ValidationContext,
) {
    let unknown: Vec<String> =
        values.keys().filter(|name| !names.contains(&name.as_str())).cloned().collect();
    for name in unknown {
        let value = values.remove(&name).unwrap_or_default();
        let intended = nearest(&name, names.iter().copied());
        let spec_field = ctx.kind.and_then(|kind| misplaced_spec_field(kind, &ctx.path, &name));
        let field = UnknownField { parent: &ctx.path, name: &name, intended, spec_field, value: &value };

        // A setting of a security block that is indented too little ends up beside that block.
        let is_outdented =
            |block: &Field| values.contains_key(block.name) && block.is_security_block_with(&name);
        let is_error = field.could_hide_protection(ctx.role) || fields.iter().any(is_outdented);
        ctx.push(diagnostic(&field, is_error, ctx.kind));
    }
}

/// Warns about one unknown field. `known` are the field names from which a correction is suggested.
pub(super) fn report_unknown<'a>(
    name: &str,
    value: &Value,
    known: impl Iterator<Item = &'a str>,
    ctx: &mut ValidationContext,
) {
    let intended = nearest(name, known);
    let field = UnknownField { parent: &ctx.path, name, intended, spec_field: None, value };
    ctx.push(diagnostic(&field, false, ctx.kind));
}

fn diagnostic(field: &UnknownField<'_>, is_error: bool, kind: Option<Kind>) -> Diagnostic {
    let rule = if is_error { &UNKNOWN_FIELD_IN_PROTECTION } else { &UNKNOWN_FIELD };
    let diagnostic =
        Diagnostic::new(rule, field.parent.field(field.name), format!("unknown field {}", field.name));
    match field.hint(kind) {
        Some(hint) => diagnostic.with_hint(hint),
        None => diagnostic,
    }
}

/// Removes fields whose value is null, which means the same as leaving them out. A null field that has a default is
/// kept, because the default will replace it. Null entries of maps are removed too, but null items of lists stay.
pub(super) fn prune_nulls(schema: &Schema, value: &mut Value) {
    match (&schema.shape, value) {
        (Shape::Object(fields), Value::Object(values)) => {
            for Field { name, default, schema, .. } in fields {
                match values.get_mut(*name) {
                    Some(Value::Null) if default.is_none() => {
                        values.remove(*name);
                    }
                    Some(value) => prune_nulls(schema, value),
                    None => {}
                }
            }
        }
        (Shape::Map { values: schema, .. }, Value::Object(entries)) => {
            entries.retain(|_, value| !value.is_null());
            for value in entries.values_mut() {
                prune_nulls(schema, value);
            }
        }
        (Shape::List(list), Value::Array(items)) => {
            for item in items {
                prune_nulls(&list.items, item);
            }
        }
        _ => {}
    }
}
