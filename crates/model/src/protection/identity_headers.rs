//! The request headers in which authentication tells the backend who the client is. The backend trusts them, which is
//! safe only as long as the client's own are replaced.

use super::{ProtectionCategory, Protections};
use crate::{
    AuthorizationAction, Directive, Filter, HeaderName, JwtRequirement, Template, TemplatePart,
    TokenLocation, XfccMode,
};

const AUTHORIZATION: &str = "authorization";
const XFCC: &str = "x-forwarded-client-cert";

/// The categories of the protections that set a header in `old` which a client can choose in `new`.
pub(super) fn left_to_clients(old: &Protections, new: &Protections) -> Vec<ProtectionCategory> {
    let mut categories = Vec::new();
    if has_forgeable_condition(old, new) {
        categories.push(ProtectionCategory::Authorization);
    }
    if !old.forwards || !new.forwards {
        return categories;
    }
    // A skipped filter still removes the client's headers.
    let kept = [identity_headers(&new.filters), identity_headers(&new.skipped)].concat();
    let trusted = [identity_headers(&old.filters), identity_headers(&old.skipped)].concat();
    if trusted.iter().any(|name| !kept.contains(name) && !is_replaced(name, new)) {
        categories.push(ProtectionCategory::Authentication);
    }
    let described_certificate = old.validation.is_some() && xfcc_mode(old) == XfccMode::SanitizeSet;
    if described_certificate && forwards_xfcc(new) && !is_replaced(XFCC, new) {
        categories.push(ProtectionCategory::ClientCertificate);
    }
    categories
}

/// Whether an Allow rule reads a header that the listener used to take from clients, and no longer does.
fn has_forgeable_condition(old: &Protections, new: &Protections) -> bool {
    let is_left_to_clients = |name: &str| {
        let alias = name.replace('_', "-");
        let is_discarded = |side| is_replaced_early(name, side) || is_replaced_early(&alias, side);
        is_discarded(old) && !is_discarded(new) && !identity_headers(&new.filters).contains(&alias)
    };
    let rules = new.authorization().flat_map(|rules| &rules.rules);
    rules.filter(|rule| rule.action == AuthorizationAction::Allow).any(|rule| {
        // An expression names a header in a string.
        let in_expression = rule.cel.iter().flat_map(|expression| expression.as_str().split(['"', '\'']));
        rule.headers.iter().map(|header| header.name.as_str()).chain(in_expression).any(is_left_to_clients)
    })
}

/// Each with `-` for `_`: a filter that sets a header removes its aliases too.
fn identity_headers(filters: &[Filter]) -> Vec<String> {
    let mut names: Vec<&str> = Vec::new();
    for filter in filters {
        names.extend(set_by(filter));
        if let Filter::ForwardAuth(auth) = filter {
            for (variable, _) in &auth.variables {
                let part = TemplatePart::Variable(variable.clone());
                let using = proxy_headers(filters).filter(|(_, value)| value.0.contains(&part));
                names.extend(using.map(|(name, _)| name.as_str()));
            }
        }
    }
    names.into_iter().map(|name| name.replace('_', "-")).collect()
}

/// The identity headers that one filter sets itself.
pub(super) fn set_by(filter: &Filter) -> Vec<&str> {
    match filter {
        Filter::Auth(auth) => auth.listed_response_headers().iter().map(HeaderName::as_str).collect(),
        Filter::ApiKeyAuth(auth) => auth.client_id_header.iter().map(HeaderName::as_str).collect(),
        Filter::BasicAuth(auth) => auth.username_header.iter().map(HeaderName::as_str).collect(),
        Filter::Jwt(jwt) => jwt.claim_headers().map(HeaderName::as_str).collect(),
        Filter::Oidc(oidc) => {
            let access_token = oidc.forward_access_token.then_some(AUTHORIZATION);
            oidc.id_token_header.iter().map(HeaderName::as_str).chain(access_token).collect()
        }
        Filter::ForwardAuth(auth) => auth.response_headers.iter().map(HeaderName::as_str).collect(),
        _ => Vec::new(),
    }
}

fn proxy_headers(filters: &[Filter]) -> impl Iterator<Item = &(HeaderName, Template)> {
    filters.iter().flat_map(|filter| match filter {
        Filter::ProxyHeaders(headers) => headers.0.as_slice(),
        _ => &[],
    })
}

/// Whether something else removes, replaces or verifies the client's header.
fn is_replaced(name: &str, protections: &Protections) -> bool {
    protections.filters.iter().any(|filter| replaces(filter, name)) || is_replaced_early(name, protections)
}

/// Whether the listener removes or replaces the client's header, before any filter reads it.
fn is_replaced_early(name: &str, protections: &Protections) -> bool {
    let Some(client) = &protections.client else { return false };
    let early = &client.headers.early_request;
    let mut replaced = early.set.iter().map(|(header, _)| header).chain(&early.remove);
    replaced.any(|header| has_name(header, name))
        || early.ordered.iter().any(|mutation| mutation.discards(name))
        || early.remove_matching.iter().any(|pattern| pattern.matches(name.as_bytes()))
}

fn replaces(filter: &Filter, name: &str) -> bool {
    let is_it = |header: &HeaderName| has_name(header, name);
    let sets = |header: &HeaderName, value: &Template| is_it(header) && !is_from_client(value);
    match filter {
        Filter::RequestHeaders(modifier) => {
            modifier.set.iter().map(|(header, _)| header).chain(&modifier.remove).any(is_it)
        }
        Filter::ProxyHeaders(headers) => headers.0.iter().any(|(header, value)| sets(header, value)),
        Filter::Directives(directives) => {
            let mut unconditional = directives.server.iter().chain(&directives.location);
            unconditional.any(|it| matches!(it, Directive::RequestHeader(to, value) if sets(to, value)))
        }
        Filter::Credential(injection) => injection.overwrite && is_it(&injection.header),
        Filter::BasicAuth(_) => name == AUTHORIZATION,
        Filter::Jwt(jwt) if jwt.requirement != JwtRequirement::FailOpen => {
            let mut locations = jwt.providers.iter().flat_map(|provider| &provider.locations);
            locations.any(|location| matches!(location, TokenLocation::Header { name, .. } if is_it(name)))
        }
        _ => false,
    }
}

fn has_name(header: &HeaderName, name: &str) -> bool {
    header.as_str().replace('_', "-") == name
}

fn is_from_client(value: &Template) -> bool {
    use TemplatePart::{Cookie, Header, Parameter};
    value.0.iter().any(|part| matches!(part, Header(_) | Parameter(_) | Cookie(_)))
}

fn xfcc_mode(protections: &Protections) -> XfccMode {
    let options = protections.client.as_ref().and_then(|client| client.headers.xfcc.as_ref());
    options.map_or(XfccMode::Sanitize, |options| options.mode)
}

fn forwards_xfcc(protections: &Protections) -> bool {
    match xfcc_mode(protections) {
        XfccMode::Sanitize | XfccMode::SanitizeSet => false,
        XfccMode::ForwardOnly | XfccMode::AppendForward => protections.validation.is_some(),
        XfccMode::AlwaysForwardOnly => true,
    }
}
