//! Whether a change lets clients forge *identity headers*: the request headers in which an authentication filter tells
//! the backend who the client is. The backend trusts these headers. That is safe only as long as the proxy removes or
//! overwrites any such header that the client sent.
//!
//! Many backends read `X_User` as `X-User`, so a filter that sets a header removes both spellings. This module therefore
//! compares *normalized* names, in which each `_` is replaced by `-`.

use super::{ProtectionCategory, Protections};
use crate::{
    AuthorizationAction, Directive, Filter, HeaderName, JwtRequirement, Template, TemplatePart,
    TokenLocation, XfccMode,
};

const AUTHORIZATION: &str = "authorization";
const XFCC: &str = "x-forwarded-client-cert";

/// The categories of protection that are weakened because a client can now set a header that it could not set before.
pub(super) fn weakened_by_forgeable_headers(old: &Protections, new: &Protections) -> Vec<ProtectionCategory> {
    let mut categories = Vec::new();
    if has_forgeable_condition(old, new) {
        categories.push(ProtectionCategory::Authorization);
    }

    // The remaining checks are about headers that only a backend reads, so both versions must forward to one.
    if !old.forwards || !new.forwards {
        return categories;
    }

    // Skipped filters count too, because the client's identity headers are removed even if it skips the filter.
    let new_headers = [identity_headers(&new.filters), identity_headers(&new.skipped)].concat();
    let old_headers = [identity_headers(&old.filters), identity_headers(&old.skipped)].concat();

    // Look for a header that used to be an identity header, and that nothing removes or overwrites any more.
    if old_headers.iter().any(|name| !new_headers.contains(name) && !is_harmless(name, new)) {
        categories.push(ProtectionCategory::Authentication);
    }

    // With mTLS and `SanitizeSet`, `X-Forwarded-Client-Cert` could only come from the proxy.
    let xfcc_was_trustworthy = old.validation.is_some() && xfcc_mode(old) == XfccMode::SanitizeSet;
    if xfcc_was_trustworthy && forwards_xfcc(new) && !is_harmless(XFCC, new) {
        categories.push(ProtectionCategory::ClientCertificate);
    }
    categories
}

/// Whether an Allow rule of `new` trusts a header that the client can now set, and could not set in `old`.
fn has_forgeable_condition(old: &Protections, new: &Protections) -> bool {
    for rule in new.authorization().flat_map(|rules| &rules.rules) {
        if rule.action != AuthorizationAction::Allow {
            continue;
        }
        if rule.headers.iter().any(|header| has_become_forgeable(header.name.as_str(), old, new)) {
            return true;
        }

        // We do not analyse CEL. An expression names a header in a string literal, so we try every piece of text
        // between quotes as a header name.
        if let Some(expression) = &rule.cel
            && expression.as_str().split(['"', '\'']).any(|piece| has_become_forgeable(piece, old, new))
        {
            return true;
        }
    }
    false
}

/// Whether a client can now set this header. That is so if the listener discarded the client's value in `old`, but in
/// `new` neither the listener nor an authentication filter does.
fn has_become_forgeable(name: &str, old: &Protections, new: &Protections) -> bool {
    let normalized = name.replace('_', "-");
    let is_discarded =
        |protections| is_replaced_early(name, protections) || is_replaced_early(&normalized, protections);
    is_discarded(old) && !is_discarded(new) && !identity_headers(&new.filters).contains(&normalized)
}

/// The normalized names of the identity headers that these filters set.
fn identity_headers(filters: &[Filter]) -> Vec<String> {
    let mut names: Vec<&str> = Vec::new();
    for filter in filters {
        names.extend(set_by(filter));

        // Forward authentication may also put its service's response into variables, which other filters put into headers.
        if let Filter::ForwardAuth(auth) = filter {
            for (variable, _) in &auth.variables {
                let part = TemplatePart::Variable(variable.clone());
                let headers_with_variable =
                    proxy_headers(filters).filter(|(_, value)| value.0.contains(&part));
                names.extend(headers_with_variable.map(|(name, _)| name.as_str()));
            }
        }
    }
    names.into_iter().map(|name| name.replace('_', "-")).collect()
}

