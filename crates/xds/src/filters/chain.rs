//! The chain of Envoy HTTP filters of a virtual host and its routes.
//!
//! The connection manager has one `filter_chain` HTTP filter ([`placeholder`]), and the route table tells it in
//! `typed_per_filter_config` which filters to run. Filters in the Envoy listener itself would not protect older
//! connections: a connection keeps the filters of the listener version that accepted it, but uses every new route
//! table. Changing a listener also drains its connections.
//!
//! Below, a *listener filter* is an ExternalAuth filter of a Gateway listener, not an Envoy listener filter. It may
//! change which rule matches, after Envoy has created the request's filters. So a virtual host has the filters of all
//! its rules, disabled, and each route enables its own. Where there is no listener filter, filters that protect
//! nothing are created only by their own routes ([`EnvoyFilter::with_settings`]). A rule that has routes recomputed
//! ([`recompute`]), or has skipping routes ([`authentication_skip`]), has the same effect on its virtual host as a listener filter.

use std::collections::BTreeMap;

use envoy_types::pb::envoy::config::core::v3::TypedExtensionConfig;
use envoy_types::pb::envoy::config::route::v3::FilterConfig;
use envoy_types::pb::envoy::extensions::filters::http::filter_chain::v3::{
    FilterChain, FilterChainConfig, FilterChainConfigPerRoute,
};
use envoy_types::pb::envoy::extensions::filters::http::lua::v3::lua_per_route::Override;
use envoy_types::pb::envoy::extensions::filters::http::lua::v3::{Lua, LuaPerRoute};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpFilter, http_filter,
};
use envoy_types::pb::google::protobuf::Any;
use portcullis_model::{
    Action, Filter, FilterKind, FilterOrder, ImpliedFilter, Listener, ListenerFilters, Rule,
};
use prost::Message;

use super::authentication_skip::{self, SkipCondition, SkippableFilters};
use super::authorization::is_geo_ip_lookup;
use super::{
    dynamic_rewrite, external_auth, forwarding, https_login, implied, proxying, recompute, response_edits,
    route_guard, secret_parameters, session, translator,
};
use crate::ambiguous_paths;
use crate::listeners::client_filters::LATE_HEADERS_FALLBACK;
use crate::routes::RuleContext;
use crate::values::{any, boolean, text};

/// The connection manager's filter that runs the chain. Renaming it would drain every connection on upgrade.
const PLACEHOLDER: &str = "portcullis.external_auth";

/// A `typed_per_filter_config` map, by filter name.
pub(crate) type PerFilterConfig = BTreeMap<String, Any>;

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
    /// On the rule's routes, where it enables the filter.
    pub(super) per_route: Option<Any>,
    /// On the virtual host, for the routes that have no configuration of their own.
    pub(super) per_host: Option<Any>,
}

/// For which requests Envoy creates a filter.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// All requests of the virtual host. A protection needs this, because the route may change after the filters are created.
    VirtualHost,
    /// Requests that first match the rule. Other requests pay nothing for it.
    Route,
}

impl EnvoyFilter {
    /// A filter that does nothing with the configuration `idle`, and takes its `settings` from a per-route configuration.
    ///
    /// The settings are on the virtual host, under `key`. All routes with that key share them, and with them any state, such
    /// as token buckets. But where a listener filter may change the route, the virtual host has one filter of this `kind`, and
    /// each route has the settings.
    pub(super) fn with_settings(
        kind: &str,
        key: &str,
        idle: Any,
        settings: Any,
        context: &RuleContext<'_>,
    ) -> EnvoyFilter {
        if is_route_final(context) {
            let config = SwitchedConfig { config: idle, per_route: None, per_host: Some(settings) };
            EnvoyFilter { name: format!("rule/{kind}/{key}"), scope: Scope::Route, config }
        } else {
            let config = SwitchedConfig { config: idle, per_route: Some(settings), per_host: None };
            EnvoyFilter { name: format!("rule/{kind}"), scope: Scope::VirtualHost, config }
        }
    }

