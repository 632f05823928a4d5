//! The filters that a listener's options or a rule's backends imply, where `filterOrder` names them.
//!
//! They then run in the chain of each virtual host. The connection manager keeps a copy of those that requests without
//! a virtual host need: see `listeners/client_filters.rs`.

use envoy_types::pb::envoy::extensions::filters::http::dynamic_forward_proxy::v3::FilterConfig;
use envoy_types::pb::envoy::extensions::filters::http::dynamic_forward_proxy::v3::filter_config::ImplementationSpecifier;
use envoy_types::pb::google::protobuf::Any;
use portcullis_model::{Filter, ImpliedFilter, Listener, Rule};

use super::chain::{EnvoyFilter, Scope, SwitchedConfig};
use crate::clusters::dns_cache;
use crate::listeners::client_filters;
use crate::routes::RuleContext;
use crate::values::any;

/// The filters for all requests of a listener.
pub(super) fn for_listener(listener: &Listener) -> impl Iterator<Item = (ImpliedFilter, EnvoyFilter)> {
    listener.moved_filters().filter_map(|filter| {
        let config = client_filters::config(filter, &listener.client)?;
        Some((filter, enabled(filter.envoy_name().to_owned(), Scope::VirtualHost, config)))
    })
}

/// The filter that resolves the host for a rule's dynamic resolver. The cluster then finds it in their common cache.
/// A rule that rewrites the host has none, because the filter would resolve the client's.
pub(super) fn dynamic_forward_proxy(rule: &Rule, context: &RuleContext<'_>) -> Option<EnvoyFilter> {
    let filter = ImpliedFilter::DynamicForwardProxy;
    let may_rewrite_host =
        |filter: &Filter| filter.host().is_some() || matches!(filter, Filter::DynamicRewrite(_));
    let mut filters = rule.filters.iter().chain(rule.backends().iter().flat_map(|backend| &backend.filters));
    if !filter.is_named_in(&context.listener.tuning.filter_order) || filters.any(may_rewrite_host) {
        return None;
    }
    let cache = dns_cache(&context.upstreams.dynamic_resolution(rule.backends())?, context.upstream_scope);
    let name = format!("{}/{}", filter.envoy_name(), cache.name);
    let implementation_specifier = Some(ImplementationSpecifier::DnsCacheConfig(cache));
    Some(enabled(
        name,
        Scope::Route,
        any(&FilterConfig { implementation_specifier, ..FilterConfig::default() }),
    ))
}

fn enabled(name: String, scope: Scope, config: Any) -> EnvoyFilter {
    EnvoyFilter { name, scope, config: SwitchedConfig { config, per_route: None, per_host: None } }
}
