//! Reading once.

use crate::kustomize::FolderNamespaces;
use crate::reader::Reader;
use crate::sources::Sources;
use portcullis_api::{Diagnostic, Object};
use portcullis_store::{Change, Report};
use std::path::{Path, PathBuf};

/// What files say at one time.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// Every object that admission lets pass, each once, and the Namespaces that they need.
    pub objects: Vec<Object>,
    /// The routes, ListenerSets and policies that admission rejects: the traffic that they cover is to be refused.
    pub rejected: Vec<Report>,
    /// All that is wrong, by file and place.
    pub diagnostics: Vec<Diagnostic>,
    /// Where the objects were written.
    pub sources: Sources,
}

/// Reads files, folders with everything below them, and the standard input, which is `-`.
///
/// Nothing makes it fail: what cannot be read is among the diagnostics.
pub fn load(paths: &[PathBuf]) -> Loaded {
    Loaded::of(&mut Reader::start(paths, &mut |_| {}))
}

/// Reads as [`load`] does, but an object without a namespace gets that of the nearest kustomization beside or above its
/// file, within `paths`. Nothing else of kustomizations is applied.
pub fn load_with_kustomize_namespaces(paths: &[PathBuf]) -> Loaded {
    Loaded::of(&mut Reader::start_with(paths, &mut |_| {}, Some(FolderNamespaces::below(paths))))
}

/// Reads bytes as the only file, named `name`.
pub fn read(name: &Path, bytes: &[u8]) -> Loaded {
    let mut reader = Reader::empty();
    reader.take(name, Ok((bytes.to_vec(), None)));
    Loaded::of(&mut reader)
}

impl Loaded {
    /// What a reader has read at its start.
    pub(crate) fn of(reader: &mut Reader) -> Self {
        let (mut objects, mut rejected) = (Vec::new(), Vec::new());
        for change in reader.settle() {
            match change {
                Change::Put(object) => objects.push(object),
                Change::Report(report) => rejected.push(report),
                Change::Remove(_) | Change::Retract(_) => {}
            }
        }
        Self { objects, rejected, diagnostics: reader.diagnostics(), sources: reader.sources() }
    }

    /// Takes the objects and rejections out, as the changes that put them into an empty store.
    pub fn take_changes(&mut self) -> impl Iterator<Item = Change> + use<> {
        let objects = std::mem::take(&mut self.objects).into_iter().map(Change::Put);
        objects.chain(std::mem::take(&mut self.rejected).into_iter().map(Change::Report))
    }
}