    /// One of our own Lua scripts, as a filter [with settings](Self::with_settings). It never changes the route.
    pub(super) fn script(kind: &str, key: &str, source: String, context: &RuleContext<'_>) -> EnvoyFilter {
        let idle = Lua { clear_route_cache: Some(boolean(false)), ..Lua::default() };
        let settings =
            LuaPerRoute { r#override: Some(Override::SourceCode(text(source))), ..LuaPerRoute::default() };
        EnvoyFilter::with_settings(kind, key, any(&idle), any(&settings), context)
    }

    /// This filter as an entry of [`filters_in_order`].
    fn at(self, position: usize) -> ((usize, String), EnvoyFilter) {
        ((position, self.name.clone()), self)
    }

    fn extension(&self) -> TypedExtensionConfig {
        TypedExtensionConfig { name: self.name.clone(), typed_config: Some(self.config.config.clone()) }
    }
}

/// Whether a request keeps the route that it first matches: no filter of its listener or virtual host could change it.
pub(crate) fn is_route_final(context: &RuleContext<'_>) -> bool {
    context.listener.filters.is_empty() && !context.recomputes_routes
}

/// The key of settings whose state belongs to one rule.
pub(super) fn rule_key(rule: &Rule) -> String {
    format!("{}/{}", rule.id.route, rule.id.index)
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

/// The chain of a virtual host: its listener's filters (enabled), routing filters (disabled), the path check, then its
/// rules' filters (disabled).
pub(crate) fn for_virtual_host<'r>(
    rules: impl Iterator<Item = &'r Rule> + Clone,
    context: &RuleContext<'_>,
) -> PerFilterConfig {
    // `Ask` holds the listener's ExternalAuth filters. Otherwise the listener fails every request.
    let ListenerFilters::Ask(auths) = &context.listener.filters else {
        return with_chain(PerFilterConfig::new(), vec![secret_parameters::filter_for_all()]);
    };
    let (mut chain, mut configs) = (Vec::new(), PerFilterConfig::new());
    chain.extend(secret_parameters::filter(rules.clone()));
    let checks = external_auth::for_listener(auths, context);
    for filter in https_login::around("listener", FilterKind::Auth, checks, context) {
        chain.push(filter.extension());
        configs.extend(filter.config.per_route.map(|config| (filter.name, config)));
    }
    let routing_filters: BTreeMap<_, _> =
        rules.clone().flat_map(|rule| routing_filters(rule, context)).collect();
    for filter in routing_filters.into_values() {
        chain.push(filter.extension());
        configs.extend(filter.config.per_host.map(|config| (filter.name, config)));
    }
    if !is_route_final(context) && rules.clone().any(ambiguous_paths::is_needed_for) {
        chain.extend(ambiguous_paths::in_chain(context.listener));
    }
    let mut rule_filters = BTreeMap::new();
    for rule in rules {
        rule_filters.extend(filters_in_order(
            rule,
            SkippableFilters::on_ordinary_routes(rule, context),
            context,
        ));
        if SkipCondition::new(rule, &context.extras.get(rule)).is_some() {
            rule_filters.extend(filters_in_order(rule, SkippableFilters::Skipped, context));
        }
    }
    rule_filters.extend(implied_in_order(context.listener));
    if context.listener.moves(ImpliedFilter::HeaderMutation) {
        configs.extend([disable(LATE_HEADERS_FALLBACK)]);
    }
    for filter in rule_filters.into_values() {
        if filter.name == route_guard::MARKER {
            chain.insert(0, filter.extension());
        } else if filter.scope == Scope::VirtualHost {
            chain.push(filter.extension());
        }
        configs.extend(filter.config.per_host.map(|config| (filter.name, config)));
    }
    with_chain(configs, chain)
}

/// The configuration of a rule's routes: it enables the rule's filters, and adds those of [`Scope::Route`].
pub(crate) fn for_rule(rule: &Rule, context: &RuleContext<'_>) -> PerFilterConfig {
    for_rule_with(rule, SkippableFilters::on_ordinary_routes(rule, context), context)
}

/// Like [`for_rule`], for the rule's skipping routes.
pub(crate) fn for_skipping_routes(rule: &Rule, context: &RuleContext<'_>) -> PerFilterConfig {
    for_rule_with(rule, SkippableFilters::Skipped, context)
}

fn for_rule_with(rule: &Rule, skippable: SkippableFilters, context: &RuleContext<'_>) -> PerFilterConfig {
    let routing_filters = routing_filters(rule, context).map(|(_, filter)| filter);
    let filters = routing_filters.chain(filters_in_order(rule, skippable, context).into_values());
    let mut configs = for_route(filters.collect(), context);
    configs.extend(secret_parameters::route_config(rule));
    configs
}

/// The configuration of the routes that respond to CORS preflights for a rule. They have its filters that precede CORS.
pub(crate) fn for_preflights(rule: &Rule, context: &RuleContext<'_>) -> PerFilterConfig {
    let order = FilterOrder::new(&context.listener.tuning.filter_order);
    let cors = order.position(FilterKind::Cors);
    // A preflight has the query of the request that it announces.
    let mut configs: PerFilterConfig = secret_parameters::route_config(rule).into_iter().collect();
    if rule.filters.iter().all(|filter| order.position(filter.kind()) >= cors) {
        return configs;
    }
    let filters = filters_in_order(rule, SkippableFilters::on_ordinary_routes(rule, context), context);
    let earlier = filters.into_iter().take_while(|((position, _), _)| *position < cors);
    configs.extend(for_route(earlier.map(|(_, filter)| filter).collect(), context));
    configs
}

fn for_route(mut filters: Vec<EnvoyFilter>, context: &RuleContext<'_>) -> PerFilterConfig {
    filters.sort_by_key(route_guard::is_guard);
    // A route's chain runs after the virtual host's, and a filter that is in both runs only in the route's. Filters
    // are not repeated if a listener filter may still change the route, because that could reorder another rule's filters.
    let is_route_final = is_route_final(context);
    let route_filters = filters.iter().skip_while(|filter| filter.scope != Scope::Route);
    let route_filters = route_filters.filter(|filter| is_route_final || filter.scope == Scope::Route);
    let chain = route_filters.map(EnvoyFilter::extension).collect();
    let configs = filters.into_iter().filter_map(|filter| Some((filter.name, filter.config.per_route?)));
    with_chain(configs.collect(), chain)
}

/// The configuration of a route without the filter of [`Scope::Route`] that has this name.
pub(super) fn without(mut configs: PerFilterConfig, name: &str) -> PerFilterConfig {
    let decoded =
        configs.get(PLACEHOLDER).and_then(|chain| FilterChainConfigPerRoute::decode(&*chain.value).ok());
    let Some(FilterChain { mut filters }) = decoded.and_then(|config| config.filter_chain) else {
        return configs;
    };
    filters.retain(|filter| filter.name != name);
    configs.remove(PLACEHOLDER);
    with_chain(configs, filters)
}

/// The configuration of a route that bypasses the chain.
pub(crate) fn disabled() -> PerFilterConfig {
    [disable(PLACEHOLDER)].into()
}

/// Disables a filter of the connection manager.
fn disable(name: &str) -> (String, Any) {
    (name.to_owned(), any(&FilterConfig { disabled: true, ..FilterConfig::default() }))
}

/// The Envoy filters of a rule, keyed by their position in the model's chain and their name. A rule that fails has none.
fn filters_in_order(
    rule: &Rule,
    skippable: SkippableFilters,
    context: &RuleContext<'_>,
) -> BTreeMap<(usize, String), EnvoyFilter> {
    let mut filters_in_order = BTreeMap::new();
    let moves = &context.listener.tuning.filter_order;
    let is_plain = rule.filter_kinds().is_empty() && moves.is_empty() && rule.proxying().is_none();
    if is_plain || matches!(rule.action, Action::Fail(_)) {
        return filters_in_order;
    }
    filters_in_order.extend(forwarding::filter(rule, context).map(|filter| filter.at(0)));
    let order = FilterOrder::new(moves);
    let (mut sorted, routing_oidc) = (order.sort(&rule.filters), recompute::routing_oidc(rule, &order));
    sorted.retain(|filter| routing_oidc.is_none() || filter.kind() != FilterKind::Oidc);
    for same_kind in sorted.chunk_by(|one, next| one.kind() == next.kind()) {
        for (index, filter) in same_kind.iter().enumerate() {
            let parts = if skippable == SkippableFilters::Skipped && rule.may_skip(filter) {
                authentication_skip::removals(filter, context)
            } else {
                let parts = translator(filter).http_filters(index, rule, context);
                https_login::around("rule", filter.kind(), parts, context)
            };
            for part in parts {
                let position = match filter {
                    Filter::Authorization(_) if is_geo_ip_lookup(&part) => {
                        order.implied_position(ImpliedFilter::GeoIp)
                    }
                    Filter::Directives(_) if response_edits::edits_session_cookie(&part) => {
                        order.position(FilterKind::Session)
                    }
                    _ => order.filter_position(filter),
                };
                filters_in_order.extend([part.at(position)]);
            }
            let guard = filter.recomputes_route().then(|| recompute::guard(filter.kind(), routing_oidc));
            filters_in_order.extend(guard.map(|guard| guard.at(order.position(filter.kind()))));
        }
    }
    // These depend on the backends' filters, or on the rule's options.
    for (kind, filters) in [
        (FilterKind::ProxyHeaders, proxying::filters(rule, context)),
        (FilterKind::Session, session::for_backends(rule, context)),
        (FilterKind::DynamicRewrite, dynamic_rewrite::check::filters(rule, context)),
    ] {
        let position = order.position(kind);
        filters_in_order.extend(filters.into_iter().map(|filter| filter.at(position)));
    }
    let position = order.implied_position(ImpliedFilter::DynamicForwardProxy);
    filters_in_order.extend(implied::dynamic_forward_proxy(rule, context).map(|filter| filter.at(position)));
    filters_in_order.extend(implied_in_order(context.listener));
    filters_in_order
}

/// The filters that precede the recomputation of a rule's route, with keys like those of [`filters_in_order`].
fn routing_filters(
    rule: &Rule,
    context: &RuleContext<'_>,
) -> impl Iterator<Item = ((usize, String), EnvoyFilter)> + use<> {
    let mut filters = recompute::routing_filters(rule, context);
    if let Some(condition) = SkipCondition::new(rule, &context.extras.get(rule)) {
        filters.extend(condition.routing_filters(context).map(|filter| (usize::MAX, filter)));
    }
    filters.into_iter().map(|(position, filter)| filter.at(position))
}

/// The filters that a listener implies, with the keys of [`filters_in_order`].
fn implied_in_order(listener: &Listener) -> impl Iterator<Item = ((usize, String), EnvoyFilter)> {
    implied::for_listener(listener).map(|(implied, filter)| {
        filter.at(FilterOrder::new(&listener.tuning.filter_order).implied_position(implied))
    })
}

pub(crate) fn with_chain(
    mut configs: PerFilterConfig,
    filters: Vec<TypedExtensionConfig>,
) -> PerFilterConfig {
    if !filters.is_empty() {
        let chain = FilterChainConfigPerRoute { filter_chain: Some(FilterChain { filters }) };
        configs.insert(PLACEHOLDER.to_owned(), any(&chain));
    }
    configs
}
