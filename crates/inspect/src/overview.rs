//! A summary of a whole gateway for the dashboard and for commands: what it serves, how healthy each part is, and what
//! is wrong.
//!
//! An [`Overview`] combines three sources: the configuration, the live state of endpoints, and statistics of recent
//! traffic. Its public fields are plain data without secrets, although it privately keeps the configuration, which has
//! Secrets. In a running process, an [`Observer`] produces one on request.
//!
//! Read in this order:
//! 1. `summary` has the types.
//! 2. `configuration` has what only changes with the configuration. It uses `gateways`, `routes`, `policies`,
//!    `certificates` and `services`.
//! 3. `backends` adds the live health of endpoints, and `traffic` adds the problems that statistics show.
//! 4. `problems` derives each object's health, `hosts` groups everything by hostname, and `observer` ties it together.

mod aborts;
mod backends;
mod certificates;
mod configuration;
mod gateways;
#[doc(hidden)]
pub mod hosts;
mod observer;
mod policies;
mod problems;
mod routes;
mod services;
mod summary;
#[cfg(test)]
mod tests;
pub(crate) mod traffic;

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;
use portcullis_api::ObjectKey;
pub use portcullis_controller_core::ConfigurationChange;
use portcullis_controller_core::{FatalError, Snapshot, object_key};
use portcullis_model::Origin;
use portcullis_resolve::{Engine, Placement, Source};
use portcullis_telemetry::{EndpointsReport, TrafficCoverage, Unobserved};
use serde_json::Value;

pub use crate::effective_policies::{PolicyField, PolicySummary};
use crate::offline::references;
pub use crate::origin::{origin, parse_origin};
use crate::trace::Explainer;
use crate::{AcmeReport, Offline, PortsReport, ServingOptions, admin};
use backends::EndpointFaults;
pub(crate) use backends::diagnostics as backend_diagnostics;
pub use configuration::AcknowledgedWarning;
use configuration::Configuration;
pub use observer::Observer;
pub use summary::{
    BackendId, BackendShare, BackendSummary, CertificateSummary, EndpointHealth, EndpointSummary,
    GatewaySummary, Health, ListenerSummary, Mode, PolicyUse, Problem, ProtectionSummary, RouteSummary,
    RuleAction, RuleSummary,
};
pub use traffic::{READING_INTERVAL, TrafficProblem};

/// The state of a gateway at one moment.
#[derive(Clone)]
pub struct Overview {
    /// `native` or `Envoy`.
    pub engine: &'static str,
    /// How the process runs.
    pub mode: Mode,
    /// Added to the port of every listener.
    pub port_offset: u16,
    /// Whether endpoint states come from a proxy. Otherwise they are those of the configuration.
    pub has_live_health: bool,
    /// When the overview was taken.
    pub taken_at: Timestamp,
    /// The Gateways that are managed here, sorted.
    pub gateways: Arc<[GatewaySummary]>,
    /// The routes of those Gateways, sorted. The same `Arc` is reused while the configuration is unchanged, so a caller
    /// can detect a change by comparing pointers.
    pub routes: Arc<[RouteSummary]>,
    /// The backends, sorted.
    pub backends: Vec<BackendSummary>,
    /// The listeners' certificates, the first to expire first.
    pub certificates: Vec<CertificateSummary>,
    /// Errors and warnings, worst first.
    pub problems: Vec<Problem>,
    /// The objects that are not healthy.
    unhealthy: HashMap<Origin, Health>,
    configuration: Arc<Configuration>,
    /// The endpoint states that a proxy reports.
    live: Option<EndpointsReport>,
    traffic_problems: Vec<TrafficProblem>,
    traffic_coverage: Option<TrafficCoverage>,
    unobserved: BTreeSet<Unobserved>,
    undecided_requests: u64,
    /// The ports whose traffic shows a problem.
    troubled_ports: Vec<traffic::TroubledPort>,
    /// The health of the backends whose requests show a problem, even if their endpoints look healthy.
    backends_by_traffic: HashMap<BackendId, Health>,
}

impl Overview {
    /// The path of [`Self::endpoints_report`] on the admin address.
    pub const ENDPOINTS_PATH: &str = admin::DASHBOARD_ENDPOINTS_PATH;

    /// The overview of manifests, as if every port could be bound and every endpoint reached.
    pub fn of_files(paths: &[PathBuf]) -> Overview {
        Overview::of_offline(&Offline::read(paths, false, ServingOptions::default()))
    }

    /// Like [`Self::of_files`], for a configuration that is already resolved.
    pub fn of_offline(offline: &Offline) -> Overview {
        Overview::with_endpoints(offline, None, &[])
    }

