//! The backends in an overview: which routes use each, how healthy its endpoints are, and a diagnostic if it is down or
//! degraded.
//!
//! The endpoints' states come from a running proxy if there is one, and otherwise from the configuration.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath, Kind};
use portcullis_controller_core::object_key;
use portcullis_files::SourceMap;
use portcullis_model::{ClusterKey, Endpoint, EndpointState, Model, Origin, Reason, WeightedBackend};
use portcullis_telemetry::{
    EndpointFault, EndpointsReport, Outcome, ReportedBackend, ReportedEndpoint, SeriesKey,
};

use super::configuration::ServedListeners;
use super::{BackendId, BackendSummary, EndpointHealth, EndpointSummary, Health};
use crate::Offline;
use crate::lint::{BACKEND_DEGRADED, BACKEND_DOWN, BACKEND_UNKNOWN, CHECK_FAILS_ALONE, NO_MEMBERS_HINT};

/// The most endpoints that a message names.
const MAX_LISTED: usize = 3;

/// For how many seconds a failed attempt counts as a sign that the endpoint is failing. After that, the endpoint's
/// state is unknown.
const FAILURE_LIFETIME_SECONDS: u64 = 60;

const NO_ENDPOINTS_HINT: &str = "in a cluster, check that the Service selects pods that are ready; with files, add an \
                                 EndpointSlice with a ready address, or try run --echo";

const FAILED_CHECK_HINT: &str =
    "check that the application is running, and responds to the health check's path with an expected status";

/// What a proxy reports to be wrong with endpoints, by their backends.
pub(super) type EndpointFaults = [(SeriesKey, EndpointFault)];

/// How routes use a backend.
pub(super) struct BackendUse {
    pub(super) routes: Arc<[Origin]>,
    /// Every reference has weight 0, as for a canary that is scaled to zero.
    is_idle: bool,
}

/// How routes use each backend. A backend that only a listener or telemetry uses has no entry.
pub(super) type BackendUses = HashMap<BackendId, BackendUse>;

/// How the routes of these listeners use each backend, as a destination or through a filter.
pub(super) fn uses(listeners: &ServedListeners<'_>) -> BackendUses {
    let mut references: HashMap<BackendId, References> = HashMap::new();
    for listener in listeners.values() {
        for rule in listener.routes.iter().chain(&listener.grpc_routes).flat_map(|route| &route.rules) {
            for cluster in rule.clusters() {
                let id = BackendId::from(&cluster.endpoints);
                references.entry(id).or_default().add(&rule.id.route, cluster, rule.backends());
            }
        }
        for route in listener.protocol.l4_routes() {
            for cluster in route.clusters() {
                let id = BackendId::from(&cluster.endpoints);
                references.entry(id).or_default().add(&route.origin, cluster, &route.backends);
            }
        }
    }

    let uses = references.into_iter().map(|(id, References { routes, has_traffic })| {
        (id, BackendUse { routes: routes.into_iter().collect(), is_idle: !has_traffic })
    });
    uses.collect()
}

/// The references to one backend, while they are being collected.
#[derive(Default)]
struct References {
    routes: BTreeSet<Origin>,
    has_traffic: bool,
}

impl References {
    /// Records that a route uses a cluster of the backend. `backends` are those of the rule that has the reference.
    fn add(&mut self, route: &Origin, cluster: &ClusterKey, backends: &[WeightedBackend]) {
        self.routes.insert(route.clone());

        // If the cluster is not among the weighted backends, a filter uses it (a mirror, for example). It then always
        // gets traffic.
        let weights = backends
            .iter()
            .filter(|backend| backend.cluster() == Some(cluster))
            .map(|backend| backend.weight);
        self.has_traffic |= weights.max().is_none_or(|weight| weight > 0);
    }
}

/// The endpoint pickers without which a pool's requests fail, by pool.
pub(super) fn required_pickers(listeners: &ServedListeners<'_>) -> HashMap<BackendId, BackendId> {
    let routes = listeners.values().flat_map(|listener| listener.routes.iter().chain(&listener.grpc_routes));
    let mut pickers = HashMap::new();
    for backend in routes.flat_map(|route| &route.rules).flat_map(|rule| rule.backends()) {
        if let Some(picker) = backend.required_picker()
            && let Some(pool) = backend.cluster()
        {
            pickers.insert(BackendId::from(&pool.endpoints), BackendId::from(&picker.cluster.endpoints));
        }
    }
    pickers
}

