//! What a configuration does to one request, in a form that can be compared with what another does.
//!
//! It leaves out the names and order of Gateways, routes and policies.

mod authorization;
mod connection;
mod hidden;
mod references;
mod settings;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_model::{
    Action, AuthorizationAction, AuthorizationRules, ClientMode, FailureReason, Filter, Listener,
    ListenerFilters, Model, Origin, Reason, Rule, Trust, UpstreamName, UpstreamProtocol, WeightedBackend,
};

use crate::effective_policies::PolicyView;
use crate::trace::{
    AUTHENTICATION, BackendView, CLIENT_CERTIFICATE, EndpointView, Explanation, FilterView, MatchView,
    Object, Outcome, Tls, protection, words,
};
pub(crate) use authorization::other_conditions;
pub(crate) use hidden::{HiddenSetting, hidden_differences};
pub(crate) use references::{AnonymizedFact, Reference};
pub(crate) use settings::ResolvedSettings;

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
    /// The facts that name objects.
    pub(crate) anonymized: BTreeMap<Fact, AnonymizedFact>,
    /// The kinds of protection that it must pass. Those of a kind can replace each other.
    pub(crate) protections: BTreeSet<&'static str>,
    /// Whether it can reach a backend, or get the content of a direct response.
    pub(crate) is_allowed: bool,
    /// Whether it fails only because its backends are missing or unusable, which a later change can mend.
    pub(crate) lacks_backend: bool,
    pub(crate) winner: Option<Winner>,
    pub(crate) rule: Option<Arc<Rule>>,
    /// The sets of rules that must all allow it, normalized.
    pub(crate) authorization: Vec<AuthorizationRules>,
    /// Whether it can reach a backend over TLS whose certificate is not verified.
    pub(crate) has_unverified_backend: bool,
    resolved: ResolvedSettings,
}

/// The protection of a rule that responds with an error. Any other protection replaces it.
pub(crate) const DENIAL: &str = "denial";
/// A stronger form of [`AUTHORIZATION`], which can be lost while that stays.
pub(crate) const DENIAL_BY_DEFAULT: &str = "denial by default";
pub(crate) const BACKEND_TLS: &str = "backend TLS";

impl Effect {
    /// The effect of a request that `model` has explained.
    pub(crate) fn of_request(explanation: &Explanation, model: &Model, resolved: ResolvedSettings) -> Effect {
        if let Some(connection) = &explanation.connection {
            return Effect::of_unread_request(connection, model);
        }
        let mut effect = Effect { resolved, ..Effect::default() };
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
        effect.add_filters(explanation);
        words::timeouts(explanation).for_each(|timeout| effect.add("timeout", timeout));
        explanation.retry.iter().for_each(|retry| effect.add("retries", words::retry(retry)));
        effect.add_backends(explanation);
        if explanation.request.scheme == "http"
            && explanation.location.as_ref().is_some_and(|to| to.starts_with("https:"))
        {
            effect.protections.insert("HTTPS redirect");
        }
        if let (Some((listener, rule)), Some(matched)) = (&explanation.served_by, &explanation.matched) {
            effect.lacks_backend = !effect.is_allowed && matches!(rule.action, Action::Forward(_));
            effect.add_protections(listener, rule);
            effect.add_listener_settings(listener);
            effect.add_rule_settings(rule, model);
            effect.add_backend_connections(rule.backends(), model);
            let listener_host = explanation.listener.as_ref().and_then(|listener| listener.hostname.clone());
            let matched =
                MatchView { hostname: matched.hostname.clone().or(listener_host), ..matched.clone() };
            effect.winner = Some(Winner {
                route: rule.id.route.clone(),
                rule: rule.id.index,
                scope: matched.to_string(),
            });
            effect.rule = Some(Arc::clone(rule));
        }
        effect.add_policies(&explanation.policies);
        if resolved.rule && effect.rule.as_deref().is_some_and(is_not_found) {
            effect.facts.clear();
        }
        effect
    }

    pub(super) fn add(&mut self, aspect: &'static str, value: String) {
        self.facts.insert(Fact { aspect, value });
    }

    fn add_naming(&mut self, fact: Fact, anonymized: AnonymizedFact) {
        if !anonymized.references.is_empty() {
            self.anonymized.insert(fact.clone(), anonymized);
        }
        self.facts.insert(fact);
    }

