//! The chain of Envoy HTTP filters of a virtual host and its routes.
//!
//! The connection manager has one `filter_chain` HTTP filter ([`placeholder`]), and the route table tells that filter in
//! `typed_per_filter_config` which filters to run. Putting the filters in the Envoy listener would be worse in two ways.
//! A connection keeps the filters of the listener version that accepted it, but uses every new route table, so an old
//! connection could reach a new route without that route's authentication. And changing a listener drains its
//! connections.
//!
//! Envoy creates a request's filters once, for the route that matches first. That route is *final* unless one of these
//! can move the request to another route:
//!
//! - A *listener filter*. In this file that means an ExternalAuth filter of a Gateway listener, not an Envoy listener
//!   filter. It may set headers that change which rule matches.
//! - The *routing filters* of a rule. They make Envoy match routes again, after a filter has set headers
//!   ([`recompute`]), or to move a client that may skip authentication to a *skipping route* ([`authentication_skip`]).
//!
//! If the route is not final, any rule's filters may turn out to be needed. So the virtual host's chain has the filters
//! of all its rules (except those of `Scope::Route`), and each route enables its own. Until then such a filter is
//! *disabled*: Envoy creates it, but its configuration makes it do nothing. If the route is final, most filters are
//! created only by their own routes ([`EnvoyFilter::with_settings`]).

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

/// The name of the connection manager's filter that runs the chain. The chain has filters of all kinds, not only
/// ExternalAuth, but changing this name would drain every connection when Portcullis is upgraded.
const CHAIN_FILTER_NAME: &str = "portcullis.external_auth";

/// A `typed_per_filter_config` map, by filter name.
pub(crate) type PerFilterConfig = BTreeMap<String, Any>;

/// What filters are sorted by: the position in the model's filter order, and then the name.
type OrderKey = (usize, String);

/// Filters in the order in which they run. A filter that is added twice appears once.
type OrderedFilters = BTreeMap<OrderKey, EnvoyFilter>;

/// One Envoy HTTP filter.
pub(super) struct EnvoyFilter {
    /// A name that is unique for the filter's configuration. The filters of one kind run in the order of their names.
    pub(super) name: String,
    pub(super) scope: Scope,
    pub(super) config: SwitchedConfig,
}

/// The configuration of an Envoy filter, and the per-route configurations that switch it.
pub(super) struct SwitchedConfig {
    /// The filter's own configuration, which applies unless a route or the virtual host overrides it.
    pub(super) config: Any,
    /// The configuration on the rule's routes, where it enables the filter.
    pub(super) per_route: Option<Any>,
    /// The configuration on the virtual host, for the routes that have none of their own.
    pub(super) per_host: Option<Any>,
}

/// For which requests Envoy creates a filter.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// All requests of the virtual host. A filter that protects a route needs this scope if the request may reach that
    /// route only after its filters were created.
    VirtualHost,
    /// Requests that first match the rule. Other requests pay nothing for it.
    Route,
}

impl EnvoyFilter {
    /// A filter that does nothing with the configuration `idle`, and takes its `settings` from a per-route
    /// configuration.
    ///
    /// If the route is final, the filter is named after `kind` and `key`, and its settings are on the virtual host. All
    /// routes with that key then share the settings, and with them any state, such as token buckets.
    ///
    /// If the route is not final, the virtual host has a single filter of this `kind`, and each route has its own settings.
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

    /// This filter with the key that sorts it at `position`.
    fn keyed_at(self, position: usize) -> (OrderKey, EnvoyFilter) {
        ((position, self.name.clone()), self)
    }

    /// This filter as an entry of a chain.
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
        name: CHAIN_FILTER_NAME.to_owned(),
        disabled: true,
        config_type: Some(http_filter::ConfigType::TypedConfig(any(&FilterChainConfig::default()))),
        ..HttpFilter::default()
    }
}

