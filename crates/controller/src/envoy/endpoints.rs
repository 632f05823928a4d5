//! Reads the health of a local Envoy's endpoints for the dashboard, in the same form as our own (*native*) proxy reports it.
//!
//! A *reading* is one request for Envoy's admin page `/clusters`. That page has only running totals, whereas the dashboard wants to know whether an
//! endpoint is failing now. So each reading is compared with the previous one. If that leaves a doubt, we *probe* the endpoint: we try to open a TCP
//! connection to it ourselves.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use portcullis_fleet::host::Admin;
use portcullis_model::{ClusterKey, EndpointsKey, Model};
use portcullis_proxy::{EndpointsReport, ReportedBackend, ReportedEndpoint};
use serde::Deserialize;
use tokio::runtime::Handle;

/// With more clusters than this, Envoy is not asked. It builds the page on the thread that also responds to `/readyz`, so a large page would delay
/// health checks.
const MAX_CLUSTERS: usize = 1_000;
/// How long a probe waits for its connection.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a reading may go on starting probes. The limit keeps many dead endpoints from making it slow.
const MAX_PROBING_TIME: Duration = Duration::from_secs(1);

/// Reads the endpoints of a local Envoy.
pub(crate) struct EnvoyEndpoints {
    admin: Admin,
    runtime: Handle,
    history: History,
}

impl EnvoyEndpoints {
    /// Creates the reader. Must be called on the control loop's runtime, which will make the requests.
    pub(crate) fn new(admin: Admin) -> Self {
        Self { admin, runtime: Handle::current(), history: History::default() }
    }

    /// Reads the endpoints, and blocks until Envoy responds. `None` if it does not, or if `model` has too many clusters.
    pub(crate) fn read(&mut self, model: &Model) -> Option<EndpointsReport> {
        if model.clusters.len() > MAX_CLUSTERS {
            return None;
        }

        let admin = self.admin.clone();
        let (sender, receiver) = std::sync::mpsc::channel();
        self.runtime.spawn(async move {
            let response = admin.get("/clusters?format=json").await;
            let _ = sender.send(response);
        });
        let response = receiver.recv().ok()?;
        let (_, body) = response.ok()?;

        let started = Instant::now();
        let is_down = |address: &str| started.elapsed() < MAX_PROBING_TIME && probe_fails(address);
        let clusters = serde_json::from_slice(&body).ok()?;
        Some(self.history.report(clusters, started, is_down))
    }
}

/// Whether a TCP endpoint accepts no connection. Unix sockets are not probed.
fn probe_fails(address: &str) -> bool {
    address.parse().is_ok_and(|address| TcpStream::connect_timeout(&address, PROBE_TIMEOUT).is_err())
}

