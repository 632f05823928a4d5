//! The complete report on the traffic of one or more proxies. A [`TrafficReport`] counts only HTTP requests, so it
//! cannot show a failed TLS handshake or an unreachable endpoint. `OutcomeReport` adds such things to it.
//!
//! An *outcome* says how something ended, such as a connection, a handshake or a filter's call to a service. A *series*
//! is one combination of Gateway, route and backend. The `difference` module subtracts one report from another.

mod difference;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{Outcome, SeriesKey, TrafficReport};

/// All that proxies report about their traffic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct OutcomeReport {
    /// The requests of routes.
    pub traffic: TrafficReport,
    /// How often each [`Outcome`] has occurred since the proxy started. The inner map's keys are the outcomes' codes.
    pub counts: BTreeMap<OutcomeKey, BTreeMap<String, u64>>,
    /// The number of responses whose backend has sent nothing for
    /// [`OVERDUE_AFTER`](crate::OpenRequests::OVERDUE_AFTER). Streams are not counted.
    pub stalled: BTreeMap<SeriesKey, u64>,
    /// What is wrong with endpoints now, by their backend. A backend has at most one fault of each kind.
    pub endpoints: Vec<(SeriesKey, EndpointFault)>,
    /// What at least one of the proxies cannot show.
    pub unobserved: BTreeSet<Unobserved>,
}

/// The stage of traffic at which an outcome is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Stage {
    /// The connections of a port, until they can carry traffic.
    Connection,
    /// The TLS handshakes for one host. Their connections are also counted under `Connection`.
    Handshake,
    /// The connections and flows of a TCP, TLS or UDP route.
    Session,
    /// The rejected requests of a route. If the key names no route, this stage counts the requests that went wrong
    /// before a route was matched.
    Request,
    /// The calls of a route's filters that failed open: the call failed, and the request went on without its result.
    Call,
    /// A stage that only a later release knows.
    #[serde(other)]
    Unknown,
}

impl Stage {
    /// The value of the `stage` label.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Connection => "connection",
            Self::Handshake => "handshake",
            Self::Session => "session",
            Self::Request => "request",
            Self::Call => "call",
            Self::Unknown => "unknown",
        }
    }
}

/// What outcomes are counted for. A part is absent if the stage has none, or if the engine does not report it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct OutcomeKey {
    /// The stage of traffic that is counted.
    pub stage: Stage,
    /// The Gateway, route and backend.
    pub series: SeriesKey,
    /// The port that clients connect to.
    pub port: Option<u16>,
    /// A hostname of the configuration, which may be a wildcard.
    pub host: Option<String>,
}

impl OutcomeKey {
    /// A key without a port or a host.
    #[must_use]
    pub fn new(stage: Stage, series: SeriesKey) -> OutcomeKey {
        OutcomeKey { stage, series, port: None, host: None }
    }
}

/// What is wrong with an endpoint.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(tag = "kind", rename_all = "camelCase", rename_all_fields = "camelCase")]
#[non_exhaustive]
pub enum EndpointFault {
    /// The last attempt to connect to the endpoint, or to get a response from it, has failed.
    Unreachable {
        /// The reason code of the last attempt.
        reason: String,
        /// The error of the system, the resolver or TLS.
        cause: Option<String>,
    },
    /// The endpoint fails its active health check, although it accepts connections.
    #[doc(hidden)]
    FailedCheck {
        /// What the last check has found, in words.
        cause: String,
    },
    /// The endpoint is far slower than the backend's other endpoints.
    Slow {
        /// The endpoint's address.
        address: String,
        /// The time that nearly all of the endpoint's recent requests took at least.
        own_millis: u64,
        /// The time that most requests to the other endpoints took at most.
        others_millis: u64,
    },
    /// A fault that only a later release knows.
    #[serde(other)]
    Unknown,
}

/// A kind of fault that a proxy cannot report. Views list these, so that users do not take silence for health.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Unobserved {
    /// All faults except those in [`OutcomeReport::traffic`], because the proxy is of an earlier release.
    Outcomes,
    /// The hosts and the causes of failed TLS handshakes, with clients and with backends.
    HandshakeCauses,
    /// Failures of TCP and TLS routes.
    Sessions,
    /// [`OutcomeReport::stalled`].
    StalledBodies,
    /// [`EndpointFault::Slow`].
    SlowEndpoints,
    /// Wasm modules that fail open.
    SkippedModules,
    /// The outcomes of some hosts and routes, because the proxy's table of counts was full.
    FurtherSources,
    /// The hosts of failed QUIC handshakes.
    QuicHandshakes,
    /// Connections that send no valid HTTP.
    ProtocolErrors,
}

impl Unobserved {
    /// A description for users, for a list of what is not available.
    #[must_use]
    pub const fn words(self) -> &'static str {
        match self {
            Self::Outcomes => {
                "failed connections, gRPC errors and requests that pass unchecked, of proxies from an earlier release"
            }
            Self::HandshakeCauses => {
                "failed TLS handshakes and their causes, except for invalid client certificates, or nearly all of a port since a change"
            }
            Self::Sessions => "failures of TCP and TLS routes",
            Self::StalledBodies => "stalled response bodies",
            Self::SlowEndpoints => "slow endpoints",
            Self::SkippedModules => "Wasm modules that fail open",
            Self::FurtherSources => "failures of some hosts and routes, since too many others are counted",
            Self::QuicHandshakes => "failed HTTP/3 handshakes by host",
            Self::ProtocolErrors => "connections that send no valid HTTP, as with an unexpected PROXY header",
        }
    }
}

impl From<TrafficReport> for OutcomeReport {
    fn from(traffic: TrafficReport) -> OutcomeReport {
        OutcomeReport { traffic, ..OutcomeReport::default() }
    }
}

impl OutcomeReport {
    /// Adds `count` to the count of `outcome` under `key`.
    pub fn count(&mut self, key: OutcomeKey, outcome: Outcome, count: u64) {
        let sum = self.counts.entry(key).or_default().entry(outcome.as_str().to_owned()).or_default();
        *sum = sum.saturating_add(count);
    }
}