/// The configuration of a virtual host: its chain, and its filters' settings. The chain has, in this order:
///
/// 1. the filter that keeps credentials in the query out of logs;
/// 2. the listener filters, enabled;
/// 3. the routing filters of all rules, disabled;
/// 4. the check for ambiguous paths, if the route is not final;
/// 5. the other filters of all rules that have `Scope::VirtualHost`, disabled.
///
/// The exception is `route_guard::MARKER`, which goes before all of these if a rule has it.
pub(crate) fn for_virtual_host<'r>(
    rules: impl Iterator<Item = &'r Rule> + Clone,
    context: &RuleContext<'_>,
) -> PerFilterConfig {
    // `Ask` holds the listener's ExternalAuth filters, if any. A listener that is not `Ask` fails every request. Those
    // requests are still logged, so their queries must still be redacted.
    let ListenerFilters::Ask(auths) = &context.listener.filters else {
        return with_chain(PerFilterConfig::new(), vec![secret_parameters::filter_for_all()]);
    };
    let mut chain = Vec::new();
    let mut configs = PerFilterConfig::new();

    chain.extend(secret_parameters::filter(rules.clone()));

    // The listener's filters apply to every route, so the virtual host gets the configuration that enables them.
    let auth_filters = external_auth::for_listener(auths, context);

    // `https_login` adds the filters that redirect a plaintext client to HTTPS, in place of asking it to log in.
    for filter in https_login::around("listener", FilterKind::Auth, auth_filters, context) {
        chain.push(filter.extension());
        if let Some(config) = filter.config.per_route {
            configs.insert(filter.name, config);
        }
    }

    let routing_filters: OrderedFilters =
        rules.clone().flat_map(|rule| routing_filters(rule, context)).collect();
    for filter in routing_filters.into_values() {
        chain.push(filter.extension());
        if let Some(config) = filter.config.per_host {
            configs.insert(filter.name, config);
        }
    }

    if !is_route_final(context) && rules.clone().any(ambiguous_paths::is_needed_for) {
        chain.extend(ambiguous_paths::in_chain(context.listener));
    }

    // The listener's late header changes are normally a filter of the connection manager. If the filter order moves them
    // into this chain, the connection manager must not apply them a second time.
    if context.listener.moves(ImpliedFilter::HeaderMutation) {
        configs.extend([disable(LATE_HEADERS_FALLBACK)]);
    }

    for filter in filters_of_all_rules(rules, context).into_values() {
        if filter.name == route_guard::MARKER {
            // The marker records which rule matched first, so it has to run before any filter that can change the route.
            chain.insert(0, filter.extension());
        } else if filter.scope == Scope::VirtualHost {
            chain.push(filter.extension());
        }
        if let Some(config) = filter.config.per_host {
            configs.insert(filter.name, config);
        }
    }
    with_chain(configs, chain)
}

/// The filters that any route of these rules uses, and the listener's *implied* filters: those that no rule lists, but
/// that follow from the listener's options.
fn filters_of_all_rules<'r>(
    rules: impl Iterator<Item = &'r Rule>,
    context: &RuleContext<'_>,
) -> OrderedFilters {
    let mut filters = OrderedFilters::new();
    for rule in rules {
        filters.extend(filters_in_order(rule, SkippableFilters::on_ordinary_routes(rule, context), context));
        let has_skipping_routes = SkipCondition::new(rule, &context.extras.get(rule)).is_some();
        if has_skipping_routes {
            filters.extend(filters_in_order(rule, SkippableFilters::Skipped, context));
        }
    }
    filters.extend(implied_in_order(context.listener));
    filters
}

/// The configuration of a rule's routes: it enables the rule's filters, and adds those of [`Scope::Route`].
pub(crate) fn for_rule(rule: &Rule, context: &RuleContext<'_>) -> PerFilterConfig {
    for_rule_with(rule, SkippableFilters::on_ordinary_routes(rule, context), context)
}

/// Like [`for_rule`], for the rule's skipping routes, whose requests skip its authentication.
pub(crate) fn for_skipping_routes(rule: &Rule, context: &RuleContext<'_>) -> PerFilterConfig {
    for_rule_with(rule, SkippableFilters::Skipped, context)
}

/// The configuration of a rule's routes. `skippable` says whether their requests run or skip the rule's authentication.
fn for_rule_with(rule: &Rule, skippable: SkippableFilters, context: &RuleContext<'_>) -> PerFilterConfig {
    let routing_filters = routing_filters(rule, context).map(|(_, filter)| filter);
    let filters = routing_filters.chain(filters_in_order(rule, skippable, context).into_values());
    let mut configs = for_route(filters.collect(), context);
    configs.extend(secret_parameters::route_config(rule));
    configs
}

