//! Wasm modules that policies may name.

use serde_json::json;

use super::dynamic_modules::ModuleSourceType;
use crate::{
    cel::envoy_proxies as rules, cluster_settings::load_balancer::ModuleName, patterns::ABSOLUTE_PATH,
    schema::object, text::text,
};

object! {
    /// A Wasm module that Envoy loads when a policy names it.
    #[derive(Eq)]
    pub struct WasmModule {
        /// The name by which policies refer to the module.
        pub name: ModuleName,
        /// Where the module comes from.
        pub source: WasmModuleSource,
    }
}

object! {
    /// Where a Wasm module comes from.
    #[derive(Eq)]
    pub struct WasmModuleSource {
        /// Always `Local`.
        pub source_type as "type": Option<ModuleSourceType> [.one_of(&["Local"])] = json!("Local"),
        /// A file on the proxy's file system.
        pub local: Option<LocalWasmModule>,
    }
    rules &[&rules::LOCAL_MODULE]
}

object! {
    /// A file on the proxy's file system.
    #[derive(Eq)]
    pub struct LocalWasmModule {
        /// The path of the file.
        pub path: WasmModulePath,
    }
}

text! {
    /// The absolute path of a Wasm module.
    pub struct WasmModulePath { min_length: 1, max_length: 4096, pattern: &ABSOLUTE_PATH }
}
