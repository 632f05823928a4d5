//! The spec of Envoy Gateway's EnvoyExtensionPolicy, which runs custom code on requests. Each kind of extension has its
//! own submodule.

pub mod backend;
pub mod dynamic_module;
pub mod ext_proc;
pub mod lua;
pub mod wasm;

use crate::{
    backend_traffic_policy::PolicyMergeType,
    cel::{backend_traffic::NOT_REPLACE, extensions as rules},
    policy::{PolicySpec, merge_specs},
    schema::ReadError,
    schema::object,
};

object! {
    /// The spec of an EnvoyExtensionPolicy. The entries of each list run in order.
    pub struct EnvoyExtensionPolicySpec {
        /// How a route's policy is merged over its parent's. If absent, it replaces the parent's.
        pub merge_type as "mergeType": Option<PolicyMergeType> [.rules(&[&NOT_REPLACE])],
        /// The backends that extensions may call.
        pub backends: Vec<backend::ExtensionBackend> [.max_items(16).unique_by(&["name"])] => unindexed,
        /// Filters in shared libraries.
        pub dynamic_module as "dynamicModule": Vec<dynamic_module::DynamicModule> [.security_setting().max_items(16)],
        /// External processors.
        pub ext_proc as "extProc": Vec<ext_proc::ExtProc> [.security_setting().max_items(16)],
        /// Lua scripts.
        pub lua: Vec<lua::Lua> [.security_setting().max_items(16)],
        /// WebAssembly modules.
        pub wasm: Vec<wasm::Wasm> [.security_setting().max_items(16)],
    }
    inline {
        /// What the policy applies to.
        pub targets: PolicySpec,
    }
    rules rules::EXTENSION_POLICY
}

impl EnvoyExtensionPolicySpec {
    /// This spec merged over its parent's. With either `mergeType`, each list that this spec sets replaces the parent's
    /// list, and the other lists are inherited.
    ///
    /// # Errors
    /// If `mergeType` has an unknown value.
    pub fn merged_over(&self, parent: &Self) -> Result<Self, ReadError> {
        merge_specs(self, parent, self.merge_type.as_ref(), &[])
    }

    /// The spec as a JSON object, without its targets and `mergeType`.
    pub fn settings(&self) -> serde_json::Value {
        PolicySpec::settings_of(self)
    }
}
