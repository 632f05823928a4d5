//! Files as others change them.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use portcullis_api::Diagnostic;
use portcullis_model::Model;
use portcullis_resolve::{Engine, resolve};
use portcullis_store::{Change, Report, Store};

/// Writes beside the file and renames, as deployment tools do.
pub fn replace(path: &Path, text: &str) {
    let beside = path.with_extension("new");
    fs::write(&beside, text).unwrap();
    fs::rename(&beside, path).unwrap();
}

/// What a file with these resources means, on loopback.
///
/// # Panics
/// When an API server would refuse one of them.
#[must_use]
pub fn model(resources: &str) -> Arc<Model> {
    let loaded = portcullis_files::read(Path::new("all.yaml"), resources.as_bytes());
    assert!(!loaded.diagnostics.iter().any(Diagnostic::is_error), "{:?}", loaded.diagnostics);
    let mut store = Store::new();
    let addresses = Report::DefaultAddresses([Ipv4Addr::LOCALHOST.into()].into());
    store.apply(loaded.objects.into_iter().map(Change::Put).chain([Change::Report(addresses)]));
    resolve(&store, &Engine::native_from_files()).model
}