    /// Like [`Self::of_offline`], with the endpoint states and the traffic problems of the process with this admin address,
    /// if it knows them.
    ///
    /// # Errors
    /// If the admin endpoint cannot be queried.
    pub fn of_running(offline: &Offline, admin: SocketAddr) -> Result<Overview, FatalError> {
        let live = admin::known_endpoints(admin)?;
        let faults = admin::endpoint_faults(admin);
        let overview = Overview::with_endpoints(offline, live, &faults);
        Ok(overview.with_traffic(traffic::fetch(admin), None))
    }

    fn with_endpoints(offline: &Offline, live: Option<EndpointsReport>, faults: &EndpointFaults) -> Overview {
        let now = Timestamp::now();
        let configuration = Configuration::new(Arc::new(offline.snapshot()), now);
        Overview::new(Arc::new(configuration), live, faults, now)
    }

    /// An overview with the health of endpoints, but without what traffic shows. `with_traffic` adds that.
    fn new(
        configuration: Arc<Configuration>,
        live: Option<EndpointsReport>,
        faults: &EndpointFaults,
        now: Timestamp,
    ) -> Overview {
        let snapshot = &configuration.snapshot;
        let backends =
            backends::summaries(&snapshot.resolved.model, &configuration.backend_uses, live.as_ref());
        let backend_findings =
            backends::findings(&backends, &configuration.backend_uses, faults, &snapshot.sources);
        let problems = problems::sorted(
            backend_findings.iter().map(Problem::from_diagnostic).chain(configuration.problems.clone()),
        );

        let mut overview = Overview {
            engine: if snapshot.engine.is_envoy() { "Envoy" } else { "native" },
            mode: mode(&snapshot.engine),
            port_offset: snapshot.port_offset,
            has_live_health: live.is_some(),
            taken_at: now,
            gateways: Arc::clone(&configuration.gateways),
            routes: Arc::clone(&configuration.routes),
            backends,
            certificates: configuration.certificates.clone(),
            problems,
            unhealthy: HashMap::new(),
            configuration,
            live,
            traffic_problems: Vec::new(),
            traffic_coverage: None,
            unobserved: BTreeSet::new(),
            undecided_requests: 0,
            troubled_ports: Vec::new(),
            backends_by_traffic: HashMap::new(),
        };
        overview.unhealthy = problems::unhealthy_objects(&overview);
        overview
    }

    /// Adds the problems that traffic shows, and updates the health of the objects and backends that they concern.
    fn with_traffic(
        mut self,
        traffic_problems: Vec<TrafficProblem>,
        coverage: Option<TrafficCoverage>,
    ) -> Overview {
        self.traffic_coverage = coverage;
        if traffic_problems.is_empty() {
            return self;
        }

        problems::downgrade_serving_backends(&mut self, &traffic_problems);
        problems::refine_hints(&mut self.problems, &traffic_problems);
        let from_traffic = traffic_problems.iter().map(|traffic_problem| traffic_problem.problem.clone());
        self.problems = problems::sorted(std::mem::take(&mut self.problems).into_iter().chain(from_traffic));
        self.traffic_problems = traffic_problems;

        self.unhealthy = problems::unhealthy_objects(&self);
        self.backends_by_traffic = problems::backends_by_traffic(&self);
        self
    }

    /// The entries of [`Self::problems`] that traffic shows, with more detail about each.
    pub fn traffic_problems(&self) -> &[TrafficProblem] {
        &self.traffic_problems
    }

    /// The warnings that their objects acknowledge. They are not among [`Self::problems`].
    pub fn acknowledged_warnings(&self) -> &[AcknowledgedWarning] {
        &self.configuration.acknowledged
    }

    /// What the traffic figures include. `None` if there are no figures.
    pub fn traffic_coverage(&self) -> Option<&TrafficCoverage> {
        self.traffic_coverage.as_ref()
    }

    /// The kinds of problem that would go unnoticed, because some of the gateway's proxies do not report the data for
    /// them.
    pub fn unobserved(&self) -> impl Iterator<Item = Unobserved> {
        self.unobserved.iter().copied()
    }

    /// The number of slow requests that are not yet counted as a problem. Their route is new, so they may be long
    /// polls.
    pub fn undecided_requests(&self) -> u64 {
        self.undecided_requests
    }

    /// A backend's health by its endpoints and by its traffic.
    pub fn backend_health(&self, backend: &BackendSummary) -> Health {
        self.backends_by_traffic.get(&backend.id).map_or(backend.health, |health| backend.health.max(*health))
    }

    /// The health of any object. A route's health includes its backends, and a Gateway's includes its listeners.
    pub fn health(&self, object: &Origin) -> Health {
        self.unhealthy.get(object).copied().unwrap_or(Health::Healthy)
    }

    /// The port that clients use for a listener's port. `None` if the port offset takes it beyond 65535.
    pub fn client_port(&self, listener_port: u16) -> Option<u16> {
        listener_port.checked_add(self.port_offset)
    }

