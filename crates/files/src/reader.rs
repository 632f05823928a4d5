//! Reads manifest files, both for the first load and after a change.
//!
//! The *tree* knows which files exist and which have changed. The *catalog* holds the objects of all files, and decides
//! what to pass on to the store. The `Reader` connects the two: it reads and parses the files that the tree reports,
//! and puts the results in the catalog.

use crate::cap::cap_diagnostics;
use crate::catalog::{Catalog, FileId, PendingChange};
use crate::checkout::Checkout;
use crate::contents::{self, Contents, UnusableFile};
use crate::io_error::{describe_io_error, with_hint_for};
use crate::kustomize::{FolderNamespaces, Patches};
use crate::limits::MAX_FILE_BYTES;
use crate::load::Loader;
use crate::missing_namespaces::{NamespaceUse, NamespaceUses, is_helm_output};
use crate::progress::{self, LoadStage};
use crate::rules::{POSSIBLY_TRUNCATED, UNREADABLE};
use crate::sources::SourceMap;
use crate::tree::{ScanCause, ScanResult, Tree, Watch};
use portcullis_api::{Diagnostic, FieldPath, ObjectKey, Position};
use portcullis_store::Change;
use std::collections::HashSet;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The path that means standard input.
pub(crate) const STDIN: &str = "-";

/// The state of all loaded files.
pub(crate) struct Reader {
    pub(crate) tree: Tree,
    catalog: Catalog,
    patches: Patches,
    /// Present if objects inherit their kustomization's namespace.
    namespaces: Option<FolderNamespaces>,
    /// Present if the files are a GitOps repository whose kustomizations and variables have not been rendered.
    pub(crate) checkout: Option<Checkout>,
    /// The namespace of the objects that nothing else gives one, in place of `default`.
    default_namespace: Option<Arc<str>>,
    namespace_uses: NamespaceUses,
    /// The name of the input, if any, that is a tool's output meant for a cluster. Objects without a namespace are
    /// warned about there.
    pub(crate) cluster_output: Option<PathBuf>,
}

/// What the watcher needs to know after a rescan. The changed objects themselves go to the catalog.
pub(crate) struct RescanResult {
    /// Files that appear to be still being written.
    pub(crate) still_being_written: Vec<PathBuf>,
    /// Whether directories or symlinks were added or removed.
    pub(crate) structure_changed: bool,
    /// Whether a file was read or deleted.
    pub(crate) files_changed: bool,
}

impl Reader {
    /// A reader without any path, to which files are given by `put_file`.
    pub(crate) fn empty(loader: &Loader) -> Self {
        Self {
            tree: Tree::default(),
            catalog: Catalog::default(),
            patches: Patches::default(),
            namespaces: None,
            checkout: None,
            default_namespace: loader.namespace.clone(),
            namespace_uses: NamespaceUses::default(),
            cluster_output: None,
        }
    }

    /// Reads everything for the first time, standard input last. `watch` is called for each directory that must be
    /// watched for changes.
    pub(crate) fn start(loader: &Loader, paths: &[PathBuf], watch: Watch<'_>) -> Self {
        let namespaces = loader.reads_kustomize_namespaces.then(|| FolderNamespaces::new(paths));
        Self::start_with(loader, paths, watch, namespaces, None)
    }

    /// Reads everything for the first time, like `start`.
    ///
    /// With `namespaces`, objects inherit the namespace of their kustomization. With `checkout`, the files are read as a
    /// repository that has not been rendered.
    pub(crate) fn start_with(
        loader: &Loader,
        paths: &[PathBuf],
        watch: Watch<'_>,
        namespaces: Option<FolderNamespaces>,
        checkout: Option<Checkout>,
    ) -> Self {
        let (standard_input, paths): (Vec<PathBuf>, Vec<PathBuf>) =
            paths.iter().cloned().partition(|path| path.as_os_str() == STDIN);
        // `namespaces` is given only when checking manifests for a cluster. Standard input is then taken to be a tool's
        // output.
        let cluster_output = namespaces.is_some().then(|| PathBuf::from(STDIN));
        let mut reader =
            Self { tree: Tree::new(&paths), namespaces, checkout, cluster_output, ..Self::empty(loader) };

        // Only a watcher learns from its events that a file is being written, so the first load reads every file.
        let is_being_written = |_: &Path| false;
        let result = reader.tree.scan_roots(ScanCause::Changed, &is_being_written, watch);
        if let Some(checkout) = &mut reader.checkout {
            checkout.index(&result.changed);
        }
        reader.apply_scan(result);

        if let Some(path) = standard_input.first() {
            progress::report(LoadStage::AwaitingInput);
            let expected_size = 0;
            let bytes = read_limited(io::stdin().lock(), expected_size);
            progress::report(LoadStage::Reading { done: 0, total: 1 });

            // Standard input has no device and inode, hence the `None`.
            reader.put_file(path, bytes.map(|bytes| (bytes, None)));
        }
        progress::report(LoadStage::Finished);
        reader
    }