/// The backends of a model, sorted. A backend's TCP and UDP endpoints are merged.
pub(super) fn summaries(
    model: &Model,
    uses: &BackendUses,
    live: Option<&EndpointsReport>,
) -> Vec<BackendSummary> {
    let mut reported: HashMap<BackendId, Vec<&ReportedEndpoint>> = HashMap::new();
    if let Some(report) = live {
        for backend in &report.backends {
            reported.entry(reported_id(backend)).or_default().extend(&backend.endpoints);
        }
    }

    let mut configured: BTreeMap<BackendId, Vec<&Endpoint>> = BTreeMap::new();
    for endpoints in model.endpoints.values() {
        configured.entry(BackendId::from(&endpoints.key)).or_default().extend(&endpoints.endpoints);
    }

    // A dynamic forward proxy resolves each request's host, so having no endpoints is normal for it.
    let dynamic_clusters = model.clusters.values().filter(|cluster| cluster.is_dynamic_resolver);
    let forward_proxies: HashSet<BackendId> =
        dynamic_clusters.map(|cluster| BackendId::from(&cluster.key.endpoints)).collect();

    let summaries = configured.into_iter().map(|(id, configured)| {
        // What the proxy reports replaces what is configured.
        let endpoints = match reported.get(&id).filter(|reported| !reported.is_empty()) {
            Some(reported) => {
                merged(reported.iter().map(|endpoint| (endpoint.address.clone(), live_state(endpoint))))
            }
            None => merged(
                configured.iter().map(|endpoint| (endpoint.address.to_string(), configured_state(endpoint))),
            ),
        };
        let health = if forward_proxies.contains(&id) { Health::Healthy } else { health(&endpoints) };
        let routes = uses.get(&id).map_or_default(|backend_use| Arc::clone(&backend_use.routes));
        BackendSummary { id, health, endpoints, routes }
    });
    summaries.collect()
}

fn reported_id(backend: &ReportedBackend) -> BackendId {
    let ReportedBackend { kind, namespace, name, port, .. } = backend;
    let object = Origin { kind: (**kind).into(), namespace: (**namespace).into(), name: (**name).into() };
    BackendId { object, port: *port }
}

/// Each address once, with its worst state.
fn merged(states: impl Iterator<Item = (String, EndpointHealth)>) -> Vec<EndpointSummary> {
    let mut worst: BTreeMap<String, EndpointHealth> = BTreeMap::new();
    for (address, state) in states {
        worst.entry(address).and_modify(|earlier| *earlier = state.max(*earlier)).or_insert(state);
    }
    worst.into_iter().map(|(address, state)| EndpointSummary { address, state }).collect()
}

fn configured_state(endpoint: &Endpoint) -> EndpointHealth {
    match endpoint.state {
        EndpointState::Ready => EndpointHealth::Ready,
        EndpointState::Draining => EndpointHealth::Draining,
    }
}

fn live_state(endpoint: &ReportedEndpoint) -> EndpointHealth {
    match endpoint {
        ReportedEndpoint { unhealthy: true, .. } => EndpointHealth::Unhealthy,
        ReportedEndpoint { ejected_for_seconds: Some(_), .. } => EndpointHealth::Ejected,
        ReportedEndpoint { seconds_since_failure: Some(FAILURE_LIFETIME_SECONDS..), .. } => {
            EndpointHealth::Unknown
        }
        ReportedEndpoint { consecutive_failures: Some(_), .. } => EndpointHealth::Unreachable,
        ReportedEndpoint { state, .. } if state == "draining" => EndpointHealth::Draining,
        ReportedEndpoint { slow_start: true, .. } => EndpointHealth::SlowStart,
        ReportedEndpoint { .. } => EndpointHealth::Ready,
    }
}

/// A backend's health: that of its worst endpoint, but no worse than degraded while at least one endpoint is healthy. A
/// backend without endpoints counts as failing.
fn health(endpoints: &[EndpointSummary]) -> Health {
    let worst = endpoints.iter().map(|endpoint| endpoint.state.health()).max().unwrap_or(Health::Failing);
    let has_healthy_endpoint = failing_endpoints(endpoints).count() < endpoints.len();
    if has_healthy_endpoint { worst.min(Health::Degraded) } else { worst }
}

/// The endpoints that are not healthy, including those that were failing when they were last tried.
fn failing_endpoints(endpoints: &[EndpointSummary]) -> impl Iterator<Item = &EndpointSummary> {
    endpoints.iter().filter(|endpoint| endpoint.state.health() != Health::Healthy)
}

/// The diagnostics of the backends that are down or degraded on a running proxy, for `check`.
pub(crate) fn diagnostics(
    offline: &Offline,
    live: &EndpointsReport,
    faults: &EndpointFaults,
    traffic_diagnostics: &[Diagnostic],
) -> Vec<Diagnostic> {
    let model = &offline.resolver.resolved().model;
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let uses = uses(&listeners.map(|listener| (&listener.id, listener)).collect());
    let mut diagnostics = findings(&summaries(model, &uses, Some(live)), &uses, faults, &offline.sources);

    // `CHECK_FAILS_ALONE` says that a backend fails its health check while its requests succeed. Such a backend is not
    // down.
    for check_failure in traffic_diagnostics.iter().filter(|diagnostic| *diagnostic.rule == CHECK_FAILS_ALONE)
    {
        diagnostics.retain(|diagnostic| {
            *diagnostic.rule != BACKEND_DOWN || diagnostic.object != check_failure.object
        });
    }
    diagnostics
}

