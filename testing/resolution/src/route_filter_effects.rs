//! Renders what HTTPRouteFilters, session persistence and backend settings put into the model, for the cases.

use portcullis_model::{
    Action, CredentialInjection, DynamicRewrite, Filter, HostSource, Model, SessionCarrier,
    SessionPersistence, Substitution,
};
use serde_json::{Map, Value};

use crate::served::{by_route, filter, named_backend};

/// Such as `rewrite path ^/a -> /b, host from header x-host, forwarded`.
pub(super) fn rewrite(rewrite: &DynamicRewrite) -> String {
    let text = |one: &Substitution| format!("{} -> {}", one.pattern(), one.replacement());
    let path = rewrite.path.iter().map(|path| format!("path {}", text(path)));
    let host = rewrite.host.iter().map(|host| {
        let source = match host {
            HostSource::Header(name) => format!("header {}", name.as_str()),
            HostSource::Endpoint => "endpoint".to_owned(),
            HostSource::Path(path) => format!("path {}", text(path)),
        };
        format!("host from {source}{}", if rewrite.append_forwarded_host { ", forwarded" } else { "" })
    });
    format!("rewrite {}", path.chain(host).collect::<Vec<_>>().join(", "))
}

/// Such as `overwrite authorization=Bearer a from token`.
pub(super) fn credential(injection: &CredentialInjection) -> String {
    let verb = if injection.overwrite { "overwrite" } else { "inject" };
    let value = String::from_utf8_lossy(injection.credential.expose().as_bytes());
    format!("{verb} {}={value} from {}", injection.header.as_str(), injection.secret.name)
}

/// Such as `session in permanent cookie s at / for 3600s`.
pub(super) fn session(session: &SessionPersistence) -> String {
    let carrier = match &session.carrier {
        SessionCarrier::Cookie { name, path, permanent: true } => {
            format!("permanent cookie {name} at {path}")
        }
        SessionCarrier::Cookie { name, path, permanent: false } => format!("cookie {name} at {path}"),
        SessionCarrier::Header(name) => format!("header {}", name.as_str()),
    };
    let timeout = session.absolute_timeout.map(|timeout| format!(" for {timeout:?}"));
    format!("session in {carrier}{}", timeout.unwrap_or_default())
}

/// `route: [[filter…]…]`, for each backend of its first rule.
pub(super) fn backend_filters(model: &Model) -> Map<String, Value> {
    let texts = |filters: &[Filter]| Value::from(filters.iter().map(filter).collect::<Vec<_>>());
    by_route(model, |route| route.rules[0].backends().iter().map(|backend| texts(&backend.filters)).collect())
}

/// `route: [response…]`, as the model serialises the direct responses of its rules.
pub(super) fn responses(model: &Model) -> Map<String, Value> {
    by_route(model, |route| {
        let responses = route.rules.iter().filter_map(|rule| match &rule.action {
            Action::Respond(response) => serde_json::to_value(response).ok(),
            _ => None,
        });
        responses.collect()
    })
}

/// `name:port: [setting…]` of the clusters that are dynamic resolvers or have a retry budget.
pub(super) fn backend_settings(model: &Model) -> Map<String, Value> {
    let rendered = model.clusters.values().filter_map(|cluster| {
        let budget = cluster.policy.retry_budget.map(|budget| {
            format!(
                "retries {}% of {:?}, or {} in {:?}",
                budget.percent, budget.interval, budget.min_count, budget.min_interval
            )
        });
        let resolver = cluster.is_dynamic_resolver.then(|| "dynamic resolver".to_owned());
        let settings: Vec<String> = budget.into_iter().chain(resolver).collect();
        (!settings.is_empty()).then(|| (named_backend(&cluster.key.endpoints), settings.into()))
    });
    rendered.collect()
}

/// `name:port: [address in zone named hostname…]`.
pub(super) fn endpoint_details(model: &Model) -> Map<String, Value> {
    let rendered = model.endpoints.iter().map(|(key, endpoints)| {
        let texts = endpoints.endpoints.iter().map(|endpoint| {
            let zone = endpoint.zone.iter().map(|zone| format!(" in {zone}"));
            let name = endpoint.hostname.iter().map(|name| format!(" named {}", name.as_str()));
            format!("{}{}", endpoint.address, zone.chain(name).collect::<String>())
        });
        (named_backend(key), texts.collect::<Vec<_>>().into())
    });
    rendered.collect()
}
