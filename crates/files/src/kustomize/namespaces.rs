//! The namespace that a kustomization sets for the files in and below its directory.
//!
//! GitOps repositories omit `metadata.namespace`, and set it once per directory. This module assumes that a
//! kustomization covers every file in and below its directory, without looking at its `resources`. That suits the usual
//! layouts, but is too imprecise for serving, so only `check --for cluster` uses it.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use portcullis_api::Kind;
use portcullis_api::names::Namespace;
use serde_json::Value;

use crate::limits::MAX_FILE_BYTES;
use crate::{encoding, yaml};

/// The names that kustomize looks for.
const FILE_NAMES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];

/// A cache of each directory's namespace.
pub(crate) struct FolderNamespaces {
    /// The directories that were given. Nothing above them is read.
    roots: Vec<PathBuf>,
    /// The namespace that each directory's own kustomization sets, if any.
    by_folder: HashMap<PathBuf, Option<Arc<str>>>,
}

impl FolderNamespaces {
    pub(crate) fn new(roots: &[PathBuf]) -> Self {
        Self { roots: roots.to_vec(), by_folder: HashMap::new() }
    }

    /// The `namespace` of the nearest kustomization that sets one, in the file's directory or above.
    pub(crate) fn for_file(&mut self, file: &Path) -> Option<Arc<str>> {
        let Self { roots, by_folder } = self;
        let mut folders =
            file.ancestors().skip(1).take_while(|folder| roots.iter().any(|root| folder.starts_with(root)));
        folders.find_map(|folder| by_folder.entry(folder.to_owned()).or_insert_with(|| read(folder)).clone())
    }
}

/// The `namespace` of the kustomization in a directory. `None` if there is none, or it sets no valid one.
///
/// Errors are ignored here. They are reported when the kustomization is read as an ordinary file.
fn read(folder: &Path) -> Option<Arc<str>> {
    let mut candidates = FILE_NAMES.iter().map(|name| folder.join(name));
    let path = candidates
        .find(|path| path.metadata().is_ok_and(|file| file.is_file() && file.len() <= MAX_FILE_BYTES))?;
    let bytes = std::fs::read(path).ok()?;
    let text = encoding::decode(&bytes).ok()?;

    let mut namespace = None;
    yaml::parse(&text, |document| {
        if namespace.is_none()
            && let Ok(node) = document
        {
            namespace = super::text(&node, "namespace").and_then(|name| Namespace::new(name).ok());
        }
    });
    namespace.map(|namespace| namespace.shared())
}

/// Sets an object's namespace, unless it has one or is cluster-scoped.
pub(crate) fn in_namespace(mut object: Value, namespace: Option<&str>) -> Value {
    let Some(namespace) = namespace else { return object };
    let kind = object.get("kind").and_then(Value::as_str);
    let is_cluster_wide =
        Kind::ALL.iter().any(|known| Some(known.as_str()) == kind && !known.is_namespaced());

    if !is_cluster_wide && let Some(Value::Object(metadata)) = object.get_mut("metadata") {
        // An empty or null field counts as missing, since that is what a template leaves if its value is not set.
        let written = metadata.entry("namespace").or_insert(Value::Null);
        if written.is_null() || written.as_str() == Some("") {
            *written = namespace.into();
        }
    }
    object
}
