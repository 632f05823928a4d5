//! Authorization rules, as Envoy's `rbac` filter. Each rule is one entry of a matcher, in which the first match
//! decides.

mod cel;
mod geo_ip;
pub(crate) mod predicate;
pub(super) mod shadow;
mod unknown_client;

use std::sync::Arc;

use envoy_types::pb::envoy::config::rbac::v3::{Action, rbac};
use envoy_types::pb::envoy::extensions::filters::http::rbac::v3::{Rbac, RbacPerRoute};
use envoy_types::pb::google::protobuf::Any;
use envoy_types::pb::xds::r#type::matcher::v3::Matcher;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::{FieldMatcher, Predicate};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::{MatcherList, MatcherType};
use portcullis_model::{
    AuthorizationAction, AuthorizationRule, AuthorizationRules, ClientNetworks, HeaderPrincipal, Invertible,
    JWT_METADATA_NAMESPACE, JwtPrincipal, PathMatch, Rule,
};

use self::predicate::{
    all, any_of, header_equals, header_equals_ignoring_case, header_matches, header_starts_with, negated,
    negated_if,
};
use super::Translate;
use super::chain::{EnvoyFilter, Scope, SwitchedConfig};
use crate::header_matcher;
use crate::routes::RuleContext;
use crate::routes::matching::{header_name, normalized_path, normalized_prefix, path_regex, regex_escape};
use crate::values::any;

/// The filter's name. Filters of one kind run in the order of their names. The `2` puts this filter after the
/// [`geo_ip`] lookup, whose headers it reads, and before the filter that removes those headers.
const NAME: &str = "rule/authorization/2/rbac";
const PATH: &str = ":path";

/// Whether this is one of the filters that an EnvoyProxy's `filterOrder` moves under the name `geoip`: the lookup of the
/// client's location, and the filter before it that removes forged location headers.
pub(super) fn is_geo_ip_lookup(filter: &EnvoyFilter) -> bool {
    filter.name.contains("/geoip")
}

impl Translate for &AuthorizationRules {
    fn http_filters(&self, _: usize, _: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let mut filters = geo_ip::filters(&self.geo_ip);
        filters.push(rbac_filter(NAME, self, context));
        filters
    }
}

/// The lists of allowed and denied client addresses of an Ingress. A rule may also have a SecurityPolicy's
/// authorization, so this filter has a name of its own.
pub(super) struct AddressFilter<'f>(pub(super) &'f AuthorizationRules);

impl Translate for AddressFilter<'_> {
    fn http_filters(&self, _: usize, _: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        vec![rbac_filter("rule/address_filter", self.0, context)]
    }
}

/// A protection that only Portcullis's native proxy has. A rule that needs it is normally marked as failed before it is
/// translated for Envoy. If such a rule gets here all the same, an RBAC filter without rules denies all its requests.
pub(super) struct NativeOnly;

impl Translate for NativeOnly {
    fn http_filters(&self, _: usize, _: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        vec![rbac_filter("rule/native_only", &AuthorizationRules::default(), context)]
    }
}

/// An RBAC filter with this name, which enforces `rules` on the rule's routes and nothing on others.
pub(super) fn rbac_filter(name: &str, rules: &AuthorizationRules, context: &RuleContext<'_>) -> EnvoyFilter {
    let is_client_unknown = unknown_client::predicate(&context.listener.client.client_ip);
    let rbac =
        Rbac { matcher: Some(matcher(rules, is_client_unknown.as_ref(), rbac_action)), ..Rbac::default() };
    let per_route = Some(any(&RbacPerRoute { rbac: Some(rbac) }));
    let config = SwitchedConfig { config: any(&Rbac::default()), per_route, per_host: None };
    EnvoyFilter { name: name.to_owned(), scope: Scope::VirtualHost, config }
}

/// A predicate for a client whose address can be read, and is in these networks.
pub(super) fn is_known_client_in(networks: &ClientNetworks, context: &RuleContext<'_>) -> Predicate {
    let is_listed = predicate::client_in(networks.as_slice());
    match unknown_client::predicate(&context.listener.client.client_ip) {
        Some(is_unknown) => predicate::both(negated(is_unknown), is_listed),
        None => is_listed,
    }
}

