//! Describes the filters that come from EnvoyExtensionPolicies. The effective policy lists their settings in full.

pub(super) fn lua(script: &portcullis_model::LuaScript) -> String {
    format!("runs the Lua script {}", script.name)
}

pub(super) fn ext_proc(_filter: &portcullis_model::ExternalProcessor) -> String {
    "has an external service process the request and response".to_owned()
}

pub(super) fn wasm(_filter: &portcullis_model::WasmModule) -> String {
    "runs a Wasm module".to_owned()
}

pub(super) fn dynamic_module(_filter: &portcullis_model::DynamicModuleFilter) -> String {
    "runs a filter of one of Envoy's dynamic modules".to_owned()
}
