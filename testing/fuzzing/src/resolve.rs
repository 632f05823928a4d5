//! Resolution of arbitrary objects: nothing panics, whether admission accepts an object or only part of it, and an
//! incremental update equals a full resolution.
//!
//! The bytes are YAML; good seeds are the examples and the cases of the resolve crate.

use std::path::Path;

use portcullis_resolve::{Engine, Resolver, resolve};
use portcullis_store::Store;

pub(crate) fn run(bytes: &[u8]) {
    let mut loaded = portcullis_files::read(Path::new("fuzz.yaml"), bytes);
    let engine = Engine::native_from_files().assuming_bound();
    let half = loaded.objects.len() / 2;
    let mut store = Store::new();
    let mut objects = loaded.take_changes();
    store.apply(objects.by_ref().take(half));
    let mut resolver = Resolver::new(engine.clone(), &store);
    let changes = store.apply(objects);
    resolver.update(&store, &changes);
    let rebuilt = resolve(&store, &engine);
    let updated = resolver.resolved();
    assert_eq!(updated.model.ports, rebuilt.model.ports);
    assert_eq!(updated.model.clusters, rebuilt.model.clusters);
    assert_eq!(updated.model.endpoints, rebuilt.model.endpoints);
    assert_eq!(updated.statuses, rebuilt.statuses);
}
