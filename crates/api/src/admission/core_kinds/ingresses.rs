//! Reads an Ingress leniently, and lists what is wrong with it.
//!
//! If a faulty Ingress were dropped, requests for its paths would fall through to broader paths of other Ingresses,
//! which may lack its authentication. So the code works out what the author meant, despite typos and wrong indentation.

use std::sync::Arc;

use k8s_openapi::api::networking::v1;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use super::{decode, reject};
use crate::admission::salvage::intended_host;
use crate::admission::{ValidationContext, metadata};
use crate::ingress::{
    BackendPort, Ingress, IngressBackend, IngressPath, IngressRule, IngressTls, PathType, is_host, path_field,
};
use crate::spelling::nearest_within;
use crate::{FieldPath, Kind};

const CLASS_ANNOTATION: &str = "kubernetes.io/ingress.class";

/// Reads as much of an Ingress as possible. It is never rejected: its errors are listed in `problems`.
pub(super) fn read(object: &Value) -> Ingress {
    let mut ctx = ValidationContext::default();
    for (name, expected) in [("apiVersion", Kind::Ingress.api_version().as_str()), ("kind", "Ingress")] {
        if object.get(name).and_then(Value::as_str) != Some(expected) {
            reject(FieldPath::of(name), format!("must be {expected}"), &mut ctx);
        }
    }
    metadata::validate(Kind::Ingress, object, &mut ctx);

    // Strict decoding serves to find errors and to get the metadata. The spec is read leniently below.
    let decoded = if ctx.has_error() { None } else { decode::read::<v1::Ingress>(object, &mut ctx) };

    let written_metadata = field(object, "metadata");
    let spec = field(object, "spec");
    // `spec.ingressClass` and a top-level `ingressClassName` are not valid fields, but they are common mistakes.
    let class = text(spec, "ingressClassName")
        .or_else(|| text(spec, "ingressClass"))
        .or_else(|| text(object, "ingressClassName"))
        .or_else(|| text(field(written_metadata, "annotations"), CLASS_ANNOTATION));
    let default_backend = Some(field(spec, "defaultBackend")).filter(|value| !value.is_null());
    let rules =
        items(spec, "rules").iter().enumerate().map(|(index, entry)| rule(index, entry, &mut ctx)).collect();

    Ingress {
        metadata: decoded.map_or_else(|| partial_metadata(written_metadata), |decoded| decoded.metadata),
        class: class.map_or_default(crate::intern::intern),
        default_backend: default_backend.map(backend),
        rules,
        tls: items(spec, "tls").iter().map(tls).collect(),
        problems: ctx.diagnostics.into_vec(),
    }
}

/// Extracts what is needed to serve an Ingress that could not be decoded strictly. That includes the annotations, since
/// they may hold security settings that must not be lost.
fn partial_metadata(metadata: &Value) -> ObjectMeta {
    let entries = field(metadata, "annotations").as_object().into_iter().flatten();
    let annotations = entries.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())));
    ObjectMeta {
        name: text(metadata, "name").map(str::to_owned),
        namespace: text(metadata, "namespace").map(str::to_owned),
        annotations: Some(annotations.collect()),
        creation_timestamp: serde_json::from_value(field(metadata, "creationTimestamp").clone()).ok(),
        ..ObjectMeta::default()
    }
}

fn rule(index: usize, rule: &Value, ctx: &mut ValidationContext) -> IngressRule {
    let host = text(rule, "host").unwrap_or_default();
    if !host.is_empty() && !is_host(host) {
        let host_path = FieldPath::of("spec").field("rules").index(index).field("host");
        reject(host_path, format!("{host:?} is not a DNS name in lower case"), ctx);
    }

    // `paths` may be indented as far as `http` by mistake.
    let entries = items(field(rule, "http"), "paths").iter().chain(items(rule, "paths"));
    let mut paths = Vec::new();
    let mut copies_with_other_types = Vec::new();
    for (path_index, entry) in entries.enumerate() {
        let path = path((index, path_index), entry, ctx);
        // Without a valid `pathType` we cannot tell which requests the path was meant to match. So it has been read as
        // `ImplementationSpecific`, and a copy is added for each other type. None of those requests then falls through
        // to another path.
        if path_type(entry).is_none() {
            for path_type in [PathType::Exact, PathType::Prefix] {
                copies_with_other_types.push(IngressPath { path_type, ..path.clone() });
            }
        }
        paths.push(path);
    }
    IngressRule { host: intended_host(host).into(), paths: [paths, copies_with_other_types].concat() }
}

fn path_type(entry: &Value) -> Option<PathType> {
    match text(entry, "pathType")? {
        "Exact" => Some(PathType::Exact),
        "Prefix" => Some(PathType::Prefix),
        "ImplementationSpecific" => Some(PathType::ImplementationSpecific),
        _ => None,
    }
}

/// Reads an entry of `paths`. `indexes` is the index of the rule, then the index of the entry in that rule.
fn path(indexes: (usize, usize), entry: &Value, ctx: &mut ValidationContext) -> IngressPath {
    let path_type = path_type(entry).unwrap_or_else(|| {
        reject(path_field(indexes).field("pathType"), "must be Exact, Prefix or ImplementationSpecific", ctx);
        PathType::ImplementationSpecific
    });

    let written = text(entry, "path").unwrap_or_default();
    let is_validly_omitted = written.is_empty() && path_type == PathType::ImplementationSpecific;
    if !written.starts_with('/') && !is_validly_omitted {
        reject(path_field(indexes).field("path"), "must start with /", ctx);
    }
    let path = format!("/{}", written.strip_prefix('/').unwrap_or(written)).into();
    IngressPath { path, path_type, backend: backend(field(entry, "backend")) }
}

fn backend(backend: &Value) -> IngressBackend {
    let service = field(backend, "service");
    let port = field(service, "port");
    let number = || Some(BackendPort::Number(field(port, "number").as_u64()?.try_into().ok()?));
    let port = text(port, "name").map(|name| BackendPort::Name(name.into())).or_else(number);
    match (text(service, "name"), port) {
        (Some(name), Some(port)) => IngressBackend::Service(name.into(), port),
        _ => IngressBackend::Other,
    }
}

fn tls(entry: &Value) -> IngressTls {
    let hosts = items(entry, "hosts").iter().filter_map(Value::as_str);
    IngressTls {
        hosts: hosts.map(|host| host.to_ascii_lowercase().into()).collect(),
        secret_name: text(entry, "secretName").map(Arc::from),
    }
}

/// Looks up a field of an object, or returns null. Two YAML mistakes are tolerated: the field's name may be misspelt by
/// one character, and a stray dash may have turned the object into the first item of a list.
fn field<'a>(object: &'a Value, name: &str) -> &'a Value {
    let object = object.get(0).unwrap_or(object);
    let misspelt = || {
        let keys = object.as_object()?.keys().map(String::as_str);
        object.get(nearest_within(1, name, keys)?)
    };
    object.get(name).or_else(misspelt).unwrap_or(&Value::Null)
}

/// A field that is a string and not empty.
fn text<'a>(object: &'a Value, name: &str) -> Option<&'a str> {
    field(object, name).as_str().filter(|text| !text.is_empty())
}

/// Returns the items of a list field. A value that is not a list counts as a single item whose dash was forgotten.
fn items<'a>(object: &'a Value, name: &str) -> &'a [Value] {
    match field(object, name) {
        Value::Array(items) => items,
        Value::Null => &[],
        only => std::slice::from_ref(only),
    }
}
