//! Converts `SecurityPolicy.spec.authorization`, for HTTP rules and for L4 routes.

mod geo_ip;

use std::sync::Arc;

use portcullis_api::client_traffic_policy::client_ip::CidrText;
use portcullis_api::security_policy::authorization::{self as api, JwtClaimValueType};
use portcullis_api::security_policy::jwt::Jwt;
use portcullis_api::{FieldPath, Kind};
use portcullis_model::{
    AuthorizationAction, AuthorizationRule, CelCondition, ClaimCondition, Filter, GeoIpDatabases,
    HeaderPrincipal, Invertible, JwtPrincipal, L4Route, PathMatch, claim_keys,
};

use crate::base::engine::Capability;
use crate::policy_kinds::conversion::PolicyContext;
use crate::references::filter_builders::authorization;

/// The filter for HTTP rules. `jwt` is the policy's `spec.jwt`, whose providers the rules may refer to.
pub(super) fn filter(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::Authorization,
    jwt: Option<&Jwt>,
) -> Option<Filter> {
    let api::Authorization { rules, default_action } = source;

    // Convert all rules before giving up on an invalid one, so that the user sees the errors of all of them at once.
    let converted: Vec<Option<AuthorizationRule>> =
        rules.iter().enumerate().map(|(index, source)| rule(cx, path, index, source, jwt)).collect();
    let default_action = match default_action {
        Some(source) => action(cx, &path.field("defaultAction"), source)?,
        None => AuthorizationAction::Deny,
    };

    // One invalid rule makes the whole block invalid. Just leaving it out could let in requests that it should deny.
    let rules: Vec<AuthorizationRule> = converted.into_iter().collect::<Option<_>>()?;
    let has_locations = rules.iter().any(|rule| !rule.locations.is_empty());
    let geo_ip = if has_locations { geo_ip::databases(cx, path, &rules)? } else { GeoIpDatabases::new() };
    Some(authorization::filter(rules, default_action, geo_ip))
}

/// The filter for an L4 route, whose rules can only match the client's address.
pub(super) fn l4_filter(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::Authorization,
    route_kind: Kind,
) -> Option<Filter> {
    for (index, rule) in source.rules.iter().enumerate() {
        if let Some(field) = http_only_field(rule) {
            let path = path.field("rules").index(index).fields(field);
            return cx.invalid(&path, format_args!("a {route_kind} can only be authorized by clientCIDRs"));
        }
    }

    // No rule refers to a token, as was just checked, so the providers are not needed.
    let jwt = None;
    filter(cx, path, source, jwt)
}

/// Gives an L4 route the rules of an authorization filter.
pub(super) fn apply_to_l4(route: &mut L4Route, filter: &Filter) {
    if let Filter::Authorization(rules) = filter {
        route.authorization = Some(Arc::clone(rules));
    }
}

/// The path of the first field of a rule that an L4 route cannot evaluate. `None` if the rule has no such field.
fn http_only_field(rule: &api::AuthorizationRule) -> Option<&'static str> {
    let api::AuthorizationRule { name: _, action: _, operation, principal, cel } = rule;
    if cel.is_some() {
        return Some("cel");
    }
    if operation.is_some() {
        return Some("operation");
    }

    let api::Principal { client_cidrs: _, jwt, headers, client_ip_geo_locations } = principal.as_ref()?;
    if jwt.is_some() {
        Some("principal.jwt")
    } else if !headers.is_empty() {
        Some("principal.headers")
    } else if !client_ip_geo_locations.is_empty() {
        Some("principal.clientIPGeoLocations")
    } else {
        None
    }
}

/// Converts the rule at `index` of the `authorization` block at `block_path`.
fn rule(
    cx: &mut PolicyContext<'_>,
    block_path: &FieldPath,
    index: usize,
    source: &api::AuthorizationRule,
    jwt: Option<&Jwt>,
) -> Option<AuthorizationRule> {
    let api::AuthorizationRule { name, action, operation, principal, cel } = source;
    let path = block_path.field("rules").index(index);
    let mut rule = AuthorizationRule {
        name: name.clone().unwrap_or_else(|| format!("rules[{index}]").into()),
        action: self::action(cx, &path.field("action"), action)?,
        ..AuthorizationRule::default()
    };

    if let Some(principal) = principal {
        add_principal(cx, &path.field("principal"), principal, jwt, &mut rule)?;
    }
    if let Some(api::Operation { methods, path: path_match }) = operation {
        rule.methods = methods.iter().map(|method| method.as_str().into()).collect();
        if let Some(path_match) = path_match {
            rule.path = Some(path_condition(cx, &path.fields("operation.path"), path_match)?);
        }
    }
    if let Some(text) = cel {
        rule.cel = Some(expression(cx, &path.field("cel"), text)?);
    }

    Some(rule)
}

