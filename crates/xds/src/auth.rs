//! ExternalAuth: services that are asked before a request passes, as Envoy's filters.
//!
//! The filters are a part of the virtual host, not of the listener. A connection keeps the filters of the listener that it
//! began with but takes every new route table, so that a rule would pass unasked on connections older than its filter; and a
//! listener that changes drains its connections.
//!
//! Envoy makes a request's filters once, before a listener's services have had their say in which rule takes it. So a host has
//! the filters of all its rules, and each does nothing but on the routes that turn it on.

mod claims;
mod question;
pub(crate) mod refusals;
mod single_use;

use std::collections::BTreeMap;

use envoy_types::pb::envoy::config::core::v3::TypedExtensionConfig;
use envoy_types::pb::envoy::config::route::v3::FilterConfig;
use envoy_types::pb::envoy::extensions::filters::http::ext_authz::v3::ExtAuthzPerRoute;
use envoy_types::pb::envoy::extensions::filters::http::ext_authz::v3::ext_authz_per_route::Override;
use envoy_types::pb::envoy::extensions::filters::http::filter_chain::v3::{
    FilterChain, FilterChainConfig, FilterChainConfigPerRoute,
};
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::{
    HeaderMutation, HeaderMutationPerRoute, Mutations,
};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpFilter, http_filter,
};
use envoy_types::pb::google::protobuf::Any;
use portcullis_model::{Action, ExternalAuth, ListenerFilters, Rule};
use sha2::{Digest, Sha256};

use crate::ambiguous_paths;
use crate::routes::Site;
use crate::values::any;

/// The filter of every manager in whose place those of a virtual host run.
const PLACE: &str = "portcullis.external_auth";
/// Bytes of a digest that make a name.
const NAME_BYTES: usize = 8;

/// What a virtual host or route says to filters, by their names.
type Switches = BTreeMap<String, Any>;

/// Who asks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Asker {
    Listener,
    Rule,
}

/// A filter of a virtual host.
struct Step {
    config: Any,
    /// What makes it act.
    on: Any,
    /// What keeps it from acting, if it would otherwise.
    off: Option<Any>,
}

impl Step {
    /// A filter that changes headers so, on the routes that turn it on.
    fn mutating(mutations: Mutations) -> Step {
        let on = any(&HeaderMutationPerRoute { mutations: Some(mutations) });
        Step { config: any(&HeaderMutation::default()), on, off: None }
    }
}

/// The place of asking among a manager's filters. It costs nothing at hosts where nobody asks.
pub(crate) fn place() -> HttpFilter {
    HttpFilter {
        name: PLACE.to_owned(),
        disabled: true,
        config_type: Some(http_filter::ConfigType::TypedConfig(any(&FilterChainConfig::default()))),
        ..HttpFilter::default()
    }
}

/// The filters of a virtual host with these rules: those of its listener, which are on, then those of the rules, which are off.
pub(crate) fn of_host<'r>(rules: impl Iterator<Item = &'r Rule> + Clone, site: &Site<'_>) -> Switches {
    let ListenerFilters::Ask(asked) = &site.listener.filters else { return Switches::new() };
    let early = steps(asked.iter(), Asker::Listener, site).into_iter();
    let early = early.map(|(name, step)| (name, step.config, Some(step.on)));
    let checks = rules.clone().any(Rule::is_protected).then(|| ambiguous_paths::in_chain(site.listener));
    let checks = checks.into_iter().flatten().filter_map(|one| Some((one.name, one.typed_config?, None)));
    let late: BTreeMap<String, Step> = rules.flat_map(|rule| steps_of(rule, site)).collect();
    let late = late.into_iter().map(|(name, step)| (name, step.config, step.off));
    let (mut filters, mut switches) = (Vec::new(), Switches::new());
    for (name, config, switch) in early.chain(checks).chain(late) {
        switches.extend(switch.map(|switch| (name.clone(), switch)));
        filters.push(TypedExtensionConfig { name, typed_config: Some(config) });
    }
    if !filters.is_empty() {
        let chain = FilterChainConfigPerRoute { filter_chain: Some(FilterChain { filters }) };
        switches.insert(PLACE.to_owned(), any(&chain));
    }
    switches
}

/// What keeps all filters of its virtual host from the requests of a route.
pub(crate) fn skipped() -> Switches {
    [(PLACE.to_owned(), any(&FilterConfig { disabled: true, ..FilterConfig::default() }))].into()
}

/// What turns the filters of a rule on.
pub(crate) fn of_rule(rule: &Rule, site: &Site<'_>) -> Switches {
    steps_of(rule, site).into_iter().map(|(name, step)| (name, step.on)).collect()
}

/// Nobody is asked about requests that fail anyway.
fn steps_of(rule: &Rule, site: &Site<'_>) -> BTreeMap<String, Step> {
    let mut steps =
        steps(rule.auths().filter(|_| !matches!(rule.action, Action::Fail(_))), Asker::Rule, site);
    let forwards =
        matches!(&rule.action, Action::Forward(to) if to.backends.iter().any(|one| one.weight > 0));
    if !steps.is_empty() && rule.cors().is_some() && !forwards {
        steps.insert(refusals::NAME.to_owned(), refusals::step());
    }
    steps
}

/// The filters that ask these services in turn. Names sort in that order, and are the same for rules that ask alike.
fn steps<'a>(
    auths: impl Iterator<Item = &'a ExternalAuth>,
    asker: Asker,
    site: &Site<'_>,
) -> BTreeMap<String, Step> {
    let switch = |off| any(&ExtAuthzPerRoute { r#override: Some(Override::Disabled(off)) });
    let whose = if asker == Asker::Listener { "listener" } else { "rule" };
    let mut steps = BTreeMap::new();
    for (turn, auth) in auths.enumerate() {
        let pooled = question::config(auth, site.cluster(&auth.cluster), asker);
        let digest = Sha256::digest(any(&pooled).value);
        let hex: String = digest.iter().take(NAME_BYTES).map(|byte| format!("{byte:02x}")).collect();
        let (detection, checks) = if single_use::is_needed(auth) {
            let unpooled = question::config(auth, site.single_use_cluster(&auth.cluster), asker);
            (Some(single_use::detection()), single_use::split(pooled, unpooled).into())
        } else {
            (None, vec![pooled])
        };
        let checks = checks.iter().map(|check| Step {
            config: any(check),
            on: switch(false),
            off: Some(switch(true)),
        });
        let parts =
            detection.into_iter().chain(claims::before(auth)).chain(checks).chain(claims::after(auth));
        steps.extend(parts.enumerate().map(|(part, step)| (format!("{whose}/{turn:02}/{hex}/{part}"), step)));
    }
    steps
}
