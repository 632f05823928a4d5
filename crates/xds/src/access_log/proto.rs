//! File access logs with a deterministic encoding.
//!
//! These are the messages `FileAccessLog`, `SubstitutionFormatString`, `Struct` and `Value`, with the fields that we
//! set and their numbers. The map is sorted, so that equal formats have equal bytes; that of the generated type is not.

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
        LogFormat::Json(fields) => Format { json: Some(object(fields, string)), text: None },
        LogFormat::NestedJson(fields) => Format { json: Some(object(fields, nested)), text: None },
    };
    FileLog { path: path.to_string(), format: Some(format) }
}

fn object<V>(fields: &BTreeMap<Arc<str>, V>, value: fn(&V) -> Value) -> Fields {
    Fields { fields: fields.iter().map(|(key, field)| (key.to_string(), value(field))).collect() }
}

fn string(format: &FormatString) -> Value {
    Value { text: Some(redacting_log(format)), object: None }
}

fn nested(field: &JsonField) -> Value {
    match field {
        JsonField::Value(format) => string(format),
        JsonField::Object(fields) => Value { text: None, object: Some(object(fields, nested)) },
    }
}
