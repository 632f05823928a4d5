//! A *treatment* is what one configuration does with one *sample* (a made-up request or connection): the result that
//! the client gets, and the listener, rule and protections that apply.
//!
//! `diff` builds a treatment for the old and for the new configuration, and compares the two.

use std::fmt;
use std::sync::Arc;

use portcullis_api::Kind;
use portcullis_model::{
    Action, EffectivePolicy, FailureReason, Filter, HostPattern, L4Route, Listener, Model, Origin,
    Protections, Reach, Reason, Rule, WeightedBackend,
};

use super::renames::Reference;
use crate::trace::l4::{self, TlsMode};
use crate::trace::{Explanation, MatchView, Outcome, RequestQuery, Tls};

/// What one configuration does with a sample, which is a request or a connection.
pub(super) struct Treatment<'e> {
    pub(super) model: &'e Model,
    /// `None` if the sample is not served: no listener or rule takes it.
    pub(super) result: Option<RequestResult<'e>>,
    /// Whether the sample's connection is refused or closed, or its listener fails every request.
    pub(super) is_refused: bool,
    pub(super) tls: Option<&'e Tls>,
    pub(super) listener: Option<&'e Listener>,
    pub(super) rule: Option<&'e Rule>,
    pub(super) l4_route: Option<&'e L4Route>,
    /// The request and its trace. Only set if the proxy reads the request, and so not for a connection.
    pub(super) request: Option<(&'e RequestQuery, &'e Explanation)>,
    /// The rule or L4 route that gets the sample.
    pub(super) winner: Option<Winner>,
    /// The protections that the sample must pass.
    pub(super) protections: Protections,
}

/// What the client gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequestResult<'e> {
    Forwarded,
    /// An HTTP request that arrives at a TCP or TLS listener, which forwards the connection without parsing the
    /// request.
    ForwardedUnread,
    /// A TLS connection that the listener terminates, and then forwards.
    Decrypted,
    Redirect {
        status: u16,
        location: &'e str,
    },
    /// A local reply. It is identified by its reason code. The message is left out because it names objects, and
    /// renaming an object must not count as a different result.
    Response {
        status: u16,
        reason: &'static str,
    },
    /// A call to a Service that the mesh leaves alone.
    NotIntercepted,
}

/// The rule that gets a request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Winner {
    pub(super) route: Origin,
    pub(super) rule: usize,
    /// The requests that the rule matches, in words.
    pub(super) scope: String,
}

impl<'e> Treatment<'e> {
    /// A sample that no rule takes.
    fn unserved(model: &'e Model) -> Treatment<'e> {
        Treatment {
            model,
            result: None,
            is_refused: false,
            tls: None,
            listener: None,
            rule: None,
            l4_route: None,
            request: None,
            winner: None,
            protections: Protections::default(),
        }
    }

    pub(super) fn for_request(
        query: &'e RequestQuery,
        explanation: &'e Explanation,
        model: &'e Model,
    ) -> Treatment<'e> {
        // A TCP or TLS listener takes the request's connection without reading it.
        if let Some(connection) = &explanation.connection {
            let mut treatment = Treatment::for_connection(connection, model);
            if treatment.result == Some(RequestResult::Forwarded) {
                treatment.result = Some(RequestResult::ForwardedUnread);
            }
            return treatment;
        }

        if explanation.outcome == Outcome::Reject {
            // Without a status, the connection itself is refused.
            let is_refused = explanation.status.is_none_or(|status| status >= 500);
            let mut treatment = Treatment { is_refused, ..Treatment::unserved(model) };
            // A rejection comes before route matching. With a 5xx status, it can only mean that a filter of the listener
            // cannot run. The listener then fails closed, which counts as denying the request.
            if is_refused && explanation.status.is_some() {
                treatment.protections.add_denial();
            }
            return treatment;
        }

        let served_by = explanation.served_by.as_ref();
        Treatment {
            protections: request_protections(explanation, model),
            result: Some(RequestResult::new(explanation)),
            tls: explanation.tls.as_ref(),
            listener: served_by.map(|(listener, _)| &**listener),
            rule: served_by.map(|(_, rule)| &**rule),
            request: Some((query, explanation)),
            winner: Winner::for_request(explanation),
            ..Treatment::unserved(model)
        }
    }

