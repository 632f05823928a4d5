//! Writing and resolving manifest files, and waiting for lines in logs.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use portcullis_api::Diagnostic;
use portcullis_model::Model;
use portcullis_resolve::{Engine, resolve};
use portcullis_store::{Change, Report, Store};
use portcullis_testkit::wait_for;

/// Replaces a file atomically by renaming a temporary file, as deployment tools do.
pub fn replace(path: &Path, text: &str) {
    let temporary = path.with_extension("new");
    fs::write(&temporary, text).unwrap();
    fs::rename(&temporary, path).unwrap();
}

/// Resolves these manifests to a model, with loopback as the default address.
///
/// # Panics
/// If an API server would reject one of them.
#[must_use]
pub fn model(resources: &str) -> Arc<Model> {
    let loaded = portcullis_files::read(Path::new("all.yaml"), resources.as_bytes());
    assert!(!loaded.diagnostics.iter().any(Diagnostic::is_error), "{:?}", loaded.diagnostics);
    let mut store = Store::new();
    let addresses = Report::DefaultAddresses([Ipv4Addr::LOCALHOST.into()].into());
    store.apply(loaded.objects.into_iter().map(Change::Put).chain([Change::Report(addresses)]));
    resolve(&store, &Engine::native_from_files()).model
}

/// Waits until a log has a line that contains all these parts.
#[track_caller]
pub fn wait_for_line(log: &Path, parts: &[&str]) {
    wait_for(&format!("a log line with {parts:?}"), || {
        let text = String::from_utf8_lossy(&fs::read(log).unwrap_or_default()).into_owned();
        let is_logged = text.lines().any(|line| parts.iter().all(|part| line.contains(part)));
        is_logged.then_some(()).ok_or(text)
    });
}
