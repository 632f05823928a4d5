//! Responds 400 if a regular expression rewrites a path to one with a dot segment (`.` or `..`), as Portcullis's native
//! proxy does. A backend would resolve such a segment, and so might serve a path outside the one that the rule intends.
//!
//! Envoy's router rewrites the path only after all filters, so no filter sees the result. Three filters therefore
//! rehearse the rewrite. The first copies the path without its query to a header. The second applies the expression to
//! that copy, and stores the result as dynamic metadata. The third examines the result.

use envoy_types::pb::envoy::config::rbac::v3::{
    MetadataSource, Permission, Policy, Principal, Rbac, SourcedMetadata, permission, principal, rbac,
};
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::{
    HeaderMutation, HeaderMutationPerRoute, Mutations,
};
use envoy_types::pb::envoy::extensions::filters::http::header_to_metadata::v3::Config as HeaderToMetadata;
use envoy_types::pb::envoy::extensions::filters::http::header_to_metadata::v3::config::{
    KeyValuePair, Rule as MetadataRule,
};
use envoy_types::pb::envoy::extensions::filters::http::rbac::v3::{Rbac as RbacFilter, RbacPerRoute};
use envoy_types::pb::envoy::r#type::matcher::v3::metadata_matcher::{PathSegment, path_segment::Segment};
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use envoy_types::pb::envoy::r#type::matcher::v3::{MetadataMatcher, ValueMatcher, value_matcher};
use envoy_types::pb::google::protobuf::Any;
use portcullis_model::{Filter, Rule, Substitution, WeightedBackend};

use crate::filters::chain::{EnvoyFilter, Scope, SwitchedConfig, is_route_final};
use crate::filters::router_filters;
use crate::listeners::header_mutations;
use crate::routes::RuleContext;
use crate::routes::matching::header;
use crate::values::{any, matcher, regex};

/// The filters' names, which sort in the order in which they run.
const FILTER_NAMES: [&str; 3] =
    ["rule/rewrite_check/0-copy", "rule/rewrite_check/1-rewrite", "rule/rewrite_check/2-deny"];
/// The temporary request header that holds the copy of the path.
const PATH_HEADER: &str = "x-portcullis-path";
/// The namespace of the results in the dynamic metadata.
const NAMESPACE: &str = "portcullis.rewrite";
/// The metadata key of the rewritten path. Envoy stores no value that is empty or longer than 8 KiB. So if this key is
/// absent, the path is either empty, which is harmless, or too long to examine, which must be denied.
const RESULT: &str = "path";
/// The metadata key that tells those two cases apart. It holds the path as rewritten with one more character in the
/// replacement. That value is never empty, so it is absent only if it is too long.
const PADDED_RESULT: &str = "padded";
/// The name of the RBAC policy, which access logs show in `%RESPONSE_CODE_DETAILS%`. A local reply mapper gives
/// policies that begin with `invalid-` the status 400.
const POLICY: &str = "invalid-rewrite";

/// A path in which a backend may find `.` or `..`, once it has decoded it, read `\` as a slash or dropped
/// `;parameters`.
const DOT_SEGMENT: &str = r"(?i)(?:[^?]*(?:[/\\]|%2f|%5c))?(?:\.|%2e){1,2}(?:(?:[/\\;?#]|%2f|%5c|%3b)\C*)?";

/// The three filters, if the rule or one of its backends rewrites the path by a regular expression. They do nothing
/// without [`route_configs`].
pub(in crate::filters) fn filters(rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
    if !rule.backends().iter().any(|backend| path_substitution(rule, &backend.filters).is_some()) {
        return Vec::new();
    }

    let scope = if is_route_final(context) { Scope::Route } else { Scope::VirtualHost };
    let idle =
        [any(&HeaderMutation::default()), any(&HeaderToMetadata::default()), any(&RbacFilter::default())];
    let filter = |(name, config): (&str, Any)| EnvoyFilter {
        name: name.to_owned(),
        scope,
        config: SwitchedConfig { config, per_route: None, per_host: None },
    };
    FILTER_NAMES.into_iter().zip(idle).map(filter).collect()
}

