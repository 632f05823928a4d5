//! What a configuration does to one request, in a form that can be compared with what another does.
//!
//! It leaves out the names and order of Gateways, routes and policies.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_model::{
    Action, AuthorizationAction, ClientMode, ClientNetworks, ClientOptions, FailureReason, Filter, Listener,
    ListenerFilters, Model, Origin, Protection, ProtectionKind, Reason, Rule, WeightedBackend,
};
use serde_json::Value;

use super::explanation::{BackendView, EndpointView, Explanation, FilterView, Object, Outcome, Tls};
use super::{PolicyView, guards, text};

/// One statement about a request, such as its backends.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fact {
    /// What it is about. An effect may have several facts about the same.
    pub(crate) aspect: &'static str,
    pub(crate) value: String,
}

/// The rule that gets a request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Winner {
    pub(crate) route: Origin,
    pub(crate) rule: usize,
    /// The requests that it matches, in words.
    pub(crate) scope: String,
}

/// What happens to a request. One that no rule takes has the default.
#[derive(Debug, Default)]
pub(crate) struct Effect {
    pub(crate) facts: BTreeSet<Fact>,
    /// The policy that each fact comes from, if any.
    pub(crate) authors: Vec<(Fact, Origin)>,
    /// The kinds of protection that it must pass. Those of a kind can replace each other.
    pub(crate) protections: BTreeSet<&'static str>,
    /// Whether it can reach a backend, or get the content of a direct response.
    pub(crate) is_allowed: bool,
    pub(crate) winner: Option<Winner>,
    pub(crate) rule: Option<Arc<Rule>>,
}

/// The protection of a rule that responds with an error. Any other protection replaces it.
pub(crate) const DENIAL: &str = "denial";
/// A stronger form of [`AUTHORIZATION`], which can be lost while that stays.
pub(crate) const DENIAL_BY_DEFAULT: &str = "denial by default";
const CLIENT_CERTIFICATE: &str = "client certificate";
const AUTHENTICATION: &str = "authentication";
pub(crate) const AUTHORIZATION: &str = "authorization";

impl Effect {
    /// The effect of a request that `model` has explained.
    pub(crate) fn of_request(explanation: &Explanation, model: &Model) -> Effect {
        let mut effect = Effect::default();
        if explanation.outcome == Outcome::Reject {
            return effect;
        }
        effect.add("result", result(explanation));
        effect.is_allowed = explanation.outcome == Outcome::Forward
            || (explanation.outcome == Outcome::Respond
                && explanation
                    .status
                    .is_some_and(|status| status < 400 && explanation.grpc_status.is_none()));
        effect.add_certificate(explanation.tls.as_ref());
        effect.add_policies(&explanation.policies);
        effect.add_filters(explanation.listener_filters.iter().chain(&explanation.filters), "");
        text::timeouts(explanation).for_each(|timeout| effect.add("timeout", timeout));
        explanation.retry.iter().for_each(|retry| effect.add("retries", text::retry(retry)));
        effect.add_backends(explanation);
        if explanation.request.scheme == "http"
            && explanation.location.as_ref().is_some_and(|to| to.starts_with("https:"))
        {
            effect.protections.insert("HTTPS redirect");
        }
        if let (Some((listener, rule)), Some(matched)) = (&explanation.served_by, &explanation.matched) {
            effect.add_protections(listener, rule);
            effect.add_settings(listener, rule);
            effect.add_backend_tls(rule.backends(), model);
            let listener_host = explanation.listener.as_ref().and_then(|listener| listener.hostname.clone());
            let matched =
                super::MatchView { hostname: matched.hostname.clone().or(listener_host), ..matched.clone() };
            effect.winner = Some(Winner {
                route: rule.id.route.clone(),
                rule: rule.id.index,
                scope: matched.to_string(),
            });
            effect.rule = Some(Arc::clone(rule));
        }
        effect
    }

    pub(super) fn add(&mut self, aspect: &'static str, value: String) {
        self.facts.insert(Fact { aspect, value });
    }