/// The part of `envoy.admin.v3.Clusters` that is used.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Clusters {
    cluster_statuses: Vec<ClusterStatus>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ClusterStatus {
    name: String,
    host_statuses: Vec<HostStatus>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct HostStatus {
    address: Option<HostAddress>,
    stats: Vec<Statistic>,
    health_status: HealthFlags,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum HostAddress {
    SocketAddress { address: IpAddr, port_value: u16 },
    Pipe { path: String },
    EnvoyInternalAddress {},
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Statistic {
    name: String,
    /// A decimal number; absent if it is 0.
    value: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct HealthFlags {
    failed_outlier_check: bool,
    failed_active_health_check: bool,
}

impl ClusterStatus {
    /// The backend that a cluster belongs to, parsed from the cluster's name. We name a cluster after its key, sometimes followed by `?` and options.
    /// `None` for a cluster with any other name, such as one from the bootstrap.
    fn backend(&self) -> Option<EndpointsKey> {
        let key = self.name.split('?').next()?;
        ClusterKey::deserialize(serde_json::Value::from(key)).ok().map(|key| key.endpoints)
    }
}

impl HostStatus {
    fn address(&self) -> Option<String> {
        match self.address.as_ref()? {
            HostAddress::SocketAddress { address, port_value } => {
                Some(SocketAddr::new(*address, *port_value).to_string())
            }
            HostAddress::Pipe { path } => Some(format!("unix:{path}")),
            HostAddress::EnvoyInternalAddress {} => None,
        }
    }

    fn statistic(&self, name: &str) -> u64 {
        let entry = self.stats.iter().find(|statistic| statistic.name == name);
        entry.and_then(|statistic| statistic.value.parse().ok()).unwrap_or_default()
    }
}

/// An endpoint, summed over the clusters of its backend.
#[derive(Clone, Copy, Default)]
struct HostTotals {
    connect_failures: u64,
    /// The number of successful responses, plus the number of connections that were established and have since ended.
    successes: u64,
    open_connections: u64,
    is_ejected: bool,
    is_unhealthy: bool,
}

impl HostTotals {
    fn add(&mut self, host: &HostStatus) {
        let failed = host.statistic("cx_connect_fail");
        let open = host.statistic("cx_active");
        let ended = host.statistic("cx_total").saturating_sub(failed + open);

        self.connect_failures += failed;
        self.successes += host.statistic("rq_success") + ended;
        self.open_connections += open;
        self.is_ejected |= host.health_status.failed_outlier_check;
        self.is_unhealthy |= host.health_status.failed_active_health_check;
    }
}

/// The previous reading of each endpoint, by its backend and address.
#[derive(Default)]
struct History(HashMap<(EndpointsKey, String), HostReading>);

/// What one reading found for one endpoint.
#[derive(Clone, Copy, Default)]
struct HostReading {
    totals: HostTotals,
    consecutive_failures: u64,
    /// The time of the last reading that found a new failure. Envoy does not say when it happened.
    failed_at: Option<Instant>,
}

impl History {
    /// Compares Envoy's `clusters` with the previous reading, and remembers them for the next comparison. `is_down` probes
    /// an address.
    fn report(
        &mut self,
        clusters: Clusters,
        now: Instant,
        is_down: impl Fn(&str) -> bool,
    ) -> EndpointsReport {
        let previous = std::mem::take(&mut self.0);
        let mut backends = Vec::new();
        for (key, hosts) in totals_by_backend(clusters) {
            let mut endpoints = Vec::new();
            for (address, totals) in hosts {
                let host = (key.clone(), address.clone());
                let before = previous.get(&host).copied().unwrap_or_default();
                let has_new_failure = totals.connect_failures > before.totals.connect_failures;
                let reading = HostReading {
                    totals,
                    consecutive_failures: consecutive_failures(before, totals, || is_down(&address)),
                    failed_at: if has_new_failure { Some(now) } else { before.failed_at },
                };
                self.0.insert(host, reading);
                endpoints.push(reported_endpoint(address, reading, now));
            }
            backends.push(ReportedBackend::new(&key, endpoints));
        }
        EndpointsReport { backends, port_offset: None }
    }
}

/// The totals of each backend's endpoints, by address. One backend may have several clusters.
fn totals_by_backend(clusters: Clusters) -> BTreeMap<EndpointsKey, BTreeMap<String, HostTotals>> {
    let mut backends: BTreeMap<EndpointsKey, BTreeMap<String, HostTotals>> = BTreeMap::new();
    for cluster in clusters.cluster_statuses {
        let Some(key) = cluster.backend() else { continue };
        let hosts = backends.entry(key).or_default();
        for host in &cluster.host_statuses {
            if let Some(address) = host.address() {
                hosts.entry(address).or_default().add(host);
            }
        }
    }
    backends
}

/// How many connections to an endpoint have failed in a row.
///
/// Envoy has only totals, so failures count as consecutive if nothing succeeded between two readings. If there were
/// both failures and successes, `is_down` tells which came last.
fn consecutive_failures(before: HostReading, current: HostTotals, is_down: impl FnOnce() -> bool) -> u64 {
    let new_failures = current.connect_failures.saturating_sub(before.totals.connect_failures);
    let has_working_connection = new_failures == 0 && current.open_connections > 0;
    let has_succeeded = current.successes > before.totals.successes || has_working_connection;

    if !has_succeeded {
        before.consecutive_failures + new_failures
    } else if new_failures > 0 && is_down() {
        new_failures
    } else {
        0
    }
}

/// An endpoint's reading, in the terms of the native proxy.
fn reported_endpoint(address: String, reading: HostReading, now: Instant) -> ReportedEndpoint {
    let HostTotals { is_ejected, is_unhealthy, .. } = reading.totals;
    let is_failing = reading.consecutive_failures > 0 && !is_ejected;
    let failed_at = if is_failing { reading.failed_at } else { None };
    ReportedEndpoint {
        address,
        // We send Envoy only the endpoints that it should use, so every endpoint that it lists is ready.
        state: "ready".to_owned(),
        used: !(is_ejected || is_unhealthy),
        // Envoy does not report when an ejection ends, so 0 stands for an unknown time.
        ejected_for_seconds: is_ejected.then_some(0),
        slow_start: false,
        unhealthy: is_unhealthy,
        consecutive_failures: is_failing.then_some(reading.consecutive_failures),
        seconds_since_failure: failed_at.map(|failed_at| (now - failed_at).as_secs()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn failures_are_consecutive_until_something_succeeds() {
        let mut history = History::default();
        let mut now = Instant::now();
        // Connection attempts, those that failed, those that are open, and responses; then whether a probe is due and fails;
        // then the failures, and the seconds since the last.
        for ([total, failed, open, responses], probe, expected) in [
            ([2, 2, 0, 0], None, Some((2, 0))),
            ([2, 2, 0, 0], None, Some((2, 10))),
            ([5, 5, 0, 0], None, Some((5, 0))),
            ([6, 5, 1, 0], None, None),
            ([7, 6, 0, 9], Some(false), None),
            ([8, 7, 0, 9], None, Some((1, 0))),
            ([12, 10, 0, 11], Some(true), Some((3, 0))),
        ] {
            let stats = [
                ("cx_total", total),
                ("cx_connect_fail", failed),
                ("cx_active", open),
                ("rq_success", responses),
            ]
            .map(|(name, value): (_, u64)| json!({"name": name, "value": value.to_string()}));
            let hosts = json!([{"address": {"socket_address": {"address": "::1", "port_value": 81}}, "stats": stats}]);
            let clusters = json!({"cluster_statuses": [
                {"name": "portcullis_admin", "host_statuses": [{"address": {"pipe": {"path": "/admin.sock"}}}]},
                {"name": "http1:Service/default/shop:80?retries", "host_statuses": hosts},
            ]});
            now += Duration::from_secs(10);
            let report = history.report(serde_json::from_value(clusters).unwrap(), now, |_| probe.unwrap());
            let [backend] = &report.backends[..] else { panic!("{report:?}") };
            let [endpoint] = &backend.endpoints[..] else { panic!("{report:?}") };
            assert_eq!((&*backend.name, &*endpoint.address), ("shop", "[::1]:81"));
            let failures = (endpoint.consecutive_failures, endpoint.seconds_since_failure);
            assert_eq!(failures, expected.unzip(), "after {total} attempts");
        }
    }
}
