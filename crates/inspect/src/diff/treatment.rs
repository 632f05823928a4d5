//! What one configuration does with one sample: its result, and the parts of the model that apply to it.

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

/// A request or connection in one configuration.
pub(super) struct Treatment<'e> {
    pub(super) model: &'e Model,
    /// `None` if it is not served: no listener or rule takes it.
    pub(super) result: Option<RequestResult<'e>>,
    /// Whether its connection is refused or closed, or its listener fails every request.
    pub(super) is_refused: bool,
    pub(super) tls: Option<&'e Tls>,
    pub(super) listener: Option<&'e Listener>,
    pub(super) rule: Option<&'e Rule>,
    pub(super) l4_route: Option<&'e L4Route>,
    /// Set if the proxy reads the request.
    pub(super) request: Option<(&'e RequestQuery, &'e Explanation)>,
    pub(super) winner: Option<Winner>,
    /// What it must pass.
    pub(super) protections: Protections,
}

/// What the client gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequestResult<'e> {
    Forwarded,
    /// A request whose listener forwards its connection.
    ForwardedUnread,
    Decrypted,
    Redirect {
        status: u16,
        location: &'e str,
    },
    /// With the reason code, but without the message, which names objects.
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
    /// The requests that it matches, in words.
    pub(super) scope: String,
}

impl<'e> Treatment<'e> {
    fn unserved(model: &'e Model, is_refused: bool) -> Treatment<'e> {
        Treatment {
            model,
            result: None,
            is_refused,
            tls: None,
            listener: None,
            rule: None,
            l4_route: None,
            request: None,
            winner: None,
            protections: Protections::default(),
        }
    }

    pub(super) fn of_request(
        query: &'e RequestQuery,
        explanation: &'e Explanation,
        model: &'e Model,
    ) -> Treatment<'e> {
        if let Some(connection) = &explanation.connection {
            let mut treatment = Treatment::of_connection(connection, model);
            if treatment.result == Some(RequestResult::Forwarded) {
                treatment.result = Some(RequestResult::ForwardedUnread);
            }
            return treatment;
        }
        if explanation.outcome == Outcome::Reject {
            let is_refused = explanation.status.is_none_or(|status| status >= 500);
            let mut treatment = Treatment::unserved(model, is_refused);
            // Before route matching, only a listener's filter that cannot run gives a server error.
            if is_refused && explanation.status.is_some() {
                treatment.protections.add_denial();
            }
            return treatment;
        }
        let served_by = explanation.served_by.as_ref();
        Treatment {
            protections: request_protections(explanation, model),
            result: Some(RequestResult::of(explanation)),
            tls: explanation.tls.as_ref(),
            listener: served_by.map(|(listener, _)| &**listener),
            rule: served_by.map(|(_, rule)| &**rule),
            request: Some((query, explanation)),
            winner: Winner::of_request(explanation),
            ..Treatment::unserved(model, false)
        }
    }

