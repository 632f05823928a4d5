//! The request headers in which authentication tells the backend who the client is. The backend trusts them, which is
//! safe only as long as the client's own are replaced.

use super::{ProtectionCategory, Protections};
use crate::{
    Directive, Filter, HeaderMutations, HeaderName, JwtRequirement, Template, TemplatePart, TokenLocation,
    XfccMode,
};

const AUTHORIZATION: &str = "authorization";
const XFCC: &str = "x-forwarded-client-cert";

/// The categories of the protections that set a header in `old` which a client can choose in `new`.
pub(super) fn left_to_clients(old: &Protections, new: &Protections) -> Vec<ProtectionCategory> {
    if !old.forwards || !new.forwards {
        return Vec::new();
    }
    let mut categories = Vec::new();
    let kept = identity_headers(&new.filters);
    if identity_headers(&old.filters).iter().any(|name| !kept.contains(name) && !is_replaced(name, new)) {
        categories.push(ProtectionCategory::Authentication);
    }
    let described_certificate = old.validation.is_some() && xfcc_mode(old) == XfccMode::SanitizeSet;
    if described_certificate && forwards_xfcc(new) && !is_replaced(XFCC, new) {
        categories.push(ProtectionCategory::ClientCertificate);
    }
    categories
}

/// Each with `-` for `_`: a filter that sets a header removes its aliases too.
fn identity_headers(filters: &[Filter]) -> Vec<String> {
    let mut names: Vec<&str> = Vec::new();
    for filter in filters {
        match filter {
            Filter::Auth(auth) => names.extend(auth.listed_response_headers().iter().map(HeaderName::as_str)),
            Filter::ApiKeyAuth(auth) => names.extend(auth.client_id_header.iter().map(HeaderName::as_str)),
            Filter::BasicAuth(auth) => names.extend(auth.username_header.iter().map(HeaderName::as_str)),
            Filter::Jwt(jwt) => names.extend(jwt.claim_headers().map(HeaderName::as_str)),
            Filter::Oidc(oidc) => {
                names.extend(oidc.id_token_header.iter().map(HeaderName::as_str));
                if oidc.forward_access_token {
                    names.push(AUTHORIZATION);
                }
            }
            Filter::ForwardAuth(auth) => {
                names.extend(auth.response_headers.iter().map(HeaderName::as_str));
                for (variable, _) in &auth.variables {
                    let part = TemplatePart::Variable(variable.clone());
                    let using = proxy_headers(filters).filter(|(_, value)| value.0.contains(&part));
                    names.extend(using.map(|(name, _)| name.as_str()));
                }
            }
            _ => {}
        }
    }
    names.into_iter().map(|name| name.replace('_', "-")).collect()
}

fn proxy_headers(filters: &[Filter]) -> impl Iterator<Item = &(HeaderName, Template)> {
    filters.iter().flat_map(|filter| match filter {
        Filter::ProxyHeaders(headers) => headers.0.as_slice(),
        _ => &[],
    })
}

/// Whether something else removes, replaces or verifies the client's header.
fn is_replaced(name: &str, protections: &Protections) -> bool {
    let replaces_early = |early: &HeaderMutations| {
        let mut replaced = early.set.iter().map(|(header, _)| header).chain(&early.remove);
        replaced.any(|header| has_name(header, name))
            || early.ordered.iter().any(|mutation| mutation.discards(name))
            || early.remove_matching.iter().any(|pattern| pattern.matches(name.as_bytes()))
    };
    protections.filters.iter().any(|filter| replaces(filter, name))
        || protections.client.as_ref().is_some_and(|client| replaces_early(&client.headers.early_request))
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