    /// The paths that were given, without standard input.
    pub(crate) fn roots(&self) -> Vec<PathBuf> {
        self.tree.roots().iter().map(|root| root.path.clone()).collect()
    }

    pub(crate) fn sources(&self) -> SourceMap {
        self.catalog.sources()
    }

    /// Rescans a path recursively and reads the changed files. Files for which `is_being_written` is true are skipped.
    pub(crate) fn scan(
        &mut self,
        path: &Path,
        cause: ScanCause,
        is_being_written: &dyn Fn(&Path) -> bool,
        watch: Watch<'_>,
    ) -> RescanResult {
        let result = self.tree.scan(path, cause, is_being_written, watch);
        self.apply_scan(result)
    }

    /// Forgets the files that a scan found deleted, and reads those that it found changed.
    fn apply_scan(&mut self, result: ScanResult) -> RescanResult {
        for path in &result.deleted {
            self.remove(path);
        }

        let mut files_changed = !result.deleted.is_empty();
        for (done, path) in result.changed.iter().enumerate() {
            progress::report(LoadStage::Reading { done, total: result.changed.len() });
            let bytes = read(path);
            // A failed read does not count as a change. Some changes wait until no file has changed for a while, and
            // the retries of an unreadable file would make them wait forever.
            files_changed |= match &bytes {
                Ok(_) => true,
                Err(error) => error.kind() == ErrorKind::NotFound,
            };
            self.put_file(path, bytes);
        }
        RescanResult {
            files_changed,
            still_being_written: result.still_being_written,
            structure_changed: result.structure_changed,
        }
    }

    /// Records a file's bytes, or the error in reading it.
    pub(crate) fn put_file(&mut self, path: &Path, bytes: io::Result<(Vec<u8>, Option<FileId>)>) {
        let file = Arc::new(self.tree.display_path(path));
        match bytes {
            Ok((bytes, file_id)) => {
                let mut contents = self.parse(path, &file, &bytes);
                if let Ok(contents) = &mut contents {
                    self.patches.set(path, &contents.patches);
                    self.record_namespace_use(path, &bytes, std::mem::take(&mut contents.namespace_use));
                    if let Some(warning) = self.possibly_truncated(path, contents) {
                        contents.diagnostics.push(warning);
                    }
                }
                self.catalog.put(path, file_id, contents);
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                self.tree.forget_file(path);
                self.remove(path);
            }
            Err(error) => {
                let position = Position { file, line: 1, column: 1 };
                let diagnostic =
                    Diagnostic::new(&UNREADABLE, FieldPath::ROOT, describe_io_error(&error)).at(position);
                self.catalog.put(path, None, Err(with_hint_for(&error, diagnostic).into()));
                self.tree.mark_unread(path, error);
            }
        }
    }

    /// Parses the bytes of the file at `path`, which diagnostics call `file`.
    fn parse(&mut self, path: &Path, file: &Arc<PathBuf>, bytes: &[u8]) -> Result<Contents, UnusableFile> {
        let inherited = self.namespaces.as_mut().and_then(|namespaces| namespaces.for_file(file));
        let namespace = inherited.as_deref().or(self.default_namespace.as_deref());

        // Standard input counts as rendered, even beside a checkout.
        if let Some(checkout) = &mut self.checkout
            && path.as_os_str() != STDIN
        {
            return Ok(checkout.read(path, file, bytes, namespace));
        }
        contents::read(file, bytes, namespace, None)
    }

