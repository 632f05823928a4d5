//! Translates manifests into the configuration that an engine (the native proxy or Envoy) would receive, so that a user
//! can read it without running one. The result is JSON, with private keys and credentials redacted.
//!
//! Each `to_` function also returns the resolved manifests (`Offline`), whose diagnostics name the objects that were
//! rejected. A rejected object is not an error here: the function only fails if the result cannot be built or serialized.

mod stream;

use std::path::PathBuf;
use std::sync::Arc;

use portcullis_ads::{JsonError, ResourceType, Snapshot};
use portcullis_api::Diagnostic;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_controller_core::{FatalError, bootstrap, metric_sinks};
use portcullis_files::{LoadResult, load};
use portcullis_fleet::bootstrap::MetricSink;
use portcullis_resolve::{Engine, process_metric_collectors, process_settings};
use portcullis_xds::{Settings, Translator};
use serde_json::{Map, Value, json};

pub use self::stream::{Syntax, write_xds};
use crate::{Offline, ServingOptions, credentials, render};

/// The engine-neutral model.
pub fn to_model(paths: &[PathBuf], options: ServingOptions) -> Result<(Value, Offline), FatalError> {
    loaded_to_model(load(paths), options)
}

/// Like [`to_model`], for manifests that have already been loaded.
#[doc(hidden)]
pub fn loaded_to_model(loaded: LoadResult, options: ServingOptions) -> Result<(Value, Offline), FatalError> {
    let offline = Offline::for_engine(Engine::native_from_files(), loaded, options);
    let json = serde_json::to_value(&*offline.resolver.resolved().model);
    Ok((redacted(json)?, offline))
}

/// Envoy's xDS resources, with `port_offset` added to every listener port.
pub fn to_xds(
    paths: &[PathBuf],
    port_offset: u16,
    options: ServingOptions,
) -> Result<(Value, Offline), FatalError> {
    let offline = Offline::for_engine(bootstrap::engine(), load(paths), options);
    let mut translator = Translator::new(Settings { port_offset, ..Settings::default() });
    let json = snapshot_to_json(translator.update(&offline.resolver.resolved().model));
    Ok((redacted(json)?, offline))
}

fn redacted(json: Result<Value, impl ToString>) -> Result<Value, FatalError> {
    let mut json = json.map_err(|error| FatalError::new(error.to_string()))?;
    credentials::redact(&mut json);
    Ok(json)
}

/// The resources of [`to_xds`], still encoded, as a snapshot for [`write_xds`]. Writing them that way needs a fraction
/// of the memory that one JSON value would take. Also returns the diagnostics of parsing and admission.
pub fn xds_snapshot(
    paths: &[PathBuf],
    port_offset: u16,
    options: ServingOptions,
) -> (Snapshot, Vec<Diagnostic>) {
    loaded_to_xds_snapshot(load(paths), port_offset, options)
}

/// Like [`xds_snapshot`], for manifests that have already been loaded.
#[doc(hidden)]
pub fn loaded_to_xds_snapshot(
    loaded: LoadResult,
    port_offset: u16,
    options: ServingOptions,
) -> (Snapshot, Vec<Diagnostic>) {
    // The objects and the resolver are dropped first, so that the translation reuses their memory.
    let (model, admission) = {
        let offline = Offline::for_engine(bootstrap::engine(), loaded, options);
        (Arc::clone(&offline.resolver.resolved().model), offline.admission)
    };
    let mut translator = Translator::new(Settings { port_offset, ..Settings::default() });
    (translator.update(&model).clone(), admission)
}

/// Envoy's bootstrap, wrapped in an EnvoyProxy.
pub fn to_bootstrap(paths: &[PathBuf]) -> Result<(Value, Offline), FatalError> {
    loaded_to_bootstrap(load(paths))
}

/// Like [`to_bootstrap`], for manifests that have already been loaded.
#[doc(hidden)]
pub fn loaded_to_bootstrap(loaded: LoadResult) -> Result<(Value, Offline), FatalError> {
    let for_envoy = true;
    let offline = Offline::new(loaded, for_envoy, ServingOptions::default());
    let engine = bootstrap::engine();
    let sinks = metric_sinks::of(&process_metric_collectors(&offline.store, &engine), &Settings::default());
    Ok((bootstrap_manifest(process_settings(&offline.store, &engine).as_deref(), sinks)?, offline))
}

/// Wraps the bootstrap in an EnvoyProxy. Its socket paths are placeholders.
fn bootstrap_manifest(
    settings: Option<&EnvoyProxySpec>,
    sinks: Vec<MetricSink>,
) -> Result<Value, FatalError> {
    let bootstrap = bootstrap::started_with(settings, sinks).map_err(FatalError::new)?;
    let bootstrap_yaml = render::yaml(&bootstrap)?;
    Ok(json!({
        "apiVersion": "gateway.envoyproxy.io/v1alpha1",
        "kind": "EnvoyProxy",
        "metadata": { "name": "bootstrap" },
        "spec": { "bootstrap": { "type": "Replace", "value": bootstrap_yaml } },
    }))
}

/// The output keys of Envoy's resource types, in the order of `ResourceType::ENVOY`.
const TYPE_KEYS: [&str; 5] = ["secrets", "clusters", "endpoints", "listeners", "routes"];

/// Envoy's resources by type, each type sorted by name.
fn snapshot_to_json(snapshot: &Snapshot) -> Result<Value, JsonError> {
    let mut types = Map::new();
    for (kind, key) in ResourceType::ENVOY.into_iter().zip(TYPE_KEYS) {
        let resources = snapshot.of(kind).map(|resource| resource.json());
        types.insert(key.to_owned(), Value::Array(resources.collect::<Result<_, _>>()?));
    }
    Ok(Value::Object(types))
}

#[cfg(test)]
mod tests;