    /// The settings that no policy lists, since they come from TLS options, Ingresses or their ConfigMap.
    fn add_settings(&mut self, listener: &Listener, rule: &Rule) {
        if listener.client.effective_policy.is_none() && *listener.client != ClientOptions::default() {
            self.add_fields("listener", "", &serde_json::to_value(&*listener.client).unwrap_or_default());
        }
        if let Some(tls) = listener.protocol.tls() {
            self.add_fields("TLS option", "", &serde_json::to_value(&tls.options).unwrap_or_default());
        }
        let lists = rule
            .filters
            .iter()
            .filter_map(|filter| if let Filter::AddressFilter(list) = filter { Some(list) } else { None });
        for (index, entry) in lists.flat_map(|list| list.rules.iter().enumerate()) {
            let networks: Vec<String> = entry
                .client_networks
                .iter()
                .flat_map(ClientNetworks::as_slice)
                .map(ToString::to_string)
                .collect();
            let verb = if entry.action == AuthorizationAction::Allow { "allows" } else { "denies" };
            let clients = if networks.is_empty() { "all others".to_owned() } else { networks.join(", ") };
            self.add("addresses", format!("rule {index} {verb} {clients}"));
        }
    }

    /// A fact for each field that is no object.
    fn add_fields(&mut self, aspect: &'static str, path: &str, value: &Value) {
        match value.as_object() {
            Some(fields) => fields
                .iter()
                .for_each(|(name, value)| self.add_fields(aspect, &format!("{path}.{name}"), value)),
            None => self.add(aspect, format!("{}: {value}", path.trim_start_matches('.'))),
        }
    }

    pub(super) fn add_certificate(&mut self, tls: Option<&Tls>) {
        if let Some(certificate) = tls.and_then(|tls| tls.certificate.as_ref()) {
            let fact = Fact {
                aspect: "certificate",
                value: format!("for {} until {}", certificate.names.join(", "), certificate.not_after),
            };
            self.authors.push((fact.clone(), certificate.object.origin()));
            self.facts.insert(fact);
        }
    }

    pub(super) fn add_policies(&mut self, policies: &[PolicyView]) {
        for (policy, path, value) in policies.iter().flat_map(PolicyView::fields) {
            let fact = Fact { aspect: "policy", value: format!("{} {path}: {value}", policy.kind) };
            self.authors.push((fact.clone(), policy.clone()));
            self.facts.insert(fact);
        }
    }

    /// A rewrite shows in the request that the backend gets, and a redirect in the result.
    fn add_filters<'v>(&mut self, filters: impl Iterator<Item = &'v FilterView>, suffix: &str) {
        let is_shown = |view: &&FilterView| {
            !matches!(view, FilterView::UrlRewrite { .. } | FilterView::RequestRedirect { .. })
        };
        filters.filter(is_shown).for_each(|view| self.add("filter", format!("{view}{suffix}")));
    }

    fn add_backends(&mut self, explanation: &Explanation) {
        let request = &explanation.request;
        for backend in explanation.backends.iter().filter(|backend| backend.weight > 0) {
            let BackendView { object, port, fallback, share, endpoints, reason, .. } = backend;
            self.add_backend((object, *port), (!fallback).then_some(*share), endpoints, *reason);
            self.add_filters(backend.filters.iter(), &format!(", for {object}"));
            let (host, path) = (backend.host.split(':').next(), backend.path.split('?').next());
            if (host, path) != (Some(&request.host), Some(&request.path)) {
                self.add("rewrite", format!("{}{}", backend.host, backend.path));
            }
        }
    }

    /// `share` is a percentage, or `None` for a fallback. `reason` says why its requests fail.
    pub(super) fn add_backend(
        &mut self,
        (object, port): (&Object, Option<u16>),
        share: Option<f64>,
        endpoints: &[EndpointView],
        reason: Option<&str>,
    ) {
        let share =
            share.map_or_else(|| "fallback".to_owned(), |share| format!("{}%", (share * 1e4).round() / 1e4));
        let port = port.map(|port| format!(":{port}")).unwrap_or_default();
        let addresses: Vec<&str> = endpoints.iter().map(|endpoint| endpoint.address.as_str()).collect();
        let note = match reason.filter(|reason| *reason != Reason::NoEndpoint.as_str()) {
            Some(reason) => format!(", which fails ({reason})"),
            None if addresses.is_empty() => String::new(),
            None => format!(" at {}", addresses.join(", ")),
        };
        self.add("backend", format!("{share} {object}{port}{note}"));
    }

    pub(super) fn add_backend_tls(&mut self, backends: &[WeightedBackend], model: &Model) {
        let serving = backends.iter().filter(|backend| backend.weight > 0);
        let clusters = serving.filter_map(|backend| Some((backend, model.clusters.get(backend.cluster()?)?)));
        let mut has_tls = Vec::new();
        for (backend, cluster) in clusters {
            has_tls.push(cluster.tls.is_some());
            if let Some(tls) = &cluster.tls {
                let fact =
                    Fact { aspect: "backend TLS", value: format!("to {}", Object::of(&backend.origin)) };
                self.authors.push((fact.clone(), tls.origin.clone()));
                self.facts.insert(fact);
            }
        }
        if !has_tls.is_empty() && !has_tls.contains(&false) {
            self.protections.insert("backend TLS");
        }
    }

    pub(crate) fn add_client_validation(&mut self, listener: &Listener) {
        let clients = listener.protocol.tls().and_then(|tls| tls.clients.as_ref());
        if clients.is_some_and(|clients| clients.mode == ClientMode::AllowValidOnly) {
            self.protections.insert(CLIENT_CERTIFICATE);
            self.add("clients", "need a valid certificate".to_owned());
        }
    }

    pub(crate) fn add_protections(&mut self, listener: &Listener, rule: &Rule) {
        self.add_client_validation(listener);
        if matches!(&listener.filters, ListenerFilters::Ask(filters) if !filters.is_empty()) {
            self.protections.insert(AUTHENTICATION);
        }
        let is_denied = match &rule.action {
            Action::Respond(response) => response.status.is_some_and(|status| status >= 400),
            Action::Fail(failure) => failure.reason == FailureReason::FilterUnresolved,
            Action::Forward(_) | Action::Redirect(_) => false,
        };
        self.protections.extend(is_denied.then_some(DENIAL));
        for filter in listener.filter_chain(rule, None).rule {
            self.protections.extend(protection(filter, rule));
            if matches!(filter, Filter::Authorization(rules) | Filter::AddressFilter(rules) if rules.default_action == AuthorizationAction::Deny)
            {
                self.protections.insert(DENIAL_BY_DEFAULT);
            }
        }
    }
}

