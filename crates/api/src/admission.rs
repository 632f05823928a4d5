//! Admission: turns JSON into an [`Object`], and rejects what an API server with the upstream CRDs would reject.
//!
//! This matters most for objects from files, which no API server has checked.
//!
//! The steps follow the API server's order. Unknown fields are pruned (`prune`, with a warning each), defaults are
//! applied (`defaults`), and `metadata` and `structure` are validated. The CRDs' CEL rules run last, and only if
//! nothing is missing, too long, too numerous or of the wrong type. Built-in Kubernetes kinds have no CRD;
//! `core_kinds` checks them for the mistakes that people make in files.
//!
//! Admission is stricter than an API server in one way. If an unknown field may be a misspelt *protection* (a security
//! setting, such as external authorization or client certificate validation), dropping the field would leave traffic
//! unprotected. So such a field is an error; see `protections`.
//!
//! The parents, hostnames and matches of a rejected object are still read ([`salvage`]), so that the requests meant for
//! it can be denied rather than served by another route. An Ingress is never rejected: it carries its errors itself.

mod core_kinds;
mod corrections;
mod defaults;
mod earlier_releases;
mod identify;
mod metadata;
mod protections;
mod prune;
pub mod rules;
pub mod salvage;
mod structure;

use serde_json::{Map, Value};

pub(crate) use self::metadata::is_qualified_name;
use self::protections::Role;
pub use crate::deprecated::admission::*;
use crate::{
    cel::node::Node,
    diagnostic::{CappedDiagnostics, Diagnostic},
    field_path::{FieldPath, Step},
    kind::Kind,
    names::ObjectKey,
    object::Object,
    schema::{Schema, ServedVersion, Shape, served},
};

/// The maximum number of diagnostics per rule and object. Further ones are only counted.
pub const MAX_DIAGNOSTICS_PER_RULE: usize = 100;

/// The result of admission for one object.
#[derive(Clone, Debug, PartialEq)]
pub struct AdmissionResult {
    /// The object with defaults applied, or `None` if it was rejected or its kind is not supported.
    pub object: Option<Object>,
    /// The object's key, if that can be determined.
    pub key: Option<ObjectKey>,
    /// The diagnostics, in field order where possible.
    pub diagnostics: Vec<Diagnostic>,
}

/// Admits an object as if it were being created, so its status is dropped. An object without a namespace gets
/// `default`. The schemas of Gateway API v1.4 to v1.6 are accepted and converted.
pub fn admit(value: Value) -> AdmissionResult {
    admit_with(Status::Dropped, value)
}

/// Admits an object stored in a cluster, including its status. It is validated only against the current CRDs, so it
/// may be rejected if it was stored under older ones.
pub fn admit_stored(value: Value) -> AdmissionResult {
    admit_with(Status::Kept, value)
}

/// What admission does with an object's `status`. It also tells the two callers apart: the status is dropped from an
/// object that is being created, and kept for one that is stored in a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Status {
    Dropped,
    Kept,
}

fn admit_with(status: Status, value: Value) -> AdmissionResult {
    let identity = match identify::identify(&value) {
        Ok(identity) => identity,
        Err(diagnostic) => {
            let document = value.as_object().map(|fields| Box::new(identify::document(fields)));
            let diagnostics = vec![Diagnostic { document, ..*diagnostic }];
            return AdmissionResult { object: None, key: None, diagnostics };
        }
    };

    let kind = identity.kind;
    let mut fields = match value {
        Value::Object(fields) => fields,
        _ => Map::new(), // unreachable: only objects have a kind
    };
    if status == Status::Dropped {
        fields.remove("status");
    }

    let mut ctx = ValidationContext::default();
    metadata::normalise(kind, &mut fields, &mut ctx);
    let key = key_of(kind, &fields);
    // Without a key, diagnostics name the object by whichever identifying fields it has.
    let document = key.is_none().then(|| Box::new(identify::document(&fields)));
    ctx.kind = Some(kind);
    ctx.role = Role::for_object(kind, &fields);

    let decoded = match served(kind, identity.version) {
        Some(served) => admit_crd(kind, served, status, fields, &mut ctx),
        None => core_kinds::admit(kind, fields, &mut ctx),
    };
    let object = if ctx.has_error() { None } else { decoded };

    // An Ingress is never rejected, so there may be an object although `key_of` found no name. It then has its own key.
    let key = key.or_else(|| object.as_ref().map(Object::key));
    let mut diagnostics = ctx.diagnostics.into_vec();
    for diagnostic in &mut diagnostics {
        diagnostic.object.clone_from(&key);
        diagnostic.document.clone_from(&document);
    }
    AdmissionResult { object, key, diagnostics }
}

