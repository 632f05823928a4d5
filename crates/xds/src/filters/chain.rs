//! The chain of Envoy HTTP filters of a virtual host and its routes.
//!
//! The chain belongs to the route table, not to the listener. A connection keeps the filters of the listener version that accepted
//! it but uses every new route table, so a listener-level filter would not protect older connections. Changing a listener also
//! drains its connections.
//!
//! Envoy creates a request's filters once, before a listener's ExternalAuth may change which rule matches. So a virtual host has
//! the filters of all its rules, disabled, and each route enables its own.

use std::collections::BTreeMap;

use envoy_types::pb::envoy::config::core::v3::TypedExtensionConfig;
use envoy_types::pb::envoy::config::route::v3::FilterConfig;
use envoy_types::pb::envoy::extensions::filters::http::filter_chain::v3::{
    FilterChain, FilterChainConfig, FilterChainConfigPerRoute,
};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpFilter, http_filter,
};
use envoy_types::pb::google::protobuf::Any;
use portcullis_model::{Action, FilterOrder, ListenerFilters, Rule};

use super::{external_auth, translator};
use crate::ambiguous_paths;
use crate::routes::RuleContext;
use crate::values::any;

/// The connection manager's filter that runs the chain. Renaming it would drain every connection on upgrade.
const PLACEHOLDER: &str = "portcullis.external_auth";

/// A `typed_per_filter_config` map, by filter name.
type PerFilterConfig = BTreeMap<String, Any>;

/// One Envoy HTTP filter.
pub(super) struct EnvoyFilter {
    /// Unique for its configuration. The filters of one kind run in the order of their names.
    pub(super) name: String,
    pub(super) scope: Scope,
    pub(super) config: SwitchedConfig,
}

/// The configuration of an Envoy filter, and the per-route configurations that switch it.
pub(super) struct SwitchedConfig {
    pub(super) config: Any,
    /// Enables the filter.
    pub(super) on: Any,
    /// Disables the filter. `None` if it does nothing unless enabled.
    pub(super) off: Option<Any>,
}

/// For which requests Envoy creates a filter.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// All requests of the virtual host. A protection needs this, because the route may change after the filters are created.
    VirtualHost,
    /// Requests that first match the rule. For filters that interfere with each other even while disabled.
    Route,
}

impl EnvoyFilter {
    fn extension(&self) -> TypedExtensionConfig {
        TypedExtensionConfig { name: self.name.clone(), typed_config: Some(self.config.config.clone()) }
    }
}

/// The connection manager's filter that runs the chain. It costs nothing on virtual hosts without filters.
pub(crate) fn placeholder() -> HttpFilter {
    HttpFilter {
        name: PLACEHOLDER.to_owned(),
        disabled: true,
        config_type: Some(http_filter::ConfigType::TypedConfig(any(&FilterChainConfig::default()))),
        ..HttpFilter::default()
    }
}

/// The chain of a virtual host: its listener's filters (enabled), the path check, then its rules' filters (disabled).
pub(crate) fn for_virtual_host<'r>(
    rules: impl Iterator<Item = &'r Rule> + Clone,
    context: &RuleContext<'_>,
) -> PerFilterConfig {
    // `Ask` holds the listener's ExternalAuth filters. Otherwise the listener fails every request.
    let ListenerFilters::Ask(auths) = &context.listener.filters else { return PerFilterConfig::new() };
    let (mut chain, mut configs) = (Vec::new(), PerFilterConfig::new());
    for filter in external_auth::for_listener(auths, context) {
        chain.push(filter.extension());
        configs.insert(filter.name, filter.config.on);
    }
    if rules.clone().any(Rule::is_protected) {
        chain.extend(ambiguous_paths::in_chain(context.listener));
    }
    let rule_filters: BTreeMap<_, _> = rules.flat_map(|rule| filters_in_order(rule, context)).collect();
    for filter in rule_filters.into_values() {
        if filter.scope == Scope::VirtualHost {
            chain.push(filter.extension());
        }
        configs.extend(filter.config.off.map(|off| (filter.name, off)));
    }
    with_chain(configs, chain)
}

/// The configuration of a rule's routes: it enables the rule's filters, and adds those of [`Scope::Route`].
pub(crate) fn for_rule(rule: &Rule, context: &RuleContext<'_>) -> PerFilterConfig {
    let filters: Vec<EnvoyFilter> = filters_in_order(rule, context).into_values().collect();
    // A route's chain runs after the virtual host's, and a filter that is in both runs only in the route's. Filters
    // are not repeated if a listener filter may still change the route, because that could reorder another rule's filters.
    let is_route_final = context.listener.filters.is_empty();
    let route_filters = filters.iter().skip_while(|filter| filter.scope != Scope::Route);
    let route_filters = route_filters.filter(|filter| is_route_final || filter.scope == Scope::Route);
    let chain = route_filters.map(EnvoyFilter::extension).collect();
    with_chain(filters.into_iter().map(|filter| (filter.name, filter.config.on)).collect(), chain)
}

/// The configuration of a route that bypasses the chain.
pub(crate) fn disabled() -> PerFilterConfig {
    [(PLACEHOLDER.to_owned(), any(&FilterConfig { disabled: true, ..FilterConfig::default() }))].into()
}

/// The Envoy filters of a rule, keyed by their position in the model's chain and their name. A rule that fails has none.
fn filters_in_order(rule: &Rule, context: &RuleContext<'_>) -> BTreeMap<(usize, String), EnvoyFilter> {
    let mut filters_in_order = BTreeMap::new();
    if rule.filters.is_empty() || matches!(rule.action, Action::Fail(_)) {
        return filters_in_order;
    }
    let listener_options = &context.listener.tuning;
    let order = FilterOrder::new(&listener_options.filter_order);
    for same_kind in order.sort(&rule.filters).chunk_by(|one, next| one.kind() == next.kind()) {
        for (index, filter) in same_kind.iter().enumerate() {
            let position = order.position(filter.kind());
            let filters = translator(filter).http_filters(index, rule, context).into_iter();
            filters_in_order.extend(filters.map(|filter| ((position, filter.name.clone()), filter)));
        }
    }
    filters_in_order
}

fn with_chain(mut configs: PerFilterConfig, filters: Vec<TypedExtensionConfig>) -> PerFilterConfig {
    if !filters.is_empty() {
        let chain = FilterChainConfigPerRoute { filter_chain: Some(FilterChain { filters }) };
        configs.insert(PLACEHOLDER.to_owned(), any(&chain));
    }
    configs
}
