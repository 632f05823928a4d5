//! Dynamic modules, as Envoy's `dynamic_modules` filter.

use envoy_types::pb::envoy::extensions::dynamic_modules::v3::DynamicModuleConfig;
use envoy_types::pb::envoy::extensions::filters::http::dynamic_modules::v3 as envoy;
use envoy_types::pb::google::protobuf::StringValue;
use portcullis_model::{DynamicModuleFilter, Rule, SharedLibrary};

use super::chain::EnvoyFilter;
use super::{Translate, module_source, route_guard};
use crate::names;
use crate::routes::RuleContext;
use crate::values::any;

impl Translate for &DynamicModuleFilter {
    fn http_filters(&self, index: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let source = match &self.library {
            SharedLibrary::File(path) => module_source::from_file(path),
            SharedLibrary::Downloaded(code) => module_source::from_controller(code, context),
        };
        let module = DynamicModuleConfig {
            module: Some(source),
            do_not_close: self.do_not_close,
            load_globally: self.load_globally,
            // Without this, Envoy would serve the rule without the filter if it cannot fetch or load the module. With it,
            // Envoy rejects the rule (NACK), and the controller sends the rule again until Envoy has the module.
            nack_on_cache_miss: matches!(self.library, SharedLibrary::Downloaded(_)),
            ..DynamicModuleConfig::default()
        };

        let filter = envoy::DynamicModuleFilter {
            dynamic_module_config: Some(module),
            filter_name: self.filter_name.to_string(),
            filter_config: self.config.as_ref().map(|json| any(&StringValue { value: json.to_string() })),
            terminal_filter: self.is_terminal,
        };

        // Envoy cannot turn this filter off for a route. So RBAC filters around it (guards) deny a request that has moved to
        // a rule with other filters.
        let name = format!("dynamic_modules/{index:02}/{}", names::digest(self));
        route_guard::guarded(&name, any(&filter), rule, context)
    }
}
