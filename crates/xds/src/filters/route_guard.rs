//! Keeps a request that passes a Wasm or dynamic module on the rule for which its filters were created.
//!
//! These filters have no per-route configuration, so Envoy creates them for the route that a request matches first. If the
//! route then changes to a rule with other filters, RBAC denies the request:
//!
//! - A module may change headers, after which Envoy matches again. It could thus send requests to any backend of the
//!   listener, past that rule's authentication. So the chain ends with a [`guard`]. Right after the module would not do:
//!   it can still change headers while a later filter holds the request.
//! - Where the route is not final, an earlier filter could move a request to a rule whose modules were never created. There
//!   the chain starts with a [`marker`] of the first rule, for a later [`marker_check`].
//! - It could also move a request away from a rule, whose modules would still run but whose authentication would not. A
//!   module may respond itself, so there it is also preceded by a [`guard`].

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

/// How the name of the last guard begins.
const GUARD_PREFIX: &str = "rule/route_guard/";
/// The name of the filter that must be the first of its chain.
pub(super) const MARKER: &str = "portcullis.first_rule";
/// The key of the marker in the dynamic metadata of that name.
const MARKER_KEY: &str = "filters";

/// A module's filter with this configuration, and the filters that guard it.
pub(super) fn guarded(name: &str, config: Any, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
    // The router applies the other filters, for whichever rule matches last.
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

/// Whether a filter must be the last of its route's chain.
pub(super) fn is_guard(filter: &EnvoyFilter) -> bool {
    filter.name.starts_with(GUARD_PREFIX)
}

/// Denies every request, except on the routes that turn it off. It is named for the digest of the rule's filters, so those
/// are the routes of rules with the same ones.
fn guard(prefix: &str, digest: &str) -> EnvoyFilter {
    let (deny_all, off) = (rbac(RbacRules::default()), RbacPerRoute::default());
    filter(format!("{prefix}{digest}"), Scope::Route, any(&deny_all), Some(any(&off)))
}

/// Records the digest of the rule's filters. Every request has the header.
fn marker(digest: &str) -> EnvoyFilter {
    let entry = KeyValuePair {
        metadata_namespace: MARKER.to_owned(),
        key: MARKER_KEY.to_owned(),
        value: digest.to_owned(),
        ..KeyValuePair::default()
    };
    let rule =
        HeaderRule { header: ":method".to_owned(), on_header_present: Some(entry), ..HeaderRule::default() };
    let on = HeaderToMetadata { request_rules: vec![rule], ..HeaderToMetadata::default() };
    filter(MARKER.to_owned(), Scope::VirtualHost, any(&HeaderToMetadata::default()), Some(any(&on)))
}

/// Allows only the requests that were marked with this digest.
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
    let on = RbacPerRoute { rbac: Some(rbac(rules)) };
    filter("rule/first_rule_check".to_owned(), Scope::VirtualHost, any(&Rbac::default()), Some(any(&on)))
}

/// The prefix keeps its statistics and metadata apart from those of a SecurityPolicy's authorization.
fn rbac(rules: RbacRules) -> Rbac {
    Rbac { rules: Some(rules), rules_stat_prefix: "route_guard_".to_owned(), ..Rbac::default() }
}

fn filter(name: String, scope: Scope, config: Any, per_route: Option<Any>) -> EnvoyFilter {
    EnvoyFilter { name, scope, config: SwitchedConfig { config, per_route, per_host: None } }
}
