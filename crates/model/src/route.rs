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
    /// When it was created: the older of two equal matches wins.
    pub age: Age,
    /// The route's own hostnames, never their intersection with a listener's; `[Any]` if it names none.
    pub hostnames: Vec<HostPattern>,
    /// Its rules in order. Invalid ones are included, with [`Action::Fail`].
    pub rules: Vec<Arc<Rule>>,
}

impl Route {
    /// Identifies it on its listener, whose routes are sorted by this. An Ingress is one route for each of its hosts.
    #[must_use]
    pub fn key(&self) -> (&Origin, Option<&HostPattern>) {
        (&self.origin, self.hostnames.first().filter(|_| &*self.origin.kind == "Ingress"))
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
    /// Its filters as written. [`Listener::filter_chain`](crate::Listener::filter_chain) puts them in the order in
    /// which they run.
    pub filters: Vec<Filter>,
    /// What it does with a request.
    pub action: Action,
    /// Its timeouts.
    #[serde(default)]
    pub timeouts: Timeouts,
    /// The retry policy. Without one, a failed connection is retried once, on another endpoint.
    pub retry: Option<Box<Retry>>,
    /// Further settings from a policy.
    #[serde(default, skip_serializing_if = "is_default")]
    pub options: Option<Arc<RuleOptions>>,
}

impl Rule {
    /// Its precedence, if that is not the Gateway API's.
    #[inline]
    #[must_use]
    pub fn path_rank(&self) -> Option<&PathRank> {
        self.options.as_ref()?.path_rank.as_ref()
    }

    /// Its precedence against other namespaces, if that is not its own.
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

    /// Whether its timeout for each attempt ends with the response head.
    #[must_use]
    pub fn times_only_response_head(&self) -> bool {
        self.retry.as_ref().is_some_and(|retry| retry.options.times_only_response_head)
    }

    /// How it forwards requests, if it is a rule of an Ingress.
    #[inline]
    #[must_use]
    pub fn proxying(&self) -> Option<&IngressProxying> {
        self.options.as_ref()?.proxying.as_ref()
    }

    /// The kinds of its own filters and of its backends' filters.
    #[must_use]
    pub fn filter_kinds(&self) -> FilterKinds {
        self.all_filters().map(Filter::kind).collect()
    }

    fn all_filters(&self) -> impl Iterator<Item = &Filter> {
        self.filters.iter().chain(self.backends().iter().flat_map(|backend| &backend.filters))
    }

    /// The request headers into which it or any of its backends injects a credential, possibly with duplicates.
    pub fn injected_headers(&self) -> impl Iterator<Item = &str> {
        self.all_filters().filter_map(|filter| match filter {
            Filter::Credential(injection) => Some(injection.header.as_str()),
            _ => None,
        })
    }

    /// The request headers that command operators must not reveal: those with injected credentials or OIDC tokens.
    pub fn secret_headers(&self) -> impl Iterator<Item = &str> {
        let tokens = self.filters.iter().filter_map(|filter| match filter {
            Filter::Oidc(oidc) => Some(oidc.token_headers()),
            _ => None,
        });
        self.injected_headers().chain(tokens.flatten())
    }

    /// Its backends. Empty unless it forwards requests.
    #[must_use]
    pub fn backends(&self) -> &[WeightedBackend] {
        match &self.action {
            Action::Forward(forward) => &forward.backends,
            Action::Redirect(_) | Action::Respond(_) | Action::Fail(_) => &[],
        }
    }

    /// Its ExternalAuth filters, in order.
    pub fn auths(&self) -> impl Iterator<Item = &ExternalAuth> {
        self.filters
            .iter()
            .filter_map(|filter| if let Filter::Auth(auth) = filter { Some(auth) } else { None })
    }

    /// Its RequestMirror filters.
    pub fn mirrors(&self) -> impl Iterator<Item = &Mirror> {
        self.filters
            .iter()
            .filter_map(|filter| if let Filter::Mirror(mirror) = filter { Some(mirror) } else { None })
    }

