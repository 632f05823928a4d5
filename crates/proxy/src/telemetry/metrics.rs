//! Reads the proxy's state into metric families.

use portcullis_telemetry::{MetricFamily, MetricSources, encode_prometheus};

use super::{nginx_metrics, outcomes, traffic};
use crate::shared::ProxyState;
use crate::tables::StatName;

/// The body of `/metrics`.
pub(crate) fn render(shared: &ProxyState) -> String {
    encode_prometheus(&collect(shared)) + &nginx_metrics::render(shared)
}

/// The current value of every metric, summed over the workers. Open requests are as those last counted them.
pub(crate) fn collect(shared: &ProxyState) -> Vec<MetricFamily> {
    let config = shared.config();
    let listeners = config.ports.values().flat_map(|served| served.table.listeners());
    let certificates: Vec<_> = listeners
        .filter_map(|table| table.listener().protocol.tls())
        .flat_map(|tls| tls.all_certificates())
        .collect();
    let ejected = shared.endpoints.statuses().into_iter().filter_map(|(key, endpoints)| {
        let count = endpoints.iter().filter(|endpoint| endpoint.ejected.is_some()).count();
        (count > 0).then_some((key, count as u64))
    });
    let (ejections, ejections_spared) = shared.endpoints.totals();
    let lost = shared.logs.lost();
    let sources = MetricSources {
        workers: &shared.metrics,
        xds: &shared.xds,
        access_log_lost: (shared.access_log.is_some() || !shared.logs.is_empty() || lost > 0).then_some(lost),
        ejections,
        ejections_spared,
        ejected: ejected.collect(),
        certificate_expiries: certificates.iter().map(|one| (one.origin(), one.not_after())).collect(),
    };
    let mut families = sources.collect();
    let lifetimes = certificates.iter().map(|one| (one.origin(), one.lifetime()));
    families.push(MetricFamily::certificate_lifetimes(&lifetimes.collect()));
    families.extend(shared.overload.metrics());
    families.extend(crate::spool::metrics());
    let routes = shared.statistics.all::<StatName>();
    families.extend(MetricFamily::route_responses(routes.iter().map(|route| (&*route.key().0, &***route))));
    let reading = traffic::reading(shared);
    families.extend(outcomes::report(shared, &reading).families());
    families.extend(reading.families(shared.options.limits.metric_series));
    families.push(shared.unmatched.family());
    families.extend(shared.controller_metrics.get().into_iter().flat_map(|collect| collect()));
    families.extend(shared.cluster_sync.get().map(|read| MetricFamily::cluster_staleness(read().staleness)));
    families.extend(shared.mesh_report.get().map(|read| MetricFamily::mesh_pods(&read())));
    families
}
