//! Authorization rules, as Envoy's `rbac` filter. Each rule is one entry of a matcher, in which the first match decides.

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

use self::predicate::{all, any_of, header_equals, header_matches, header_starts_with, negated_if};
use super::Translate;
use super::chain::{EnvoyFilter, Scope, SwitchedConfig};
use crate::header_matcher;
use crate::routes::RuleContext;
use crate::routes::matching::{header_name, normalized_path, normalized_prefix, path_regex, regex_escape};
use crate::values::any;

/// The filter's name. It sorts between those of the [`geo_ip`] filters.
const NAME: &str = "rule/authorization/2/rbac";
const PATH: &str = ":path";

/// Whether this is one of the filters that `filterOrder` moves as `geoip`: the lookup, and the removal of forged results.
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

/// The address lists of an Ingress. A policy's authorization may run beside them.
pub(super) struct AddressFilter<'f>(pub(super) &'f AuthorizationRules);

impl Translate for AddressFilter<'_> {
    fn http_filters(&self, _: usize, _: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        vec![rbac_filter("rule/address_filter", self.0, context)]
    }
}

/// A protection that Envoy lacks. Resolution fails its rules, and this denies every request should one get here.
pub(super) struct NativeOnly;

impl Translate for NativeOnly {
    fn http_filters(&self, _: usize, _: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        vec![rbac_filter("rule/native_only", &AuthorizationRules::default(), context)]
    }
}

pub(super) fn rbac_filter(name: &str, rules: &AuthorizationRules, context: &RuleContext<'_>) -> EnvoyFilter {
    let is_client_unknown = unknown_client::predicate(&context.listener.client.client_ip);
    let rbac =
        Rbac { matcher: Some(matcher(rules, is_client_unknown.as_ref(), rbac_action)), ..Rbac::default() };
    let per_route = Some(any(&RbacPerRoute { rbac: Some(rbac) }));
    let config = SwitchedConfig { config: any(&Rbac::default()), per_route, per_host: None };
    EnvoyFilter { name: name.to_owned(), scope: Scope::VirtualHost, config }
}

/// True for a client whose address can be read, and is in these networks.
pub(super) fn is_known_client_in(networks: &ClientNetworks, context: &RuleContext<'_>) -> Predicate {
    let is_listed = predicate::client_in(networks.as_slice());
    match unknown_client::predicate(&context.listener.client.client_ip) {
        Some(is_unknown) => predicate::both(negated_if(true, is_unknown), is_listed),
        None => is_listed,
    }
}

/// A matcher for the rules. `action` gives the configuration of an action, from the name of its rule.
/// `is_client_unknown` is true for a client whose address cannot be read, if there can be one.
pub(crate) fn matcher(
    config: &AuthorizationRules,
    is_client_unknown: Option<&Predicate>,
    action: impl Fn(&str, AuthorizationAction) -> Any,
) -> Matcher {
    let entry = |rule: &AuthorizationRule| FieldMatcher {
        predicate: Some(conditions(rule, is_client_unknown)),
        on_match: Some(header_matcher::action(action(&rule.name, rule.action))),
    };
    let matchers: Vec<FieldMatcher> = config.rules.iter().map(entry).collect();
    Matcher {
        matcher_type: (!matchers.is_empty()).then_some(MatcherType::MatcherList(MatcherList { matchers })),
        on_no_match: Some(Box::new(header_matcher::action(action("default", config.default_action)))),
    }
}

/// Access logs show the name in `%RESPONSE_CODE_DETAILS%`. The prefix keeps it apart from those that local reply
/// mappers look for.
fn rbac_action(name: &str, action: AuthorizationAction) -> Any {
    let action = match action {
        AuthorizationAction::Allow => rbac::Action::Allow,
        AuthorizationAction::Deny => rbac::Action::Deny,
    };
    any(&Action { name: format!("authorization/{name}"), action: action.into() })
}