/// Admits an object whose kind has a CRD. `None` if it is rejected.
fn admit_crd(
    kind: Kind,
    served: &ServedVersion,
    status: Status,
    fields: Map<String, Value>,
    ctx: &mut ValidationContext,
) -> Option<Object> {
    // Only an object that is being created may use the schema of an earlier Gateway API release.
    let schema = if status == Status::Kept { &served.schema } else { served.schema_of_any_release() };
    let mut value = Value::Object(fields);
    prune::prune(schema, &mut value, ctx);
    prune::prune_nulls(schema, &mut value);
    defaults::set(schema, &mut value);

    if status == Status::Dropped
        && let Some(fields) = value.as_object_mut()
    {
        fields.remove("status"); // defaulting added a "Pending" status
    }

    metadata::validate(kind, &value, ctx);
    structure::validate(schema, &value, ctx);
    if !ctx.block_cel {
        validate_cel(schema, &value, ctx);
    }
    if ctx.has_error() {
        return None;
    }

    earlier_releases::convert(kind, &mut value, ctx);
    match (served.read)(value) {
        Ok(object) => Some(object),
        Err(error) => {
            ctx.push(Diagnostic::new(&rules::UNREADABLE, error.path, error.message));
            None
        }
    }
}

/// The key of an object. `None` if it has no name.
fn key_of(kind: Kind, fields: &Map<String, Value>) -> Option<ObjectKey> {
    let metadata = fields.get("metadata")?;
    let text = |name| metadata.get(name).and_then(Value::as_str);
    let name = text("name").filter(|name| !name.is_empty())?;
    Some(ObjectKey::new(kind, text("namespace").unwrap_or_default(), name))
}

/// Runs the CRD's CEL rules (`x-kubernetes-validations`) on a value and its descendants.
fn validate_cel(schema: &Schema, value: &Value, ctx: &mut ValidationContext) {
    for rule in &schema.rules {
        if !(rule.holds)(Node::new(value)) {
            ctx.report(rule.rule, rule.message);
        }
    }

    // Earlier CRDs lack these rules, so breaking one is only a warning.
    for rule in &schema.warnings {
        if !(rule.holds)(Node::new(value)) {
            ctx.report(&rules::REJECTED_BY_CURRENT_CRDS, rule.message);
        }
    }
    each_child(schema, value, ctx, validate_cel);
}

/// Calls `validate` for each field, map entry or list item of `value` that `schema` describes, with the context's path
/// pointing at that child.
fn each_child(
    schema: &Schema,
    value: &Value,
    ctx: &mut ValidationContext,
    validate: fn(&Schema, &Value, &mut ValidationContext),
) {
    match (&schema.shape, value) {
        (Shape::Object(fields), Value::Object(values)) => {
            for field in fields {
                if let Some(value) = values.get(field.name) {
                    ctx.within(field.step.clone(), |ctx| {
                        validate(&field.schema, value, ctx);
                    });
                }
            }
        }
        (Shape::Map { values: schema, .. }, Value::Object(entries)) => {
            for (key, value) in entries {
                ctx.within(Step::Key(key.as_str().into()), |ctx| {
                    validate(schema, value, ctx);
                });
            }
        }
        (Shape::List(list), Value::Array(items)) => {
            for (index, item) in items.iter().enumerate() {
                ctx.within(Step::Index(index), |ctx| {
                    validate(&list.items, item, ctx);
                });
            }
        }
        _ => {}
    }
}

/// The diagnostics so far, and the path of the value being validated.
#[derive(Debug)]
struct ValidationContext {
    diagnostics: CappedDiagnostics,
    path: FieldPath,
    /// Whether an error was found that prevents the CEL rules from running.
    block_cel: bool,
    /// The object's kind, once it is known.
    kind: Option<Kind>,
    /// What the object is used for, as far as that decides which unknown fields are errors. See `protections`.
    role: Role,
}

impl Default for ValidationContext {
    fn default() -> Self {
        Self {
            diagnostics: CappedDiagnostics::new(MAX_DIAGNOSTICS_PER_RULE),
            path: FieldPath::ROOT,
            block_cel: false,
            kind: None,
            role: Role::default(),
        }
    }
}

impl ValidationContext {
    /// Adds a diagnostic about the value being validated.
    fn report(&mut self, rule: &'static crate::diagnostic::Rule, message: impl Into<String>) {
        self.push(Diagnostic::new(rule, self.path.clone(), message));
    }

    fn push(&mut self, diagnostic: Diagnostic) {
        self.block_cel |= rules::BLOCKING.contains(&diagnostic.rule);
        self.diagnostics.push(diagnostic);
    }

    /// Runs `visit` with the path extended by one step.
    fn within<T>(&mut self, step: Step, visit: impl FnOnce(&mut Self) -> T) -> T {
        self.path.push(step);
        let result = visit(self);
        self.path.pop();
        result
    }

    fn has_error(&self) -> bool {
        self.diagnostics.has_error()
    }
}

#[cfg(test)]
mod tests;