/// A matcher in which the first matching rule decides, and otherwise the default action.
///
/// `is_client_unknown` is true for a client whose address cannot be read. It is `None` if the listener always knows the
/// address. `action_config` builds the configuration of an action from the name of its rule.
pub(crate) fn matcher(
    config: &AuthorizationRules,
    is_client_unknown: Option<&Predicate>,
    action_config: impl Fn(&str, AuthorizationAction) -> Any,
) -> Matcher {
    let entry = |rule: &AuthorizationRule| FieldMatcher {
        predicate: Some(rule_predicate(rule, is_client_unknown)),
        on_match: Some(header_matcher::action(action_config(&rule.name, rule.action))),
    };
    let matchers: Vec<FieldMatcher> = config.rules.iter().map(entry).collect();
    let default_action = header_matcher::action(action_config("default", config.default_action));

    Matcher {
        matcher_type: (!matchers.is_empty()).then_some(MatcherType::MatcherList(MatcherList { matchers })),
        on_no_match: Some(Box::new(default_action)),
    }
}

/// The action of the rule with this name. Access logs show the name in `%RESPONSE_CODE_DETAILS%`. Our local reply mappers
/// look for certain names there too, so a prefix keeps a user's rule name from being mistaken for one of those.
fn rbac_action(name: &str, action: AuthorizationAction) -> Any {
    let action = match action {
        AuthorizationAction::Allow => rbac::Action::Allow,
        AuthorizationAction::Deny => rbac::Action::Deny,
    };
    any(&Action { name: format!("authorization/{name}"), action: action.into() })
}

/// True for the requests that meet all conditions of a rule.
fn rule_predicate(rule: &AuthorizationRule, is_client_unknown: Option<&Predicate>) -> Predicate {
    let failing_closed = |condition| client_condition(condition, rule.action, is_client_unknown);
    let mut conditions = Vec::new();

    if let Some(networks) = &rule.client_networks {
        conditions.push(failing_closed(predicate::client_in(networks.as_slice())));
    }
    conditions
        .extend(any_of(rule.methods.iter().map(|method| header_equals_ignoring_case(":method", method))));
    // The *restricted* paths are those that a Deny rule matches, or that an Allow rule does not match. So an Allow rule
    // applies to the paths that are not restricted.
    if let Some(paths) = rule.restricted_paths() {
        conditions.push(negated_if(rule.action == AuthorizationAction::Allow, is_restricted(paths)));
    }

    conditions.extend(rule.headers.iter().filter_map(|principal| has_header(principal, rule.action)));
    if let Some((name, pattern)) = &rule.header_pattern {
        conditions.push(header_matches(name.as_str(), pattern.as_str().to_owned()));
    }
    if let Some(principal) = &rule.jwt {
        conditions.extend(token_conditions(principal, rule.action));
    }

    if let Some(is_in_location) = geo_ip::is_in_any(&rule.locations) {
        conditions.push(failing_closed(is_in_location));
    }
    if let Some(expression) = &rule.cel {
        let holds = cel::predicate(expression.syntax(), rule.action);
        conditions.push(if rule.has_client_expression() { failing_closed(holds) } else { holds });
    }

    all(conditions).unwrap_or_else(predicate::always)
}

/// Makes a `condition` on the client's address fail closed: if the address cannot be read, the condition holds in a
/// Deny rule and fails in an Allow rule.
fn client_condition(
    condition: Predicate,
    action: AuthorizationAction,
    is_client_unknown: Option<&Predicate>,
) -> Predicate {
    let Some(is_unknown) = is_client_unknown.cloned() else { return condition };
    match action {
        AuthorizationAction::Allow => predicate::both(negated(is_unknown), condition),
        AuthorizationAction::Deny => predicate::either(is_unknown, condition),
    }
}