    /// Forgets everything that came from a deleted file.
    fn remove(&mut self, path: &Path) {
        self.catalog.remove(path);
        self.patches.set(path, &[]);
        self.namespace_uses.set(path, NamespaceUse::default());
    }

    /// Records how a file names its namespaces. A missing namespace counts only in a tool's output: in a file that a person
    /// has written, such an object is meant to be in `default`.
    fn record_namespace_use(&mut self, path: &Path, bytes: &[u8], mut namespace_use: NamespaceUse) {
        let is_cluster_output = self.cluster_output.as_deref() == Some(path);
        if namespace_use.defaulted.is_some() && !is_cluster_output && !is_helm_output(bytes) {
            namespace_use.defaulted = None;
        }
        self.namespace_uses.set(path, namespace_use);
    }

    /// The warning for a file that may have been cut off. `None` unless the file has lost objects, and has a document
    /// that is not an object.
    ///
    /// That document may be the remains of a lost object, so the lost objects are still served. The diagnostic about
    /// the document itself is only a note, which is not logged, so the user needs this warning to find out.
    fn possibly_truncated(&self, path: &Path, contents: &Contents) -> Option<Diagnostic> {
        let position = contents.non_object.clone()?;
        let present: HashSet<_> = contents.definitions.iter().map(|definition| &definition.key).collect();
        let mut missing = self.catalog.keys(path).filter(|key| !present.contains(key));
        let first = missing.next()?;
        let more = missing.count();
        let objects = if more == 0 { first.to_string() } else { format!("{first} and {more} more") };
        let message =
            format!("this is not a Kubernetes object, and the file has lost {objects}: still served");
        Some(Diagnostic::new(&POSSIBLY_TRUNCATED, FieldPath::ROOT, message).at(position))
    }

    /// The changes that were not passed on to the store yet, each with its effect on authentication and other
    /// protections. Empty if there is no protection to lose, so that no change needs to wait.
    pub(crate) fn pending_changes(&self) -> Vec<PendingChange> {
        self.catalog.pending_changes()
    }

    /// The changes to endpoints, among the `waiting` changes, that are safe to pass on while the others still wait.
    pub(crate) fn unrelated_endpoints(&self, waiting: &[PendingChange]) -> HashSet<ObjectKey> {
        self.catalog.unrelated_endpoints(waiting)
    }

    /// The objects whose changes were not passed on yet.
    pub(crate) fn pending_keys(&self) -> impl Iterator<Item = &ObjectKey> {
        self.catalog.pending_keys()
    }

    /// The objects that no file defines any more, and whose removal was not passed on yet.
    pub(crate) fn pending_deletions(&self) -> impl Iterator<Item = &ObjectKey> {
        self.catalog.pending_deletions()
    }

    /// Passes on the changes since the last call. Changes to the `deferred` objects stay pending.
    pub(crate) fn take_changes(&mut self, deferred: &HashSet<ObjectKey>) -> Vec<Change> {
        self.catalog.take_changes(deferred)
    }

    /// All current diagnostics: those about paths first, then the rest by file and position.
    pub(crate) fn diagnostics(&self) -> Vec<Diagnostic> {
        let mut file_diagnostics = self.catalog.diagnostics();
        let objects = |path: &Path| self.catalog.keys(path).cloned().collect();
        self.patches.explain(&mut file_diagnostics, objects, |path| self.tree.display_path(path));

        let missing_namespaces = self.namespace_uses.diagnostics();
        if !missing_namespaces.is_empty() {
            file_diagnostics.extend(missing_namespaces);
            file_diagnostics.sort_by(|one, other| one.position.cmp(&other.position));
        }

        let mut diagnostics = self.tree.diagnostics();
        diagnostics.extend(cap_diagnostics(file_diagnostics));
        diagnostics
    }
}

/// A file's bytes, and its device and inode. If the file exceeds the size limit, only enough is read to show that.
pub(crate) fn read(path: &Path) -> io::Result<(Vec<u8>, Option<FileId>)> {
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    Ok((read_limited(file, metadata.len())?, Some((metadata.dev(), metadata.ino()))))
}

/// Reads to the end, or to one byte past the size limit. `expected_size` is the likely size, for the buffer.
fn read_limited(source: impl Read, expected_size: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(usize::try_from(expected_size.min(MAX_FILE_BYTES)).unwrap_or(0));
    source.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}
