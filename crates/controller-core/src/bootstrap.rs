//! Builds Envoy's bootstrap configuration, and applies the changes that an EnvoyProxy asks for in `spec.bootstrap`.
//!
//! The same code validates `spec.bootstrap` during resolution, so that a mistake is reported before Envoy is started.

use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::bootstrap::{Bootstrap, BootstrapType, JsonPatch};
use portcullis_fleet::bootstrap::{MetricSink, Metrics};
use portcullis_fleet::host::Options;
use portcullis_resolve::{BootstrapValidator, Engine};
use portcullis_xds::{BootstrapChange, PatchOperation, changed_bootstrap};
use serde_json::Value;

/// The `Engine` that tells the resolver that Envoy is the data plane and that the manifests come from files. It validates
/// custom bootstraps.
pub fn engine() -> Engine {
    with_validation(Engine::envoy_from_files())
}

/// Makes `engine` reject an EnvoyProxy whose bootstrap is invalid.
pub fn with_validation(engine: Engine) -> Engine {
    engine.with_bootstrap_validator(BootstrapValidator(|custom| {
        changed(&default_bootstrap(), custom).map(drop)
    }))
}

/// The bootstrap without any EnvoyProxy, against which a custom bootstrap is validated.
fn default_bootstrap() -> Value {
    let (node, cluster, discovery_path) = ("local", "local", "");
    Options::new(node, cluster, discovery_path).canonical_bootstrap()
}

/// The bootstrap that Envoy would be started with, given an EnvoyProxy's settings and the metric sinks. Fields have
/// Envoy's own names. The error says why `spec.bootstrap` is invalid.
pub fn started_with(settings: Option<&EnvoyProxySpec>, sinks: Vec<MetricSink>) -> Result<Value, String> {
    let (node, cluster, discovery_path) = ("local", "local", "");
    let mut options = Options::new(node, cluster, discovery_path);
    options.metrics = Metrics { sinks, ..Metrics::of(settings) };
    let default_bootstrap = options.canonical_bootstrap();

    match settings.and_then(|settings| settings.bootstrap.as_ref()) {
        Some(custom) => changed(&default_bootstrap, custom),
        None => {
            // An empty patch, so that the default passes through the same conversion as a custom bootstrap.
            let no_change = BootstrapChange::Patch(Vec::new());
            changed_bootstrap(&default_bootstrap, &no_change).map_err(|error| error.to_string())
        }
    }
}

/// Applies an EnvoyProxy's `spec.bootstrap` to a bootstrap. The error says why `custom` is invalid.
pub fn changed(default: &Value, custom: &Bootstrap) -> Result<Value, String> {
    let change = parse_change(custom)?;
    changed_bootstrap(default, &change).map_err(|error| error.to_string())
}

/// The change that an EnvoyProxy's `spec.bootstrap` asks for. Without a type, it replaces the bootstrap.
fn parse_change(custom: &Bootstrap) -> Result<BootstrapChange, String> {
    match &custom.bootstrap_type {
        None | Some(BootstrapType::Replace) => parse_value(custom).map(BootstrapChange::Replace),
        Some(BootstrapType::Merge) => parse_value(custom).map(BootstrapChange::Merge),
        Some(BootstrapType::JsonPatch) => {
            Ok(BootstrapChange::Patch(custom.json_patches.iter().map(patch_operation).collect()))
        }
        Some(BootstrapType::Other(other)) => Err(format!("unknown type {other:?}")),
    }
}

/// Parses the YAML in `spec.bootstrap.value`.
fn parse_value(custom: &Bootstrap) -> Result<Value, String> {
    let text = custom.value.as_deref().ok_or("value is missing")?;
    serde_saphyr::from_str(text).map_err(|error| format!("value is not valid YAML: {error}"))
}

fn patch_operation(patch: &JsonPatch) -> PatchOperation {
    let text = |field: &Option<std::sync::Arc<str>>| field.as_deref().map(str::to_owned);
    PatchOperation {
        op: patch.op.as_str().to_owned(),
        path: text(&patch.path),
        json_path: text(&patch.json_path),
        from: text(&patch.from),
        value: patch.value.clone(),
    }
}