/// The per-route configurations of the three filters, for requests that go to this backend. Empty if their path is not
/// rewritten by a regular expression.
pub(crate) fn route_configs(rule: &Rule, backend: &WeightedBackend) -> Vec<(String, Any)> {
    // An invalid backend has no cluster. Its requests get an error response, and are never rewritten.
    if backend.cluster().is_none() {
        return Vec::new();
    }
    let Some(substitution) = path_substitution(rule, &backend.filters) else { return Vec::new() };

    let configs = [any(&copy_path()), any(&rewrite(substitution)), any(&deny())];
    FILTER_NAMES.into_iter().map(str::to_owned).zip(configs).collect()
}

/// The regular expression that rewrites the path. Only the last filter that rewrites the path takes effect, so this is
/// `None` if that filter is a plain rewrite.
fn path_substitution<'f>(rule: &'f Rule, backend_filters: &'f [Filter]) -> Option<&'f Substitution> {
    let mut last = None;
    for filter in router_filters(rule, backend_filters) {
        match filter {
            Filter::DynamicRewrite(rewrite) if rewrite.path.is_some() => last = rewrite.path.as_ref(),
            Filter::Rewrite(rewrite) if rewrite.path.is_some() => last = None,
            _ => {}
        }
    }
    last
}

/// The first filter's configuration: copies the path without its query to `PATH_HEADER`.
fn copy_path() -> HeaderMutationPerRoute {
    let request_mutations = header_mutations::list([header_mutations::set(PATH_HEADER, "%PATH(NQ:PATH)%")]);
    HeaderMutationPerRoute { mutations: Some(Mutations { request_mutations, ..Mutations::default() }) }
}

/// The second filter's configuration: stores the rewritten copy as `RESULT` and `PADDED_RESULT`, and removes the copy.
fn rewrite(substitution: &Substitution) -> HeaderToMetadata {
    let store_result = store_rewritten_path(RESULT, substitution, "");
    let store_padded_and_remove =
        MetadataRule { remove: true, ..store_rewritten_path(PADDED_RESULT, substitution, "x") };
    HeaderToMetadata {
        request_rules: vec![store_result, store_padded_and_remove],
        ..HeaderToMetadata::default()
    }
}

/// A rule that rewrites the copied path, with `padding` appended to the replacement, and stores the result under `key`.
fn store_rewritten_path(key: &str, substitution: &Substitution, padding: &str) -> MetadataRule {
    let mut rewrite = super::substitution(substitution);
    rewrite.substitution.push_str(padding);

    let entry = KeyValuePair {
        metadata_namespace: NAMESPACE.to_owned(),
        key: key.to_owned(),
        regex_value_rewrite: Some(rewrite),
        ..KeyValuePair::default()
    };
    MetadataRule { header: PATH_HEADER.to_owned(), on_header_present: Some(entry), ..MetadataRule::default() }
}

/// The third filter's configuration: denies a request if its rewritten path has a dot segment, or is too long to
/// examine.
fn deny() -> RbacPerRoute {
    // The policy applies only to requests with a path. A CONNECT request has none to rewrite.
    let has_path = header(":path", matcher(MatchPattern::Prefix("/".to_owned())));
    let is_too_long = principal::Identifier::NotId(Box::new(result_matches(PADDED_RESULT, "(?s).+")));
    let policy = Policy {
        permissions: vec![Permission { rule: Some(permission::Rule::Header(has_path)) }],
        principals: vec![result_matches(RESULT, DOT_SEGMENT), Principal { identifier: Some(is_too_long) }],
        ..Policy::default()
    };

    let policies = [(POLICY.to_owned(), policy)].into();
    let rules = Some(Rbac { action: rbac::Action::Deny.into(), policies, ..Rbac::default() });
    RbacPerRoute { rbac: Some(RbacFilter { rules, ..RbacFilter::default() }) }
}

/// True if the metadata has a result under `key` that matches a regular expression.
fn result_matches(key: &str, expression: &str) -> Principal {
    let pattern =
        value_matcher::MatchPattern::StringMatch(matcher(MatchPattern::SafeRegex(regex(expression))));
    let metadata_matcher = Some(MetadataMatcher {
        filter: NAMESPACE.to_owned(),
        path: vec![PathSegment { segment: Some(Segment::Key(key.to_owned())) }],
        value: Some(ValueMatcher { match_pattern: Some(pattern) }),
        invert: false,
    });
    let metadata = SourcedMetadata { metadata_matcher, metadata_source: MetadataSource::Dynamic.into() };
    Principal { identifier: Some(principal::Identifier::SourcedMetadata(metadata)) }
}