/// True if a header has one of the principal's values, as in `HeaderPrincipal::matches`. An Allow rule compares the
/// whole header. For a Deny rule it is enough that one item of a comma-separated list matches.
fn has_header(principal: &HeaderPrincipal, action: AuthorizationAction) -> Option<Predicate> {
    let name = header_name(&principal.name);
    if action == AuthorizationAction::Allow {
        return any_of(principal.values.iter().map(|value| header_equals(name, value)));
    }

    // Envoy joins repeated headers by commas. In RE2, only `\C` matches any byte.
    let values = principal.values.iter().map(|value| regex_escape(value)).collect::<Vec<_>>().join("|");
    Some(header_matches(name, format!(r"(?:\C*,)?\s*(?:{values})\s*(?:,\C*)?")))
}

/// True if the request's path is among a rule's restricted paths. Envoy tests `:path`, which includes the query, so each
/// case must allow for a query.
fn is_restricted(paths: Invertible<&PathMatch>) -> Predicate {
    let alternatives: Vec<Predicate> = match paths.condition {
        PathMatch::Exact(path) => exact_path_alternatives(&normalized_path(path)),
        PathMatch::Prefix(prefix) => prefix_alternatives(&normalized_prefix(prefix)),
        PathMatch::Regex(pattern) => {
            // The *target* is the whole of `:path`: the path with its query.
            let matches_target = header_matches(PATH, pattern.as_str().to_owned());
            let Some(path_only_regex) = path_regex(pattern.as_str()) else {
                // The expression cannot be rewritten to match the path alone, so a client might influence the result by
                // its query. To be safe, every request with a query is restricted.
                let has_query = header_matches(PATH, r"\C*\?\C*".to_owned());
                return predicate::either(has_query, negated_if(paths.invert, matches_target));
            };

            // An expression may match only because of the query. That is enough to restrict a request. With `invert`,
            // a match exempts the request, and then only the path counts, so that no query can gain an exemption.
            let matches_path = header_matches(PATH, format!(r"{path_only_regex}(?:\?\C*)?"));
            if paths.invert { vec![matches_path] } else { vec![matches_path, matches_target] }
        }
        // Not reached: the path condition of an authorization rule is never a gRPC call.
        PathMatch::Call(_) => return predicate::always(),
    };
    negated_if(paths.invert, any_of(alternatives).unwrap_or_else(predicate::always))
}

/// The predicates of which one holds if the path is exactly `path`, without or with a query.
fn exact_path_alternatives(path: &str) -> Vec<Predicate> {
    vec![header_equals(PATH, path), header_starts_with(PATH, &format!("{path}?"))]
}

/// The predicates of which one holds if the path is `prefix` or lies below it. The root is the empty prefix.
fn prefix_alternatives(prefix: &str) -> Vec<Predicate> {
    if prefix.is_empty() {
        return vec![predicate::always()];
    }
    let mut alternatives = exact_path_alternatives(prefix);
    alternatives.push(header_starts_with(PATH, &format!("{prefix}/")));
    alternatives
}

/// The conditions on a verified JWT, all of which must hold: one for each scope and one for each claim.
fn token_conditions(principal: &JwtPrincipal, action: AuthorizationAction) -> Vec<Predicate> {
    // The JWT filter stores a token's claims in the metadata, under the name of its provider.
    let claim_has = |claim_path: &[Arc<str>], value: &str, is_list: bool| {
        let path = std::iter::once(&principal.provider).chain(claim_path);
        predicate::metadata_has(JWT_METADATA_NAMESPACE, path, value, is_list)
    };
    let mut conditions = Vec::new();

    for scope in &principal.scopes {
        let is_list = true;
        let in_each_claim =
            JwtPrincipal::SCOPE_CLAIMS.map(|claim| claim_has(&[claim.into()], scope, is_list));
        conditions.extend(any_of(in_each_claim));
    }

    for claim in &principal.claims {
        let mut alternatives = Vec::new();
        for is_list in [false, true] {
            // A Deny rule matches whether the token has a string or a list. An Allow rule needs the declared type.
            if action == AuthorizationAction::Deny || is_list == claim.is_list {
                alternatives.extend(claim.values.iter().map(|value| claim_has(&claim.path, value, is_list)));
            }
        }
        conditions.extend(any_of(alternatives));
    }
    conditions
}
