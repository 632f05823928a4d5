//! Reads what has changed in the tree into the corpus.

use crate::cap::capped;
use crate::contents::{self, Contents};
use crate::corpus::{Corpus, Identity};
use crate::io_words::io_words;
use crate::kustomize::{FolderNamespaces, Patches};
use crate::limits::MAX_FILE_BYTES;
use crate::rules::{POSSIBLY_TRUNCATED, UNREADABLE};
use crate::sources::Sources;
use crate::tree::{Cause, Seen, Tree, Watch};
use portcullis_api::{Diagnostic, FieldPath, Position};
use portcullis_store::Change;
use std::collections::HashSet;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The path that means the standard input.
pub(crate) const STDIN: &str = "-";

pub(crate) struct Reader {
    pub(crate) tree: Tree,
    corpus: Corpus,
    patches: Patches,
    /// Set where objects get the namespace of their kustomization.
    namespaces: Option<FolderNamespaces>,
}

/// What looking at a path again came to, apart from what was read.
pub(crate) struct Looked {
    /// Files that seem to be still being written.
    pub(crate) fresh: Vec<PathBuf>,
    /// Whether folders or links were found or lost.
    pub(crate) structure: bool,
}

impl Reader {
    pub(crate) fn empty() -> Self {
        Self {
            tree: Tree::default(),
            corpus: Corpus::default(),
            patches: Patches::default(),
            namespaces: None,
        }
    }

    /// Reads everything for the first time, the standard input last.
    pub(crate) fn start(paths: &[PathBuf], watch: Watch<'_>) -> Self {
        Self::start_with(paths, watch, None)
    }

    /// The same, with the namespaces of kustomizations if they are given.
    pub(crate) fn start_with(
        paths: &[PathBuf],
        watch: Watch<'_>,
        namespaces: Option<FolderNamespaces>,
    ) -> Self {
        let (standard_input, paths): (Vec<PathBuf>, Vec<PathBuf>) =
            paths.iter().cloned().partition(|path| path.as_os_str() == STDIN);
        let mut reader = Self { tree: Tree::new(&paths), namespaces, ..Self::empty() };
        let seen = reader.tree.look_at_roots(Cause::Changed, &|_| false, watch);
        reader.follow(seen);
        if let Some(path) = standard_input.first() {
            reader.take(path, bounded(io::stdin().lock(), 0).map(|bytes| (bytes, None)));
        }
        reader
    }

    pub(crate) fn roots(&self) -> Vec<PathBuf> {
        self.tree.roots().iter().map(|root| root.path.clone()).collect()
    }

    pub(crate) fn sources(&self) -> Sources {
        self.corpus.sources()
    }

    /// Looks at a path and all below it again and reads what has changed, except `busy` files.
    pub(crate) fn look(
        &mut self,
        path: &Path,
        cause: Cause,
        busy: &dyn Fn(&Path) -> bool,
        watch: Watch<'_>,
    ) -> Looked {
        let seen = self.tree.look(path, cause, busy, watch);
        self.follow(seen)
    }

    fn follow(&mut self, seen: Seen) -> Looked {
        for path in &seen.gone {
            self.remove(path);
        }
        for path in &seen.changed {
            self.take(path, read(path));
        }
        Looked { fresh: seen.fresh, structure: seen.structure }
    }

    /// Takes what a file holds, or why that cannot be told.
    pub(crate) fn take(&mut self, path: &Path, bytes: io::Result<(Vec<u8>, Option<Identity>)>) {
        let file = Arc::new(self.tree.shown(path));
        match bytes {
            Ok((bytes, identity)) => {
                let namespace = self.namespaces.as_mut().and_then(|namespaces| namespaces.of(&file));
                let mut contents = contents::read(&file, &bytes, namespace.as_deref());
                if let Ok(contents) = &mut contents {
                    self.patches.set(path, &contents.patches);
                    contents.diagnostics.extend(self.possibly_truncated(path, contents));
                }
                self.corpus.put(path, identity, contents);
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                self.tree.vanished(path);
                self.remove(path);
            }
            Err(error) => {
                let position = Position { file, line: 1, column: 1 };
                let diagnostic = Diagnostic::new(&UNREADABLE, FieldPath::ROOT, io_words(&error)).at(position);
                self.corpus.put(path, None, Err(diagnostic.into()));
            }
        }
    }

    fn remove(&mut self, path: &Path) {
        self.corpus.remove(path);
        self.patches.set(path, &[]);
    }

    /// The warning that objects stay although their file no longer has them: the note about the document that may be
    /// what is left of them is not logged.
    fn possibly_truncated(&self, path: &Path, contents: &Contents) -> Option<Diagnostic> {
        let position = contents.non_object.clone()?;
        let present: HashSet<_> = contents.mentions.iter().map(|mention| &mention.key).collect();
        let mut missing = self.corpus.keys(path).filter(|key| !present.contains(key));
        let (first, more) = (missing.next()?, missing.count());
        let objects = if more == 0 { first.to_string() } else { format!("{first} and {more} more") };
        let message =
            format!("this is not a Kubernetes object, and the file has lost {objects}: still served");
        Some(Diagnostic::new(&POSSIBLY_TRUNCATED, FieldPath::ROOT, message).at(position))
    }

    /// What has changed since the last call.
    pub(crate) fn settle(&mut self) -> Vec<Change> {
        self.corpus.settle()
    }

    /// All that is wrong now: first with paths, then by file and place.
    pub(crate) fn diagnostics(&self) -> Vec<Diagnostic> {
        let mut of_files = self.corpus.diagnostics();
        let objects = |path: &Path| self.corpus.keys(path).cloned().collect();
        self.patches.explain(&mut of_files, objects, |path| self.tree.shown(path));
        let mut diagnostics = self.tree.troubles();
        diagnostics.extend(capped(of_files));
        diagnostics
    }
}

fn read(path: &Path) -> io::Result<(Vec<u8>, Option<Identity>)> {
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    Ok((bounded(file, metadata.len())?, Some((metadata.dev(), metadata.ino()))))
}

/// All bytes, or one more than there may be.
fn bounded(source: impl Read, expected: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(usize::try_from(expected.min(MAX_FILE_BYTES)).unwrap_or(0));
    source.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}
