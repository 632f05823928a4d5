//! Converts an EnvoyExtensionPolicy's settings to filters, with one module for each kind of extension. Attachment,
//! merging and status are in [`policy_filters`](crate::assembly::policy_filters).

mod dynamic_module;
mod ext_proc;
mod lua;
mod wasm;

use portcullis_api::FieldPath;
use portcullis_api::extension_policy::EnvoyExtensionPolicySpec;
use portcullis_model::Filter;

use crate::policy_kinds::conversion::PolicyContext;

/// The filters for HTTP and gRPC rules. Filters of one kind run in the order of their list. The order among the kinds is
/// not decided here, but by the model's filter order.
pub(crate) fn filters(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    spec: &EnvoyExtensionPolicySpec,
) -> Vec<Filter> {
    let EnvoyExtensionPolicySpec { merge_type: _, backends, dynamic_module, ext_proc, lua, wasm, targets: _ } =
        spec;
    // `backends` lists the clusters that an extension may call. We cannot support it, because Envoy cannot restrict an
    // extension to some clusters. We cannot just ignore it either: the extension's calls would then fail, and it might
    // let the request pass unchecked. So it is an error.
    if !backends.is_empty() {
        cx.invalid::<()>(
            &path.field("backends"),
            "extensions cannot call backends; use extProc, or a SecurityPolicy's extAuth",
        );
    }

    let mut filters = cx.each(&path.field("lua"), lua, lua::filter);
    filters.extend(cx.each(&path.field("extProc"), ext_proc, ext_proc::filter));
    filters.extend(cx.each(&path.field("wasm"), wasm, wasm::filter));
    filters.extend(cx.each(&path.field("dynamicModule"), dynamic_module, dynamic_module::filter));
    filters
}

/// Reports a script or Wasm module as invalid if the operator has disabled them.
fn check_code_is_allowed(cx: &mut PolicyContext<'_>, path: &FieldPath) -> Option<()> {
    if cx.view.engine().refuses_lua_and_wasm {
        return cx.invalid(path, "Lua and Wasm are disabled by --disable-lua-and-wasm");
    }
    Some(())
}