/// A diagnostic for each backend that should get traffic and is not healthy.
pub(super) fn findings(
    backends: &[BackendSummary],
    uses: &BackendUses,
    faults: &EndpointFaults,
    sources: &SourceMap,
) -> Vec<Diagnostic> {
    let causes = causes(faults);

    let mut diagnostics = Vec::new();
    for backend in backends {
        let is_idle = uses.get(&backend.id).is_some_and(|backend_use| backend_use.is_idle);
        if backend.health == Health::Healthy || is_idle {
            continue;
        }

        let mut diagnostic = Diagnostic { object: object_key(&backend.id.object), ..finding(backend) };
        if let Some(Cause { words, advice }) = causes.get(&backend.id) {
            diagnostic.message = format!("{}; {words}", diagnostic.message);
            diagnostic = diagnostic.with_hint(*advice);
        } else if fails_only_checks(backend) {
            diagnostic = diagnostic.with_hint(FAILED_CHECK_HINT);
        }
        diagnostics.push(sources.with_position(diagnostic));
    }
    diagnostics
}

/// Whether the backend has endpoints, and every one of them fails its active health check.
pub(super) fn fails_only_checks(backend: &BackendSummary) -> bool {
    let BackendSummary { endpoints, .. } = backend;
    !endpoints.is_empty() && endpoints.iter().all(|endpoint| endpoint.state == EndpointHealth::Unhealthy)
}

/// Why an endpoint fails, according to the proxy's last attempt, and what the user can do about it.
pub(super) struct Cause {
    /// A clause for the end of a message.
    pub(super) words: String,
    advice: &'static str,
}

/// The cause of failure for each backend. If a backend has several faults, the last one in `faults` is used.
pub(super) fn causes(faults: &EndpointFaults) -> HashMap<BackendId, Cause> {
    let mut causes = HashMap::new();
    for (key, fault) in faults {
        if let Some((object, port)) = key.backend.clone()
            && let Some(cause) = cause(fault)
        {
            causes.insert(BackendId { object, port }, cause);
        }
    }
    causes
}

/// A fault in words. `None` for a kind of fault or a reason code that this module does not recognize.
fn cause(fault: &EndpointFault) -> Option<Cause> {
    let (reason, error) = match fault {
        EndpointFault::Unreachable { reason, cause } => (reason, cause),
        EndpointFault::FailedCheck { cause } => {
            return Some(Cause {
                words: format!("the last check found: {cause}"),
                advice: FAILED_CHECK_HINT,
            });
        }
        _ => return None,
    };

    let outcome = Outcome::from_code(reason)?;
    let error = match outcome {
        Outcome::Reason(Reason::ConnectRefused) => "connection refused",
        Outcome::Reason(Reason::ConnectTimeout) => "timeout while connecting",
        Outcome::Reason(Reason::UpstreamReset) => {
            "it accepted the connection, and closed it without a response"
        }
        Outcome::Reason(Reason::UpstreamProtocol) => "it accepted the connection, but sent no valid HTTP",
        _ => error.as_ref().unwrap_or(reason),
    };
    Some(Cause { words: format!("the last error was: {error}"), advice: outcome.advice() })
}

/// The diagnostic for a backend that is not healthy. It names up to `MAX_LISTED` failing endpoints, and the first route
/// that uses the backend.
fn finding(backend: &BackendSummary) -> Diagnostic {
    let BackendSummary { id, health, endpoints, routes } = backend;
    let users = match &**routes {
        [] => String::new(),
        [route] => format!("; {route} uses it"),
        [route, others @ ..] => format!("; {route} and {} more use it", others.len()),
    };
    if endpoints.is_empty() {
        let message = format!("{id} has no ready endpoints{users}");
        let is_pool = *id.object.kind == *Kind::InferencePool.as_str();
        let hint = if is_pool { NO_MEMBERS_HINT } else { NO_ENDPOINTS_HINT };
        return Diagnostic::new(&BACKEND_DOWN, FieldPath::ROOT, message).with_hint(hint);
    }

    let failing_count = failing_endpoints(endpoints).count();
    let descriptions: Vec<String> =
        failing_endpoints(endpoints).take(MAX_LISTED).map(describe_failing).collect();
    let listed = descriptions.join(", ");
    let more = if failing_count > MAX_LISTED {
        format!(", and {} more", failing_count - MAX_LISTED)
    } else {
        String::new()
    };

    let (rule, verdict) = if *health == Health::Failing {
        (&BACKEND_DOWN, "has no healthy endpoint".to_owned())
    } else if backend.is_unknown() {
        (&BACKEND_UNKNOWN, "has had no request since it failed".to_owned())
    } else {
        (&BACKEND_DEGRADED, format!("has lost {failing_count} of {} endpoints", endpoints.len()))
    };
    Diagnostic::new(rule, FieldPath::ROOT, format!("{id} {verdict}: {listed}{more}{users}"))
}

fn describe_failing(endpoint: &EndpointSummary) -> String {
    match endpoint.state {
        EndpointHealth::Unhealthy => format!("{} does not pass its health check", endpoint.address),
        state => format!("{} is {}", endpoint.address, state.as_str()),
    }
}
