//! Points out active health checks that probe the same endpoint many times.
//!
//! If an HTTP health check sets no `Host`, it uses the hostname of the route. A backend that is shared by routes with
//! different hostnames is then probed once for each hostname.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_api::{Diagnostic, FieldPath};
use portcullis_controller_core::object_key;
use portcullis_model::{EndpointsKey, Model, Probe};

use super::rules::PROBES_PER_HOST;

/// The fewest hostnames for which this is reported. With fewer, they may be separate sites on one server, each worth
/// checking.
const MIN_HOSTS: usize = 5;

/// A note for each backend and path.
pub(super) fn lint(model: &Model) -> Vec<Diagnostic> {
    let mut hosts_by_probe: BTreeMap<(&EndpointsKey, &str), BTreeSet<&str>> = BTreeMap::new();
    for (key, cluster) in model.clusters.iter() {
        if let Some(check) = &cluster.policy.health_check
            && let Probe::Http(probe) = &check.probe
            && probe.host.is_none()
        {
            hosts_by_probe.entry((&key.endpoints, &probe.path)).or_default().insert(&probe.default_host);
        }
    }

    hosts_by_probe.retain(|_, hosts| hosts.len() >= MIN_HOSTS);
    let diagnostics = hosts_by_probe.into_iter().map(|((backend, path), hosts)| {
        let message = format!("{path} is checked separately for {} hostnames of routes", hosts.len());
        let diagnostic = Diagnostic::new(&PROBES_PER_HOST, FieldPath::of("spec"), message);
        Diagnostic { object: object_key(&backend.origin), ..diagnostic }
    });
    diagnostics.collect()
}