    pub(super) fn for_connection(explanation: &'e l4::Explanation, model: &'e Model) -> Treatment<'e> {
        let Some((listener, route)) = &explanation.served_by else {
            return Treatment { is_refused: true, ..Treatment::unserved(model) };
        };
        let is_decrypted = explanation.tls_mode == Some(TlsMode::Terminate);
        let mut protections =
            Protections::of_connection(listener, route).with_backend_tls(&route.backends, model);

        // The connection reaches a backend, so its protections guard real content.
        protections.set_reach(Reach::Content);
        Treatment {
            protections,
            result: Some(if is_decrypted { RequestResult::Decrypted } else { RequestResult::Forwarded }),
            tls: explanation.tls.as_ref(),
            listener: Some(listener),
            l4_route: Some(route),
            winner: Some(Winner::for_connection(listener, route, &explanation.connection.host)),
            ..Treatment::unserved(model)
        }
    }

    /// Whether the sample can reach a backend, or get the content of a direct response.
    pub(super) fn is_allowed(&self) -> bool {
        self.l4_route.is_some() || self.request.is_some_and(|(_, explanation)| is_allowed(explanation))
    }

    /// Whether the sample's rule fails every request. Two failures do not count: the generated 404 for "no rule
    /// matches" (`NoRule`), and a filter or protection that cannot run (`FilterUnresolved`).
    pub(super) fn has_broken_rule(&self) -> bool {
        let Some(Action::Fail(failure)) = self.rule.map(|rule| &rule.action) else { return false };
        !matches!(failure.reason, FailureReason::NoRule | FailureReason::FilterUnresolved)
    }

    pub(super) fn has_ingress_rule(&self) -> bool {
        self.rule.is_some_and(|rule| *rule.id.route.kind == *Kind::Ingress.as_str())
    }

    /// Treats the sample as not served if its rule only responds with a plain 404, as the proxy would without any rule.
    /// Each host of an Ingress has such a catch-all rule, and routes converted from the Ingress may or may not have it.
    /// That difference should not be reported. Only `winner` and `protections` are kept.
    pub(super) fn ignore_not_found_rule(&mut self) {
        let is_not_found = self.rule.is_some_and(|rule| match &rule.action {
            Action::Fail(failure) => failure.reason == FailureReason::NoRule,
            Action::Respond(response) => response.status == Some(404) && response.body.is_none(),
            Action::Forward(_) | Action::Redirect(_) => false,
        });
        if is_not_found {
            let winner = self.winner.take();
            let protections = std::mem::take(&mut self.protections);
            *self = Treatment { winner, protections, ..Treatment::unserved(self.model) };
        }
    }

    /// All backends of the sample's rule or L4 route, including those without a weight.
    pub(super) fn backends(&self) -> &'e [WeightedBackend] {
        match (self.rule, self.l4_route) {
            (Some(rule), _) => rule.backends(),
            (None, Some(route)) => &route.backends,
            (None, None) => &[],
        }
    }

    /// Where the sample arrives: each backend with a weight and each mirror, with the path that it gets. The path is
    /// `None` if the proxy does not read the request.
    pub(super) fn arrivals(&self) -> Vec<(Reference<'e>, Option<&'e str>)> {
        let views = self.request.map_or_default(|(_, explanation)| &explanation.backends[..]);
        let mut arrivals = Vec::new();
        for (index, backend) in self.backends().iter().enumerate() {
            if backend.weight > 0 {
                let path = views.get(index).and_then(|view| view.path.split('?').next());
                arrivals.push((Reference::to(backend), path));
            }
        }

        // A mirror is assumed to get the same path as the first backend.
        let Some(&(_, path)) = arrivals.first() else { return arrivals };
        let rule_filters = self.rule.map_or_default(|rule| &rule.filters[..]);
        let backend_filters = self.backends().iter().flat_map(|backend| &backend.filters);
        for filter in rule_filters.iter().chain(backend_filters) {
            if let Filter::Mirror(mirror) = filter
                && mirror.share.numerator > 0
            {
                arrivals.push((Reference { object: &mirror.origin, port: mirror.port }, path));
            }
        }
        arrivals
    }

    /// The policies in effect on the sample: the listener's, and then those of the rule or L4 route.
    pub(super) fn policies(&self) -> impl Iterator<Item = &'e Arc<EffectivePolicy>> + use<'e> {
        let mut policies = Vec::new();
        if let Some(policy) = self.listener.and_then(|listener| listener.client.effective_policy.as_ref()) {
            policies.push(policy);
        }
        if let Some(options) = self.rule.and_then(|rule| rule.options.as_ref()) {
            policies.extend(options.effective_policies());
        }
        if let Some(route) = self.l4_route {
            policies.extend(route.effective_policies());
        }
        policies.into_iter()
    }
}