    pub(super) fn of_connection(explanation: &'e l4::Explanation, model: &'e Model) -> Treatment<'e> {
        let Some((listener, route)) = &explanation.served_by else { return Treatment::unserved(model, true) };
        let is_decrypted = explanation.tls_mode == Some(TlsMode::Terminate);
        let mut protections =
            Protections::of_connection(listener, route).with_backend_tls(&route.backends, model);
        protections.set_reach(Reach::Content);
        Treatment {
            protections,
            result: Some(if is_decrypted { RequestResult::Decrypted } else { RequestResult::Forwarded }),
            tls: explanation.tls.as_ref(),
            listener: Some(listener),
            l4_route: Some(route),
            winner: Some(Winner::of_connection(listener, route, &explanation.connection.host)),
            ..Treatment::unserved(model, false)
        }
    }

    /// Whether it can reach a backend, or get the content of a direct response.
    pub(super) fn is_allowed(&self) -> bool {
        self.l4_route.is_some() || self.request.is_some_and(|(_, explanation)| is_allowed(explanation))
    }

    /// Whether its rule fails for a reason other than a protection that cannot be enforced.
    pub(super) fn has_broken_rule(&self) -> bool {
        let Some(Action::Fail(failure)) = self.rule.map(|rule| &rule.action) else { return false };
        !matches!(failure.reason, FailureReason::NoRule | FailureReason::FilterUnresolved)
    }

    pub(super) fn is_of_ingress(&self) -> bool {
        self.rule.is_some_and(|rule| *rule.id.route.kind == *Kind::Ingress.as_str())
    }

    /// Counts it as not served if its rule responds as the proxy does without one. Each host of an Ingress has such a
    /// rule, which `convert` may keep.
    pub(super) fn ignore_not_found_rule(&mut self) {
        let is_not_found = self.rule.is_some_and(|rule| match &rule.action {
            Action::Fail(failure) => failure.reason == FailureReason::NoRule,
            Action::Respond(response) => response.status == Some(404) && response.body.is_none(),
            Action::Forward(_) | Action::Redirect(_) => false,
        });
        if is_not_found {
            let winner = self.winner.take();
            let protections = std::mem::take(&mut self.protections);
            *self = Treatment { winner, protections, ..Treatment::unserved(self.model, false) };
        }
    }

    /// All backends of its rule or route, including those without a weight.
    pub(super) fn backends(&self) -> &'e [WeightedBackend] {
        let of_route = self.l4_route.map(|route| &route.backends[..]);
        self.rule.map(Rule::backends).or(of_route).unwrap_or_default()
    }

    /// The backends with a weight and the mirrors, and the path that each gets if the proxy reads the request.
    pub(super) fn arrivals(&self) -> Vec<(Reference<'e>, Option<&'e str>)> {
        let views = self.request.map(|(_, explanation)| &explanation.backends[..]).unwrap_or_default();
        let path = |index: usize| views.get(index)?.path.split('?').next();
        let with_weight = self.backends().iter().enumerate().filter(|(_, backend)| backend.weight > 0);
        let mut arrivals: Vec<_> =
            with_weight.map(|(index, backend)| (Reference::to(backend), path(index))).collect();

        let Some(&(_, path)) = arrivals.first() else { return arrivals };
        let of_backends = self.backends().iter().flat_map(|backend| &backend.filters);
        for filter in self.rule.into_iter().flat_map(|rule| &rule.filters).chain(of_backends) {
            if let Filter::Mirror(mirror) = filter
                && mirror.share.numerator > 0
            {
                arrivals.push((Reference { object: &mirror.origin, port: mirror.port }, path));
            }
        }
        arrivals
    }

    /// The policies in effect on it.
    pub(super) fn policies(&self) -> impl Iterator<Item = &'e Arc<EffectivePolicy>> + use<'e> {
        let of_listener = self.listener.and_then(|listener| listener.client.effective_policy.as_ref());
        let options = self.rule.and_then(|rule| rule.options.as_ref());
        let of_rule = options.into_iter().flat_map(|options| options.effective_policies());
        let of_route = self.l4_route.into_iter().flat_map(L4Route::effective_policies);
        of_listener.into_iter().chain(of_rule).chain(of_route)
    }
}

fn is_allowed(explanation: &Explanation) -> bool {
    let is_success =
        explanation.status.is_some_and(|status| status < 400) && explanation.grpc_status.is_none();
    explanation.outcome == Outcome::Forward || (explanation.outcome == Outcome::Respond && is_success)
}

/// Those of its rule, and what only the trace of this request shows.
fn request_protections(explanation: &Explanation, model: &Model) -> Protections {
    let Some((listener, rule)) = &explanation.served_by else { return Protections::default() };
    let mut protections = Protections::of_request(listener, rule)
        .with_backend_tls(rule.backends(), model)
        .with_host(listener, &HostPattern::parse(&explanation.request.host));
    protections.set_reach(match rule.action {
        _ if is_allowed(explanation) => Reach::Content,
        // Other requests of the rule may get further.
        Action::Forward(_) => Reach::MissingBackend,
        Action::Redirect(_) | Action::Respond(_) | Action::Fail(_) => Reach::Nothing,
    });
    let leads_to_https = explanation.location.as_ref().is_some_and(|to| to.starts_with("https:"));
    if explanation.request.scheme == "http" && leads_to_https {
        protections.add_https_redirect();
    }
    let is_error = explanation.status.is_some_and(|status| status >= 400);
    if is_error && explanation.reason == Some(Reason::DirectResponse.as_str()) {
        protections.add_denial();
    }
    protections
}

impl RequestResult<'_> {
    fn of(explanation: &Explanation) -> RequestResult<'_> {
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
    fn of_request(explanation: &Explanation) -> Option<Winner> {
        let (_, rule) = explanation.served_by.as_ref()?;
        let matched = explanation.matched.as_ref()?;
        let listener_host = explanation.listener.as_ref().and_then(|listener| listener.hostname.clone());
        let matched = MatchView { hostname: matched.hostname.clone().or(listener_host), ..matched.clone() };
        Some(Winner { route: rule.id.route.clone(), rule: rule.id.index, scope: matched.to_string() })
    }

    fn of_connection(listener: &Listener, route: &L4Route, host: &str) -> Winner {
        let hostnames = route.hostnames.iter().filter_map(|hostname| hostname.meet(&listener.hostname));
        let closest =
            hostnames.filter(|hostname| hostname.matches(host)).max_by_key(|hostname| hostname.rank());
        let scope = format!("host {}", closest.unwrap_or(&listener.hostname));
        Winner { route: route.origin.clone(), rule: 0, scope }
    }
}
