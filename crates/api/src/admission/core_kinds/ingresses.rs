//! Reads an Ingress leniently, and lists what is wrong with it.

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

pub(super) fn read(object: &Value) -> Ingress {
    let mut ctx = ValidationContext::default();
    for (name, expected) in [("apiVersion", Kind::Ingress.api_version().as_str()), ("kind", "Ingress")] {
        if object.get(name).and_then(Value::as_str) != Some(expected) {
            reject(FieldPath::of(name), format!("must be {expected}"), &mut ctx);
        }
    }
    metadata::validate(Kind::Ingress, object, &mut ctx);
    let decoded = if ctx.has_error() { None } else { decode::read::<v1::Ingress>(object, &mut ctx) };
    let (written, spec) = (field(object, "metadata"), field(object, "spec"));
    let class = text(spec, "ingressClassName")
        .or_else(|| text(spec, "ingressClass"))
        .or_else(|| text(object, "ingressClassName"))
        .or_else(|| text(field(written, "annotations"), CLASS_ANNOTATION));
    let default_backend = Some(field(spec, "defaultBackend")).filter(|value| !value.is_null());
    Ingress {
        metadata: decoded.map_or_else(|| partial_metadata(written), |decoded| decoded.metadata),
        class: class.map(crate::intern::intern).unwrap_or_default(),
        default_backend: default_backend.map(backend),
        rules: items(spec, "rules")
            .iter()
            .enumerate()
            .map(|(index, one)| rule(index, one, &mut ctx))
            .collect(),
        tls: items(spec, "tls").iter().map(tls).collect(),
        problems: ctx.diagnostics.into_vec(),
    }
}

/// What serving needs of metadata that is invalid. An API server may have accepted it, and its protections must stay.
fn partial_metadata(metadata: &Value) -> ObjectMeta {
    let name = |name| text(metadata, name).map(str::to_owned);
    let annotations = field(metadata, "annotations").as_object().into_iter().flatten();
    let annotations = annotations.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())));
    ObjectMeta {
        name: name("name"),
        namespace: name("namespace"),
        annotations: Some(annotations.collect()),
        creation_timestamp: serde_json::from_value(field(metadata, "creationTimestamp").clone()).ok(),
        ..ObjectMeta::default()
    }
}

fn rule(index: usize, rule: &Value, ctx: &mut ValidationContext) -> IngressRule {
    let host = text(rule, "host").unwrap_or_default();
    if !host.is_empty() && !is_host(host) {
        let at = FieldPath::of("spec").field("rules").index(index).field("host");
        reject(at, format!("{host:?} is not a DNS name in lower case"), ctx);
    }
    // `paths` may be indented as far as `http`.
    let entries = items(field(rule, "http"), "paths").iter().chain(items(rule, "paths"));
    let (mut paths, mut alternatives) = (Vec::new(), Vec::new());
    for (number, entry) in entries.enumerate() {
        let path = path((index, number), entry, ctx);
        // Without a type, it keeps the requests of each that it may have meant.
        if path_type(entry).is_none() {
            alternatives.extend(
                [PathType::Exact, PathType::Prefix]
                    .map(|path_type| IngressPath { path_type, ..path.clone() }),
            );
        }
        paths.push(path);
    }
    IngressRule { host: intended_host(host).into(), paths: [paths, alternatives].concat() }
}

fn path_type(entry: &Value) -> Option<PathType> {
    match text(entry, "pathType")? {
        "Exact" => Some(PathType::Exact),
        "Prefix" => Some(PathType::Prefix),
        "ImplementationSpecific" => Some(PathType::ImplementationSpecific),
        _ => None,
    }
}

fn path(indexes: (usize, usize), entry: &Value, ctx: &mut ValidationContext) -> IngressPath {
    let path_type = path_type(entry).unwrap_or_else(|| {
        reject(path_field(indexes).field("pathType"), "must be Exact, Prefix or ImplementationSpecific", ctx);
        PathType::ImplementationSpecific
    });
    let written = text(entry, "path").unwrap_or_default();
    if !(written.starts_with('/') || written.is_empty() && path_type == PathType::ImplementationSpecific) {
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
    text(service, "name")
        .zip(port)
        .map_or(IngressBackend::Other, |(name, port)| IngressBackend::Service(name.into(), port))
}

fn tls(entry: &Value) -> IngressTls {
    let hosts = items(entry, "hosts").iter().filter_map(Value::as_str);
    IngressTls {
        hosts: hosts.map(|host| host.to_ascii_lowercase().into()).collect(),
        secret_name: text(entry, "secretName").map(Arc::from),
    }
}

/// A field, also if its name is misspelt or its object has a stray dash. Null if there is none.
fn field<'a>(object: &'a Value, name: &str) -> &'a Value {
    let object = object.get(0).unwrap_or(object);
    let misspelt = || object.get(nearest_within(1, name, object.as_object()?.keys().map(String::as_str))?);
    object.get(name).or_else(misspelt).unwrap_or(&Value::Null)
}

fn text<'a>(object: &'a Value, name: &str) -> Option<&'a str> {
    field(object, name).as_str().filter(|text| !text.is_empty())
}

/// The items of a list, also if its only item lacks the dash.
fn items<'a>(object: &'a Value, name: &str) -> &'a [Value] {
    match field(object, name) {
        Value::Array(items) => items,
        Value::Null => &[],
        only => std::slice::from_ref(only),
    }
}