fn protection(filter: &Filter, rule: &Rule) -> Option<&'static str> {
    let is_guard = !guards::origins(filter, rule).is_empty();
    match (filter, filter.kind().protection()?) {
        (Filter::Authorization(_) | Filter::AddressFilter(_), _) => is_guard.then_some(AUTHORIZATION),
        (Filter::ClientCertificate(_), _) => Some(CLIENT_CERTIFICATE),
        (Filter::Csrf(_), _) => Some("CSRF check"),
        (Filter::Directives(_), _) => {
            rule.access_controls().any(|one| one == Protection::Filter(filter)).then_some("snippet")
        }
        (_, ProtectionKind::Auth) => is_guard.then_some(AUTHENTICATION),
        (_, ProtectionKind::Extension) => Some("extension"),
        (_, ProtectionKind::RateLimit) => {
            rule.protections().any(|one| matches!(one, Protection::RateLimit { .. })).then_some("rate limit")
        }
        (_, ProtectionKind::RequestCheck) => Some("rate limit"),
    }
}

/// Without the message, which names objects.
fn result(explanation: &Explanation) -> String {
    let status = explanation.status.unwrap_or_default();
    match (explanation.outcome, &explanation.location) {
        (Outcome::Forward, _) => "forwarded".to_owned(),
        (_, Some(location)) => format!("{status} to {location}"),
        _ => format!("{status} ({})", explanation.reason.unwrap_or_default()),
    }
}

/// The name of a setting in which two rules differ although their explanations may not, since those leave out credentials
/// and code. Credentials count only with `has_real_secrets`.
pub(crate) fn hidden_difference(old: &Rule, new: &Rule, has_real_secrets: bool) -> Option<&'static str> {
    let difference = |pair: (&Filter, &Filter)| match pair {
        (Filter::BasicAuth(_) | Filter::ApiKeyAuth(_), _) if !has_real_secrets => None,
        (Filter::BasicAuth(old), Filter::BasicAuth(new)) => {
            (old.users != new.users).then_some("the users or their passwords")
        }
        (Filter::ApiKeyAuth(old), Filter::ApiKeyAuth(new)) => {
            (old.keys != new.keys).then_some("the API keys")
        }
        (Filter::Directives(old), Filter::Directives(new)) => (old != new).then_some("the directives"),
        _ => None,
    };
    let pairs = old
        .filters
        .iter()
        .filter_map(|old| Some((old, new.filters.iter().find(|new| new.kind() == old.kind())?)));
    let is_single = |(old_filter, _): &(&Filter, &Filter)| {
        old.filters.iter().filter(|other| other.kind() == old_filter.kind()).count() == 1
    };
    pairs.filter(is_single).find_map(difference).or(match (&old.action, &new.action) {
        (Action::Respond(old), Action::Respond(new)) => (old != new).then_some("the direct response"),
        _ => None,
    })
}
