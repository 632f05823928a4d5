//! Validates an object's `metadata` as an API server would, so that a file we accept can also be applied to a cluster.

mod owners;

use serde_json::{Map, Value};

use super::{
    ValidationContext,
    rules::{CLUSTER_WIDE, METADATA, REQUIRED, WRONG_TYPE},
};
use crate::{
    diagnostic::Diagnostic,
    field_path::{FieldPath, Step},
    kind::Kind,
    patterns::{DNS_LABEL, DNS_SUBDOMAIN, LABEL_KEY, LABEL_VALUE},
    schema::{SchemaType, type_of},
};

/// The maximum total size of an object's annotations, keys and values, in bytes.
const MAX_ANNOTATIONS_BYTES: usize = 256 * 1024;

/// Converts null labels and annotations to empty strings, as the API server does. Defaults the namespace of
/// namespaced kinds to `default`, and removes that of cluster-scoped ones.
pub(super) fn normalise(kind: Kind, fields: &mut Map<String, Value>, ctx: &mut ValidationContext) {
    let metadata = fields.entry("metadata").or_insert_with(|| Value::Object(Map::new()));
    if metadata.is_null() {
        *metadata = Value::Object(Map::new());
    }
    let Some(metadata) = metadata.as_object_mut() else { return };

    for field in ["labels", "annotations"] {
        let Some(Value::Object(entries)) = metadata.get_mut(field) else { continue };
        for value in entries.values_mut().filter(|value| value.is_null()) {
            *value = Value::from("");
        }
    }

    let has_namespace =
        metadata.get("namespace").is_some_and(|value| !value.is_null() && value.as_str() != Some(""));
    if kind.is_namespaced() {
        if !has_namespace {
            metadata.insert("namespace".to_owned(), Value::from("default"));
        }
        return;
    }

    metadata.remove("namespace");
    if has_namespace {
        let path = FieldPath::of("metadata").field("namespace");
        let message = format!("{kind} is cluster-scoped");
        ctx.push(Diagnostic::new(&CLUSTER_WIDE, path, message));
    }
}

/// Validates an object's metadata.
pub(super) fn validate(kind: Kind, object: &Value, ctx: &mut ValidationContext) {
    let Some(value) = object.get("metadata") else { return };
    ctx.within(Step::Field("metadata".into()), |ctx| {
        let Some(metadata) = value.as_object() else {
            let message = format!("must be an object, not {}", type_of(value));
            return ctx.report(&WRONG_TYPE, message);
        };

        // Decoding is only a check of the fields' types. Once it has passed, the checks below meet no value of a wrong type.
        if let Err(error) = k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta::read(value.clone()) {
            let mut path = FieldPath::of("metadata");
            for step in error.path.steps() {
                path = path.then(step.clone());
            }
            return ctx.push(Diagnostic::new(&WRONG_TYPE, path, error.message));
        }

        validate_name(kind, metadata, ctx);
        if let Some(namespace) = text(metadata, "namespace") {
            validate_name_format("namespace", namespace, NameFormat::Label, ctx);
        }
        validate_keys(metadata, "labels", ctx);
        validate_keys(metadata, "annotations", ctx);
        validate_label_values(metadata, ctx);
        validate_annotations_size(metadata, ctx);
        owners::validate(metadata, ctx);
    });
}

/// The formats of object names.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NameFormat {
    /// Up to 63 letters, digits and dashes.
    Label,
    /// Up to 253 characters: labels separated by dots.
    Subdomain,
    /// Any valid URL path segment.
    Path,
}

const fn name_format(kind: Kind) -> NameFormat {
    match kind {
        Kind::Service | Kind::Namespace => NameFormat::Label,
        Kind::ClusterTrustBundle => NameFormat::Path,
        _ => NameFormat::Subdomain,
    }
}

fn text<'a>(metadata: &'a Map<String, Value>, name: &str) -> Option<&'a str> {
    metadata.get(name).and_then(Value::as_str)
}

fn validate_name(kind: Kind, metadata: &Map<String, Value>, ctx: &mut ValidationContext) {
    match text(metadata, "name") {
        Some(name) if !name.is_empty() => {
            validate_name_format("name", name, name_format(kind), ctx);
        }
        _ => ctx.within(Step::Field("name".into()), |ctx| {
            ctx.report(&REQUIRED, "name is required");
        }),
    }
}

fn validate_name_format(
    field: &'static str,
    name: &str,
    name_format: NameFormat,
    ctx: &mut ValidationContext,
) {
    let (is_valid, message) = match name_format {
        NameFormat::Label => (
            name.len() <= 63 && DNS_LABEL.matches(name),
            "must be at most 63 lower case letters, digits and -, with a letter or digit at both ends",
        ),
        NameFormat::Subdomain => (
            name.len() <= 253 && DNS_SUBDOMAIN.matches(name),
            "must be at most 253 lower case letters, digits, - and ., with a letter or digit at both \
             ends and around each dot",
        ),
        NameFormat::Path => (
            !matches!(name, "." | "..") && !name.contains(['/', '%']),
            "must not be . or .., and not contain / or %",
        ),
    };
    if !is_valid {
        ctx.within(Step::Field(field.into()), |ctx| {
            ctx.report(&METADATA, format!("{name:?} {message}"));
        });
    }
}

/// Validates label and annotation keys: a name of up to 63 characters, with an optional DNS prefix and slash.
/// Annotation keys are lowercased first, because an API server allows upper case in their prefix.
fn validate_keys(metadata: &Map<String, Value>, field: &'static str, ctx: &mut ValidationContext) {
    let map = metadata.get(field).and_then(Value::as_object);
    for key in map.into_iter().flat_map(Map::keys) {
        let folded = if field == "annotations" { key.to_lowercase() } else { key.clone() };
        if !is_qualified_name(&folded) {
            ctx.within(Step::Field(field.into()), |ctx| {
                let message = format!(
                    "key {key:?} must be a name of at most 63 characters, with an optional DNS prefix and /"
                );
                ctx.report(&METADATA, message);
            });
        }
    }
}

/// A name of up to 63 characters, with an optional DNS prefix of up to 253 and a slash.
pub(crate) fn is_qualified_name(text: &str) -> bool {
    LABEL_KEY.matches(text) && text.split_once('/').is_none_or(|(prefix, _)| prefix.len() <= 253)
}

fn validate_label_values(metadata: &Map<String, Value>, ctx: &mut ValidationContext) {
    let labels = metadata.get("labels").and_then(Value::as_object);
    for value in labels.into_iter().flat_map(Map::values).filter_map(Value::as_str) {
        if value.len() > 63 || !LABEL_VALUE.matches(value) {
            ctx.within(Step::Field("labels".into()), |ctx| {
                let message = format!(
                    "value {value:?} must be at most 63 letters, digits, -, _ and ., with a letter or \
                     digit at both ends"
                );
                ctx.report(&METADATA, message);
            });
        }
    }
}

fn validate_annotations_size(metadata: &Map<String, Value>, ctx: &mut ValidationContext) {
    let annotations = metadata.get("annotations").and_then(Value::as_object);
    let size: usize = annotations
        .into_iter()
        .flatten()
        .map(|(key, value)| key.len() + value.as_str().map_or(0, str::len))
        .sum();
    if size > MAX_ANNOTATIONS_BYTES {
        ctx.within(Step::Field("annotations".into()), |ctx| {
            let message = format!("must have at most {MAX_ANNOTATIONS_BYTES} bytes together, not {size}");
            ctx.report(&METADATA, message);
        });
    }
}
