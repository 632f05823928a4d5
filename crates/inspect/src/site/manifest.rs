//! An object of a folder of manifests, in the form in which `portcullis site` edits it.
//!
//! The object is kept as plain JSON instead of being parsed into API types. That way no defaults are filled in, and
//! fields that Portcullis does not know survive an edit.

use std::fmt;
use std::path::{Path, PathBuf};

use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::fields::Fields;
use super::redirect::is_site_redirect;

pub(super) const GATEWAY: &str = "Gateway";
pub(super) const GATEWAY_CLASS: &str = "GatewayClass";
pub(super) const HTTP_ROUTE: &str = "HTTPRoute";
pub(super) const SECRET: &str = "Secret";
pub(super) const CONFIG_MAP: &str = "ConfigMap";
pub(super) const SECURITY_POLICY: &str = "SecurityPolicy";
pub(super) const TRAFFIC_POLICY: &str = "BackendTrafficPolicy";

pub(super) const GATEWAY_API: &str = "gateway.networking.k8s.io/v1";
pub(super) const ENVOY_GATEWAY_API: &str = "gateway.envoyproxy.io/v1alpha1";

pub(super) const PARENTS: &str = "/spec/parentRefs";
pub(super) const RULES: &str = "/spec/rules";
pub(super) const TARGETS: &str = "/spec/targetRefs";

/// The kind, namespace and name of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ObjectId {
    pub(super) kind: String,
    pub(super) namespace: String,
    pub(super) name: String,
}

impl ObjectId {
    /// The ID of another object in the same namespace.
    pub(super) fn sibling(&self, kind: &str, name: &str) -> ObjectId {
        ObjectId { kind: kind.to_owned(), namespace: self.namespace.clone(), name: name.to_owned() }
    }

    /// The namespace to write in a manifest. `None` for `default`, which is left out.
    pub(super) fn explicit_namespace(&self) -> Option<&str> {
        Some(self.namespace.as_str()).filter(|namespace| *namespace != "default")
    }

    /// The object that a reference in this object names. `default_kind` applies if the reference has no `kind`.
    pub(super) fn resolve(&self, reference: &Value, default_kind: &str) -> ObjectId {
        ObjectId {
            kind: reference.text("/kind").unwrap_or(default_kind).to_owned(),
            namespace: reference.text("/namespace").unwrap_or(&self.namespace).to_owned(),
            name: reference.text("/name").unwrap_or_default().to_owned(),
        }
    }

    /// The beginning of a new object with this ID: its `apiVersion`, `kind` and `metadata`.
    pub(super) fn to_object(&self, api_version: &str) -> Value {
        let mut object =
            json!({"apiVersion": api_version, "kind": self.kind, "metadata": {"name": self.name}});
        if self.namespace != "default" {
            object.set("/metadata/namespace", self.namespace.as_str().into());
        }
        object
    }

    /// An entry of a policy's `targetRefs` for this object, or for its listener or rule with the name `section`.
    pub(super) fn to_target(&self, section: Option<&str>) -> Value {
        let mut target = json!({"group": "gateway.networking.k8s.io", "kind": self.kind, "name": self.name});
        if let Some(section) = section {
            target.set("/sectionName", section.into());
        }
        target
    }
}

/// An object, and the file that it is in.
#[derive(Clone, Debug)]
pub(super) struct Manifest {
    pub(super) id: ObjectId,
    pub(super) file: PathBuf,
    pub(super) value: Value,
}

impl Manifest {
    pub(super) fn new(file: &Path, value: Value) -> Manifest {
        let id = ObjectId {
            kind: value.text("/kind").unwrap_or_default().to_owned(),
            namespace: value.text("/metadata/namespace").unwrap_or("default").to_owned(),
            name: value.text("/metadata/name").unwrap_or_default().to_owned(),
        };
        Manifest { id, file: file.to_owned(), value }
    }

    /// The directory of the object's file.
    pub(super) fn directory(&self) -> &Path {
        self.file.parent().unwrap_or(Path::new("."))
    }

    /// The targets of this policy, each with its `sectionName`. They come from `targetRefs` and from the deprecated
    /// `targetRef`.
    pub(super) fn targets(&self) -> impl Iterator<Item = (ObjectId, Option<&str>)> {
        let deprecated = self.value.pointer("/spec/targetRef");
        let references = self.value.items(TARGETS).iter().chain(deprecated);
        references.map(|target| (self.id.resolve(target, ""), target.text("/sectionName")))
    }

    /// Whether this policy targets the object `id`, or a section of it.
    pub(super) fn has_target(&self, id: &ObjectId) -> bool {
        self.targets().any(|(target, _)| target == *id)
    }

    /// Whether this policy has a target with exactly this `id` and `section`. A `section` of `None` asks for a target
    /// that is the whole object.
    pub(super) fn has_exact_target(&self, id: &ObjectId, section: Option<&str>) -> bool {
        self.targets().any(|(target, target_section)| target == *id && target_section == section)
    }

    /// The parents of this route, each with its entry of `parentRefs`.
    pub(super) fn parents(&self) -> impl Iterator<Item = (ObjectId, &Value)> {
        self.value.items(PARENTS).iter().map(|parent| (self.id.resolve(parent, GATEWAY), parent))
    }

    /// Whether this route sends any request to a backend.
    pub(super) fn forwards(&self) -> bool {
        self.value.items(RULES).iter().any(|rule| !rule.items("/backendRefs").is_empty())
    }

    /// Whether this route provides the site's content: it forwards to an application, or has the redirect of
    /// `--redirect-to`. A route that only redirects to HTTPS, or from `www`, does not.
    pub(super) fn serves(&self) -> bool {
        self.forwards() || self.value.items(RULES).iter().any(is_site_redirect)
    }

    /// The names of the fields in this policy's `spec` that configure something, as opposed to attaching it.
    pub(super) fn settings(&self) -> impl Iterator<Item = &str> {
        const ATTACHMENT: [&str; 4] = ["targetRef", "targetRefs", "targetSelectors", "mergeType"];
        self.value.keys("/spec").filter(|key| !ATTACHMENT.contains(key))
    }

    /// The error for a change that this object stands in the way of.
    ///
    /// `problem` continues a sentence that begins with the object, as in "has no HTTPS listener".
    pub(super) fn obstacle(&self, problem: impl fmt::Display) -> FatalError {
        FatalError::new(format!("{self} {problem}; nothing was written"))
    }
}

impl fmt::Display for Manifest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} in {}", self.id.kind, self.id.name, self.file.display())
    }
}
