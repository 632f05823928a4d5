//! Builds the manifests of a fleet, and collects the EnvoyProxy settings that cannot be applied.
//!
//! A *fleet* is the set of proxy pods that serves a Gateway, or all Gateways of a class.

use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use k8s_openapi::api::core::v1::{ConfigMap, Service, ServiceAccount};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use portcullis_api::envoy_proxy::provider::Patch;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::{Fleet, metadata, patch};

/// The kinds of objects in a fleet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Resource {
    /// The pods' identity in the cluster.
    ServiceAccount,
    /// Envoy's bootstrap.
    ConfigMap,
    /// Exposes the pods.
    Service,
    /// Runs the requested number of pods.
    Deployment,
    /// Runs one pod per node.
    DaemonSet,
    /// Scales the Deployment.
    HorizontalPodAutoscaler,
    /// Limits voluntary evictions.
    PodDisruptionBudget,
}

impl Resource {
    /// Every kind of object in a fleet.
    pub const ALL: [Resource; 7] = [
        Self::ServiceAccount,
        Self::ConfigMap,
        Self::Service,
        Self::Deployment,
        Self::DaemonSet,
        Self::HorizontalPodAutoscaler,
        Self::PodDisruptionBudget,
    ];

    /// The `kind` of such an object.
    #[must_use]
    pub fn kind(self) -> &'static str {
        match self {
            Self::ServiceAccount => "ServiceAccount",
            Self::ConfigMap => "ConfigMap",
            Self::Service => "Service",
            Self::Deployment => "Deployment",
            Self::DaemonSet => "DaemonSet",
            Self::HorizontalPodAutoscaler => "HorizontalPodAutoscaler",
            Self::PodDisruptionBudget => "PodDisruptionBudget",
        }
    }

    /// The API group of this kind. Empty for the core group.
    #[must_use]
    pub fn group(self) -> &'static str {
        match self {
            Self::ServiceAccount | Self::ConfigMap | Self::Service => "",
            Self::Deployment | Self::DaemonSet => "apps",
            Self::HorizontalPodAutoscaler => "autoscaling",
            Self::PodDisruptionBudget => "policy",
        }
    }

    /// The API version of this kind, without its group.
    #[must_use]
    pub fn version(self) -> &'static str {
        if self == Self::HorizontalPodAutoscaler { "v2" } else { "v1" }
    }

    /// The name of this kind in API paths, such as `services`.
    #[must_use]
    pub fn plural(self) -> String {
        format!("{}s", self.kind().to_ascii_lowercase())
    }

    /// The `apiVersion` of such an object: its group and version.
    #[must_use]
    pub fn api_version(self) -> String {
        match self.group() {
            "" => self.version().to_owned(),
            group => format!("{group}/{}", self.version()),
        }
    }

    /// Why `value` is not a valid object of this kind. `None` if it deserializes as one.
    fn schema_error(self, value: &Value) -> Option<String> {
        fn error_as<T: DeserializeOwned>(value: &Value) -> Option<String> {
            T::deserialize(value).err().map(|error| error.to_string())
        }

        match self {
            Self::ServiceAccount => error_as::<ServiceAccount>(value),
            Self::ConfigMap => error_as::<ConfigMap>(value),
            Self::Service => error_as::<Service>(value),
            Self::Deployment => error_as::<Deployment>(value),
            Self::DaemonSet => error_as::<DaemonSet>(value),
            Self::HorizontalPodAutoscaler => error_as::<HorizontalPodAutoscaler>(value),
            Self::PodDisruptionBudget => error_as::<PodDisruptionBudget>(value),
        }
    }
}

/// An object of a fleet, ready for server-side apply.
#[derive(Clone, Debug, PartialEq)]
pub struct Manifest {
    /// The object's kind.
    pub resource: Resource,
    /// The object's name.
    pub name: String,
    /// Whether it is fine if an object with this name exists and is not ours. That is so if the user has named an existing ServiceAccount.
    pub may_be_foreign: bool,
    /// The complete object.
    pub body: Value,
}

/// A setting that cannot be applied. The warnings and notes in `Generated` have this type too.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {message}")]
pub struct SettingsError {
    /// The field of the EnvoyProxy.
    pub path: String,
    /// What is wrong with the field.
    pub message: String,
}

/// A fleet's objects, with the errors, warnings and notes about its settings.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Generated {
    /// The objects, or the settings that cannot be applied.
    pub manifests: Result<Vec<Manifest>, Vec<SettingsError>>,
    /// The settings that are applied, but refer to something that the objects lack, such as a port.
    pub warnings: Vec<SettingsError>,
    /// The settings that were written for Envoy Gateway's pods and that we adapted to ours, each with what it became.
    pub notes: Vec<SettingsError>,
}

/// Collects a fleet's manifests and errors.
#[derive(Debug, Default)]
pub(super) struct ManifestBuilder {
    manifests: Vec<Manifest>,
    errors: Vec<SettingsError>,
    warnings: Vec<SettingsError>,
    notes: Vec<SettingsError>,
}

/// The user's overrides for one object.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ObjectOverrides<'a> {
    /// The field under the EnvoyProxy's `provider.kubernetes` that holds these overrides, for error paths.
    pub(super) field: &'static str,
    pub(super) name: Option<&'a str>,
    pub(super) patch: Option<&'a Patch>,
    pub(super) labels: Option<&'a Map<String, Value>>,
    pub(super) annotations: Option<&'a Map<String, Value>>,
}

