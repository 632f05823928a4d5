//! Whether a change lets clients forge *identity headers*: the request headers in which authentication tells the
//! backend who the client is. The backend trusts them, which is safe only as long as the client's own are replaced.
//!
//! Header names in this module are *normalized*, with `-` for `_`, because a filter that sets a header removes its
//! aliases too.

use super::{ProtectionCategory, Protections};
use crate::{
    AuthorizationAction, Directive, Filter, HeaderName, JwtRequirement, Template, TemplatePart,
    TokenLocation, XfccMode,
};

const AUTHORIZATION: &str = "authorization";
const XFCC: &str = "x-forwarded-client-cert";

/// The categories that are weakened because a client can choose, in `new`, a header that was out of its reach in `old`.
pub(super) fn left_to_clients(old: &Protections, new: &Protections) -> Vec<ProtectionCategory> {
    let mut categories = Vec::new();
    if has_forgeable_condition(old, new) {
        categories.push(ProtectionCategory::Authorization);
    }

    // The other headers matter only to a backend.
    if !old.forwards || !new.forwards {
        return categories;
    }

    // A skipped filter still removes the client's headers.
    let new_headers = [identity_headers(&new.filters), identity_headers(&new.skipped)].concat();
    let old_headers = [identity_headers(&old.filters), identity_headers(&old.skipped)].concat();
    if old_headers.iter().any(|name| !new_headers.contains(name) && !is_replaced(name, new)) {
        categories.push(ProtectionCategory::Authentication);
    }

    let xfcc_was_trustworthy = old.validation.is_some() && xfcc_mode(old) == XfccMode::SanitizeSet;
    if xfcc_was_trustworthy && forwards_xfcc(new) && !is_replaced(XFCC, new) {
        categories.push(ProtectionCategory::ClientCertificate);
    }
    categories
}

/// Whether an Allow rule reads a header whose value from the client used to be discarded, and no longer is.
fn has_forgeable_condition(old: &Protections, new: &Protections) -> bool {
    for rule in new.authorization().flat_map(|rules| &rules.rules) {
        if rule.action != AuthorizationAction::Allow {
            continue;
        }
        if rule.headers.iter().any(|header| has_become_forgeable(header.name.as_str(), old, new)) {
            return true;
        }

        // An expression names a header in a string literal, so every piece between quotes is tried as a name.
        if let Some(expression) = &rule.cel
            && expression.as_str().split(['"', '\'']).any(|piece| has_become_forgeable(piece, old, new))
        {
            return true;
        }
    }
    false
}

/// Whether the listener discarded the client's header in `old`, and neither it nor authentication does in `new`.
fn has_become_forgeable(name: &str, old: &Protections, new: &Protections) -> bool {
    let normalized = name.replace('_', "-");
    let is_discarded = |side| is_replaced_early(name, side) || is_replaced_early(&normalized, side);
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

/// Whether a filter or the listener removes, replaces or verifies the client's header, other than as an identity
/// header.
fn is_replaced(name: &str, protections: &Protections) -> bool {
    protections.filters.iter().any(|filter| replaces(filter, name)) || is_replaced_early(name, protections)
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
fn replaces(filter: &Filter, name: &str) -> bool {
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
        XfccMode::ForwardOnly | XfccMode::AppendForward => protections.validation.is_some(),
        XfccMode::AlwaysForwardOnly => true,
    }
}
