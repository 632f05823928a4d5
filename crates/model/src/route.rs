//! Routes, their rules and what a rule does with a request.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::serial::is_default;
use crate::{
    Age, CatchAll, ClusterKey, Cors, CustomResponse, EndpointPicker, ExternalAuth, Filter, FilterKinds,
    HostPattern, IngressProxying, Match, Mirror, Origin, PathRank, Redirect, Retry, RuleId, RuleOptions,
};

/// A route as attached to one listener.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Route {
    /// The route object.
    pub origin: Origin,
    /// When the route was created. If two routes match a request equally well, the older route wins.
    pub age: Age,
    /// The route's own hostnames, never their intersection with a listener's; `[Any]` if it names none.
    pub hostnames: Vec<HostPattern>,
    /// The route's rules, in order. Invalid ones are included, with [`Action::Fail`].
    pub rules: Vec<Arc<Rule>>,
}

impl Route {
    /// The key that identifies the route among those of its listener. A listener's routes are sorted by this key.
    ///
    /// An Ingress becomes one route for each of its hosts, so its key includes the host.
    #[must_use]
    pub fn key(&self) -> (&Origin, Option<&HostPattern>) {
        let is_ingress = &*self.origin.kind == "Ingress";
        let host = if is_ingress { self.hostnames.first() } else { None };
        (&self.origin, host)
    }
}

/// One rule of a route.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Rule {
    /// Which rule this is.
    pub id: RuleId,
    /// The rule matches if any of these does. Never empty.
    pub matches: Vec<Match>,
    /// The rule's filters, as written. [`Listener::filter_chain`](crate::Listener::filter_chain) puts them in the order
    /// in which they run.
    pub filters: Vec<Filter>,
    /// What the rule does with a request.
    pub action: Action,
    /// The rule's timeouts.
    #[serde(default)]
    pub timeouts: Timeouts,
    /// The retry policy. Without one, a failed connection is retried once, on another endpoint.
    pub retry: Option<Box<Retry>>,
    /// The less common settings, most of which come from a policy.
    #[serde(default, skip_serializing_if = "is_default")]
    pub options: Option<Arc<RuleOptions>>,
}

impl Rule {
    /// For a rule of an Ingress, its precedence among the rules that match a request, which follows nginx. `None` for
    /// other rules, to which the Gateway API's precedence applies.
    #[inline]
    #[must_use]
    pub fn path_rank(&self) -> Option<&PathRank> {
        self.options.as_ref()?.path_rank.as_ref()
    }

    /// If the rule is a catch-all such as `/(.*)`, the lower precedence that it has against the rules of other
    /// namespaces. `None` for any other rule, whose precedence does not depend on the competing rule's namespace.
    #[inline]
    #[must_use]
    pub fn catch_all(&self) -> Option<CatchAll> {
        self.options.as_ref()?.catch_all
    }

    /// Whether browsers get a [`BrowserPage`](crate::BrowserPage) for the proxy's own errors.
    #[must_use]
    pub fn has_error_pages(&self) -> bool {
        self.options.as_ref().is_some_and(|options| options.error_pages)
    }

    /// Whether the timeout for each attempt ends with the response head, instead of with the whole response.
    #[must_use]
    pub fn times_only_response_head(&self) -> bool {
        self.retry.as_ref().is_some_and(|retry| retry.options.times_only_response_head)
    }

    /// How the rule forwards requests, if it is a rule of an Ingress.
    #[inline]
    #[must_use]
    pub fn proxying(&self) -> Option<&IngressProxying> {
        self.options.as_ref()?.proxying.as_ref()
    }

    /// The kinds of the rule's own filters and of its backends' filters.
    #[must_use]
    pub fn filter_kinds(&self) -> FilterKinds {
        self.all_filters().map(Filter::kind).collect()
    }

    /// The rule's own filters, followed by those of its backends.
    fn all_filters(&self) -> impl Iterator<Item = &Filter> {
        self.filters.iter().chain(self.backends().iter().flat_map(|backend| &backend.filters))
    }