fn action(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::AuthorizationAction,
) -> Option<AuthorizationAction> {
    match source {
        api::AuthorizationAction::Allow => Some(AuthorizationAction::Allow),
        api::AuthorizationAction::Deny => Some(AuthorizationAction::Deny),
        api::AuthorizationAction::Other(other) => cx.unknown(path, other),
    }
}

/// Adds to `rule` the conditions on who sends a request: its address, headers, location and token.
fn add_principal(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::Principal,
    jwt: Option<&Jwt>,
    rule: &mut AuthorizationRule,
) -> Option<()> {
    let api::Principal { client_cidrs, jwt: token_conditions, headers, client_ip_geo_locations } = source;

    if !client_cidrs.is_empty() {
        let cidrs: Vec<&str> = client_cidrs.iter().map(CidrText::as_str).collect();
        rule.client_networks = Some(authorization::client_networks(cx, &path.field("clientCIDRs"), &cidrs)?);
    }

    rule.headers = convert_all(cx, &path.field("headers"), headers, |cx, path, header| {
        let api::AuthorizationHeaderMatch { name, values } = header;
        let name = cx.header_name(&path.field("name"), name)?;
        Some(HeaderPrincipal { name, values: values.clone() })
    })?;
    rule.locations = client_ip_geo_locations.iter().map(geo_ip::location).collect();

    if let Some(principal) = token_conditions {
        rule.jwt = Some(jwt_principal(cx, &path.field("jwt"), principal, jwt)?);
    }

    Some(())
}

/// Converts all items of a list. Returns `None` if any is invalid, because a rule that lacks a condition would match
/// other requests than it should.
fn convert_all<S, T>(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    items: &[S],
    convert: impl Fn(&mut PolicyContext<'_>, &FieldPath, &S) -> Option<T>,
) -> Option<Vec<T>> {
    let converted = cx.each(path, items, |cx, path, item| convert(cx, path, item));
    if converted.len() != items.len() {
        return None;
    }
    Some(converted)
}

/// Converts the conditions on a token. `jwt` is the policy's `spec.jwt`, which must have the provider that they name.
fn jwt_principal(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::JwtPrincipal,
    jwt: Option<&Jwt>,
) -> Option<JwtPrincipal> {
    let api::JwtPrincipal { provider, claims, scopes } = source;
    let provider = Arc::clone(provider);

    // An unknown provider must be an error. A Deny rule with a misspelt provider would otherwise silently never match.
    let is_declared = jwt.is_some_and(|jwt| jwt.providers.iter().any(|declared| declared.name == provider));
    if !is_declared {
        return cx.invalid(&path.field("provider"), format_args!("spec.jwt has no provider {provider:?}"));
    }

    let claims = convert_all(cx, &path.field("claims"), claims, claim)?;
    Some(JwtPrincipal { provider, claims, scopes: scopes.clone() })
}

fn claim(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::JwtClaim) -> Option<ClaimCondition> {
    let api::JwtClaim { name, value_type, values } = source;
    let is_list = match value_type {
        None | Some(JwtClaimValueType::String) => false,
        Some(JwtClaimValueType::StringArray) => true,
        Some(JwtClaimValueType::Other(other)) => return cx.unknown(&path.field("valueType"), other),
    };

    if claim_keys(name).any(str::is_empty) {
        return cx.invalid(
            &path.field("name"),
            "dots separate the keys of nested claims, and no key may be empty",
        );
    }

    // A name such as `example.com/role` is probably meant as one claim, but is read as the claim `com/role` inside
    // `example`. A Deny rule with that name would silently never match, so we warn.
    if claim_keys(name).nth(1).is_some_and(|key| key.contains('/')) {
        let problem =
            "dots separate the keys of nested claims, so it does not match a claim with this whole name";
        cx.partly_ignored(&path.field("name"), problem);
    }

    let keys = claim_keys(name).map(Arc::from).collect();
    Some(ClaimCondition { path: keys, is_list, values: values.clone() })
}

fn path_condition(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::PathMatch,
) -> Option<Invertible<PathMatch>> {
    let api::PathMatch { match_type, value, invert } = source;
    let condition = cx.path_match(path, match_type, value)?;

    // No request can match a path that is malformed or has a query. A Deny rule for it would silently have no effect.
    if let PathMatch::Exact(text) | PathMatch::Prefix(text) = &condition {
        if let Err(error) = portcullis_model::canonical_path(text) {
            return cx.invalid(&path.field("value"), error);
        }
        if text.contains('?') {
            return cx.invalid(&path.field("value"), "the path has a query");
        }
    }
    Some(Invertible { condition, invert: *invert == Some(true) })
}

/// Converts a CEL condition. One that only Envoy can evaluate is invalid on the native engine.
fn expression(cx: &mut PolicyContext<'_>, path: &FieldPath, text: &str) -> Option<CelCondition> {
    let condition = cx.condition(path, text)?;
    match condition.compiled() {
        Err(error) if !cx.view.engine().has(Capability::WholeCel) => {
            cx.invalid(path, format_args!("on the native engine, {error}"))
        }
        _ => Some(condition),
    }
}