/// The configuration of the routes that respond to CORS preflights for a rule. They run only those of the rule's
/// filters that precede CORS.
pub(crate) fn for_preflights(rule: &Rule, context: &RuleContext<'_>) -> PerFilterConfig {
    // A preflight has the same query as the request that it announces, so its credentials must be kept out of logs too.
    let mut configs: PerFilterConfig = secret_parameters::route_config(rule).into_iter().collect();

    let order = FilterOrder::new(&context.listener.tuning.filter_order);
    let cors_position = order.position(FilterKind::Cors);
    if rule.filters.iter().all(|filter| order.position(filter.kind()) >= cors_position) {
        return configs;
    }

    let filters = filters_in_order(rule, SkippableFilters::on_ordinary_routes(rule, context), context);
    let before_cors = filters.into_iter().take_while(|((position, _), _)| *position < cors_position);
    configs.extend(for_route(before_cors.map(|(_, filter)| filter).collect(), context));
    configs
}

/// The configuration of a route that uses these filters: what enables each of them, and the route's own chain.
fn for_route(mut filters: Vec<EnvoyFilter>, context: &RuleContext<'_>) -> PerFilterConfig {
    // A guard denies a request that a Wasm or dynamic module has moved to another rule. A module can do that until the
    // chain ends, so the guards go last. The sort is stable, so the other filters keep their order.
    filters.sort_by_key(route_guard::is_closing_guard);

    // A route's chain runs after the virtual host's chain. On its own, that would put every filter of `Scope::Route` after
    // all filters of `Scope::VirtualHost`. But a filter that is in both chains runs only in the route's. So from its first
    // filter of `Scope::Route` on, the route's chain repeats the virtual host's filters, which keeps the intended order.
    //
    // That is done only if the route is final. Otherwise the request may move to another rule, whose filters the
    // repetition could put out of order.
    let repeats_host_filters = is_route_final(context);
    let chain = filters
        .iter()
        .skip_while(|filter| filter.scope != Scope::Route)
        .filter(|filter| repeats_host_filters || filter.scope == Scope::Route)
        .map(EnvoyFilter::extension)
        .collect();

    let configs = filters.into_iter().filter_map(|filter| Some((filter.name, filter.config.per_route?)));
    with_chain(configs.collect(), chain)
}

/// The configuration of a route without the filter of [`Scope::Route`] that has this name.
pub(super) fn without(mut configs: PerFilterConfig, name: &str) -> PerFilterConfig {
    let decoded = configs
        .get(CHAIN_FILTER_NAME)
        .and_then(|chain| FilterChainConfigPerRoute::decode(&*chain.value).ok());
    let Some(FilterChain { mut filters }) = decoded.and_then(|config| config.filter_chain) else {
        return configs;
    };

    filters.retain(|filter| filter.name != name);
    configs.remove(CHAIN_FILTER_NAME);
    with_chain(configs, filters)
}

/// The configuration of a route that bypasses the chain.
pub(crate) fn disabled() -> PerFilterConfig {
    [disable(CHAIN_FILTER_NAME)].into()
}

/// Disables a filter of the connection manager.
fn disable(name: &str) -> (String, Any) {
    (name.to_owned(), any(&FilterConfig { disabled: true, ..FilterConfig::default() }))
}

/// The Envoy filters of a rule, keyed by their position in the model's filter order and their name. A rule whose action
/// is `Fail` has none.
fn filters_in_order(rule: &Rule, skippable: SkippableFilters, context: &RuleContext<'_>) -> OrderedFilters {
    let mut ordered = OrderedFilters::new();

    // The user's changes to the default filter order.
    let moves = &context.listener.tuning.filter_order;

    let needs_no_filters = rule.filter_kinds().is_empty() && moves.is_empty() && rule.proxying().is_none();
    if needs_no_filters || matches!(rule.action, Action::Fail(_)) {
        return ordered;
    }

    let order = FilterOrder::new(moves);

    // Position 0 puts this filter at the start of the chain.
    if let Some(filter) = forwarding::filter(rule, context) {
        insert_at(&mut ordered, 0, filter);
    }
    add_rule_filters(&mut ordered, rule, skippable, &order, context);

    // These filters are not in the rule's own list. They follow from the backends' filters, or from the rule's options.
    for (kind, filters) in [
        (FilterKind::ProxyHeaders, proxying::filters(rule, context)),
        (FilterKind::Session, session::for_backends(rule, context)),
        (FilterKind::DynamicRewrite, dynamic_rewrite::check::filters(rule, context)),
    ] {
        let position = order.position(kind);
        ordered.extend(filters.into_iter().map(|filter| filter.keyed_at(position)));
    }

    if let Some(filter) = implied::dynamic_forward_proxy(rule, context) {
        insert_at(&mut ordered, order.implied_position(ImpliedFilter::DynamicForwardProxy), filter);
    }
    ordered.extend(implied_in_order(context.listener));
    ordered
}