    /// The problems of one object, worst first.
    pub fn problems_of<'a>(&'a self, object: &'a Origin) -> impl Iterator<Item = &'a Problem> {
        self.problems.iter().filter(move |problem| problem.object.as_ref() == Some(object))
    }

    /// The problems, worst first. A certificate's problem is listed again for each Gateway and ListenerSet that serves
    /// it.
    pub(crate) fn problems_with_certificate_users(&self) -> Vec<Problem> {
        let for_users = self.certificates.iter().flat_map(problems::for_certificate_users);
        problems::sorted(self.problems.iter().cloned().chain(for_users))
    }

    /// The health of a route's worst rule, and the reason in words. `None` for a healthy route, and for other objects.
    pub(crate) fn worst_rule(&self, object: &ObjectKey) -> Option<(Health, String)> {
        problems::worst_rule(self.route(&origin(object))?, self)
    }

    /// The state of the automatic certificates.
    pub fn acme_report(&self) -> AcmeReport {
        AcmeReport::from_snapshot(&self.configuration.snapshot)
    }

    /// The ports that the process cannot bind.
    pub fn ports_report(&self) -> PortsReport {
        PortsReport::from_snapshot(&self.configuration.snapshot)
    }

    /// The state of endpoints in the format of the native proxy's `/endpoints`, but for Envoy too. `None` if no proxy
    /// reports it.
    pub fn endpoints_report(&self) -> Option<EndpointsReport> {
        let port_offset = NonZeroU16::new(self.port_offset);
        self.live.clone().map(|live| EndpointsReport { port_offset, ..live })
    }

    /// A route, if it is managed here.
    pub fn route(&self, object: &Origin) -> Option<&RouteSummary> {
        let index = self.routes.binary_search_by(|route| route.object.cmp(object)).ok()?;
        self.routes.get(index)
    }

    /// A backend. `None` for one that cannot be used, such as a Service that does not exist.
    pub fn backend(&self, id: &BackendId) -> Option<&BackendSummary> {
        let index = self.backends.binary_search_by(|backend| backend.id.cmp(id)).ok()?;
        self.backends.get(index)
    }

    /// The policies, sorted.
    pub fn policies(&self) -> &[PolicyUse] {
        &self.configuration.policies
    }

    /// What a policy's `spec` names as its targets, in words.
    pub fn targets_of(&self, policy: &Origin) -> Vec<String> {
        let Some(key) = object_key(policy) else { return Vec::new() };
        let Some(manifest) = self.configuration.snapshot.store.get(&key).and_then(references::json) else {
            return Vec::new();
        };

        let mut targets = Vec::new();
        if let Some(target) = manifest.pointer("/spec/targetRef") {
            targets.push(describe_target(target));
        }
        for list in ["/spec/targetRefs", "/spec/targetSelectors"] {
            if let Some(Value::Array(items)) = manifest.pointer(list) {
                targets.extend(items.iter().map(describe_target));
            }
        }
        targets
    }

    /// The diagnostics of the files, and of the process's other reads and writes.
    pub(crate) fn admission(&self) -> &[portcullis_api::Diagnostic] {
        &self.configuration.snapshot.admission
    }

    pub(crate) fn resolved(&self) -> &portcullis_resolve::Resolved {
        &self.configuration.snapshot.resolved
    }

    /// Whether routes with a Service parent are served.
    pub fn has_mesh(&self) -> bool {
        self.configuration.snapshot.engine.mesh.is_some()
    }

    pub(crate) fn snapshot(&self) -> &Snapshot {
        &self.configuration.snapshot
    }

    pub(crate) fn explainer(&self) -> &Explainer {
        &self.configuration.explainer
    }

    pub(crate) fn live_endpoints(&self) -> Option<&EndpointsReport> {
        self.live.as_ref()
    }
}

/// Omits the configuration that the overview was made from, which has Secrets.
impl fmt::Debug for Overview {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Overview")
            .field("gateways", &self.gateways)
            .field("routes", &self.routes)
            .field("backends", &self.backends)
            .field("certificates", &self.certificates)
            .field("problems", &self.problems)
            .finish_non_exhaustive()
    }
}

/// A policy's target reference or selector, in words.
fn describe_target(target: &Value) -> String {
    let text = |field| target.get(field).and_then(Value::as_str);
    let kind = text("kind").unwrap_or_default();
    let name = text("name").unwrap_or("by its labels");
    let section = text("sectionName").map_or_default(|name| format!(", section {name}"));
    format!("{kind} {name}{section}")
}

fn mode(engine: &Engine) -> Mode {
    match (&engine.source, &engine.placement) {
        (Source::Files, _) => Mode::Files,
        (Source::Cluster(_), Placement::Machine) => Mode::Embedded,
        (Source::Cluster(_), Placement::Fleets) => Mode::Fleets,
    }
}
