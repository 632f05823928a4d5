//! Wasm modules.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{ModuleCode, Origin};

/// Runs a Proxy-Wasm module. Only Envoy has this filter.
///
/// Source: `EnvoyExtensionPolicy.spec.wasm`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct WasmModule {
    /// The policy that configures it. Modules of different policies share no VM.
    pub policy: Origin,
    /// Its name in logs.
    pub name: Arc<str>,
    /// The root context to use, or empty for the module's default.
    pub root_id: Arc<str>,
    /// The module.
    pub code: ModuleCode,
    /// The plugin configuration, as JSON. May be empty.
    pub config: Arc<str>,
    /// Whether requests bypass a module that has failed.
    pub fail_open: bool,
    /// The variables of Envoy's environment that the module can read.
    pub host_env_keys: Vec<Arc<str>>,
    /// Whether the module is kept from Envoy's clusters and from other modules, which may belong to other tenants.
    pub is_isolated: bool,
}
