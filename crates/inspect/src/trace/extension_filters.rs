//! One-line descriptions, for `explain`, of the filters that come from EnvoyExtensionPolicies. They can be brief,
//! because `explain` also lists the policy's fields in full.

pub(super) fn lua(script: &portcullis_model::LuaScript) -> String {
    format!("runs the Lua script {}", script.name)
}

pub(super) fn ext_proc(filter: &portcullis_model::ExternalProcessor) -> String {
    let mut parts = Vec::new();
    for (direction, options) in [("request", &filter.request), ("response", &filter.response)] {
        let Some(options) = options else { continue };
        let body = options.body.map_or_default(|mode| format!(" and body ({mode:?})"));
        parts.push(format!("the {direction} headers{body}"));
    }
    let sent = if parts.is_empty() { "nothing".to_owned() } else { parts.join(" and ") };

    let outcome = match (filter.shadow_mode, filter.fail_open) {
        (true, _) => "it only observes".to_owned(),
        (false, true) => "if it fails, the request continues".to_owned(),
        (false, false) => format!("if it fails, the response is {}", filter.status_on_error),
    };
    format!("sends {sent} to the external processor {}; {outcome}", filter.origin)
}

/// Describes a Wasm filter. A module comes from a file or is downloaded.
pub(super) fn wasm(module: &portcullis_model::WasmModule) -> String {
    let source = match &module.file {
        Some(path) => format!(" from {path}"),
        None if module.code.is_downloaded() => String::new(),
        None => " (not downloaded by this command)".to_owned(),
    };
    let on_failure = if module.fail_open { "is bypassed" } else { "blocks requests" };
    format!("runs the Wasm module {}{source}, which {on_failure} if it fails", module.name)
}

pub(super) fn dynamic_module(filter: &portcullis_model::DynamicModuleFilter) -> String {
    let terminal = if filter.is_terminal { ", which responds itself" } else { "" };
    format!("runs the filter {:?} of the dynamic module {}{terminal}", filter.filter_name, filter.name)
}