impl ManifestBuilder {
    /// Adds an object that consists of `fields`, its kind and its metadata, and applies the user's patch to it.
    /// Returns the object's name.
    pub(super) fn add(
        &mut self,
        fleet: &Fleet,
        resource: Resource,
        overrides: &ObjectOverrides<'_>,
        fields: Value,
    ) -> String {
        let name = overrides.name.map_or_else(|| fleet.name(), str::to_owned);
        let mut body = fields;
        if let Value::Object(body) = &mut body {
            body.insert("apiVersion".to_owned(), resource.api_version().into());
            body.insert("kind".to_owned(), resource.kind().into());
            let metadata = metadata::metadata(fleet, &name, overrides.labels, overrides.annotations);
            body.insert("metadata".to_owned(), metadata);
        }

        if let Some(patch) = overrides.patch {
            body = self.patched(fleet, resource, overrides.field, patch, body);
        }

        // The user may name an existing ServiceAccount, which then is not ours.
        let may_be_foreign = resource == Resource::ServiceAccount && overrides.name.is_some();
        self.manifests.push(Manifest { resource, name: name.clone(), may_be_foreign, body });
        name
    }

    /// Records an error at a field under `spec`.
    pub(super) fn error(&mut self, path: impl Into<String>, message: impl Into<String>) {
        self.errors.push(under_spec(&path.into(), message.into()));
    }

    /// Records a [warning](Generated::warnings) at a field under `spec`.
    pub(super) fn warning(&mut self, path: &str, message: String) {
        self.warnings.push(under_spec(path, message));
    }

    /// Records a [note](Generated::notes) at a field under `spec`.
    pub(super) fn note(&mut self, path: &str, message: String) {
        self.notes.push(under_spec(path, message));
    }

    /// Runs `edit` on the body of the object of this kind. Returns `None` if there is no such object.
    pub(super) fn edit<T>(
        &mut self,
        resource: Resource,
        edit: impl FnOnce(&mut Value, &mut Self) -> T,
    ) -> Option<T> {
        let index = self.manifests.iter().position(|manifest| manifest.resource == resource)?;

        // The manifest is taken out for the call, so that `edit` can borrow the builder to report errors.
        let mut manifest = self.manifests.remove(index);
        let result = edit(&mut manifest.body, self);
        self.manifests.insert(index, manifest);
        Some(result)
    }

    /// Applies the user's patch. If it fails, changes the object's identity or makes it invalid, records an error and
    /// returns the object unpatched.
    fn patched(
        &mut self,
        fleet: &Fleet,
        resource: Resource,
        field: &'static str,
        patch: &Patch,
        body: Value,
    ) -> Value {
        let path = format!("provider.kubernetes.{field}.patch");
        let patched = match patch::apply(patch, body.clone()) {
            Ok(patched) => patched,
            Err(error) => {
                self.error(format!("{path}.{}", error.field), error.message);
                return body;
            }
        };

        if let Some(changed) = changed_identity(fleet, &body, &patched) {
            self.error(
                format!("{path}.value"),
                format!("{changed} cannot be changed: it identifies the object"),
            );
            return body;
        }
        if let Some(schema_error) = resource.schema_error(&patched) {
            self.error(
                format!("{path}.value"),
                format!("the patched object is not a valid {}: {schema_error}", resource.kind()),
            );
            return body;
        }
        patched
    }

    /// Returns the manifests, or all errors if there are any.
    pub(super) fn finish(mut self, fleet: &Fleet) -> Generated {
        for manifest in &self.manifests {
            if let Some(schema_error) = manifest.resource.schema_error(&manifest.body) {
                let message = format!("{} {}: {schema_error}", manifest.resource.kind(), fleet.name());
                self.errors.push(SettingsError { path: "spec.provider.kubernetes".to_owned(), message });
            }
        }
        let manifests = if self.errors.is_empty() { Ok(self.manifests) } else { Err(self.errors) };
        Generated { manifests, warnings: self.warnings, notes: self.notes }
    }
}

/// The error for the field at `path`, which is relative to the EnvoyProxy's `spec`.
fn under_spec(path: &str, message: String) -> SettingsError {
    SettingsError { path: format!("spec.{path}"), message }
}

/// Describes the first identifying field or label that differs between `before` and `after` a patch. `None` if the
/// patch changed none of them.
fn changed_identity(fleet: &Fleet, before: &Value, after: &Value) -> Option<String> {
    let immutable_fields = [
        "/apiVersion",
        "/kind",
        "/metadata/name",
        "/metadata/namespace",
        "/metadata/ownerReferences",
        "/spec/selector",
        "/spec/scaleTargetRef",
    ];
    for pointer in immutable_fields {
        if before.pointer(pointer) != after.pointer(pointer) {
            return Some(pointer.trim_start_matches('/').replace('/', "."));
        }
    }

    for pointer in ["/metadata/labels", "/spec/template/metadata/labels"] {
        for (name, _) in metadata::identifying_labels(fleet) {
            if label_at(before, pointer, name) != label_at(after, pointer, name) {
                return Some(format!("label {name}"));
            }
        }
    }
    None
}

/// The value of the label `name` in the map of labels at the JSON pointer `labels_pointer`.
fn label_at<'v>(object: &'v Value, labels_pointer: &str, name: &str) -> Option<&'v Value> {
    object.pointer(labels_pointer)?.get(name)
}