    /// Adds a fact that may name these objects.
    fn add_about(
        &mut self,
        aspect: &'static str,
        value: String,
        objects: impl IntoIterator<Item = (String, Reference)>,
    ) {
        let anonymized = AnonymizedFact::of_text(&value, objects);
        self.add_naming(Fact { aspect, value }, anonymized);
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

    /// The policy of a field that is compared as resolved becomes the author of the facts that have been added for that.
    pub(super) fn add_policies(&mut self, policies: &[PolicyView]) {
        for view in policies {
            for field @ (policy, path, value) in view.fields() {
                if let Some(aspect) = self.resolved.aspect_of(policy, path) {
                    let facts = self.facts.iter().filter(|fact| fact.aspect == aspect);
                    self.authors.extend(facts.map(|fact| (fact.clone(), policy.clone())));
                    continue;
                }
                let fact = Fact { aspect: "policy", value: format!("{} {path}: {value}", policy.kind) };
                self.authors.push((fact.clone(), policy.clone()));
                if fact.value.contains("name") {
                    self.add_naming(fact, AnonymizedFact::of_field(view, field));
                } else {
                    self.facts.insert(fact);
                }
            }
        }
    }

    fn add_filters(&mut self, explanation: &Explanation) {
        let (mut request, mut response) = (Vec::new(), Vec::new());
        for view in explanation.listener_filters.iter().chain(&explanation.filters) {
            match view {
                FilterView::RequestHeaderModifier(headers) => request.push(headers),
                FilterView::ResponseHeaderModifier(headers) => response.push(headers),
                _ => self.add_filter(view, explanation, None),
            }
        }
        self.add_headers("request header", request.into_iter(), explanation.request.scheme);
        self.add_headers("response header", response.into_iter(), explanation.request.scheme);
    }

    fn add_filter(&mut self, view: &FilterView, explanation: &Explanation, backend: Option<&BackendView>) {
        let (aspect, service) = match view {
            // A rewrite shows in the request that the backend gets, and a redirect in the result.
            FilterView::UrlRewrite { .. } | FilterView::RequestRedirect { .. } => return,
            FilterView::Authorization { .. } | FilterView::Compression { .. } if self.resolved.rule => return,
            FilterView::BasicAuth { .. } if self.resolved.rule => ("authentication", None),
            // Its name is that of its policy.
            FilterView::Lua { .. } => return self.add("filter", "runs a Lua script".to_owned()),
            FilterView::BodyLimit { .. } => ("body limit", None),
            FilterView::RequestMirror { object, port, .. }
            | FilterView::ExternalAuth { object, port, .. } => ("filter", Some(named(object, *port))),
            _ => ("filter", None),
        };
        let secrets = explanation.served_by.iter().flat_map(|(_, rule)| secrets(rule));
        let secrets =
            secrets.map(|secret| (secret.to_string(), Reference { object: secret.clone(), port: None }));
        let value =
            backend.map_or_else(|| view.to_string(), |backend| format!("{view}, for {}", backend.object));
        let backend = backend.map(|backend| named(&backend.object, backend.port));
        self.add_about(aspect, value, service.into_iter().chain(secrets).chain(backend));
    }

    fn add_backends(&mut self, explanation: &Explanation) {
        let request = &explanation.request;
        for backend in explanation.backends.iter().filter(|backend| backend.weight > 0) {
            let BackendView { object, port, fallback, share, endpoints, reason, .. } = backend;
            self.add_backend((object, *port), (!fallback).then_some(*share), endpoints, *reason);
            backend.filters.iter().for_each(|view| self.add_filter(view, explanation, Some(backend)));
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
        let suffix = port.map(|port| format!(":{port}")).unwrap_or_default();
        let addresses: Vec<&str> = endpoints.iter().map(|endpoint| endpoint.address.as_str()).collect();
        let note = match reason.filter(|reason| *reason != Reason::NoEndpoint.as_str()) {
            Some(reason) => format!(", which fails ({reason})"),
            None if addresses.is_empty() => String::new(),
            None => format!(" at {}", addresses.join(", ")),
        };
        self.add_about("backend", format!("{share} {object}{suffix}{note}"), [named(object, port)]);
    }

    pub(super) fn add_backend_connections(&mut self, backends: &[WeightedBackend], model: &Model) {
        let serving = backends.iter().filter(|backend| backend.weight > 0);
        let clusters = serving.filter_map(|backend| Some((backend, model.clusters.get(backend.cluster()?)?)));
        let mut has_tls = Vec::new();
        for (backend, cluster) in clusters {
            has_tls.push(cluster.tls.is_some());
            let object = Object::of(&backend.origin);
            if cluster.key.protocol == UpstreamProtocol::Http2 {
                self.add_about(
                    "backend protocol",
                    format!("HTTP/2 to {object}"),
                    [named(&object, backend.port)],
                );
            }
            if let Some(tls) = &cluster.tls {
                let name = if let UpstreamName::Given(name) = &tls.server_name {
                    format!(" as {}", name.as_str())
                } else {
                    String::new()
                };
                let is_unverified = tls.trust == Trust::Unchecked;
                let value = format!("to {object}{name}{}", if is_unverified { ", not verified" } else { "" });
                self.has_unverified_backend |= is_unverified;
                self.authors.push((Fact { aspect: BACKEND_TLS, value: value.clone() }, tls.origin.clone()));
                self.add_about(BACKEND_TLS, value, [named(&object, backend.port)]);
            }
        }
        if !has_tls.is_empty() && !has_tls.contains(&false) {
            self.protections.insert(BACKEND_TLS);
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
            if matches!(filter, Filter::Authorization(rules) | Filter::AddressFilter(rules) if denies_by_default(rules))
            {
                self.protections.insert(DENIAL_BY_DEFAULT);
            }
        }
    }
}

pub(super) fn denies_by_default(rules: &AuthorizationRules) -> bool {
    authorization::default_action(rules) == AuthorizationAction::Deny
}

fn named(object: &Object, port: Option<u16>) -> (String, Reference) {
    (object.to_string(), Reference { object: object.origin(), port })
}

/// The Secrets that the views of a rule's filters name.
fn secrets(rule: &Rule) -> impl Iterator<Item = &Origin> {
    let of_backends = rule.backends().iter().flat_map(|backend| &backend.filters);
    rule.filters.iter().chain(of_backends).filter_map(|filter| match filter {
        Filter::BasicAuth(filter) => Some(&filter.secret),
        Filter::Credential(filter) => Some(&filter.secret),
        Filter::ClientCertificate(filter) => Some(&filter.secret),
        _ => None,
    })
}

/// Whether it responds as the proxy does without a rule. Each host of an Ingress has such a rule, which `convert` may keep.
fn is_not_found(rule: &Rule) -> bool {
    match &rule.action {
        Action::Fail(failure) => failure.reason == FailureReason::NoRule,
        Action::Respond(response) => response.status == Some(404) && response.body.is_none(),
        Action::Forward(_) | Action::Redirect(_) => false,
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
