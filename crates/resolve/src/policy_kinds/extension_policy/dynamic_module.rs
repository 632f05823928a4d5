//! `spec.dynamicModule` of an EnvoyExtensionPolicy.
//!
//! A dynamic module is native code that can do anything that Envoy can. So a policy cannot supply one itself. It can only
//! name a module that the Gateway's owner has registered in the EnvoyProxy.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::dynamic_modules::ModuleSource;
use portcullis_api::extension_policy::dynamic_module as api;
use portcullis_model::{DynamicModuleFilter, Filter, FilterKind, SharedLibrary, Trust};
use portcullis_store::{DownloadRequest, DownloadSource};

use crate::policy_kinds::conversion::PolicyContext;
use crate::references::downloads::{self, checked_url, module_code};

/// Converts one entry of `dynamicModule`. `None` after an error, or if no Gateway serves the policy.
pub(super) fn filter(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::DynamicModule,
) -> Option<Filter> {
    let api::DynamicModule { name, filter_name, config, terminal_filter } = source;

    if !cx.view.engine().capabilities.filters.contains(FilterKind::DynamicModule) {
        return cx.invalid(path, "only the Envoy engine loads dynamic modules");
    }
    // Without a Gateway there is nothing to check, and no rule that would get the filter.
    let namespace = Arc::clone(&cx.gateway()?.namespace);

    let name_path = path.field("name");
    let name = name.as_str();
    let proxy = cx.envoy_proxy();
    let registered = proxy
        .as_ref()
        .and_then(|proxy| proxy.dynamic_modules.iter().find(|module| module.name.as_str() == name));
    let Some(registered) = registered else {
        return cx.invalid(
            &name_path,
            format_args!("the Gateway's EnvoyProxy has no module {name} in dynamicModules"),
        );
    };

    Some(Filter::DynamicModule(Arc::new(DynamicModuleFilter {
        name: name.into(),
        library: library(cx, &name_path, &registered.source, namespace)?,
        do_not_close: registered.do_not_close.unwrap_or_default(),
        load_globally: registered.load_globally.unwrap_or_default(),
        filter_name: filter_name.clone().unwrap_or_default(),
        config: config.as_ref().map(|json| json.to_string().into()),
        is_terminal: terminal_filter.unwrap_or_default(),
    })))
}

/// The shared library of a registered module: a file on the proxy, or a download.
///
/// `namespace` is that of the Gateway. A download counts against that namespace's limits, and not the policy's, because
/// it is the Gateway's EnvoyProxy that asks for it.
fn library(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &ModuleSource,
    namespace: Arc<str>,
) -> Option<SharedLibrary> {
    let Some(remote) = &source.remote else {
        let local = cx.required(path, source.local.as_ref())?;
        return Some(SharedLibrary::File(Arc::clone(&local.path)));
    };

    let source = DownloadSource::Library(checked_url(cx, path, remote.url.as_str())?);
    let sha256 = Some(remote.sha256.as_str().into());
    let request = DownloadRequest { sha256, ..downloads::request(namespace, source, &Trust::System) };
    module_code(cx, path, request).map(SharedLibrary::Downloaded)
}
