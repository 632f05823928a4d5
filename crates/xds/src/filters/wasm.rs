//! Wasm modules, as Envoy's `wasm` filter.
//!
//! A module that fails to load shows in two stages. When a route table first uses the module, Envoy acknowledges the
//! table at once, and keeps serving the previous table until it has fetched the module. So a failure to load causes no
//! NACK: the module's routes respond 503, unless the module fails open. From then on the module is in Envoy's cache, so
//! Envoy loads it before acknowledging, and rejects every later table that uses it ([`is_rejected`]).

mod capabilities;
mod proto;

use envoy_types::pb::envoy::extensions::wasm::v3::{EnvironmentVariables, FailurePolicy};
use envoy_types::pb::google::protobuf::StringValue;
use portcullis_model::{Rule, WasmModule};

use super::chain::EnvoyFilter;
use super::{Translate, module_source, route_guard};
use crate::names;
use crate::routes::RuleContext;
use crate::values::any;
use proto::{PluginConfig, VmConfig, Wasm};

/// What precedes the plugin's name in Envoy's NACK.
const LOAD_ERROR_PREFIX: &str = "Unable to create Wasm plugin ";
/// What precedes the path of a file that Envoy cannot read.
const FILE_ERROR_PREFIXES: [&str; 2] = ["Invalid path: ", "unable to read file: "];

impl Translate for &WasmModule {
    fn http_filters(&self, index: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let id = names::digest(self);
        let host_env_keys: Vec<String> = self.host_env_keys.iter().map(ToString::to_string).collect();
        let vm_config = VmConfig {
            vm_id: vm_id(self),
            runtime: "envoy.wasm.runtime.v8".to_owned(),
            code: Some(match &self.file {
                Some(path) => module_source::from_file(path),
                None => module_source::from_controller(&self.code, context),
            }),
            environment_variables: (!host_env_keys.is_empty())
                .then(|| EnvironmentVariables { host_env_keys, ..EnvironmentVariables::default() }),
            capability_restriction_config: self.is_isolated.then(capabilities::isolated),
        };

        // `FailReload` fails closed, and also replaces a VM that has crashed, so that one request cannot disable the module
        // for good. Failing open is set by `fail_open` below instead.
        let failure_policy =
            if self.fail_open { FailurePolicy::Unspecified } else { FailurePolicy::FailReload };
        let plugin = PluginConfig {
            name: format!("{id}/{}", self.name),
            root_id: self.root_id.to_string(),
            vm_config: Some(vm_config),
            configuration: Some(any(&StringValue { value: self.config.to_string() })),
            fail_open: self.fail_open,
            failure_policy: failure_policy.into(),
        };

        let config = any(&Wasm { config: Some(plugin) });
        route_guard::guarded(&format!("wasm/{index:02}/{id}"), config, rule, context)
    }
}

/// The ID of a module's VM. Routes with the same ID share a VM on each worker, with its memory and its shared data.
///
/// The ID includes the code's digest. Envoy looks for an existing VM before it has fetched the code, so it could not
/// otherwise tell that the code has changed.
fn vm_id(module: &WasmModule) -> String {
    if !module.shares_vm {
        return names::digest(module);
    }

    let WasmModule { policy, code, file, host_env_keys, is_isolated, .. } = module;
    names::digest(&(&policy.namespace, code, file, host_env_keys, is_isolated))
}

/// Whether a NACK says that Envoy cannot load this module.
///
/// The message names the module's file or its plugin. A plugin's name is the module's digest, followed by a name that a
/// policy chooses. The digest comes first so that a policy can neither imitate another module's name, nor push the digest
/// out of a message that Envoy truncates.
pub(crate) fn is_rejected(module: &WasmModule, nack_message: &str) -> bool {
    if let Some(path) = FILE_ERROR_PREFIXES.iter().find_map(|prefix| nack_message.strip_prefix(prefix)) {
        return module.file.as_deref() == Some(path);
    }
    let Some((_, plugin_name)) = nack_message.split_once(LOAD_ERROR_PREFIX) else { return false };
    plugin_name.starts_with(&names::digest(module))
}
