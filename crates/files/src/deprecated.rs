//! Earlier names of public items.

use std::path::PathBuf;

use portcullis_api::Diagnostic;

use crate::{LoadResult, Loader, SourceMap, UnknownFields};

#[doc(hidden)]
#[deprecated(note = "renamed to `LoadResult`")]
pub type Loaded = LoadResult;

#[doc(hidden)]
#[deprecated(note = "renamed to `SourceMap`")]
pub type Sources = SourceMap;

#[doc(hidden)]
#[deprecated(note = "renamed to `cap_diagnostics`")]
pub use crate::cap_diagnostics as capped;

#[doc(hidden)]
#[deprecated(note = "renamed to `describe_io_error`")]
pub use crate::describe_io_error as io_words;

impl SourceMap {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `with_position`")]
    #[must_use]
    pub fn place(&self, diagnostic: Diagnostic) -> Diagnostic {
        self.with_position(diagnostic)
    }
}

#[doc(hidden)]
#[deprecated(note = "use `Loader::with_kustomize_namespaces`")]
pub fn load_with_kustomize_namespaces(paths: &[PathBuf]) -> LoadResult {
    Loader::default().with_kustomize_namespaces().load(paths)
}

#[doc(hidden)]
#[deprecated(note = "use `Loader::load_checkout`")]
pub fn load_checkout(paths: &[PathBuf]) -> (LoadResult, UnknownFields) {
    Loader::default().load_checkout(paths)
}
