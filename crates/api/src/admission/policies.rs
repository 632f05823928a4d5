//! Admission of EnvoyPatchPolicy.
//!
//! Portcullis does not implement the settings of these Envoy Gateway policies, so they have no typed spec. Their
//! targets are fully validated; of their other fields, only the names are.

use std::sync::LazyLock;

use serde_json::{Map, Value};

use super::{Status, ValidationContext, admit_crd, protections::Role, rules};
use crate::{
    diagnostic::Diagnostic,
    field_path::FieldPath,
    kind::Kind,
    object::Object,
    policy::{EnvoyPatchPolicy, TARGET_FIELDS},
    schema::{Field, ServedVersion, Shape},
};

// The spec fields of each policy kind other than its targets, separated by spaces.
const PATCH_FIELDS: &str = "jsonPatches priority type";

/// The schema and decoder of such a policy kind, or `None` for other kinds.
pub(super) fn served(kind: Kind) -> Option<&'static ServedVersion> {
    static SERVED: LazyLock<[ServedVersion; 1]> = LazyLock::new(|| {
        [with_settings(
            ServedVersion::of::<EnvoyPatchPolicy>(Kind::EnvoyPatchPolicy, "v1alpha1"),
            settings(PATCH_FIELDS),
        )]
    });
    kind.is_envoy_gateway_policy().then(|| SERVED.iter().find(|served| served.kind == kind))?
}

fn settings(names: &'static str) -> Vec<Field> {
    names.split_whitespace().map(Field::of::<Option<Value>>).collect()
}

fn with_settings(mut served: ServedVersion, settings: Vec<Field>) -> ServedVersion {
    if let Some(Shape::Object(fields)) = served.schema.field_mut(&["spec"]).map(|spec| &mut spec.schema.shape)
    {
        fields.extend(settings);
    }
    served
}

/// Admits a policy. A policy without security settings has no effect whether or not it is valid, so its errors are
/// downgraded to warnings.
pub(super) fn admit(
    served: &ServedVersion,
    status: Status,
    fields: Map<String, Value>,
    ctx: &mut ValidationContext,
) -> Option<Object> {
    let object = admit_crd(served.kind, served, status, fields, ctx);
    if let Some(spec) = object.as_ref().and_then(Object::policy)
        && spec.references().next().is_none()
        && spec.target_selectors.is_empty()
    {
        let message = format!("one of {} is required", TARGET_FIELDS.join(", "));
        ctx.push(Diagnostic::new(&rules::REQUIRED_TOGETHER, FieldPath::of("spec"), message));
    }
    if ctx.role == Role::ProtectingPolicy {
        return object;
    }
    let as_warning = |found: Diagnostic| match found.is_error() {
        true => {
            Diagnostic { hint: Some(found.hint().to_owned()), rule: &rules::KIND_WITHOUT_EFFECT, ..found }
        }
        false => found,
    };
    let found = std::mem::take(ctx).diagnostics.into_vec();
    ctx.diagnostics.extend(found.into_iter().map(as_warning));
    object
}