/// The identity headers that one filter sets itself. These names are not normalized.
pub(super) fn set_by(filter: &Filter) -> Vec<&str> {
    match filter {
        Filter::Auth(auth) => auth.listed_response_headers().iter().map(HeaderName::as_str).collect(),
        Filter::ApiKeyAuth(auth) => auth.client_id_header.iter().map(HeaderName::as_str).collect(),
        Filter::BasicAuth(auth) => auth.username_header.iter().map(HeaderName::as_str).collect(),
        Filter::Jwt(jwt) => jwt.claim_headers().map(HeaderName::as_str).collect(),
        Filter::Oidc(oidc) => {
            let id_token_header = oidc.id_token_header.as_ref().map(HeaderName::as_str);
            let access_token_header = oidc.forward_access_token.then_some(AUTHORIZATION);
            [id_token_header, access_token_header].into_iter().flatten().collect()
        }
        Filter::ForwardAuth(auth) => auth.response_headers.iter().map(HeaderName::as_str).collect(),
        _ => Vec::new(),
    }
}

/// The headers that the `ProxyHeaders` filters set, with their values.
fn proxy_headers(filters: &[Filter]) -> impl Iterator<Item = &(HeaderName, Template)> {
    filters.iter().flat_map(|filter| match filter {
        Filter::ProxyHeaders(headers) => headers.0.as_slice(),
        _ => &[],
    })
}

/// Whether the client's header with this name is harmless although it is not an identity header: a filter or the
/// listener removes it or replaces it, or a filter verifies it.
fn is_harmless(name: &str, protections: &Protections) -> bool {
    protections.filters.iter().any(|filter| makes_harmless(filter, name))
        || is_replaced_early(name, protections)
}

/// Whether the listener removes or replaces the client's header, before any filter reads it.
fn is_replaced_early(name: &str, protections: &Protections) -> bool {
    let Some(client) = &protections.client else { return false };
    let early = &client.headers.early_request;
    let mut set_or_removed = early.set.iter().map(|(header, _)| header).chain(&early.remove);
    set_or_removed.any(|header| has_name(header, name))
        || early.ordered.iter().any(|mutation| mutation.discards(name))
        || early.remove_matching.iter().any(|pattern| pattern.matches(name.as_bytes()))
}

/// Whether a filter always removes, replaces or verifies the client's header with this normalized name.
fn makes_harmless(filter: &Filter, name: &str) -> bool {
    match filter {
        Filter::RequestHeaders(modifier) => {
            let mut set_or_removed = modifier.set.iter().map(|(header, _)| header).chain(&modifier.remove);
            set_or_removed.any(|header| has_name(header, name))
        }
        Filter::ProxyHeaders(headers) => {
            headers.0.iter().any(|(header, value)| has_name(header, name) && !is_from_client(value))
        }
        Filter::Directives(directives) => {
            // A directive inside an `if` may not run, and so does not count.
            let mut unconditional = directives.server.iter().chain(&directives.location);
            unconditional.any(|directive| match directive {
                Directive::RequestHeader(header, value) => has_name(header, name) && !is_from_client(value),
                _ => false,
            })
        }
        Filter::Credential(injection) => injection.overwrite && has_name(&injection.header, name),
        // These two filters verify the header that holds the credential.
        Filter::BasicAuth(_) => name == AUTHORIZATION,
        Filter::Jwt(jwt) if jwt.requirement != JwtRequirement::FailOpen => {
            let mut locations = jwt.providers.iter().flat_map(|provider| &provider.locations);
            locations.any(|location| match location {
                TokenLocation::Header { name: header, .. } => has_name(header, name),
                _ => false,
            })
        }
        _ => false,
    }
}

fn has_name(header: &HeaderName, normalized_name: &str) -> bool {
    header.as_str().replace('_', "-") == normalized_name
}

/// Whether a value includes something that the client chooses.
fn is_from_client(value: &Template) -> bool {
    use TemplatePart::{Cookie, Header, Parameter};
    value.0.iter().any(|part| matches!(part, Header(_) | Parameter(_) | Cookie(_)))
}

/// What the listener does with X-Forwarded-Client-Cert.
fn xfcc_mode(protections: &Protections) -> XfccMode {
    let options = protections.client.as_ref().and_then(|client| client.headers.xfcc.as_ref());
    options.map_or(XfccMode::Sanitize, |options| options.mode)
}

/// Whether the client's own X-Forwarded-Client-Cert may reach the backend.
fn forwards_xfcc(protections: &Protections) -> bool {
    match xfcc_mode(protections) {
        XfccMode::Sanitize | XfccMode::SanitizeSet => false,
        // These modes forward the header only on connections with mTLS.
        XfccMode::ForwardOnly | XfccMode::AppendForward => protections.validation.is_some(),
        XfccMode::AlwaysForwardOnly => true,
    }
}