    /// The clusters of its backends and filters, possibly with duplicates.
    pub fn clusters(&self) -> impl Iterator<Item = &ClusterKey> {
        let backends = self.backends();
        // A rule that fails every request neither authorizes nor mirrors.
        let serves = !matches!(self.action, Action::Fail(_));
        let backend_filters = backends.iter().flat_map(|backend| &backend.filters);
        let filter_clusters = self.filters.iter().chain(backend_filters).flat_map(Filter::clusters);
        backends.iter().filter_map(WeightedBackend::cluster).chain(filter_clusters.filter(move |_| serves))
    }

    /// Its CORS filter, if any.
    #[must_use]
    pub fn cors(&self) -> Option<&Cors> {
        self.filters.iter().find_map(|filter| if let Filter::Cors(cors) = filter { Some(cors) } else { None })
    }
}

/// What a rule does with a matching request.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Action {
    /// Forwards it to one of these backends.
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
    /// In the order of `backendRefs`; at least one has a weight above 0.
    pub backends: Vec<WeightedBackend>,
}

/// A backend and its weight.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct WeightedBackend {
    /// The object that the reference names, whether or not it exists.
    pub origin: Origin,
    /// The port that the reference names.
    pub port: Option<u16>,
    /// Its weight, 0 to 1,000,000.
    pub weight: u32,
    /// Where its requests go.
    pub target: Target,
    /// Filters for this backend only, applied after the rule's.
    pub filters: Vec<Filter>,
    /// Whether it gets traffic only as the other backends lose healthy endpoints: none while at least 72 % of theirs are
    /// healthy (Envoy's overprovisioning factor of 1.4), and then the missing share. Never true for all backends of a rule.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_fallback: bool,
    /// Among fallbacks, the number of levels that precede its own. Each level relates to the next as the primaries do to
    /// level 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub fallback_level: u8,
}

impl WeightedBackend {
    /// Its failover priority: 0 for a primary backend, and from 1 for fallbacks.
    #[must_use]
    pub fn priority(&self) -> u16 {
        if self.is_fallback { u16::from(self.fallback_level) + 1 } else { 0 }
    }

    /// The backends that have a weight, with their positions, grouped by priority from the highest.
    #[must_use]
    pub fn levels(backends: &[WeightedBackend]) -> Vec<Vec<(u32, &WeightedBackend)>> {
        let mut levels = BTreeMap::<u16, Vec<_>>::new();
        for (index, backend) in (0..).zip(backends).filter(|(_, backend)| backend.weight > 0) {
            levels.entry(backend.priority()).or_default().push((index, backend));
        }
        levels.into_values().collect()
    }

    /// The endpoint picker of its InferencePool, which is always its last filter.
    #[must_use]
    pub fn picker(&self) -> Option<&EndpointPicker> {
        match self.filters.last() {
            Some(Filter::EndpointPicker(picker)) => Some(picker),
            _ => None,
        }
    }

    /// Its endpoint picker, unless that fails open. Requests then go only where it says, and fail without it.
    #[must_use]
    pub fn required_picker(&self) -> Option<&EndpointPicker> {
        self.picker().filter(|picker| !picker.fail_open)
    }

    /// The cluster that its requests go to.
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
    /// Nowhere: they get an error response.
    Fail(Failure),
}

/// An error response that follows from the configuration.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Failure {
    /// The status: 404, 500 or 503.
    pub status: u16,
    /// The reason for access logs and metrics.
    pub reason: FailureReason,
    /// The reason in words, for `explain`.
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
    /// No other rule of the host matches, and broader hosts are not tried.
    NoRule,
}

impl FailureReason {
    /// The reason code of access log, metrics and `explain`.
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
/// Source: HTTPRouteTimeouts. Both run until the end of the response. They do not apply to upgraded connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Timeouts {
    /// All attempts together.
    #[serde(with = "crate::serial::time::optional")]
    pub request: Option<Duration>,
    /// Each attempt, or only its wait for the response head: see [`Rule::times_only_response_head`].
    #[serde(with = "crate::serial::time::optional")]
    pub backend_request: Option<Duration>,
}
