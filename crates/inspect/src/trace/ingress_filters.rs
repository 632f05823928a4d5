//! Describes the filters that only Ingresses have.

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

/// Its rules in order. One without conditions ends them, as `deny all` does.
pub(super) fn address_filter(filter: &AuthorizationRules) -> FilterView {
    let (mut parts, mut otherwise) = (Vec::new(), filter.default_action);
    for rule in &filter.rules {
        let Some(condition) = address_condition(rule) else {
            otherwise = rule.action;
            break;
        };
        parts.push(format!("{} {condition}", verb(rule.action)));
    }
    parts.push(format!(
        "{} {}",
        verb(otherwise),
        if parts.is_empty() { "every client" } else { "all others" }
    ));
    FilterView::Authorization { summary: parts.join("; ") }
}

fn address_condition(rule: &AuthorizationRule) -> Option<String> {
    if rule.header_pattern.is_some() {
        return Some(format!("what {} lists", rule.name));
    }
    let networks = rule.client_networks.as_ref().map(|networks| {
        let all = networks.as_slice();
        let listed: Vec<String> = all.iter().take(MAX_NETWORKS).map(ToString::to_string).collect();
        match all.len() - listed.len() {
            0 => listed.join(", "),
            more => format!("{} and {more} more", listed.join(", ")),
        }
    });
    let methods = (!rule.methods.is_empty()).then(|| rule.methods.join(", "));
    match (methods, networks) {
        (Some(methods), Some(networks)) => Some(format!("{methods} from {networks}")),
        (methods, networks) => methods.or(networks),
    }
}

pub(super) fn body_limit(BodyLimit { limit }: BodyLimit) -> FilterView {
    FilterView::BodyLimit { summary: format!("413 for a body of more than {limit} bytes") }
}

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
        object: Object::of(&cluster.endpoints.origin),
        port: Some(cluster.endpoints.port),
        path: Some(credentials::shown_url(&target.to_string())),
    }
}

pub(super) fn proxy_headers(headers: &ProxyHeaders) -> FilterView {
    let shown = |name: &str, value: &str| (name.to_owned(), credentials::shown(name, value).to_owned());
    let texts = headers.0.iter().map(|(name, value)| shown(name.as_str(), &value.to_string()));
    let (removed, set): (Vec<_>, Vec<_>) = texts.partition(|(_, value)| value.is_empty());
    FilterView::RequestHeaderModifier(HeadersView {
        set: set.into_iter().collect(),
        add: Default::default(),
        remove: removed.into_iter().map(|(name, _)| name).collect(),
    })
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
