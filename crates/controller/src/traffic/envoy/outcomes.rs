//! What Envoy's statistics tell about connections, and about filters that fail open.

use portcullis_model::Reason;
use portcullis_telemetry::{Outcome, OutcomeKey, OutcomeReport, SeriesKey, Stage, Unobserved};
use portcullis_xds::traffic_stats::{BARE_ADDRESS_REQUESTS, PREFIX, ROUTE_TAG};

use super::add_count;
use super::names::ClusterSeries;
use super::sample::Sample;
use crate::traffic::scope::FleetScope;

/// What the native proxy reports, but Envoy's statistics cannot tell.
const UNOBSERVED: [Unobserved; 6] = [
    Unobserved::HandshakeCauses,
    Unobserved::ProtocolErrors,
    Unobserved::Sessions,
    Unobserved::StalledBodies,
    Unobserved::SlowEndpoints,
    Unobserved::SkippedModules,
];

/// The filters whose statistics are among those of the route's cluster, each with the outcome of its failing open.
const FILTERS_OF_CLUSTERS: [(&str, Outcome); 2] =
    [("ext_authz", Outcome::AuthSkipped), ("ratelimit", Outcome::RateLimitSkipped)];

/// The sums of an Envoy's samples about connections and filters.
#[derive(Default)]
pub(super) struct OutcomeStatistics {
    report: OutcomeReport,
    /// The connections that matched no filter chain.
    without_filter_chain: u64,
    /// The connections that sent no SNI, or no TLS handshake at all.
    without_server_name: u64,
}

impl OutcomeStatistics {
    /// The number of distinct keys so far.
    pub(super) fn len(&self) -> usize {
        self.report.counts.len()
    }

    /// Adds a sample to the outcome that its name stands for. Unknown names are ignored.
    pub(super) fn add(&mut self, sample: &Sample<'_>, count: u64, clusters: &ClusterSeries) {
        if let Some(filter) = sample.name.strip_suffix("_failure_mode_allowed") {
            return self.add_skipped(filter, sample, count, clusters);
        }
        if let Some((cluster, statistic)) = sample.name.rsplit_once("udp_sess_") {
            return self.add_datagrams(cluster, statistic, sample, count, clusters);
        }

        let outcome = match sample.name.split_once('_').unwrap_or_default() {
            ("listener", "ssl_handshake")
            | ("proxy", "proto_found" | "proto_versions_found" | "proto_not_found_allowed") => {
                Reason::Ok.into()
            }
            ("listener", "ssl_connection_error") => Reason::TlsHandshake.into(),
            ("listener", "ssl_fail_verify_no_cert") => Reason::ClientCertificate.into(),
            ("listener", name) if name.starts_with("ssl_fail_verify_") => Outcome::ClientCertificateInvalid,
            ("proxy", "proto_not_found_disallowed") => Reason::ProxyHeader.into(),
            ("listener", "no_filter_chain_match") => return add_count(&mut self.without_filter_chain, count),
            ("tls", "inspector_sni_not_found" | "inspector_tls_not_found") => {
                return add_count(&mut self.without_server_name, count);
            }
            (PREFIX, BARE_ADDRESS_REQUESTS) if sample.label(ROUTE_TAG).is_empty() => {
                return self.add_rejected(SeriesKey::default(), Outcome::BareAddress, count);
            }
            _ => return,
        };

        // The label has the form `IP_PORT`.
        let listener_address = sample.label("envoy_listener_address");
        let mut key = OutcomeKey::new(Stage::Connection, SeriesKey::default());
        key.port = listener_address.rsplit_once('_').and_then(|(_, port)| port.parse().ok());
        self.report.count(key, outcome, count);
    }

    /// Adds a counter of UDP datagrams. Envoy does not count how UDP flows end, so datagrams stand for them. `cluster`
    /// is the start of the statistic's name.
    fn add_datagrams(
        &mut self,
        cluster: &str,
        statistic: &str,
        sample: &Sample<'_>,
        count: u64,
        clusters: &ClusterSeries,
    ) {
        let reason = match statistic {
            "rx_datagrams" => Reason::Ok,
            // The system reports an ICMP error to the next read.
            "rx_errors" => Reason::ConnectRefused,
            // Some protocols have no replies.
            "tx_datagrams" => Reason::Idle,
            _ => return,
        };

        let Some(rest) = cluster.strip_prefix("cluster_") else { return };
        let Some(series) = clusters.for_filter(sample.label("envoy_cluster_name"), rest) else { return };
        if series.route.is_some() {
            self.report.count(OutcomeKey::new(Stage::Session, series), reason.into(), count);
        }
    }

    /// Adds requests that were rejected as the client's fault. They are counted without their backend.
    pub(super) fn add_rejected(&mut self, series: SeriesKey, outcome: Outcome, count: u64) {
        let key = OutcomeKey::new(Stage::Request, SeriesKey { backend: None, ..series });
        self.report.count(key, outcome, count);
    }

    /// Adds requests that went on without a filter, because that failed open. `filter` is the start of the statistic's
    /// name.
    fn add_skipped(&mut self, filter: &str, sample: &Sample<'_>, count: u64, clusters: &ClusterSeries) {
        let Some(filter) = filter.strip_prefix("cluster_") else {
            // External processors and endpoint pickers are counted together, without a route.
            if filter.contains("ext_proc") {
                let key = OutcomeKey::new(Stage::Call, SeriesKey::default());
                self.report.count(key, Outcome::ExtProcSkipped, count);
            }
            return;
        };

        for (name, outcome) in FILTERS_OF_CLUSTERS {
            let Some(rest) = filter.strip_suffix(name) else { continue };
            if let Some(series) = clusters.for_filter(sample.label("envoy_cluster_name"), rest) {
                self.report.count(OutcomeKey::new(Stage::Call, series), outcome, count);
            }
        }
    }

    /// The outcomes as a report, whose `traffic` is still empty.
    pub(super) fn into_report(mut self, scope: &FleetScope) -> OutcomeReport {
        // A handshake that asks for no name and matches no filter chain is among the unmatched requests. Envoy does not
        // count how many do both, so the smaller count stands for them.
        let without_name = self.without_filter_chain.min(self.without_server_name);
        self.add_rejected(SeriesKey::default(), Outcome::BareAddress, without_name);

        let mut report = OutcomeReport::default();
        for (mut key, counts) in self.report.counts {
            key.series.gateway = scope.only_gateway().cloned();
            report.counts.insert(key, counts);
        }
        report.unobserved.extend(UNOBSERVED);
        report
    }
}
