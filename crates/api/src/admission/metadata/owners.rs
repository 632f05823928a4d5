//! Validates generation, finalizers and owner references, which controllers write and files rarely have.

use serde_json::{Map, Value};

use super::is_qualified_name;
use crate::{
    admission::{ValidationContext, rules::METADATA},
    field_path::Step,
    schema::integer,
};

pub(super) fn validate(metadata: &Map<String, Value>, ctx: &mut ValidationContext) {
    if metadata.get("generation").and_then(integer).is_some_and(|generation| generation < 0) {
        report("generation", "must not be negative", ctx);
    }

    for finalizer in list(metadata, "finalizers").filter_map(Value::as_str) {
        if !is_qualified_name(finalizer) {
            let message = format!(
                "{finalizer:?} must be a name of at most 63 characters, with an optional DNS prefix and /"
            );
            report("finalizers", &message, ctx);
        }
    }

    let has = |finalizer: &str| list(metadata, "finalizers").any(|listed| listed == finalizer);
    if has("orphan") && has("foregroundDeletion") {
        report("finalizers", "orphan and foregroundDeletion are mutually exclusive", ctx);
    }

    ctx.within(Step::Field("ownerReferences".into()), |ctx| {
        for (index, owner) in list(metadata, "ownerReferences").enumerate() {
            ctx.within(Step::Index(index), |ctx| validate_owner(owner, ctx));
        }
        let is_controller = |owner: &&Value| owner.get("controller") == Some(&Value::Bool(true));
        if list(metadata, "ownerReferences").filter(is_controller).count() > 1 {
            ctx.report(&METADATA, "only one owner may be the controller");
        }
    });
}

fn list<'a>(metadata: &'a Map<String, Value>, name: &str) -> impl Iterator<Item = &'a Value> {
    metadata.get(name).and_then(Value::as_array).into_iter().flatten()
}

fn validate_owner(owner: &Value, ctx: &mut ValidationContext) {
    let text = |name| owner.get(name).and_then(Value::as_str).unwrap_or_default();
    for name in ["apiVersion", "kind", "name", "uid"] {
        if text(name).is_empty() {
            report(name, "must not be empty", ctx);
        }
    }
    if text("apiVersion") == "v1" && text("kind") == "Event" {
        ctx.report(&METADATA, "an Event cannot be an owner");
    }
}

fn report(field: &'static str, message: &str, ctx: &mut ValidationContext) {
    ctx.within(Step::Field(field.into()), |ctx| ctx.report(&METADATA, message));
}
