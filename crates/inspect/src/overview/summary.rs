//! The data types that make up an [`Overview`](super::Overview).
//!
//! Their strings come from manifests and are not escaped, so code that displays them must escape them.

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
    /// Traffic is served, but something needs attention.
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
    /// The Gateway's name.
    pub object: Origin,
    /// The addresses in the Gateway's status.
    pub addresses: Vec<String>,
    /// The Gateway's listeners, then those of its ListenerSets, whether or not they are served.
    pub listeners: Vec<ListenerSummary>,
}

/// A listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerSummary {
    /// The listener's name and owner.
    pub id: ListenerId,
    /// The protocol, as written.
    pub protocol: String,
    /// The port, without the port offset.
    pub port: u16,
    /// The listener's hostname, if it has one.
    pub hostname: Option<String>,
    /// The number of routes in the listener's status.
    pub attached_routes: usize,
    /// The worst health among the listener's conditions and certificates.
    pub health: Health,
    /// The certificates that the listener serves.
    pub certificates: Vec<Origin>,
    /// The policies in effect on the listener's connections.
    pub policies: Vec<PolicySummary>,
}

/// A route of any kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteSummary {
    /// The route's kind and name.
    pub object: Origin,
    /// `file:line:column`, if the route is from a file.
    pub position: Option<String>,
    /// The route's hostnames. Empty if it matches any.
    pub hostnames: Vec<String>,
    /// The hostnames of the route's listeners, if the route has none of its own.
    pub inherited_hostnames: BTreeSet<String>,
    /// What the route's traffic must pass.
    pub protection: ProtectionSummary,
    /// The listeners that serve the route. Empty if none does.
    pub listeners: Vec<ListenerId>,
    /// The route's rules, as the first of its listeners serves them. For an Ingress, a listener with TLS is preferred.
    pub rules: Vec<RuleSummary>,
    /// The policies in effect on the route.
    pub policies: Vec<PolicySummary>,
}

/// What protects a route, over all of its listeners and the rules that let requests pass.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProtectionSummary {
    /// Each kind of protection, such as `authentication`, and how many of the counted rules have it.
    pub kinds: BTreeMap<&'static str, usize>,
    /// The number of rules that let requests pass. A rule counts once for each listener.
    pub rules: usize,
    /// The objects that protect the route: policies that can deny or limit requests, the services of ExternalAuth
    /// filters, and an Ingress itself for its annotations.
    pub guards: BTreeSet<Origin>,
}

/// A policy, and where it has its effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyUse {
    /// The policy's kind and name.
    pub object: Origin,
    /// The Gateways, routes and backends on which the policy is in effect.
    pub applies_to: BTreeSet<Origin>,
    /// The objects on which another policy takes this one's place, each with that other policy.
    pub overridden_on: BTreeSet<(Origin, Origin)>,
}

/// A rule of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleSummary {
    /// The rule's index in `spec.rules`, from 0.
    pub index: usize,
    /// The rule's name, if it has one.
    pub name: Option<String>,
    /// Each match in words. Empty for L4 routes.
    pub matches: Vec<String>,
    /// The kinds of the rule's filters. Their settings are left out, because they may be secret.
    pub filters: Vec<String>,
    /// What the rule does with its traffic.
    pub action: RuleAction,
}

/// What a rule does with its traffic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RuleAction {
    /// Forwards the traffic to these backends.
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
        /// Why the rule cannot be served.
        message: String,
    },
}

/// A backend of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackendShare {
    /// The backend that the rule refers to.
    pub backend: BackendId,
    /// The backend's weight in the rule.
    pub weight: u32,
    /// Why the reference cannot be used, if it cannot.
    pub error: Option<String>,
}

/// Names a backend.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BackendId {
    /// The Service, Backend or XBackend.
    pub object: Origin,
    /// The port. `None` for a Backend, whose endpoints have their own.
    pub port: Option<u16>,
}

impl From<&EndpointsKey> for BackendId {
    fn from(key: &EndpointsKey) -> Self {
        // In the key, port 0 means that there is no port.
        BackendId { object: key.origin.clone(), port: if key.port == 0 { None } else { Some(key.port) } }
    }
}

impl fmt::Display for BackendId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.object)?;
        if let Some(port) = self.port {
            write!(f, ":{port}")?;
        }
        Ok(())
    }
}

/// A backend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackendSummary {
    /// The backend's object and port.
    pub id: BackendId,
    /// Failing without endpoints, or if none is healthy and at least one is known to fail. Otherwise degraded if any
    /// endpoint is not healthy.
    pub health: Health,
    /// The backend's endpoints, sorted by address.
    pub endpoints: Vec<EndpointSummary>,
    /// The routes that use the backend, sorted.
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
    /// The endpoint's state.
    pub state: EndpointHealth,
}

/// The state of an endpoint. The worst is the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EndpointHealth {
    /// Nothing is known to be wrong.
    Ready,
    /// The endpoint is new or has returned, and gets a growing share.
    SlowStart,
    /// The endpoint is terminating, but still serves.
    Draining,
    /// The last attempt to reach the endpoint failed, but that was long ago.
    Unknown,
    /// The last attempt to connect to the endpoint, or to get a response from it, failed. It still gets requests.
    Unreachable,
    /// Outlier detection has ejected the endpoint.
    Ejected,
    /// The endpoint fails its active health check, or waits for its first.
    Unhealthy,
}

impl EndpointHealth {
    /// The state's name for people.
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

    /// How well an endpoint in this state can serve.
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
    /// The object that the certificate comes from.
    pub object: Origin,
    /// The certificate's DNS names.
    pub names: Vec<String>,
    /// The earliest expiry in the certificate's chain.
    pub not_after: Timestamp,
    /// Failing once the certificate has expired, degraded shortly before.
    pub health: Health,
    /// The listeners that serve the certificate.
    pub listeners: Vec<ListenerId>,
}

/// An error or a warning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Failing or degraded.
    pub health: Health,
    /// The diagnostic code, such as `PC0701`.
    pub code: &'static str,
    /// What that code means.
    pub summary: &'static str,
    /// The details.
    pub message: String,
    /// What to do.
    pub hint: String,
    /// The object that the problem is about, if that is known.
    pub object: Option<Origin>,
    /// The field, unless the problem is about the whole object.
    pub field: Option<String>,
    /// `file:line:column`, if the object is from a file.
    pub position: Option<String>,
}