/// Whether a traced request is forwarded, or gets a successful direct response.
fn is_allowed(explanation: &Explanation) -> bool {
    let is_success =
        explanation.status.is_some_and(|status| status < 400) && explanation.grpc_status.is_none();
    explanation.outcome == Outcome::Forward || (explanation.outcome == Outcome::Respond && is_success)
}

/// The protections of a request: those of its rule, and those that only its trace shows.
fn request_protections(explanation: &Explanation, model: &Model) -> Protections {
    let Some((listener, rule)) = &explanation.served_by else { return Protections::default() };
    let mut protections = Protections::of_request(listener, rule)
        .with_backend_tls(rule.backends(), model)
        .with_host(listener, &HostPattern::parse(&explanation.request.host));

    // `Reach` says how far the request gets if it passes the protections: to content, or to nothing worth protecting.
    let reach = if is_allowed(explanation) {
        Reach::Content
    } else {
        match rule.action {
            // The rule forwards, but this request got an error. Other requests for the same rule may reach a backend.
            Action::Forward(_) => Reach::MissingBackend,
            Action::Redirect(_) | Action::Respond(_) | Action::Fail(_) => Reach::Nothing,
        }
    };
    protections.set_reach(reach);

    let leads_to_https = explanation.location.as_ref().is_some_and(|location| location.starts_with("https:"));
    if explanation.request.scheme == "http" && leads_to_https {
        protections.add_https_redirect();
    }

    // A direct response with an error status is a way of blocking a path, so it counts as a protection.
    let is_error = explanation.status.is_some_and(|status| status >= 400);
    if is_error && explanation.reason == Some(Reason::DirectResponse.as_str()) {
        protections.add_denial();
    }
    protections
}

impl RequestResult<'_> {
    fn new(explanation: &Explanation) -> RequestResult<'_> {
        let status = explanation.status.unwrap_or_default();
        match (explanation.outcome, &explanation.location) {
            (Outcome::Forward, _) => RequestResult::Forwarded,
            (_, Some(location)) => RequestResult::Redirect { status, location },
            (_, None) => RequestResult::Response { status, reason: explanation.reason.unwrap_or_default() },
        }
    }
}

impl fmt::Display for RequestResult<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RequestResult::Forwarded => f.write_str("forwarded"),
            RequestResult::ForwardedUnread => f.write_str("forwarded as a connection"),
            RequestResult::Decrypted => f.write_str("decrypted and forwarded"),
            RequestResult::Redirect { status, location } => write!(f, "{status} to {location}"),
            RequestResult::Response { status, reason } => write!(f, "{status} ({reason})"),
            RequestResult::NotIntercepted => f.write_str("not intercepted"),
        }
    }
}

impl Winner {
    fn for_request(explanation: &Explanation) -> Option<Winner> {
        let (_, rule) = explanation.served_by.as_ref()?;
        let matched = explanation.matched.as_ref()?;

        // A route without a hostname has that of its listener.
        let listener_host = explanation.listener.as_ref().and_then(|listener| listener.hostname.clone());
        let matched = MatchView { hostname: matched.hostname.clone().or(listener_host), ..matched.clone() };
        Some(Winner { route: rule.id.route.clone(), rule: rule.id.index, scope: matched.to_string() })
    }

    fn for_connection(listener: &Listener, route: &L4Route, host: &str) -> Winner {
        let hostnames = route.hostnames.iter().filter_map(|hostname| hostname.meet(&listener.hostname));
        let most_specific =
            hostnames.filter(|hostname| hostname.matches(host)).max_by_key(|hostname| hostname.rank());
        let scope = format!("host {}", most_specific.unwrap_or(&listener.hostname));

        // An L4 route has only one rule in effect.
        Winner { route: route.origin.clone(), rule: 0, scope }
    }
}