    /// The request headers into which the rule or any of its backends injects a credential, possibly with duplicates.
    pub fn injected_headers(&self) -> impl Iterator<Item = &str> {
        self.all_filters().filter_map(|filter| match filter {
            Filter::Credential(injection) => Some(injection.header.as_str()),
            _ => None,
        })
    }

    /// The request headers that hold injected credentials or OIDC tokens. Format strings, such as `%REQ(cookie)%` in an
    /// access log, must not reveal them.
    pub fn secret_headers(&self) -> impl Iterator<Item = &str> {
        let tokens = self.filters.iter().filter_map(|filter| match filter {
            Filter::Oidc(oidc) => Some(oidc.token_headers()),
            _ => None,
        });
        self.injected_headers().chain(tokens.flatten())
    }

    /// The rule's backends. Empty unless it forwards requests.
    #[must_use]
    pub fn backends(&self) -> &[WeightedBackend] {
        match &self.action {
            Action::Forward(forward) => &forward.backends,
            Action::Redirect(_) | Action::Respond(_) | Action::Fail(_) => &[],
        }
    }

    /// The rule's ExternalAuth filters, in order.
    pub fn auths(&self) -> impl Iterator<Item = &ExternalAuth> {
        self.filters.iter().filter_map(|filter| match filter {
            Filter::Auth(auth) => Some(auth),
            _ => None,
        })
    }

    /// The rule's RequestMirror filters.
    pub fn mirrors(&self) -> impl Iterator<Item = &Mirror> {
        self.filters.iter().filter_map(|filter| match filter {
            Filter::Mirror(mirror) => Some(mirror),
            _ => None,
        })
    }

    /// The clusters that the rule's backends and filters send requests to, possibly with duplicates.
    pub fn clusters(&self) -> impl Iterator<Item = &ClusterKey> {
        // A rule that fails every request runs no filter, and has no backends.
        let running_filters: &[Filter] =
            if matches!(self.action, Action::Fail(_)) { &[] } else { &self.filters };
        let backends = self.backends();
        let backend_filters = backends.iter().flat_map(|backend| &backend.filters);

        let filter_clusters = running_filters.iter().chain(backend_filters).flat_map(Filter::clusters);
        backends.iter().filter_map(WeightedBackend::cluster).chain(filter_clusters)
    }

    /// The rule's CORS filter, if any.
    #[must_use]
    pub fn cors(&self) -> Option<&Cors> {
        self.filters.iter().find_map(|filter| match filter {
            Filter::Cors(cors) => Some(cors),
            _ => None,
        })
    }
}

/// What a rule does with a matching request.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Action {
    /// Forwards the request to one of these backends.
    Forward(Forward),
    /// Responds with a redirect.
    Redirect(Redirect),
    /// Responds with an error.
    Fail(Failure),
    /// Responds with a direct response.
    Respond(Box<CustomResponse>),
}

/// The backends that share a rule's requests.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Forward {
    /// The backends, in the order of `backendRefs`. At least one has a weight above 0.
    pub backends: Vec<WeightedBackend>,
}

/// A backend and its weight.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct WeightedBackend {
    /// The object that the backend reference names, whether or not it exists.
    pub origin: Origin,
    /// The port that the backend reference names.
    pub port: Option<u16>,
    /// The backend's weight, 0 to 1,000,000.
    pub weight: u32,
    /// Where the backend's requests go.
    pub target: Target,
    /// Filters for this backend only, applied after the rule's.
    pub filters: Vec<Filter>,
    /// Whether the backend is a fallback. A fallback gets traffic only when the other backends, the *primary* ones, lose
    /// healthy endpoints. A rule always has at least one primary backend.
    ///
    /// A fallback gets nothing while at least 72 % of the primaries' endpoints are healthy. That follows from Envoy's
    /// overprovisioning factor: the primaries get 1.4 times their healthy share of the traffic, and fallbacks the rest.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_fallback: bool,
    /// Orders the fallbacks. Level 0 takes over from the primary backends, level 1 from level 0, and so on. Unused for a
    /// primary backend.
    #[serde(default, skip_serializing_if = "is_default")]
    pub fallback_level: u8,
}

