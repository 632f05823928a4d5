//! Descriptions, for `explain`, of the filters that come from the annotations of Ingresses.

use portcullis_model::{
    AuthorizationRule, AuthorizationRules, BodyLimit, ClientCertificateCheck, ClientConcurrencyLimit,
    ClientMode, ClientRateLimit, Directives, ErrorPages, ForwardAuth, LimitKey, ProxyHeaders,
};

use super::action::duration;
use super::explanation::{FilterView, HeadersView, Object};
use super::security_filters::verb;
use crate::credentials;

/// How many networks of a rule are listed.
const MAX_NETWORKS: usize = 8;

/// Describes the rules of an address filter in order. A rule without conditions, such as `deny all`, matches
/// everything, so the description ends there.
pub(super) fn address_filter(filter: &AuthorizationRules) -> FilterView {
    let mut parts = Vec::new();
    let mut default_action = filter.default_action;
    for rule in &filter.rules {
        let Some(condition) = address_condition(rule) else {
            default_action = rule.action;
            break;
        };
        parts.push(format!("{} {condition}", verb(rule.action)));
    }

    let remaining_clients = if parts.is_empty() { "every client" } else { "all others" };
    parts.push(format!("{} {remaining_clients}", verb(default_action)));
    FilterView::Authorization { summary: parts.join("; ") }
}

/// The requests that a rule of an address filter applies to, in words. `None` if it applies to all.
fn address_condition(rule: &AuthorizationRule) -> Option<String> {
    if rule.header_pattern.is_some() {
        return Some(format!("what {} lists", rule.name));
    }

    let networks = rule.client_networks.as_ref().map(|networks| abridged_networks(networks.as_slice()));
    if rule.methods.is_empty() {
        return networks;
    }

    let methods = rule.methods.join(", ");
    match networks {
        Some(networks) => Some(format!("{methods} from {networks}")),
        None => Some(methods),
    }
}

/// Lists at most `MAX_NETWORKS` networks, and counts the rest.
fn abridged_networks(networks: &[impl ToString]) -> String {
    let listed: Vec<String> = networks.iter().take(MAX_NETWORKS).map(ToString::to_string).collect();
    match networks.len() - listed.len() {
        0 => listed.join(", "),
        more => format!("{} and {more} more", listed.join(", ")),
    }
}

pub(super) fn body_limit(BodyLimit { limit }: BodyLimit) -> FilterView {
    FilterView::BodyLimit { summary: format!("413 for a body of more than {limit} bytes") }
}

/// Describes a rate limit that counts requests by `key`, or by client address if there is none.
pub(super) fn rate_limit(
    ClientRateLimit { requests, unit, burst, status, .. }: &ClientRateLimit,
    key: Option<&LimitKey>,
) -> FilterView {
    let period = duration(unit.duration());
    let counted = match key {
        None => "from one address".to_owned(),
        Some(key) if key.is_basic() => format!("with the same {}", key.value),
        Some(key) => format!("with the same {} unless that is empty", key.value),
    };
    FilterView::LocalRateLimit {
        summary: format!(
            "{status} above {requests} requests in {period} {counted}, after a burst of {burst}"
        ),
    }
}

pub(super) fn forward_auth(ForwardAuth { cluster, target, .. }: &ForwardAuth) -> FilterView {
    FilterView::ExternalAuth {
        object: Object::from_origin(&cluster.endpoints.origin),
        port: Some(cluster.endpoints.port),
        path: Some(credentials::shown_url(&target.to_string())),
    }
}

/// Describes the headers that an Ingress sets for its backend. As in nginx, an empty value removes the header.
pub(super) fn proxy_headers(headers: &ProxyHeaders) -> FilterView {
    let mut view = HeadersView { set: Vec::new(), add: Vec::new(), remove: Vec::new() };
    for (name, template) in &headers.0 {
        let name = name.as_str();
        let value = credentials::shown(name, &template.to_string()).to_owned();
        if value.is_empty() {
            view.remove.push(name.to_owned());
        } else {
            view.set.push((name.to_owned(), value));
        }
    }
    FilterView::RequestHeaderModifier(view)
}

pub(super) fn concurrency_limit(
    ClientConcurrencyLimit { requests, status, .. }: &ClientConcurrencyLimit,
) -> FilterView {
    FilterView::LocalRateLimit {
        summary: format!("{status} above {requests} requests at once from one address"),
    }
}

pub(super) fn client_certificate(
    ClientCertificateCheck { secret, mode, .. }: &ClientCertificateCheck,
) -> FilterView {
    let verb = if *mode == ClientMode::AllowValidOnly { "requires" } else { "asks for" };
    FilterView::ClientCertificate { summary: format!("{verb} a client certificate from a CA in {secret}") }
}

pub(super) fn directives(directives: &Directives) -> FilterView {
    let summary = if directives.may_protect() {
        "a snippet may respond or change the request"
    } else {
        "snippets or annotations change headers or the response's body"
    };
    FilterView::Directives { summary: summary.to_owned() }
}

pub(super) fn error_pages(ErrorPages { pages, .. }: &ErrorPages) -> FilterView {
    let statuses: Vec<String> = pages.iter().flat_map(|(statuses, _)| statuses).map(u16::to_string).collect();
    FilterView::ResponseOverride { summary: format!("an error page replaces {}", statuses.join(", ")) }
}
