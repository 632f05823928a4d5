//! The namespace that a kustomization gives to the files in and below its folder.
//!
//! GitOps repositories leave `metadata.namespace` out and set it once for a folder. Only `check --for cluster` asks for
//! this: it goes by folders and not by `resources`, which is right for the usual layouts and too vague to serve by.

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

/// The namespaces of folders, each read once.
pub(crate) struct FolderNamespaces {
    /// Nothing above these is read.
    roots: Vec<PathBuf>,
    known: HashMap<PathBuf, Option<Arc<str>>>,
}

impl FolderNamespaces {
    pub(crate) fn below(roots: &[PathBuf]) -> Self {
        Self { roots: roots.to_vec(), known: HashMap::new() }
    }

    /// The `namespace` of the nearest kustomization beside or above a file that has one.
    pub(crate) fn of(&mut self, file: &Path) -> Option<Arc<str>> {
        let Self { roots, known } = self;
        let mut folders =
            file.ancestors().skip(1).take_while(|folder| roots.iter().any(|root| folder.starts_with(root)));
        folders.find_map(|folder| known.entry(folder.to_owned()).or_insert_with(|| read(folder)).clone())
    }
}

/// What is wrong with the kustomization is reported when it is read as one of the files.
fn read(folder: &Path) -> Option<Arc<str>> {
    let is_readable =
        |path: &PathBuf| path.metadata().is_ok_and(|file| file.is_file() && file.len() <= MAX_FILE_BYTES);
    let bytes = std::fs::read(FILE_NAMES.iter().map(|name| folder.join(name)).find(is_readable)?).ok()?;
    let mut namespace = None;
    yaml::parse(&encoding::decode(&bytes).ok()?, |document| {
        let written = document.ok().and_then(|node| Namespace::new(node.get("namespace")?.as_str()?).ok());
        namespace = namespace.take().or(written);
    });
    namespace.map(|namespace| namespace.shared())
}

/// Gives an object the namespace, unless it has one or is of a kind without namespaces.
pub(crate) fn in_namespace(mut object: Value, namespace: Option<&str>) -> Value {
    let Some(namespace) = namespace else { return object };
    let kind = object.get("kind").and_then(Value::as_str);
    let is_cluster_wide =
        Kind::ALL.iter().any(|known| Some(known.as_str()) == kind && !known.is_namespaced());
    if let Some(metadata) =
        object.get_mut("metadata").and_then(Value::as_object_mut).filter(|_| !is_cluster_wide)
    {
        metadata.entry("namespace").or_insert_with(|| namespace.into());
    }
    object
}
