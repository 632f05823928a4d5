//! Reads the proxy's state into metric families.

use portcullis_telemetry::{MetricFamily, MetricSources, encode_prometheus};

use super::{nginx_metrics, outcomes, traffic};
use crate::shared::ProxyState;
use crate::tables::StatName;

/// The body of `/metrics`.
pub(crate) fn render(shared: &ProxyState) -> String {
    encode_prometheus(&collect(shared)) + &nginx_metrics::render(shared)
}

/// The current value of every metric, summed over the workers. The numbers of open requests are not live: they are from the
/// last time that the workers were asked to count them.
pub(crate) fn collect(shared: &ProxyState) -> Vec<MetricFamily> {
    let config = shared.config();
    let listeners = config.ports.values().flat_map(|port| port.table.listeners());
    let certificates: Vec<_> = listeners
        .filter_map(|table| table.listener().protocol.tls())
        .flat_map(|tls| tls.all_certificates())
        .collect();

    let ejected = shared.endpoints.statuses().into_iter().filter_map(|(key, endpoints)| {
        let count = endpoints.iter().filter(|endpoint| endpoint.ejected.is_some()).count();
        (count > 0).then_some((key, count as u64))
    });
    let (ejections, ejections_spared) = shared.endpoints.totals();
    let lost_log_lines = shared.logs.lost();
    let has_access_logs = shared.access_log.is_some() || !shared.logs.is_empty() || lost_log_lines > 0;

    let sources = MetricSources {
        workers: &shared.metrics,
        xds: &shared.xds,
        access_log_lost: has_access_logs.then_some(lost_log_lines),
        ejections,
        ejections_spared,
        ejected: ejected.collect(),
        certificate_expiries: certificates
            .iter()
            .map(|certificate| (certificate.origin(), certificate.not_after()))
            .collect(),
    };
    let mut families = sources.collect();

    let lifetimes = certificates.iter().map(|certificate| (certificate.origin(), certificate.lifetime()));
    families.push(MetricFamily::certificate_lifetimes(&lifetimes.collect()));
    families.extend(shared.overload.metrics());
    families.extend(crate::spool::metrics());

    // The counters of the rules that have a `routeStatName`.
    let routes = shared.statistics.all::<StatName>();
    let counters_by_name = routes.iter().map(|route| (&*route.key().0, &***route));
    families.extend(MetricFamily::route_responses(counters_by_name));

    let reading = traffic::reading(shared);
    families.extend(outcomes::report(shared, &reading).families());
    families.extend(reading.families(shared.options.limits.metric_series));
    families.push(shared.unmatched.family());

    // These exist only if the process also runs a controller, watches a cluster or serves the mesh.
    if let Some(collect_controller_metrics) = shared.controller_metrics.get() {
        families.extend(collect_controller_metrics());
    }
    if let Some(read_status) = shared.cluster_sync.get() {
        families.push(MetricFamily::cluster_staleness(read_status().staleness));
    }
    if let Some(read_report) = shared.mesh_report.get() {
        families.push(MetricFamily::mesh_pods(&read_report()));
    }
    families
}
