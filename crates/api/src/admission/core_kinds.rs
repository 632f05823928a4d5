//! Admits Kubernetes' built-in kinds, such as Service and Secret: applies their defaults, and finds the mistakes that
//! people make when they write these objects in files.
//!
//! These kinds have no CRD schema to validate against, so the checks are written by hand. They cover only what routing
//! relies on. An API server checks more.

mod config_maps;
mod decode;
mod endpoint_slices;
mod ingresses;
mod secrets;
mod services;

use k8s_openapi::api::{
    certificates::v1::ClusterTrustBundle,
    core::v1::{ConfigMap, Namespace, Service},
    discovery::v1::EndpointSlice,
};
use serde_json::{Map, Value};

use super::{
    ValidationContext, metadata,
    rules::{CORE_OBJECT, REQUIRED},
};
use crate::{
    diagnostic::Diagnostic,
    field_path::{FieldPath, Step},
    ingress::IngressClass,
    kind::Kind,
    object::Object,
    secret::Secret,
};

/// The label that holds every Namespace's own name.
const NAMESPACE_NAME_LABEL: &str = "kubernetes.io/metadata.name";

/// Admits an object of a built-in kind. `None` if it cannot be decoded, or an error was found before decoding. Errors
/// found after decoding are only reported to `ctx`, and the caller then rejects the object.
pub(super) fn admit(
    kind: Kind,
    mut fields: Map<String, Value>,
    ctx: &mut ValidationContext,
) -> Option<Object> {
    // An Ingress is never rejected. Its errors are stored in the object instead.
    if kind == Kind::Ingress {
        return Some(ingresses::read(&Value::Object(fields)).into());
    }

    // The k8s-openapi types decode only their own `apiVersion`, and the object may use another served version.
    fields.insert("apiVersion".to_owned(), Value::from(kind.api_version()));
    match kind {
        Kind::Secret => secrets::normalise(&mut fields, ctx),
        Kind::ConfigMap => config_maps::normalise(&mut fields),
        _ => {}
    }

    let value = Value::Object(fields);
    metadata::validate(kind, &value, ctx);
    if ctx.has_error() {
        return None; // decoding would repeat the errors, less clearly
    }

    let object = match kind {
        Kind::Service => {
            let mut service: Service = decode::read(&value, ctx)?;
            services::default_and_validate(&mut service, ctx);
            service.into()
        }
        Kind::EndpointSlice => {
            let mut slice: EndpointSlice = decode::read(&value, ctx)?;
            endpoint_slices::default_and_validate(&mut slice, ctx);
            slice.into()
        }
        Kind::Secret => {
            let secret: k8s_openapi::api::core::v1::Secret = decode::read(&value, ctx)?;
            let secret = Secret::from(secret);
            secrets::validate(&secret, ctx);
            secret.into()
        }
        Kind::Namespace => {
            let mut namespace: Namespace = decode::read(&value, ctx)?;
            label_with_name(&mut namespace);
            namespace.into()
        }
        Kind::ConfigMap => decode::read::<ConfigMap>(&value, ctx)?.into(),
        Kind::IngressClass => decode::read::<IngressClass>(&value, ctx)?.into(),
        Kind::ClusterTrustBundle => {
            let bundle: ClusterTrustBundle = decode::read(&value, ctx)?;
            if bundle.spec.trust_bundle.is_empty() {
                missing(FieldPath::of("spec").field("trustBundle"), ctx);
            }
            bundle.into()
        }
        _ => return None, // all other kinds are CRDs, validated against their schema
    };
    Some(object)
}

/// Adds the label with the Namespace's own name, as an API server does. Namespace selectors rely on that label.
fn label_with_name(namespace: &mut Namespace) {
    if let Some(name) = namespace.metadata.name.clone() {
        let labels = namespace.metadata.labels.get_or_insert_default();
        labels.insert(NAMESPACE_NAME_LABEL.to_owned(), name);
    }
}

/// Removes line breaks from base64, which the API server ignores.
fn remove_line_breaks(base64: &mut String) {
    base64.retain(|c| c != '\n' && c != '\r');
}

/// Reports that the field at a path is required.
fn missing(path: FieldPath, ctx: &mut ValidationContext) {
    let name = match path.steps().last() {
        Some(Step::Field(name) | Step::Key(name)) => name.clone(),
        _ => "value".into(),
    };
    ctx.push(Diagnostic::new(&REQUIRED, path, format!("{name} is required")));
}

/// Reports an invalid value at a path.
fn reject(path: FieldPath, message: impl Into<String>, ctx: &mut ValidationContext) {
    ctx.push(Diagnostic::new(&CORE_OBJECT, path, message));
}
