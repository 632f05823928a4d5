//! Settings of a rule that are neither filters nor settings of a cluster. Most come from a BackendTrafficPolicy.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::extras::encoding;
use crate::serial::is_default;
use crate::{
    EffectivePolicy, Forwarding, NginxMetricLabels, RedirectHost, Rule, SamplingFraction, SpanNames, Tag,
};

/// The less common settings of a rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RuleOptions {
    /// How long a request may pass no data in either direction. Overrides the listener's; zero disables it.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub stream_idle_timeout: Option<Duration>,
    /// The maximum duration of a request, including an upgraded connection. Overrides the listener's; zero disables it.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub max_stream_duration: Option<Duration>,
    /// The most bytes of a body that a filter may buffer. Overrides the listener's buffer limit.
    #[serde(skip_serializing_if = "is_default")]
    pub body_buffer_bytes: Option<u32>,
    /// The protocol upgrades that are allowed. A request for another upgrade gets 403. `None` allows every `Upgrade`, but
    /// not CONNECT.
    #[serde(skip_serializing_if = "is_default")]
    pub upgrades: Option<Vec<Upgrade>>,
    /// Overrides of the listener's tracing.
    #[serde(skip_serializing_if = "is_default")]
    pub tracing: Option<RuleTracing>,
    /// The prefix of the rule's own statistics.
    #[serde(skip_serializing_if = "is_default")]
    pub stat_name: Option<Arc<str>>,
    /// Whether the values of the rule's header modifiers, and of its backends', may have command operators: see
    /// [`HeaderModifier::format`](crate::HeaderModifier::format).
    #[serde(skip_serializing_if = "is_default")]
    pub expands_header_operators: bool,
    /// Whether the rule's requests are left out of access logs.
    #[serde(skip_serializing_if = "is_default")]
    pub skips_access_log: bool,
    /// Whether browsers get a [`BrowserPage`](crate::BrowserPage) for the proxy's own errors.
    #[serde(skip_serializing_if = "is_default")]
    pub error_pages: bool,
    /// Who serves the hostname that the rule redirects to. `None` if there is no such hostname, or that is unknown.
    #[serde(skip_serializing_if = "is_default")]
    pub redirect_host: Option<RedirectHost>,
    /// How the rule uses the forwarding headers that the client sent. `None` leaves them as the listener has set them.
    #[serde(skip_serializing_if = "is_default")]
    pub forwarding: Option<Forwarding>,
    /// The rule's labels, if its requests are counted in the `nginx_ingress_controller_*` metrics.
    #[serde(skip_serializing_if = "is_default")]
    pub nginx_metrics: Option<Arc<NginxMetricLabels>>,
    /// The precedence of a rule of an Ingress.
    #[serde(skip_serializing_if = "is_default")]
    pub path_rank: Option<PathRank>,
    /// The rule's precedence against the rules of other namespaces, if it is a catch-all.
    #[serde(skip_serializing_if = "is_default")]
    pub catch_all: Option<CatchAll>,
    /// How the rule forwards requests, if it is a rule of an Ingress and does forward them.
    #[serde(skip_serializing_if = "is_default")]
    pub proxying: Option<IngressProxying>,
    /// Which policies the rule's settings came from.
    #[serde(skip_serializing_if = "is_default")]
    pub effective_policy: Option<Arc<EffectivePolicy>>,
    /// Which SecurityPolicies and EnvoyExtensionPolicies the rule's filters came from. The list has a second use: some
    /// entries describe no policy, and only store the rule's newer settings, its [extras](Self::parse_extras).
    #[serde(skip_serializing_if = "is_default")]
    pub filter_policies: Vec<Arc<EffectivePolicy>>,
}

impl RuleOptions {
    /// The policies in effect on the rule, one entry for each kind.
    pub fn effective_policies(&self) -> impl Iterator<Item = &Arc<EffectivePolicy>> {
        self.policies_of_filters().chain(&self.effective_policy)
    }

    /// The entries of `filter_policies` that really describe policies. The entries that store extras are left out.
    pub fn policies_of_filters(&self) -> impl Iterator<Item = &Arc<EffectivePolicy>> {
        self.filter_policies.iter().filter(|policy| !encoding::encodes_extras(policy))
    }
}

impl Rule {
    /// The rule's [`RuleOptions::forwarding`].
    #[inline]
    #[must_use]
    pub fn forwarding(&self) -> Option<Forwarding> {
        self.options.as_ref()?.forwarding
    }
}

