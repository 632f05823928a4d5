//! Keeps a request that passes a Wasm or dynamic module on the rule for which its filters were created.
//!
//! A module's filter has no per-route configuration, so Envoy creates it for the route that a request matches first, and
//! cannot switch it on or off later. If the request then moves to a rule with other filters, it must be denied. A
//! [`guard`] does that: it is an RBAC filter that denies every request, except on routes that have the same filters.
//!
//! A request can move in three ways:
//!
//! - The module changes headers, after which Envoy matches routes again. The module could thus send requests to any
//!   backend of the listener, past the authentication of that backend's rule. So the chain ends with a guard. A guard
//!   right after the module would not be enough, because the module can still change headers while a later filter holds
//!   the request.
//! - An earlier filter moves the request *to* a rule with modules, which were then never created. So the chain starts
//!   with a [`marker`], which records the rule that matched first, and a later [`marker_check`] denies the request if
//!   that rule had other filters.
//! - An earlier filter moves the request *away from* a rule with modules. The modules would still run, but that rule's
//!   authentication would not, and a module may respond by itself. So each module is also preceded by a guard.
//!
//! The last two cases arise only if the listener or virtual host has a filter that can change the route, that is, if
//! the first route is not *final*.

use envoy_types::pb::envoy::config::rbac::v3::{
    Permission, Policy, Principal, Rbac as RbacRules, SourcedMetadata, permission, principal,
};
use envoy_types::pb::envoy::extensions::filters::http::header_to_metadata::v3::Config as HeaderToMetadata;
use envoy_types::pb::envoy::extensions::filters::http::header_to_metadata::v3::config::{
    KeyValuePair, Rule as HeaderRule,
};
use envoy_types::pb::envoy::extensions::filters::http::rbac::v3::{Rbac, RbacPerRoute};
use envoy_types::pb::envoy::r#type::matcher::v3::metadata_matcher::{PathSegment, path_segment::Segment};
use envoy_types::pb::envoy::r#type::matcher::v3::value_matcher::MatchPattern;
use envoy_types::pb::envoy::r#type::matcher::v3::{MetadataMatcher, ValueMatcher};
use envoy_types::pb::google::protobuf::Any;
use portcullis_model::{Filter, Rule};

use super::chain::{EnvoyFilter, Scope, SwitchedConfig, is_route_final};
use crate::names;
use crate::routes::RuleContext;
use crate::values::{any, exact};

/// The prefix of the name of the guard that ends a chain.
const GUARD_PREFIX: &str = "rule/route_guard/";
/// The name of the marker filter, and of its namespace in the dynamic metadata. The marker must be first in its chain.
pub(super) const MARKER: &str = "portcullis.first_rule";
/// The key under which the marker stores the digest of the first rule's filters.
const MARKER_KEY: &str = "filters";

/// A module's filter with this configuration, and the filters that guard it.
pub(super) fn guarded(name: &str, config: Any, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
    // The digest identifies the rules that a request may move between: those with the same filters in the chain, which are
    // the kinds that have an `envoy_name`. Other filters, such as header modifiers, do not matter, because the router applies
    // them for whichever rule matches last.
    let in_chain: Vec<&Filter> =
        rule.filters.iter().filter(|filter| filter.kind().envoy_name().is_some()).collect();
    let digest = names::digest(&(&context.listener.id, in_chain));
    let module = filter(format!("rule/{name}/1-module"), Scope::Route, config, None);
    let mut filters = vec![module, guard(GUARD_PREFIX, &digest)];
    if !is_route_final(context) {
        filters.extend([
            marker(&digest),
            marker_check(&digest),
            guard(&format!("rule/{name}/0-guard/"), &digest),
        ]);
    }
    filters
}

/// Whether a filter is the guard that must end its route's chain. The guards that precede modules do not count.
pub(super) fn is_closing_guard(filter: &EnvoyFilter) -> bool {
    filter.name.starts_with(GUARD_PREFIX)
}

/// A filter that denies every request, except on the routes that turn it off. Its name has the digest of the rule's
/// filters, so only the routes of rules with the same filters turn it off.
fn guard(prefix: &str, digest: &str) -> EnvoyFilter {
    // An allow list without policies allows nothing.
    let deny_all = rbac(RbacRules::default());
    let turned_off = RbacPerRoute::default();
    filter(format!("{prefix}{digest}"), Scope::Route, any(&deny_all), Some(any(&turned_off)))
}

/// The filter that records the digest of the filters of the rule that a request matches first.
fn marker(digest: &str) -> EnvoyFilter {
    let entry = KeyValuePair {
        metadata_namespace: MARKER.to_owned(),
        key: MARKER_KEY.to_owned(),
        value: digest.to_owned(),
        ..KeyValuePair::default()
    };

    // Every request has a method, so this rule always applies.
    let rule =
        HeaderRule { header: ":method".to_owned(), on_header_present: Some(entry), ..HeaderRule::default() };
    let enabled = HeaderToMetadata { request_rules: vec![rule], ..HeaderToMetadata::default() };
    filter(MARKER.to_owned(), Scope::VirtualHost, any(&HeaderToMetadata::default()), Some(any(&enabled)))
}

/// The filter that allows only the requests that were marked with this digest.
fn marker_check(digest: &str) -> EnvoyFilter {
    let is_marked = MetadataMatcher {
        filter: MARKER.to_owned(),
        path: vec![PathSegment { segment: Some(Segment::Key(MARKER_KEY.to_owned())) }],
        value: Some(ValueMatcher { match_pattern: Some(MatchPattern::StringMatch(exact(digest))) }),
        invert: false,
    };
    let metadata = SourcedMetadata { metadata_matcher: Some(is_marked), ..SourcedMetadata::default() };
    let policy = Policy {
        permissions: vec![Permission { rule: Some(permission::Rule::Any(true)) }],
        principals: vec![Principal { identifier: Some(principal::Identifier::SourcedMetadata(metadata)) }],
        ..Policy::default()
    };

    let rules = RbacRules { policies: [("marked".to_owned(), policy)].into(), ..RbacRules::default() };
    let enabled = RbacPerRoute { rbac: Some(rbac(rules)) };
    filter("rule/first_rule_check".to_owned(), Scope::VirtualHost, any(&Rbac::default()), Some(any(&enabled)))
}

/// An RBAC filter's configuration with these rules. The prefix keeps its statistics and metadata apart from those of a
/// SecurityPolicy's authorization.
fn rbac(rules: RbacRules) -> Rbac {
    Rbac { rules: Some(rules), rules_stat_prefix: "route_guard_".to_owned(), ..Rbac::default() }
}

fn filter(name: String, scope: Scope, config: Any, per_route: Option<Any>) -> EnvoyFilter {
    EnvoyFilter { name, scope, config: SwitchedConfig { config, per_route, per_host: None } }
}
