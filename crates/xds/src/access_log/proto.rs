//! File access logs with a deterministic encoding.
//!
//! These are the messages `FileAccessLog`, `SubstitutionFormatString` and `google.protobuf.Struct`, with the fields that we
//! set and their numbers. The map is sorted, so that equal formats have equal bytes; that of the generated type is not.

use std::collections::BTreeMap;
use std::sync::Arc;

use envoy_types::pb::envoy::config::core::v3::DataSource;
use envoy_types::pb::google::protobuf::{Value, value};
use portcullis_model::LogFormat;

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

/// A logger that appends to a file.
pub(super) fn file(path: &Arc<str>, format: &LogFormat) -> FileLog {
    let format = match format {
        LogFormat::Text(line) => Format { json: None, text: Some(text(redacting_log(line))) },
        LogFormat::Json(fields) => {
            let value = |text: &str| Value { kind: Some(value::Kind::StringValue(text.to_owned())) };
            let fields = fields.iter().map(|(key, format)| (key.to_string(), value(&redacting_log(format))));
            Format { json: Some(Fields { fields: fields.collect() }), text: None }
        }
    };
    FileLog { path: path.to_string(), format: Some(format) }
}