/// How a rule forwards requests to backends that were written for nginx.
///
/// A response with the header [`ACCEL_REDIRECT`](Self::ACCEL_REDIRECT) becomes a 502. nginx would serve the path that
/// the header names. We do not, because that path may belong to another namespace. Nor do we pass the response on,
/// because the client would then get an empty 200 in place of the content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct IngressProxying {
    /// How long an attempt may wait for the next data of the response. During that wait, it replaces the rule's idle
    /// timeout.
    #[serde(with = "crate::serial::time")]
    pub read_timeout: Duration,
    /// How long an attempt may wait for an endpoint that does not read the request. During that wait, it replaces the
    /// rule's idle timeout.
    #[serde(with = "crate::serial::time")]
    pub send_timeout: Duration,
    /// Whether a body of unknown length is buffered, so that the backend gets a Content-Length. gRPC calls and upgrades
    /// are never buffered.
    pub buffers_bodies: bool,
    /// Whether mirrors get the request's body.
    pub mirrors_bodies: bool,
}

impl IngressProxying {
    /// The response header with which a backend asks nginx to serve another path in place of its response.
    pub const ACCEL_REDIRECT: &str = "x-accel-redirect";
    /// The most bytes of a body that are buffered in memory. It is as much as Envoy keeps of any request for a retry.
    pub const MAX_BUFFER_BYTES: u32 = 8 << 20;
}

/// The precedence of an Ingress's rule among the rules that match a request. It follows nginx's order of `location`
/// blocks, in which the longest path wins. The listener's [`RouteOrder`](crate::RouteOrder) does not affect it.
///
/// A regular expression is ranked as if it were a prefix. Only the path counts, and not any other conditions. If a rule
/// with a `PathRank` ties with a Gateway API rule, which has none, the Gateway API rule wins.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PathRank {
    /// The length of the prefix that a regular expression counts as, in bytes.
    pub length: u32,
    /// Breaks a tie between equal lengths. If the sources are equal too, the older route wins.
    pub source: PathSource,
}

/// What part of an Ingress a rule comes from. Between rules with paths of equal length, the source that is listed first
/// here wins.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum PathSource {
    /// A setting for the whole host.
    Host,
    /// A path with this text. The text that sorts last wins.
    Path(Reverse<Arc<str>>),
    /// The default backend.
    DefaultBackend,
    /// A rule that we add ourselves: the redirect from `/a` to `/a/`, or the host's 404.
    Implied,
}

/// The precedence of a catch-all against the rules of other namespaces. A *catch-all* is a rule that can match far more
/// than the paths that its author named, such as `/(.*)`. With its normal precedence, it could take over the requests of
/// another namespace that uses the same hostname.
///
/// So the choice among the rules that match a request under one hostname takes two steps:
///
/// 1. The rules are ordered with catch-alls at the low precedence given here. The first rule decides the *namespace*.
/// 2. The request goes to that namespace's first matching rule. Now catch-alls have their normal precedence.
///
/// Thanks to the second step, the order among one namespace's rules never depends on other namespaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum CatchAll {
    /// The precedence of the path `/` of an Ingress.
    Root,
    /// After all paths and default backends. This is for the rules that an Ingress gets on an additional hostname, an
    /// alias of its own host.
    Alias,
    /// After the rules with `Alias` too. Only the 404 of an Ingress's host comes later.
    Fallback,
}

/// A way to turn a request into a tunnel.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Upgrade {
    /// `Upgrade` with this protocol, in lower case.
    Protocol(Arc<str>),
    /// The CONNECT method.
    Connect {
        /// Whether the proxy responds itself and sends only the payload to the backend, as a TCP stream.
        terminate: bool,
    },
}

/// A rule's overrides of its listener's [`Tracing`](crate::Tracing). They have no effect if the listener does not trace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RuleTracing {
    /// Replaces `client_share`.
    #[serde(skip_serializing_if = "is_default")]
    pub client_share: Option<SamplingFraction>,
    /// Replaces `random_share`.
    #[serde(skip_serializing_if = "is_default")]
    pub random_share: Option<SamplingFraction>,
    /// Replaces `overall_share`.
    #[serde(skip_serializing_if = "is_default")]
    pub overall_share: Option<SamplingFraction>,
    /// Adds to `tags`, replacing those with the same name.
    #[serde(skip_serializing_if = "is_default")]
    pub tags: BTreeMap<Arc<str>, Tag>,
    /// Replaces `span_names`.
    #[serde(skip_serializing_if = "is_default")]
    pub span_names: Option<SpanNames>,
}
