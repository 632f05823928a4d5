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
    /// The policy that configures the module.
    pub policy: Origin,
    /// The module's name in logs.
    pub name: Arc<str>,
    /// The root context to use, or empty for the module's default.
    pub root_id: Arc<str>,
    /// The module. A placeholder if there is a `file`.
    pub code: ModuleCode,
    /// The module's absolute path in Envoy's file system, if it is not downloaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<Arc<str>>,
    /// Whether the module may share its Wasm VM. It then shares with each module that also allows sharing, has the same
    /// code and environment, and comes from a policy in the same namespace.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shares_vm: bool,
    /// The plugin configuration, as JSON. May be empty.
    pub config: Arc<str>,
    /// Whether requests bypass a module that has failed.
    pub fail_open: bool,
    /// The variables of Envoy's environment that the module can read.
    pub host_env_keys: Vec<Arc<str>>,
    /// Whether the module is prevented from calling Envoy's clusters and from reaching other modules. Both may belong to
    /// other tenants.
    pub is_isolated: bool,
}
