//! *Implied* filters: Envoy filters that no rule lists, but that follow from a listener's options or a rule's backends.
//!
//! The `filterOrder` of an EnvoyProxy may move such a filter among a rule's filters. It must then run in the chain of each
//! virtual host, and this module creates it there. Requests that match no virtual host may need the filter too, so the
//! connection manager keeps a copy for them: see `listeners/client_filters.rs`.

use envoy_types::pb::envoy::extensions::filters::http::dynamic_forward_proxy::v3::FilterConfig;
use envoy_types::pb::envoy::extensions::filters::http::dynamic_forward_proxy::v3::filter_config::ImplementationSpecifier;
use envoy_types::pb::google::protobuf::Any;
use portcullis_model::{Filter, ImpliedFilter, Listener, Rule};

use super::chain::{EnvoyFilter, Scope, SwitchedConfig};
use crate::clusters::dns_cache;
use crate::listeners::client_filters;
use crate::routes::RuleContext;
use crate::values::any;

/// The implied filters that run for all requests of a listener, because `filterOrder` moves them.
pub(super) fn for_listener(listener: &Listener) -> impl Iterator<Item = (ImpliedFilter, EnvoyFilter)> {
    listener.moved_filters().filter_map(|filter| {
        let config = client_filters::config(filter, &listener.client)?;
        Some((filter, always_enabled(filter.envoy_name().to_owned(), Scope::VirtualHost, config)))
    })
}

/// The filter that resolves a request's host for a *dynamic resolver*, a backend that connects to that host. The filter
/// and the backend's cluster share a DNS cache, in which the cluster then finds the result.
///
/// `None` unless `filterOrder` names the filter and the rule has such a backend. Also `None` for a rule that may rewrite
/// the host, because the filter runs before the rewrite and would resolve the wrong host.
pub(super) fn dynamic_forward_proxy(rule: &Rule, context: &RuleContext<'_>) -> Option<EnvoyFilter> {
    let filter = ImpliedFilter::DynamicForwardProxy;
    if !filter.is_named_in(&context.listener.tuning.filter_order) || may_rewrite_host(rule) {
        return None;
    }

    let dns_options = context.upstreams.dynamic_resolution(rule.backends())?;
    let cache = dns_cache(&dns_options, context.upstream_scope);
    let name = format!("{}/{}", filter.envoy_name(), cache.name);
    let config = FilterConfig {
        implementation_specifier: Some(ImplementationSpecifier::DnsCacheConfig(cache)),
        ..FilterConfig::default()
    };
    Some(always_enabled(name, Scope::Route, any(&config)))
}

/// Whether a filter of the rule, or of one of its backends, may rewrite the host.
fn may_rewrite_host(rule: &Rule) -> bool {
    let backend_filters = rule.backends().iter().flat_map(|backend| &backend.filters);
    rule.filters
        .iter()
        .chain(backend_filters)
        .any(|filter| filter.host().is_some() || matches!(filter, Filter::DynamicRewrite(_)))
}

/// A filter that is active wherever Envoy creates it: no route or virtual host has to enable it.
fn always_enabled(name: String, scope: Scope, config: Any) -> EnvoyFilter {
    EnvoyFilter { name, scope, config: SwitchedConfig { config, per_route: None, per_host: None } }
}
