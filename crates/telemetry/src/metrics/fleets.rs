//! Metrics of the connections between controllers and the proxies of fleets.

use std::sync::Arc;

use super::{MetricFamily, MetricValue, series};

/// One controller's counts of a fleet's proxies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct FleetProxyCounts {
    /// The fleet's name.
    pub fleet: Arc<str>,
    /// Its running pods that are not being deleted. `None` while they are not known.
    pub pods: Option<usize>,
    /// Its proxies that are connected to this controller.
    pub connected: usize,
    /// Those of them that acknowledge what they are sent.
    pub current: usize,
    /// Whether the rollout of its pods has stalled.
    pub is_rollout_stalled: bool,
}

impl MetricFamily {
    /// A controller's gauges of its fleets' proxies.
    #[must_use]
    pub fn fleet_proxies(fleets: &[FleetProxyCounts]) -> Vec<MetricFamily> {
        let gauge = |name, help, read: fn(&FleetProxyCounts) -> Option<usize>| {
            let counts = fleets
                .iter()
                .filter_map(|counts| Some(series(&[("fleet", &counts.fleet)], read(counts)? as u64)));
            MetricFamily::new(name, help, MetricValue::Gauge(counts.collect()))
        };
        vec![
            gauge("fleet_pods", "Running pods of a fleet.", |counts| counts.pods),
            gauge("fleet_proxies_connected", "Proxies that are connected to this controller.", |counts| {
                Some(counts.connected)
            }),
            gauge(
                "fleet_proxies_current",
                "Connected proxies that acknowledge their configuration.",
                |counts| Some(counts.current),
            ),
            gauge("fleet_rollout_stalled", "1 while a fleet's rollout is stalled, else 0.", |counts| {
                Some(counts.is_rollout_stalled.into())
            }),
        ]
    }

    /// A remote proxy's gauge of whether it has a controller.
    #[must_use]
    pub fn controller_connected(is_connected: bool) -> MetricFamily {
        let help = "1 while this proxy is connected to a controller, else 0.";
        MetricFamily::gauge("controller_connected", help, is_connected.into())
    }
}