/// Adds the Envoy filters for each filter that the rule itself lists.
fn add_rule_filters(
    ordered: &mut OrderedFilters,
    rule: &Rule,
    skippable: SkippableFilters,
    order: &FilterOrder,
    context: &RuleContext<'_>,
) {
    let mut sorted = order.sort(&rule.filters);
    let routing_oidc = recompute::routing_oidc(rule, order);
    if routing_oidc.is_some() {
        // This rule's OIDC filter is among its routing filters instead.
        sorted.retain(|filter| filter.kind() != FilterKind::Oidc);
    }

    for same_kind in sorted.chunk_by(|previous, next| previous.kind() == next.kind()) {
        for (index, filter) in same_kind.iter().enumerate() {
            let parts = if skippable == SkippableFilters::Skipped && rule.may_skip(filter) {
                authentication_skip::removals(filter, context)
            } else {
                let translated = translator(filter).http_filters(index, rule, context);
                https_login::around("rule", filter.kind(), translated, context)
            };
            for part in parts {
                insert_at(ordered, position_of_part(&part, filter, order), part);
            }

            // This filter has already run once as a routing filter. It may now set other headers than it did then, so a
            // guard checks that the route stays the same.
            if filter.recomputes_route() {
                insert_at(
                    ordered,
                    order.position(filter.kind()),
                    recompute::guard(filter.kind(), routing_oidc),
                );
            }
        }
    }
}

/// The position of `part`, which is one of the Envoy filters that implement `filter`. Most parts go where their filter
/// goes.
fn position_of_part(part: &EnvoyFilter, filter: &Filter, order: &FilterOrder) -> usize {
    match filter {
        // `filterOrder` can move the lookup of the client's location apart from the authorization that uses it.
        Filter::Authorization(_) if is_geo_ip_lookup(part) => order.implied_position(ImpliedFilter::GeoIp),
        Filter::Directives(_) if response_edits::edits_session_cookie(part) => {
            order.position(FilterKind::Session)
        }
        _ => order.filter_position(filter),
    }
}

fn insert_at(ordered: &mut OrderedFilters, position: usize, filter: EnvoyFilter) {
    ordered.insert((position, filter.name.clone()), filter);
}

/// The *routing filters* of a rule: those that precede the recomputation of its route, and last those that move a
/// request to its skipping routes. Their keys are like those of [`filters_in_order`].
fn routing_filters(
    rule: &Rule,
    context: &RuleContext<'_>,
) -> impl Iterator<Item = (OrderKey, EnvoyFilter)> + use<> {
    let mut filters = recompute::routing_filters(rule, context);
    if let Some(condition) = SkipCondition::new(rule, &context.extras.get(rule)) {
        filters.extend(condition.routing_filters(context).map(|filter| (usize::MAX, filter)));
    }
    filters.into_iter().map(|(position, filter)| filter.keyed_at(position))
}

/// The filters that a listener implies, with the keys of [`filters_in_order`].
fn implied_in_order(listener: &Listener) -> impl Iterator<Item = (OrderKey, EnvoyFilter)> {
    implied::for_listener(listener).map(|(implied, filter)| {
        filter.keyed_at(FilterOrder::new(&listener.tuning.filter_order).implied_position(implied))
    })
}

/// Adds to `configs` the entry that makes the connection manager's placeholder run these filters, unless there are
/// none.
pub(crate) fn with_chain(
    mut configs: PerFilterConfig,
    filters: Vec<TypedExtensionConfig>,
) -> PerFilterConfig {
    if !filters.is_empty() {
        let chain = FilterChainConfigPerRoute { filter_chain: Some(FilterChain { filters }) };
        configs.insert(CHAIN_FILTER_NAME.to_owned(), any(&chain));
    }
    configs
}
