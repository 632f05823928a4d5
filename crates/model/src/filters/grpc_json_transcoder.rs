//! gRPC-JSON transcoding.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// Converts JSON requests to gRPC calls, as each method's `google.api.http` option describes, and converts the
/// responses back. This changes the request's path, but route matching is not repeated.
///
/// Source: `HTTPRouteFilter.spec.grpcJSONTranscoder`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct GrpcJsonTranscoder {
    /// An encoded `google.protobuf.FileDescriptorSet`, with all imports.
    pub descriptor_set: Vec<u8>,
    /// The full names of the services. Never empty.
    pub services: Vec<Arc<str>>,
    /// How responses are written.
    pub json: JsonFormat,
    /// Whether query parameters that match no field are ignored. Otherwise the request is forwarded as it is.
    pub ignores_unknown_parameters: bool,
    /// Whether a gRPC error becomes a JSON body.
    pub converts_status: bool,
}

impl GrpcJsonTranscoder {
    /// The largest descriptor set, in bytes.
    pub const MAX_DESCRIPTOR_BYTES: usize = 256 << 10;
}

/// How a protobuf message is written as JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct JsonFormat {
    /// Whether the JSON is indented.
    pub is_indented: bool,
    /// Whether fields that have their default value are written.
    pub has_defaults: bool,
    /// Whether fields keep their names instead of getting lowerCamelCase.
    pub keeps_field_names: bool,
}
