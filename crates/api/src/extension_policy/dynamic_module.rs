//! HTTP filters in shared libraries that Envoy loads.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::{cluster_settings::load_balancer::ModuleName, schema::object};

object! {
    /// A filter in a dynamic module.
    #[derive(Eq)]
    pub struct DynamicModule {
        /// The module, by its name in the EnvoyProxy's `dynamicModules`.
        pub name: ModuleName,
        /// Selects one of the module's filters.
        pub filter_name as "filterName": Option<Arc<str>> [.max_length(253)],
        /// The filter's configuration.
        pub config: Option<Value> [.sensitive()],
        /// Whether the filter responds to every request itself.
        pub terminal_filter as "terminalFilter": Option<bool> = json!(false),
    }
}