fn conditions(rule: &AuthorizationRule, is_client_unknown: Option<&Predicate>) -> Predicate {
    let allows = rule.action == AuthorizationAction::Allow;
    // For an unknown client, a condition on the address holds only in a Deny rule.
    let on_client = |condition: Predicate| match is_client_unknown.cloned() {
        Some(is_unknown) if allows => predicate::both(negated_if(true, is_unknown), condition),
        Some(is_unknown) => predicate::either(is_unknown, condition),
        None => condition,
    };
    let networks =
        rule.client_networks.iter().map(|networks| on_client(predicate::client_in(networks.as_slice())));
    let methods = any_of(rule.methods.iter().map(|method| header_equals(":method", method, true)));
    let path = rule.restricted_paths().map(|paths| negated_if(allows, is_restricted(paths)));
    let headers = rule.headers.iter().filter_map(|principal| has_header(principal, rule.action));
    let pattern = rule.header_pattern.iter();
    let headers = headers
        .chain(pattern.map(|(name, pattern)| header_matches(name.as_str(), pattern.as_str().to_owned())));
    let token = rule.jwt.iter().flat_map(|principal| token_conditions(principal, !allows));
    let locations = geo_ip::is_in_any(&rule.locations).map(on_client);
    let expression = rule.cel.iter().map(|expression| cel::predicate(expression.syntax(), rule.action));
    let expression =
        expression.map(|holds| if rule.has_client_expression() { on_client(holds) } else { holds });
    let conditions = networks.chain(methods).chain(path).chain(headers).chain(token).chain(locations);
    all(conditions.chain(expression)).unwrap_or_else(predicate::always)
}

/// Mirrors `HeaderPrincipal::matches`. Envoy joins repeated headers by commas, and only `\C` matches any byte.
fn has_header(principal: &HeaderPrincipal, action: AuthorizationAction) -> Option<Predicate> {
    let (name, values) = (header_name(&principal.name), principal.values.iter());
    if action == AuthorizationAction::Allow {
        return any_of(values.map(|value| header_equals(name, value, false)));
    }
    let values = values.map(|value| regex_escape(value)).collect::<Vec<_>>().join("|");
    Some(header_matches(name, format!(r"(?:\C*,)?\s*(?:{values})\s*(?:,\C*)?")))
}

/// Whether `:path`, which includes the query, is among a rule's restricted paths.
fn is_restricted(paths: Invertible<&PathMatch>) -> Predicate {
    let is_exactly =
        |path: &str| [header_equals(PATH, path, false), header_starts_with(PATH, &format!("{path}?"))];
    let alternatives: Vec<Predicate> = match paths.condition {
        PathMatch::Exact(path) => is_exactly(&normalized_path(path)).into(),
        PathMatch::Prefix(prefix) => match normalized_prefix(prefix) {
            root if root.is_empty() => vec![predicate::always()],
            path => {
                is_exactly(&path).into_iter().chain([header_starts_with(PATH, &format!("{path}/"))]).collect()
            }
        },
        PathMatch::Regex(pattern) => {
            let on_target = header_matches(PATH, pattern.as_str().to_owned());
            let Some(on_path) = path_regex(pattern.as_str()) else {
                // The expression cannot be kept from matching into the query, so any query is restricted.
                let has_query = header_matches(PATH, r"\C*\?\C*".to_owned());
                return predicate::either(has_query, negated_if(paths.invert, on_target));
            };
            let on_path = header_matches(PATH, format!(r"{on_path}(?:\?\C*)?"));
            if paths.invert { vec![on_path] } else { vec![on_path, on_target] }
        }
        PathMatch::Call(_) => return predicate::always(), // authorization rules have none
    };
    negated_if(paths.invert, any_of(alternatives).unwrap_or_else(predicate::always))
}

fn token_conditions(principal: &JwtPrincipal, denies: bool) -> impl Iterator<Item = Predicate> {
    let claim_has = |path: &[Arc<str>], value: &str, is_list| {
        let path = std::iter::once(&principal.provider).chain(path);
        predicate::metadata_has(JWT_METADATA_NAMESPACE, path, value, is_list)
    };
    let scopes = principal.scopes.iter().filter_map(move |scope| {
        any_of(JwtPrincipal::SCOPE_CLAIMS.map(|claim| claim_has(&[claim.into()], scope, true)))
    });
    let claims =
        principal.claims.iter().filter_map(move |claim| {
            let types = [false, true].into_iter().filter(|is_list| denies || *is_list == claim.is_list);
            any_of(types.flat_map(|is_list| {
                claim.values.iter().map(move |value| claim_has(&claim.path, value, is_list))
            }))
        });
    scopes.chain(claims)
}
