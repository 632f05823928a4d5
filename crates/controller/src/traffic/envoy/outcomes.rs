//! Counts *outcomes* from Envoy's statistics: how connections, UDP sessions and calls to external services have ended.
//!
//! These figures are about things that the request counters do not show. Examples are a failed TLS handshake, and a filter that *fails open*: it lets a request
//! through because its service, such as an authorizer, did not respond. A *sample* is one line of the statistics.

use portcullis_model::Reason;
use portcullis_telemetry::{Outcome, OutcomeKey, OutcomeReport, SeriesKey, Stage, Unobserved};
use portcullis_xds::traffic_stats::{BARE_ADDRESS_REQUESTS, PREFIX, ROUTE_TAG};

use super::add_count;
use super::names::ClusterSeries;
use super::sample::Sample;
use crate::traffic::scope::FleetScope;

/// The figures that our own proxy reports, but that Envoy's statistics do not have.
const UNOBSERVED: [Unobserved; 6] = [
    Unobserved::HandshakeCauses,
    Unobserved::ProtocolErrors,
    Unobserved::Sessions,
    Unobserved::StalledBodies,
    Unobserved::SlowEndpoints,
    Unobserved::SkippedModules,
];

/// The filters whose statistics Envoy keeps under the route's cluster. Each comes with the outcome that we count when it fails open.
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

        // The name is split at its first `_`. So `("proxy", "proto_found")` is the statistic `proxy_proto_found`, about the PROXY protocol.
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

            // Requests that named an IP address instead of a hostname, and matched no route.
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

    /// Adds a counter of UDP datagrams. Envoy does not count how UDP sessions end, so we count datagrams in their place. `cluster` is the start of the statistic's name.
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
            // If nothing listens at the backend's port, an ICMP error comes back, which Envoy sees as a failed read.
            "rx_errors" => Reason::ConnectRefused,
            // A datagram that was sent is neither a success nor a failure, because some protocols have no replies. `Idle` stands for that.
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

    /// Adds requests that skipped a filter because it failed open. `filter` is the start of the statistic's name.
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
        // A handshake that matched no filter chain because it had no SNI counts like a request to a bare IP address: it names no
        // host. Envoy counts "no filter chain" and "no SNI" separately, and not how many handshakes were both. So we take the
        // smaller count as an estimate.
        let unmatched_without_sni = self.without_filter_chain.min(self.without_server_name);
        self.add_rejected(SeriesKey::default(), Outcome::BareAddress, unmatched_without_sni);

        let mut report = OutcomeReport::default();
        for (mut key, counts) in self.report.counts {
            key.series.gateway = scope.only_gateway().cloned();
            report.counts.insert(key, counts);
        }
        report.unobserved.extend(UNOBSERVED);
        report
    }
}