impl WeightedBackend {
    /// The backend's failover priority: 0 for a primary backend, and from 1 for fallbacks.
    #[must_use]
    pub fn priority(&self) -> u16 {
        if self.is_fallback { u16::from(self.fallback_level) + 1 } else { 0 }
    }

    /// Groups the backends whose weight is not 0 by priority, beginning with the primary ones. Each comes with its index
    /// in `backends`.
    #[must_use]
    pub fn levels(backends: &[WeightedBackend]) -> Vec<Vec<(u32, &WeightedBackend)>> {
        let mut levels = BTreeMap::<u16, Vec<_>>::new();
        for (index, backend) in (0..).zip(backends) {
            if backend.weight > 0 {
                levels.entry(backend.priority()).or_default().push((index, backend));
            }
        }
        levels.into_values().collect()
    }

    /// The endpoint picker, if the backend is an InferencePool. The picker is always the backend's last filter.
    #[must_use]
    pub fn picker(&self) -> Option<&EndpointPicker> {
        match self.filters.last() {
            Some(Filter::EndpointPicker(picker)) => Some(picker),
            _ => None,
        }
    }

    /// The backend's endpoint picker, if requests depend on it: they go only where the picker says, and fail if the
    /// picker does. `None` if there is no picker, or if it fails open.
    #[must_use]
    pub fn required_picker(&self) -> Option<&EndpointPicker> {
        self.picker().filter(|picker| !picker.fail_open)
    }

    /// The cluster that the backend's requests go to. `None` if they get an error response instead.
    #[must_use]
    pub fn cluster(&self) -> Option<&ClusterKey> {
        match &self.target {
            Target::Cluster(key) => Some(key),
            Target::Fail(_) => None,
        }
    }
}

/// Where a backend's requests go.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Target {
    /// To an endpoint of this cluster. Without a usable endpoint the response is 503.
    Cluster(ClusterKey),
    /// Nowhere: the requests get this error response.
    Fail(Failure),
}

/// An error response that follows from the configuration.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Failure {
    /// The status: 404, 421, 500 or 503.
    pub status: u16,
    /// The reason for access logs and metrics.
    pub reason: FailureReason,
    /// The reason in words, for the `explain` command.
    pub message: Arc<str>,
}

/// Why the configuration makes a request fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum FailureReason {
    /// The rule is invalid.
    RuleInvalid,
    /// A filter of the rule or of its listener cannot run, or has an unusable reference.
    FilterUnresolved,
    /// The backend does not exist, is not permitted, or has no supported protocol.
    BackendInvalid,
    /// The backend has a protection that this engine cannot enforce yet.
    BackendGuarded,
    /// The rule names no backend.
    NoBackends,
    /// All weights are zero.
    ZeroWeight,
    /// The rule is a host's own 404. It catches the requests that no other rule of the host matches, so that they do not
    /// go on to the rules of a wildcard hostname.
    NoRule,
}

impl FailureReason {
    /// The reason code, as access logs, metrics and the `explain` command show it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            FailureReason::RuleInvalid => "rule_invalid",
            FailureReason::FilterUnresolved => "filter_unresolved",
            FailureReason::BackendInvalid => "backend_invalid",
            FailureReason::BackendGuarded => "backend_guarded",
            FailureReason::NoBackends => "no_backends",
            FailureReason::ZeroWeight => "zero_weight",
            FailureReason::NoRule => "no_rule",
        }
    }
}

/// The timeouts of a request. `None` means no timeout.
///
/// Source: HTTPRouteTimeouts. By default, both run until the end of the response. They do not apply to upgraded
/// connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Timeouts {
    /// The time allowed for all attempts together.
    #[serde(with = "crate::serial::time::optional")]
    pub request: Option<Duration>,
    /// The time allowed for each attempt, or only for its response head: see [`Rule::times_only_response_head`].
    #[serde(with = "crate::serial::time::optional")]
    pub backend_request: Option<Duration>,
}
