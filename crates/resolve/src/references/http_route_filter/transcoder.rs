//! An HTTPRouteFilter's `grpcJSONTranscoder`, which turns JSON requests into gRPC calls. It needs a protobuf *descriptor set*:
//! the compiled form of the services' `.proto` files.
//!
//! Only the files and services of the descriptor set are checked here. Envoy checks the rest. If Envoy rejects a
//! transcoder, only the rule that uses it fails.

use std::collections::BTreeSet;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use portcullis_api::http_route_filter::{self as api, DESCRIPTOR_KEY};
use portcullis_api::k8s_openapi::api::core::v1::ConfigMap;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{GrpcJsonTranscoder, JsonFormat};
use prost::Message;

use crate::base::validator::Validator;

/// `google.protobuf.FileDescriptorSet`.
#[derive(Message)]
struct DescriptorSet {
    #[prost(message, repeated, tag = "1")]
    files: Vec<FileDescriptor>,
}

/// A part of `google.protobuf.FileDescriptorProto`.
#[derive(Message)]
struct FileDescriptor {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    package: String,
    #[prost(string, repeated, tag = "3")]
    imports: Vec<String>,
    #[prost(message, repeated, tag = "6")]
    services: Vec<ServiceDescriptor>,
}

/// A part of `google.protobuf.ServiceDescriptorProto`.
#[derive(Message)]
struct ServiceDescriptor {
    #[prost(string, tag = "1")]
    name: String,
}

/// Why a descriptor set cannot be used. Each message continues a sentence that begins with the ConfigMap's name.
#[derive(Debug, thiserror::Error)]
enum DescriptorError {
    #[error("does not exist")]
    NoConfigMap,
    #[error("has no key {DESCRIPTOR_KEY}")]
    NoKey,
    #[error("has more than {} bytes of descriptors", GrpcJsonTranscoder::MAX_DESCRIPTOR_BYTES)]
    TooLarge,
    #[error("does not hold a descriptor set, as protoc --descriptor_set_out writes it")]
    Malformed,
    #[error("lacks the imported file {0:?}: run protoc with --include_imports")]
    MissingImport(String),
    #[error("defines no service {0:?}")]
    UnknownService(Arc<str>),
    #[error("defines no service")]
    NoServices,
    #[error(
        "defines more than {MAX_SERVICES} services, or one whose name has more than {MAX_NAME_BYTES} bytes"
    )]
    TooManyNames,
}

/// The most services, and (below) the longest full name of a service. Each full name repeats its package, so without
/// these limits a small descriptor set could expand to a lot of memory.
const MAX_SERVICES: usize = 1000;
const MAX_NAME_BYTES: usize = 256;

/// Converts the transcoder, whose descriptors are in a ConfigMap of the filter's namespace.
pub(super) fn read(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    filter: &ObjectKey,
    source: &api::GrpcJsonTranscoder,
) -> Option<GrpcJsonTranscoder> {
    let name = source.proto_descriptor.value_ref.name.shared();
    let key = ObjectKey::new(Kind::ConfigMap, &filter.namespace, name);
    let config_map = validator.view.config_map(&key).ok_or(DescriptorError::NoConfigMap);
    match config_map.and_then(|config_map| transcoder(&config_map, source)) {
        Ok(transcoder) => Some(transcoder),
        Err(error) => {
            validator.invalid(&path.fields("protoDescriptor.valueRef"), format_args!("{key} {error}"))
        }
    }
}

fn transcoder(
    config_map: &ConfigMap,
    source: &api::GrpcJsonTranscoder,
) -> Result<GrpcJsonTranscoder, DescriptorError> {
    let descriptor_set = descriptor_bytes(config_map)?;
    if descriptor_set.len() > GrpcJsonTranscoder::MAX_DESCRIPTOR_BYTES {
        return Err(DescriptorError::TooLarge);
    }
    let files =
        DescriptorSet::decode(descriptor_set.as_slice()).map_err(|_| DescriptorError::Malformed)?.files;

    let print_options = source.print_options.clone().unwrap_or_default();
    Ok(GrpcJsonTranscoder {
        services: services(&files, &source.services)?,
        descriptor_set,
        json: JsonFormat {
            is_indented: print_options.add_whitespace == Some(true),
            has_defaults: print_options.always_print_primitive_fields == Some(true),
            keeps_field_names: print_options.preserve_proto_field_names == Some(true),
        },
        ignores_unknown_parameters: source.ignore_unknown_query_parameters == Some(true),
        converts_status: source.convert_grpc_status == Some(true),
    })
}

/// Returns the descriptor set in a ConfigMap. That is the value of [`DESCRIPTOR_KEY`] in `binaryData` or `data`. If
/// `data` is empty and `binaryData` has just one value, that value is used whatever its key.
fn descriptor_bytes(config_map: &ConfigMap) -> Result<Vec<u8>, DescriptorError> {
    let binary = config_map.binary_data.as_ref();
    if let Some(bytes) = binary.and_then(|data| data.get(DESCRIPTOR_KEY)) {
        return Ok(bytes.0.clone());
    }

    if let Some(data) = config_map.data.as_ref().filter(|data| !data.is_empty()) {
        // The text is base64, possibly wrapped over several lines. Any other text is taken as the bytes themselves.
        let text = data.get(DESCRIPTOR_KEY).ok_or(DescriptorError::NoKey)?;
        let unwrapped: String = text.split_ascii_whitespace().collect();
        return Ok(BASE64_STANDARD.decode(unwrapped).unwrap_or_else(|_| text.clone().into_bytes()));
    }

    let only_value = binary.filter(|data| data.len() == 1).and_then(|data| data.values().next());
    only_value.map(|bytes| bytes.0.clone()).ok_or(DescriptorError::NoKey)
}

/// Returns the full names of the services to transcode. These are the `listed` ones, which the files must define. If
/// none are listed, they are the services of every file that no other file imports.
fn services(files: &[FileDescriptor], listed: &[Arc<str>]) -> Result<Vec<Arc<str>>, DescriptorError> {
    let file_names: BTreeSet<&String> = files.iter().map(|file| &file.name).collect();
    let imports: BTreeSet<&String> = files.iter().flat_map(|file| &file.imports).collect();
    if let Some(missing) = imports.difference(&file_names).next() {
        return Err(DescriptorError::MissingImport((*missing).clone()));
    }

    let mut defined = BTreeSet::<Arc<str>>::new();
    for file in files {
        // Without a list, the services of imported files are left out: they are only dependencies.
        if listed.is_empty() && imports.contains(&file.name) {
            continue;
        }
        for service in &file.services {
            if defined.len() == MAX_SERVICES || file.package.len() + service.name.len() >= MAX_NAME_BYTES {
                return Err(DescriptorError::TooManyNames);
            }
            let separator = if file.package.is_empty() { "" } else { "." };
            defined.insert(format!("{}{separator}{}", file.package, service.name).into());
        }
    }

    if let Some(unknown) = listed.iter().find(|name| !defined.contains(*name)) {
        return Err(DescriptorError::UnknownService(Arc::clone(unknown)));
    }
    if defined.is_empty() {
        return Err(DescriptorError::NoServices);
    }
    if listed.is_empty() { Ok(defined.into_iter().collect()) } else { Ok(listed.to_vec()) }
}
