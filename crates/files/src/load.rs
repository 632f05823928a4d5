//! Loads files once.

use crate::checkout::{Checkout, UnknownFields};
use crate::kustomize::FolderNamespaces;
use crate::reader::Reader;
use crate::sources::SourceMap;
use portcullis_api::{Diagnostic, Object};
use portcullis_store::{Change, Report};
use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The result of loading files.
#[derive(Clone, Debug)]
pub struct LoadResult {
    /// Every valid object, once each, plus a Namespace for each namespace that they are in.
    pub objects: Vec<Object>,
    /// The routes, ListenerSets and policies that failed validation. The traffic that they cover must be denied, rather
    /// than be served by another route or without the policy.
    pub rejected: Vec<Report>,
    /// All diagnostics, sorted by file and position.
    pub diagnostics: Vec<Diagnostic>,
    /// Where each object is defined.
    pub sources: SourceMap,
}

/// Reads files, directories (recursively) and standard input (`-`).
///
/// It never fails: unreadable input is reported in the diagnostics.
pub fn load(paths: &[PathBuf]) -> LoadResult {
    Loader::default().load(paths)
}

/// Loads `bytes` as if they were a single file called `name`.
pub fn read(name: &Path, bytes: &[u8]) -> LoadResult {
    read_all([(name, bytes.to_vec())])
}

/// Loads files that are in memory, each with its name.
pub fn read_all<'n>(files: impl IntoIterator<Item = (&'n Path, Vec<u8>)>) -> LoadResult {
    let mut reader = Reader::empty(&Loader::default());
    for (name, bytes) in files {
        // The `None` is the file's device and inode, which a file in memory does not have.
        reader.put_file(name, Ok((bytes, None)));
    }
    LoadResult::from_reader(&mut reader)
}

/// The settings for loading files. [`load`] and [`watch`](crate::watch()) use the default ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Loader {
    pub(crate) namespace: Option<Arc<str>>,
    pub(crate) reads_kustomize_namespaces: bool,
}

impl Loader {
    /// A loader that puts objects without a namespace into `namespace`, instead of into `default`.
    pub fn in_namespace(namespace: &str) -> Loader {
        Loader { namespace: Some(namespace.into()), ..Loader::default() }
    }

    /// Makes an object without a namespace inherit the `namespace` of the nearest kustomization, in its file's
    /// directory or above, but within the loaded paths. Nothing else in a kustomization is applied.
    #[must_use]
    pub fn with_kustomize_namespaces(self) -> Loader {
        Loader { reads_kustomize_namespaces: true, ..self }
    }

    /// The namespace that takes the place of `default`.
    #[doc(hidden)]
    pub fn namespace(&self) -> Option<&str> {
        self.namespace.as_deref()
    }

    /// Does what [`load`] does, with these settings.
    pub fn load(&self, paths: &[PathBuf]) -> LoadResult {
        let mut watch_nothing = |_: &Path| {};
        LoadResult::from_reader(&mut Reader::start(self, paths, &mut watch_nothing))
    }

    /// Loads a GitOps repository whose kustomizations, templates and variables have not been rendered. Standard input
    /// counts as rendered.
    ///
    /// Objects get the namespaces of their kustomizations. What cannot be judged before rendering is reported as "not
    /// checked", and not as an error. The second result lists the fields whose values may differ in a cluster.
    pub fn load_checkout(&self, paths: &[PathBuf]) -> (LoadResult, UnknownFields) {
        let namespaces = Some(FolderNamespaces::new(paths));
        let mut watch_nothing = |_: &Path| {};
        let mut reader =
            Reader::start_with(self, paths, &mut watch_nothing, namespaces, Some(Checkout::default()));
        let mut loaded = LoadResult::from_reader(&mut reader);
        let checkout = reader.checkout.unwrap_or_default();
        checkout.remove_unused_copies(&mut loaded.objects);
        (loaded, checkout.unknown)
    }

    /// Like [`read`], for manifests that a tool such as Helm has printed. With `is_for_cluster`, it warns if objects with
    /// and without a namespace are mixed, because those without would probably not be installed in `default`.
    #[doc(hidden)]
    pub fn read_output(&self, name: &Path, bytes: &[u8], is_for_cluster: bool) -> LoadResult {
        let mut reader = Reader::empty(self);
        if is_for_cluster {
            reader.cluster_output = Some(name.to_owned());
        }
        reader.put_file(name, Ok((bytes.to_vec(), None)));
        LoadResult::from_reader(&mut reader)
    }
}

impl LoadResult {
    /// The result of a reader's initial load.
    pub(crate) fn from_reader(reader: &mut Reader) -> Self {
        let mut objects = Vec::new();
        let mut rejected = Vec::new();
        for change in reader.take_changes(&HashSet::new()) {
            match change {
                Change::Put(object) => objects.push(object),
                Change::Report(report) => rejected.push(report),
                Change::Remove(_) | Change::Retract(_) => {}
            }
        }
        Self { objects, rejected, diagnostics: reader.diagnostics(), sources: reader.sources() }
    }

    /// Takes the objects and rejections, as the changes that fill an empty store.
    pub fn take_changes(&mut self) -> impl Iterator<Item = Change> + use<> {
        let objects = std::mem::take(&mut self.objects).into_iter().map(Change::Put);
        objects.chain(std::mem::take(&mut self.rejected).into_iter().map(Change::Report))
    }
}
