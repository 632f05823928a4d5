//! File access logs with a deterministic encoding.
//!
//! A resource's version is a digest of its bytes, so equal log formats must encode to equal bytes. The generated type of
//! `Struct` has a hash map, which is encoded in random order. So this file declares its own `FileAccessLog`,
//! `SubstitutionFormatString`, `Struct` and `Value`, with a sorted map, and with only the fields that we set.

use std::collections::BTreeMap;
use std::sync::Arc;

use envoy_types::pb::envoy::config::core::v3::DataSource;
use portcullis_model::{FormatString, JsonField, LogFormat};

use crate::filters::credential::redacting_log;
use crate::values::{encoded_as, text};

/// `envoy.extensions.access_loggers.file.v3.FileAccessLog`
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct FileLog {
    #[prost(string, tag = "1")]
    path: String,
    #[prost(message, optional, tag = "5")]
    format: Option<Format>,
}

encoded_as!(FileLog, "envoy.extensions.access_loggers.file.v3", "FileAccessLog");

/// `envoy.config.core.v3.SubstitutionFormatString`
#[derive(Clone, PartialEq, prost::Message)]
struct Format {
    #[prost(message, optional, tag = "2")]
    json: Option<Fields>,
    #[prost(message, optional, tag = "5")]
    text: Option<DataSource>,
}

/// `google.protobuf.Struct`
#[derive(Clone, PartialEq, prost::Message)]
struct Fields {
    #[prost(btree_map = "string, message", tag = "1")]
    fields: BTreeMap<String, Value>,
}

/// `google.protobuf.Value`
#[derive(Clone, PartialEq, prost::Message)]
struct Value {
    #[prost(string, optional, tag = "3")]
    text: Option<String>,
    #[prost(message, optional, tag = "5")]
    object: Option<Fields>,
}

/// A logger that appends to a file.
pub(super) fn file(path: &Arc<str>, format: &LogFormat) -> FileLog {
    let format = match format {
        LogFormat::Text(line) => Format { json: None, text: Some(text(redacting_log(line))) },
        LogFormat::Json(fields) => Format { json: Some(object(fields, string_value)), text: None },
        LogFormat::NestedJson(fields) => Format { json: Some(object(fields, nested_value)), text: None },
    };
    FileLog { path: path.to_string(), format: Some(format) }
}

/// A JSON object with these fields, each converted by `to_value`.
fn object<V>(fields: &BTreeMap<Arc<str>, V>, to_value: fn(&V) -> Value) -> Fields {
    Fields { fields: fields.iter().map(|(key, field)| (key.to_string(), to_value(field))).collect() }
}

/// A JSON string with this format, changed so that it logs no credentials.
fn string_value(format: &FormatString) -> Value {
    Value { text: Some(redacting_log(format)), object: None }
}

/// The value of a field that may itself be an object.
fn nested_value(field: &JsonField) -> Value {
    match field {
        JsonField::Value(format) => string_value(format),
        JsonField::Object(fields) => Value { text: None, object: Some(object(fields, nested_value)) },
    }
}
