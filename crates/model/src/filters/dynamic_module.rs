//! Dynamic modules.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::ModuleCode;

/// Runs an HTTP filter from a shared library. Only Envoy has this filter.
///
/// Source: `EnvoyExtensionPolicy.spec.dynamicModule` and `EnvoyProxy.spec.dynamicModules`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DynamicModuleFilter {
    /// The name under which the EnvoyProxy registers the module.
    pub name: Arc<str>,
    /// The module.
    pub library: SharedLibrary,
    /// Whether the library stays loaded after its last use.
    pub do_not_close: bool,
    /// Whether the library's symbols are visible to other libraries (`RTLD_GLOBAL`).
    pub load_globally: bool,
    /// Which of the module's filters to run. May be empty.
    pub filter_name: Arc<str>,
    /// The filter's configuration, as JSON.
    pub config: Option<Arc<str>>,
    /// Whether the filter responds itself, without a backend.
    pub is_terminal: bool,
}

/// Where Envoy gets a dynamic module.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum SharedLibrary {
    /// From this absolute path in Envoy's own file system.
    File(Arc<str>),
    /// From the controller, which has downloaded it.
    Downloaded(ModuleCode),
}
