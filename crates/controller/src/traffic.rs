//! Collects the traffic figures that the dashboard shows, from proxies outside this process. Those are a local Envoy, or the pods of *fleets*. A fleet is
//! the set of proxy pods of one Gateway or GatewayClass, its *owner*.
//!
//! The proxies are polled only while someone reads the figures, and on a separate thread. Their responses are not trusted, because whoever controls a
//! Gateway's namespace also controls its pods.
//!
//! Read in this order:
//!
//! - [`poller`] and [`fleet`]: when proxies are read.
//! - [`source`]: how they are read.
//! - [`envoy`]: what Envoy's statistics mean.
//! - [`scope`]: what a proxy may report on.
//! - [`totals`]: the sums over all proxies.

mod envoy;
mod fleet;
mod limits;
mod poller;
mod scope;
mod source;
#[cfg(test)]
mod tests;
mod totals;

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_cluster::{FleetPod, FleetPods};
use portcullis_controller_core::object_key;
use portcullis_fleet::host::Admin;
use portcullis_model::{Model, Origin, Ports};
use portcullis_telemetry::{OutcomeReport, TrafficReportReader};
use tokio::sync::watch;

use crate::FleetEngine;
use fleet::{FleetTargets, ProxyTarget};
use poller::Targets;
use source::Source;

/// A reader of the traffic of the local Envoy, which serves the latest of `models`.
pub(crate) fn local_envoy_reader(admin: Admin, models: watch::Receiver<Arc<Model>>) -> TrafficReportReader {
    poller::reader(move || {
        let envoy = ProxyTarget {
            name: "Envoy".into(),
            source: Source::LocalEnvoy(admin.clone()),
            is_terminating: false,
        };
        let ports = Arc::new(models.borrow().ports.clone());
        let no_owner = None;
        BTreeMap::from([(no_owner, FleetTargets { ports, proxies: Some(vec![envoy]) })])
    })
}

/// Converts an Envoy's statistics to a traffic report, as the controller does. This is public for fuzzing.
#[doc(hidden)]
pub fn decode_envoy_statistics(text: &str, ports: Arc<Ports>) -> Option<OutcomeReport> {
    envoy::report(text, &scope::FleetScope::new(ports)).ok()
}

/// What a controller knows of its fleets.
pub(crate) struct FleetDiscovery {
    pub(crate) engine: FleetEngine,
    /// What each fleet serves, by its owner.
    pub(crate) ports: watch::Receiver<Arc<BTreeMap<Origin, Arc<Ports>>>>,
    /// The fleets' pods. `None` until they have been listed.
    pub(crate) pods: watch::Receiver<Option<Arc<FleetPods>>>,
    /// The namespace of the fleets that GatewayClasses own.
    pub(crate) class_namespace: String,
}

/// A reader of the traffic of all fleets' pods, whichever controller they get their configuration from.
pub(crate) fn fleets_reader(discovery: FleetDiscovery) -> TrafficReportReader {
    poller::reader(move || discovery.targets())
}

impl FleetDiscovery {
    /// The proxies to poll, by fleet.
    fn targets(&self) -> Targets {
        let fleets = Arc::clone(&self.ports.borrow());
        let all_pods = self.pods.borrow().clone();

        let mut targets = Targets::new();
        for (owner, ports) in fleets.iter() {
            let Some(key) = object_key(owner) else { continue };
            let pods = all_pods.as_ref().map(|all_pods| all_pods.of(&key, &self.class_namespace));
            let proxies = pods.map(|pods| pods.iter().map(|pod| self.target(pod)).collect());
            targets.insert(Some(owner.clone()), FleetTargets { ports: Arc::clone(ports), proxies });
        }
        targets
    }

    fn target(&self, pod: &FleetPod) -> ProxyTarget {
        let source = match self.engine {
            FleetEngine::Envoy(_) => Source::EnvoyPod(pod.metrics_address),
            FleetEngine::Native => Source::NativePod(pod.metrics_address),
        };
        ProxyTarget { name: Arc::clone(&pod.name), source, is_terminating: pod.is_terminating }
    }
}
