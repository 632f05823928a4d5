//! Admission of Secrets: the checks that stand in for the API server's validation.
//!
//! No diagnostic quotes a Secret's contents.

use k8s_openapi::ByteString;
use serde_json::{Map, Value};

use super::{ValidationContext, missing, reject, remove_line_breaks};
use crate::{
    admission::rules::WRONG_TYPE, diagnostic::Diagnostic, field_path::FieldPath, schema::type_of,
    secret::Secret,
};

/// Validates `data` and `stringData` before decoding, because a decoding error would quote the value. Line breaks
/// in `data` are removed, since the API server ignores them too.
pub(super) fn normalise(fields: &mut Map<String, Value>, ctx: &mut ValidationContext) {
    for field in ["data", "stringData"] {
        let path = FieldPath::of(field);
        match fields.get_mut(field) {
            None | Some(Value::Null) => {}
            Some(Value::Object(entries)) => {
                for (key, value) in entries {
                    validate_entry(field == "data", value, path.key(key), ctx);
                }
            }
            Some(other) => {
                let message = format!("must be an object, not {}", type_of(other));
                ctx.push(Diagnostic::new(&WRONG_TYPE, path, message));
            }
        }
    }
}

/// Checks one value of `data`, which must be base64, or of `stringData`, which is plain text.
fn validate_entry(must_be_base64: bool, value: &mut Value, path: FieldPath, ctx: &mut ValidationContext) {
    match value {
        Value::Null => {}
        Value::String(text) if must_be_base64 => {
            remove_line_breaks(text);
            if serde_json::from_value::<ByteString>(Value::from(text.as_str())).is_err() {
                let diagnostic = Diagnostic::new(&WRONG_TYPE, path, "must be base64");
                ctx.push(diagnostic.with_hint("plain text goes into stringData"));
            }
        }
        Value::String(_) => {}
        other => {
            let message = format!("must be a string, not {}", type_of(other));
            ctx.push(Diagnostic::new(&WRONG_TYPE, path, message).with_hint("write it in quotes"));
        }
    }
}

/// Checks the names of the keys. A Secret of type kubernetes.io/tls must also have a certificate and a key, though they
/// may be empty.
pub(super) fn validate(secret: &Secret, ctx: &mut ValidationContext) {
    for key in secret.data.keys() {
        let has_valid_characters = key.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        if !has_valid_characters || key.is_empty() || key.len() > 253 || matches!(&**key, "." | "..") {
            let message = "keys must be at most 253 letters, digits, -, _ and .";
            reject(FieldPath::of("data").key(key), message, ctx);
        }
    }

    if &*secret.secret_type == "kubernetes.io/tls" {
        for key in ["tls.crt", "tls.key"] {
            if secret.get(key).is_none() {
                missing(FieldPath::of("data").key(key), ctx);
            }
        }
    }
}
