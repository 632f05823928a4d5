//! Notices proxy pods that are not connected to any controller, or that do not acknowledge their configuration.
//!
//! For each *fleet* (the proxy pods of one Gateway or GatewayClass), this compares the running pods with the connected proxies. The
//! result goes into metrics, and into the problems that are reported to the operator.
//!
//! A proxy may be connected to any replica of the controller. The metrics count only this replica's proxies, because Prometheus adds
//! the replicas up. A problem is reported only after considering the proxies of all replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_cluster::{FleetPod, FleetPods, StalledRollouts};
use portcullis_io::{Operation, Retry};
use portcullis_telemetry::FleetProxyCounts;
use tokio::sync::watch;
use tokio::time::sleep;

use super::Fleets;
use super::acks::{FleetAckState, ProxyState};

/// How often the comparison is made.
const INTERVAL: Duration = Duration::from_secs(2);
/// How long a pod may be without a controller before that is a problem. The pod needs time to start or reconnect, and the replica that
/// it connects to needs time to tell the others.
const DISCONNECTED_GRACE: Duration = Duration::from_secs(30);
/// The most proxies that a message names.
const MAX_NAMED: usize = 3;

/// Follows the connections of all fleets.
pub(super) struct ConnectionMonitor {
    pods: watch::Receiver<Option<Arc<FleetPods>>>,
    stalled_rollouts: watch::Receiver<StalledRollouts>,
    /// The namespace of the fleets that GatewayClasses own.
    class_namespace: String,
    fleets: BTreeMap<Arc<str>, FleetConnections>,
}

impl ConnectionMonitor {
    pub(super) fn new(
        pods: watch::Receiver<Option<Arc<FleetPods>>>,
        stalled_rollouts: watch::Receiver<StalledRollouts>,
        class_namespace: String,
    ) -> Self {
        Self { pods, stalled_rollouts, class_namespace, fleets: BTreeMap::new() }
    }

    pub(super) async fn run(mut self, fleets: Arc<Fleets>) {
        loop {
            let counts = self.check(&fleets.state().acks, Instant::now());
            fleets.proxy_counts.send_replace(counts);
            sleep(INTERVAL).await;
        }
    }

    /// Updates the problems, and returns the metrics.
    fn check(&mut self, acks: &FleetAckState, now: Instant) -> Vec<FleetProxyCounts> {
        let all_pods = self.pods.borrow().clone();
        let mut local_proxies_by_fleet = acks.proxies(now);
        let mut previous = std::mem::take(&mut self.fleets);
        let mut all_counts = Vec::new();

        for (name, owner) in acks.fleets() {
            let local_proxies = local_proxies_by_fleet.remove(name).unwrap_or_default();
            let pods =
                all_pods.as_ref().map(|pods| names_of_non_terminating(pods.of(owner, &self.class_namespace)));

            let mut counts = FleetProxyCounts::default();
            counts.fleet = Arc::clone(name);
            counts.pods = pods.as_ref().map(Vec::len);
            counts.connected = local_proxies.len();
            counts.current = local_proxies.values().filter(|state| **state == ProxyState::Current).count();
            counts.is_rollout_stalled = self.stalled_rollouts.borrow().contains_key(owner);
            all_counts.push(counts);

            let mut proxies = acks.peer_proxies().get(name).cloned().unwrap_or_default();
            proxies.extend(local_proxies);
            let mut fleet = previous.remove(name).unwrap_or_else(|| FleetConnections::new(name));
            match fleet.problem(&pods.unwrap_or_default(), &proxies, now) {
                Some(problem) => fleet.problem_report.failed(problem),
                None => fleet.problem_report.succeeded(),
            }
            self.fleets.insert(Arc::clone(name), fleet);
        }
        all_counts
    }
}

/// The names of the pods that are not being deleted.
fn names_of_non_terminating(pods: &[FleetPod]) -> Vec<Arc<str>> {
    pods.iter().filter(|pod| !pod.is_terminating).map(|pod| Arc::clone(&pod.name)).collect()
}

/// The connection problems of one fleet.
struct FleetConnections {
    /// Since when each pod has had no controller.
    disconnected: BTreeMap<Arc<str>, Instant>,
    /// Reports the fleet's problem to the operator. Nothing is retried.
    problem_report: Retry,
}

impl FleetConnections {
    fn new(fleet: &str) -> Self {
        Self { disconnected: BTreeMap::new(), problem_report: Retry::new(Operation::ConfigureProxies, fleet) }
    }

    /// Describes the pods that have had no controller for too long, and the proxies that do not reply. `None` if there
    /// are neither. `proxies` are by `node.id`, which is `NAMESPACE/NAME` for a pod.
    fn problem(
        &mut self,
        pods: &[Arc<str>],
        proxies: &BTreeMap<Arc<str>, ProxyState>,
        now: Instant,
    ) -> Option<String> {
        let connected: BTreeSet<&str> = proxies.keys().filter_map(|id| id.rsplit('/').next()).collect();
        let previous = std::mem::take(&mut self.disconnected);
        for pod in pods {
            if !connected.contains(pod.as_ref()) {
                let since = previous.get(pod).copied().unwrap_or(now);
                self.disconnected.insert(Arc::clone(pod), since);
            }
        }

        let overdue_pods = self
            .disconnected
            .iter()
            .filter(|(_, since)| **since + DISCONNECTED_GRACE <= now)
            .map(|(pod, _)| &**pod);
        let pods_problem = describe(overdue_pods, pods.len(), "pods are connected to no controller");

        let outdated_proxies =
            proxies.iter().filter(|(_, state)| **state == ProxyState::Outdated).map(|(id, _)| &**id);
        let proxies_problem =
            describe(outdated_proxies, proxies.len(), "proxies do not acknowledge their configuration");

        match (pods_problem, proxies_problem) {
            (Some(pods_problem), Some(proxies_problem)) => Some(format!("{pods_problem}; {proxies_problem}")),
            (pods_problem, proxies_problem) => pods_problem.or(proxies_problem),
        }
    }
}

/// A message such as `2 of 5 pods are connected to no controller (a, b)`, where `problem` is the text in the middle. It
/// lists at most `MAX_NAMED` of the names. `None` if there are no names.
fn describe<'a>(names: impl Iterator<Item = &'a str>, total: usize, problem: &str) -> Option<String> {
    let mut names: Vec<&str> = names.collect();
    let count = names.len();
    if count == 0 {
        return None;
    }

    if count > MAX_NAMED {
        names.truncate(MAX_NAMED);
        names.push("…");
    }
    Some(format!("{count} of {total} {problem} ({})", names.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_is_a_problem_after_the_grace_period_and_an_outdated_proxy_at_once() {
        let mut fleet = FleetConnections::new("edge/web");
        let pods = ["a", "b"].map(Arc::from);
        let start = Instant::now();
        let later = start + DISCONNECTED_GRACE;
        let mut problem = |proxies: &[(&str, ProxyState)], now| {
            let proxies = proxies.iter().map(|(id, state)| (Arc::from(*id), *state)).collect();
            fleet.problem(&pods, &proxies, now).unwrap_or_default()
        };
        assert_eq!(problem(&[("edge/a", ProxyState::Current)], start), "");
        assert_eq!(problem(&[], later), "1 of 2 pods are connected to no controller (b)");
        assert_eq!(
            problem(&[("edge/a", ProxyState::Outdated), ("edge/b", ProxyState::Current)], later),
            "1 of 2 proxies do not acknowledge their configuration (edge/a)"
        );
        assert_eq!(problem(&[], later + DISCONNECTED_GRACE), "");
    }
}
