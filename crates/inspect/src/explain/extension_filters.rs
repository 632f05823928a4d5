//! Describes the filters that come from EnvoyExtensionPolicies. The effective policy lists their settings in full.

pub(super) fn lua(script: &portcullis_model::LuaScript) -> String {
    format!("runs the Lua script {}", script.name)
}

pub(super) fn ext_proc(_filter: &portcullis_model::ExternalProcessor) -> String {
    "has an external service process the request and response".to_owned()
}

pub(super) fn wasm(module: &portcullis_model::WasmModule) -> String {
    let download = if module.code.is_downloaded() { "" } else { " (not downloaded by this command)" };
    let on_failure = if module.fail_open { "is bypassed" } else { "blocks requests" };
    format!("runs the Wasm module {}{download}, which {on_failure} if it fails", module.name)
}

pub(super) fn dynamic_module(filter: &portcullis_model::DynamicModuleFilter) -> String {
    let terminal = if filter.is_terminal { ", which responds itself" } else { "" };
    format!("runs the filter {:?} of the dynamic module {}{terminal}", filter.filter_name, filter.name)
}
