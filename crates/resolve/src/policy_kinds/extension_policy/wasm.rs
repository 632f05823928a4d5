//! `spec.wasm` of an EnvoyExtensionPolicy.

mod image;
mod pull_secret;
mod source;

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::extension_policy::wasm as api;
use portcullis_model::{Filter, FilterKind, ModuleCode, WasmModule};

use crate::base::engine::Source;
use crate::base::origin::origin;
use crate::policy_kinds::conversion::PolicyContext;
use crate::references::downloads::module_code;

/// Converts one entry of `wasm`. `None` after an error, if the module is skipped, or if no Gateway serves the policy.
pub(super) fn filter(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::Wasm) -> Option<Filter> {
    let fail_open = source.fail_open.unwrap_or_default();
    if !cx.view.engine().capabilities.filters.contains(FilterKind::Wasm) {
        const REASON: &str = "only the Envoy engine runs Wasm modules";
        if fail_open {
            cx.ignored(path, format_args!("{REASON}, and this one has failOpen"));
            return None;
        }
        return cx.invalid(path, REASON);
    }

    let module = cx.fail_open(fail_open, |cx| module(cx, path, source))?;
    Some(Filter::Wasm(Arc::new(module)))
}

fn module(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::Wasm) -> Option<WasmModule> {
    let api::Wasm { name, vm_sharing_scope, root_id, code, config, fail_open, env } = source;
    super::check_code_is_allowed(cx, path)?;

    // In a cluster, a module may come from any tenant, and is kept away from the others. With files, there are no tenants.
    let is_isolated = cx.view.engine().source != Source::Files;
    let mut host_env_keys = env.as_ref().map_or_default(|api::WasmEnv { host_keys }| host_keys.clone());
    if is_isolated && !host_env_keys.is_empty() {
        check_environment_access(cx, &path.fields("env.hostKeys"))?;
    }

    let shares_vm = match vm_sharing_scope {
        None | Some(api::VmSharingScope::Policy) => false,
        Some(api::VmSharingScope::Namespace) => true,
        Some(api::VmSharingScope::Other(other)) => return cx.unknown(&path.field("vmSharingScope"), other),
    };
    if shares_vm {
        // Modules share a VM only if their lists of variables are equal. Sorting keeps the order from mattering.
        host_env_keys.sort();
        host_env_keys.dedup();
    }

    // A module without `code` is a file that the EnvoyProxy registers under the module's name.
    let (code, file) = if let Some(code) = code {
        (download(cx, &path.field("code"), source, code)?, None)
    } else {
        let file = registered_file(cx, &path.field("name"), name.as_deref())?;
        (ModuleCode::not_downloaded(), Some(file))
    };

    let policy = origin(&cx.author(path));
    Some(WasmModule {
        name: name.clone().unwrap_or_else(|| format!("{}/{}/{path}", policy.namespace, policy.name).into()),
        policy,
        root_id: root_id.clone().unwrap_or_default(),
        code,
        file,
        shares_vm,
        config: config.as_ref().map_or_default(|json| json.to_string().into()),
        fail_open: fail_open.unwrap_or_default(),
        host_env_keys,
        is_isolated,
    })
}

/// The code of a module that is downloaded from a URL or a registry.
fn download(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    wasm: &api::Wasm,
    code: &api::WasmCodeSource,
) -> Option<ModuleCode> {
    let request = source::request(cx, path, wasm, code)?;
    // A policy that no Gateway serves is checked, but downloads nothing. So stop here, without an error.
    cx.gateway()?;
    module_code(cx, path, request)
}

/// The path of a module that the Gateway's EnvoyProxy registers. A policy cannot name a file itself.
fn registered_file(cx: &mut PolicyContext<'_>, path: &FieldPath, name: Option<&str>) -> Option<Arc<str>> {
    let name = cx.required(path, name)?;
    // Without a Gateway there is nothing to check, and no rule that would get the filter.
    cx.gateway()?;

    let modules = cx.envoy_proxy().map_or_default(|proxy| proxy.wasm_modules);
    let registered = modules.iter().find(|module| module.name.as_str() == name);
    match registered.and_then(|module| module.source.local.as_ref()) {
        Some(local) => Some(local.path.as_str().into()),
        None => {
            cx.invalid(path, format_args!("the Gateway's EnvoyProxy has no module {name} in wasmModules"))
        }
    }
}

/// Reports an error and returns `None` unless the policy may read the environment variables of the Gateway's proxies.
///
/// A proxy's environment can hold Secrets of the namespace that its pod runs in, which is the Gateway's. So only a policy
/// in that namespace may read it. Merged Gateways share their proxies, so there no policy may.
fn check_environment_access(cx: &mut PolicyContext<'_>, path: &FieldPath) -> Option<()> {
    let Some(gateway) = cx.gateway().cloned() else { return Some(()) };

    let is_merged = cx.envoy_proxy().is_some_and(|proxy| proxy.merge_gateways == Some(true));
    if !is_merged && cx.author(path).namespace == gateway.namespace {
        return Some(());
    }

    cx.invalid(path, "in a cluster, only a policy in the namespace of an unmerged Gateway may read its proxies' environment")
}
