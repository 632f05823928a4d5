//! Tests a condition on a request, so that a later filter or a route match can depend on the result.
//!
//! The test is an RBAC filter in shadow mode, which denies nothing and leaves its result in the dynamic metadata.

use envoy_types::pb::envoy::config::rbac::v3::{Action, rbac};
use envoy_types::pb::envoy::extensions::filters::http::rbac::v3::{Rbac, RbacPerRoute};
use envoy_types::pb::envoy::r#type::matcher::v3::metadata_matcher::{PathSegment, path_segment::Segment};
use envoy_types::pb::envoy::r#type::matcher::v3::value_matcher::MatchPattern;
use envoy_types::pb::envoy::r#type::matcher::v3::{MetadataMatcher, ValueMatcher};
use envoy_types::pb::xds::r#type::matcher::v3::Matcher;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::{FieldMatcher, Predicate};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::{MatcherList, MatcherType};

use crate::filters::chain::{EnvoyFilter, Scope, SwitchedConfig};
use crate::header_matcher;
use crate::values::{any, exact};

/// The namespace of the results in the dynamic metadata.
pub(in crate::filters) const NAMESPACE: &str = "envoy.filters.http.rbac";

/// The shadow filter with this `name`. `condition` is a name for what `predicate` tests. If `predicate` is true for a
/// request, the filter stores `result` in the metadata, under the [`key`] of `condition`.
pub(in crate::filters) fn filter(
    name: &str,
    condition: &str,
    predicate: Predicate,
    result: &str,
) -> EnvoyFilter {
    // Envoy stores the name of the action that matched, so the action is named after the result.
    let action = any(&Action { name: result.to_owned(), action: rbac::Action::Allow.into() });
    let matchers =
        vec![FieldMatcher { predicate: Some(predicate), on_match: Some(header_matcher::action(action)) }];
    let matcher =
        Matcher { matcher_type: Some(MatcherType::MatcherList(MatcherList { matchers })), on_no_match: None };

    // `idle` applies on the routes that do not configure the filter. It has no matcher, and so tests nothing. Envoy
    // puts `shadow_rules_stat_prefix` before the metadata key, which keeps the results of different conditions apart.
    let idle = Rbac { shadow_rules_stat_prefix: format!("{condition}_"), ..Rbac::default() };
    let enabled = RbacPerRoute { rbac: Some(Rbac { shadow_matcher: Some(matcher), ..idle.clone() }) };
    let config = SwitchedConfig { config: any(&idle), per_route: Some(any(&enabled)), per_host: None };
    EnvoyFilter { name: name.to_owned(), scope: Scope::VirtualHost, config }
}

/// The key of a condition's result in [`NAMESPACE`].
pub(in crate::filters) fn key(condition: &str) -> String {
    format!("{condition}_shadow_effective_policy_id")
}

/// Matches the requests for which a [`filter`] has recorded this result.
pub(in crate::filters) fn has_result(condition: &str, result: &str) -> MetadataMatcher {
    MetadataMatcher {
        filter: NAMESPACE.to_owned(),
        path: vec![PathSegment { segment: Some(Segment::Key(key(condition))) }],
        value: Some(ValueMatcher { match_pattern: Some(MatchPattern::StringMatch(exact(result))) }),
        invert: false,
    }
}
