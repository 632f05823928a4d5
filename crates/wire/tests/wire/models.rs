//! The models of the examples, and their encoded resources.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use portcullis_ads::{ReceivedResource, ResourceType, Snapshot};
use portcullis_model::{ClusterKey, Model};
use portcullis_resolve::{Engine, resolve};
use portcullis_store::{Change, Store};
use portcullis_wire::{ModelAssembler, NativeTranslator};

/// A resource with its type.
pub(crate) type TypedResource = (ResourceType, ReceivedResource);

/// The model of every example, by name.
pub(crate) fn examples() -> Vec<(String, Arc<Model>)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples");
    let mut paths: Vec<PathBuf> =
        std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.is_dir() || path.extension().is_some_and(|extension| extension == "yaml"));
    paths.sort();
    let name = |path: &PathBuf| path.file_stem().unwrap().to_string_lossy().into_owned();
    paths.into_iter().map(|path| (name(&path), load_model(path))).collect()
}

/// The model of one example.
pub(crate) fn example(name: &str) -> Arc<Model> {
    load_model(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples").join(name))
}

fn load_model(path: PathBuf) -> Arc<Model> {
    let mut store = Store::new();
    store.apply(portcullis_files::load(&[path]).objects.into_iter().map(Change::Put));
    resolve(&store, &Engine::native_from_files().assuming_bound()).model
}

/// A model's encoded resources, ordered by type.
pub(crate) fn encoded(model: &Arc<Model>) -> Vec<TypedResource> {
    all_resources(NativeTranslator::new().update(model))
}

pub(crate) fn all_resources(snapshot: &Snapshot) -> Vec<TypedResource> {
    let typed = |kind| snapshot.of(kind).map(move |resource| (kind, ReceivedResource::from(&**resource)));
    ResourceType::NATIVE.into_iter().flat_map(typed).collect()
}

/// An assembler that has received these resources, in one response per type.
pub(crate) fn assembler_with(resources: &[TypedResource]) -> ModelAssembler {
    let mut assembler = ModelAssembler::new();
    for kind in ResourceType::NATIVE {
        let of_kind = resources
            .iter()
            .filter(|(other_kind, _)| *other_kind == kind)
            .map(|(_, resource)| resource.clone());
        assert_eq!(assembler.apply(kind, of_kind.collect(), &[]), []);
    }
    assembler
}

/// The clusters that a model uses.
pub(crate) fn used_clusters(model: &Model) -> Vec<&ClusterKey> {
    let listeners = || model.ports.values().flat_map(|port| &port.listeners);
    let routes = listeners().flat_map(|listener| listener.routes.iter().chain(&listener.grpc_routes));
    let rules = routes.flat_map(|route| &route.rules).flat_map(|rule| rule.clusters());
    let l4_clusters =
        listeners().flat_map(|listener| listener.protocol.l4_routes()).flat_map(|route| route.clusters());
    rules.chain(l4_clusters).chain(listeners().flat_map(|listener| listener.filters.clusters())).collect()
}

/// Whether a model has every cluster that it uses, with endpoints.
pub(crate) fn is_complete(model: &Model) -> bool {
    used_clusters(model)
        .into_iter()
        .all(|key| model.clusters.contains_key(key) && model.endpoints.contains_key(&key.endpoints))
}
