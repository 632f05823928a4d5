//! The parts of an [`Overview`](super::Overview). Texts are as users wrote them: whoever shows them must escape them.

use std::collections::{BTreeMap, BTreeSet};

use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;
use portcullis_model::{EndpointsKey, ListenerId, Origin};

use crate::effective_policies::PolicySummary;

/// How well something works. The worst is the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Health {
    /// Nothing is known to be wrong.
    Healthy,
    /// It serves, but needs attention.
    Degraded,
    /// Traffic fails, or configuration is rejected.
    Failing,
}

/// How the gateway runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// On one machine, from files.
    Files,
    /// In a cluster, with the proxy in the controller's process.
    Embedded,
    /// In a cluster, with proxies in pods of their own.
    Fleets,
}

/// A Gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewaySummary {
    /// Which one.
    pub object: Origin,
    /// The addresses in its status.
    pub addresses: Vec<String>,
    /// Its listeners, then those of its ListenerSets, whether or not they are served.
    pub listeners: Vec<ListenerSummary>,
}

/// A listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerSummary {
    /// Which one.
    pub id: ListenerId,
    /// Its protocol, as written.
    pub protocol: String,
    /// Its port, without the port offset.
    pub port: u16,
    /// Its hostname, if it has one.
    pub hostname: Option<String>,
    /// The number of routes in its status.
    pub attached_routes: usize,
    /// By its conditions and its certificates.
    pub health: Health,
    /// The certificates that it serves.
    pub certificates: Vec<Origin>,
    /// The policies in effect on its connections.
    pub policies: Vec<PolicySummary>,
}

/// A route of any kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteSummary {
    /// Which one.
    pub object: Origin,
    /// `file:line:column`, if it is from a file.
    pub position: Option<String>,
    /// Its hostnames; empty for any.
    pub hostnames: Vec<String>,
    /// If it has none: those of its listeners.
    pub inherited_hostnames: BTreeSet<String>,
    /// What its traffic must pass.
    pub protection: ProtectionSummary,
    /// The listeners that serve it; empty if none does.
    pub listeners: Vec<ListenerId>,
    /// Its rules, as the first of those listeners serves them.
    pub rules: Vec<RuleSummary>,
    /// The policies in effect on it.
    pub policies: Vec<PolicySummary>,
}

/// What protects a route, over all of its listeners and the rules that let requests pass.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProtectionSummary {
    /// Each kind, such as `authentication`, and how many of those rules have it.
    pub kinds: BTreeMap<&'static str, usize>,
    /// How many there are, each counted on each listener.
    pub rules: usize,
    /// The policies that can deny or limit requests; the route itself for an Ingress's annotations; and the services of ExternalAuth filters.
    pub guards: BTreeSet<Origin>,
}

/// A policy, and where it has its effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyUse {
    /// Which one.
    pub object: Origin,
    /// The Gateways, routes and backends on which it is in effect.
    pub applies_to: BTreeSet<Origin>,
    /// The objects on which another policy takes its place, each with that policy.
    pub overridden_on: BTreeSet<(Origin, Origin)>,
}

/// A rule of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleSummary {
    /// Its index in `spec.rules`, from 0.
    pub index: usize,
    /// Its name, if it has one.
    pub name: Option<String>,
    /// Each match in words. Empty for L4 routes.
    pub matches: Vec<String>,
    /// The kinds of its filters. Their settings may be secret.
    pub filters: Vec<String>,
    /// What it does.
    pub action: RuleAction,
}

/// What a rule does with its traffic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RuleAction {
    /// Forwards it to these backends.
    Forward(Vec<BackendShare>),
    /// Responds with a redirect.
    Redirect {
        /// The HTTP status.
        status: u16,
    },
    /// Responds with a direct response.
    Respond {
        /// The HTTP status.
        status: u16,
    },
    /// Responds with an error, because the rule cannot be served.
    Fail {
        /// The HTTP status.
        status: u16,
        /// Why.
        message: String,
    },
}

/// A backend of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackendShare {
    /// Which one.
    pub backend: BackendId,
    /// Its weight.
    pub weight: u32,
    /// Why the reference cannot be used, if it cannot.
    pub error: Option<String>,
}

/// Names a backend.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BackendId {
    /// The Service, Backend or XBackend.
    pub object: Origin,
    /// Its port; none for a Backend, whose endpoints have their own.
    pub port: Option<u16>,
}

impl From<&EndpointsKey> for BackendId {
    fn from(key: &EndpointsKey) -> Self {
        BackendId { object: key.origin.clone(), port: (key.port != 0).then_some(key.port) }
    }
}

impl fmt::Display for BackendId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.object)?;
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

/// A backend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackendSummary {
    /// Which one.
    pub id: BackendId,
    /// Failing if no endpoint is healthy, degraded if some are not.
    pub health: Health,
    /// Its endpoints, sorted by address.
    pub endpoints: Vec<EndpointSummary>,
    /// The routes that use it, sorted.
    pub routes: Arc<[Origin]>,
}

impl BackendSummary {
    /// Whether some endpoints were failing when they were last tried, and none is known to fail now.
    pub fn is_unknown(&self) -> bool {
        self.endpoints.iter().map(|endpoint| endpoint.state).max() == Some(EndpointHealth::Unknown)
    }
}

/// An endpoint of a backend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointSummary {
    /// An address or name with a port, or `unix:` and a path.
    pub address: String,
    /// Its state.
    pub state: EndpointHealth,
}

/// The state of an endpoint. The worst is the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EndpointHealth {
    /// Nothing is known to be wrong.
    Ready,
    /// It is new or has returned, and gets a growing share.
    SlowStart,
    /// It is terminating, but still serves.
    Draining,
    /// The last attempt to reach it failed, but that was long ago.
    Unknown,
    /// The last attempt to connect to it, or to get a response from it, failed. It still gets requests.
    Unreachable,
    /// Outlier detection has ejected it.
    Ejected,
    /// It fails its active health check, or waits for its first.
    Unhealthy,
}

impl EndpointHealth {
    /// Its name for people.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::SlowStart => "slow start",
            Self::Draining => "draining",
            Self::Unknown => "unknown",
            Self::Unreachable => "failing",
            Self::Ejected => "ejected",
            Self::Unhealthy => "unhealthy",
        }
    }

    /// Whether it can serve.
    pub const fn health(self) -> Health {
        match self {
            Self::Ready | Self::SlowStart | Self::Draining => Health::Healthy,
            Self::Unknown => Health::Degraded,
            Self::Unreachable | Self::Ejected | Self::Unhealthy => Health::Failing,
        }
    }
}

/// A certificate that listeners serve.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateSummary {
    /// Where it comes from.
    pub object: Origin,
    /// Its DNS names.
    pub names: Vec<String>,
    /// The earliest expiry in its chain.
    pub not_after: Timestamp,
    /// Failing once it has expired, degraded shortly before.
    pub health: Health,
    /// The listeners that serve it.
    pub listeners: Vec<ListenerId>,
}

/// An error or a warning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Failing or degraded.
    pub health: Health,
    /// Its diagnostic code, such as `PC0701`.
    pub code: &'static str,
    /// What that code means.
    pub summary: &'static str,
    /// The details.
    pub message: String,
    /// What to do.
    pub hint: String,
    /// The object that it is about, if that is known.
    pub object: Option<Origin>,
    /// The field, unless it is about the whole object.
    pub field: Option<String>,
    /// `file:line:column`, if it is from a file.
    pub position: Option<String>,
}
