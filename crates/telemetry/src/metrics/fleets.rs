//! Metrics of the connections between controllers and their remote proxies. A *fleet* is a group of proxy pods that share one
//! configuration.

use std::sync::Arc;

use super::{MetricFamily, MetricValue, series};

/// One controller's counts of a fleet's proxies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct FleetProxyCounts {
    /// The fleet's name.
    pub fleet: Arc<str>,
    /// The fleet's running pods that are not being deleted. `None` while they are not known.
    pub pods: Option<usize>,
    /// The fleet's proxies that are connected to this controller.
    pub connected: usize,
    /// The connected proxies that acknowledge what they are sent.
    pub current: usize,
    /// Whether the rollout of the fleet's pods has stalled.
    pub is_rollout_stalled: bool,
}

impl MetricFamily {
    /// A controller's gauges of its fleets' proxies.
    #[must_use]
    pub fn fleet_proxies(fleets: &[FleetProxyCounts]) -> Vec<MetricFamily> {
        // A fleet for which `read` gives `None` has no series.
        let gauge = |name, help, read: fn(&FleetProxyCounts) -> Option<usize>| {
            let mut by_fleet = Vec::new();
            for counts in fleets {
                if let Some(count) = read(counts) {
                    by_fleet.push(series(&[("fleet", &counts.fleet)], count as u64));
                }
            }
            MetricFamily::new(name, help, MetricValue::Gauge(by_fleet))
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
