//! Converts an Envoy's Prometheus statistics to a traffic report, the form in which the dashboard also gets the figures of our own proxy.
//!
//! A *sample* is one line of the statistics. A report has one *series* of figures for each pair of a route and a backend.
//!
//! Finished requests come from counters that we configure in Envoy ([`traffic_stats`]), which are labelled with the route. Requests in flight come from
//! Envoy's own gauges, which exist only per cluster. So they can be attributed to a route only if no other route uses that cluster.

mod flags;
mod histogram;
mod names;
mod outcomes;
mod sample;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, HashMap};

use portcullis_api::Kind;
use portcullis_model::Reason;
use portcullis_telemetry::{
    MissingFigure, Outcome, OutcomeClass, OutcomeReport, SeriesKey, SeriesReport, TrafficCoverage,
    TrafficReport, UnmatchedRequests, UnreadProxy,
};
use portcullis_xds::traffic_stats::{
    self, CLUSTER_TAG, DURATIONS, FLAGS_TAG, GRPC_STATUS_TAG, MAX_COUNTERS, REQUESTS, ROUTE_TAG, STATUS_TAG,
};

use super::limits::{MAX_COUNT, MAX_SERIES};
use super::scope::FleetScope;
use super::source::ReadError;
use super::totals::series_of;
use flags::ResponseFlags;
use histogram::Histogram;
use names::ClusterSeries;
use outcomes::OutcomeStatistics;
use sample::Sample;

/// The query string that selects the statistics that we read. `filter` is a regular expression, in which `^`, `\` and `|` are percent-encoded as `%5E`, `%5C`
/// and `%7C`. Each line below adds alternatives to it.
pub(super) const QUERY: &str = concat!(
    "usedonly&filter=%5E(portcullis%5C.",
    "%7Cserver%5C.(uptime%7Cstats_overflow)",
    "%7Chttp%5C.http%5C.downstream_rq_(total%7Cactive)$",
    "%7Clistener%5C..*%5C.(no_filter_chain_match%7Cssl%5C.(handshake%7Cconnection_error%7Cfail_verify_.*))$",
    "%7Ctls_inspector%5C.%7Cproxy_proto%5C.%7C.*%5C.failure_mode_allowed$",
    "%7Ccluster%5C.udp.*%5C.udp%5C.sess_(rx_datagrams%7Crx_errors%7Ctx_datagrams)$",
    "%7Ccluster%5C.http.*%5C.ext_authz%5C.error$",
    "%7Ccluster%5C.http.*%5C.upstream_rq_(active%7Cpending_active%7Ccompleted)$)",
);

/// The prefix of the statistics of external authorization, which Envoy keeps among those of the route's cluster.
const AUTHORIZATION: &str = "ext_authz_";

/// Decodes the response to [`QUERY`]. `scope` has the routes and backends that this Envoy serves. If the figures are incomplete, the report's
/// `coverage.unread` says why.
pub(super) fn report(text: &str, scope: &FleetScope) -> Result<OutcomeReport, ReadError> {
    let clusters = ClusterSeries::new(scope);
    let mut statistics = Statistics::default();
    for sample in text.lines().filter_map(Sample::parse) {
        let Some(value) = sample.whole_value() else { continue };
        statistics.add(&sample, value.min(MAX_COUNT), &clusters);
        if statistics.has_too_many_series() {
            return Err(ReadError::TooManySeries);
        }
    }
    if !statistics.counts_requests() {
        return Err(ReadError::NotCounted);
    }

    let mut report = std::mem::take(&mut statistics.outcomes).into_report(scope);
    report.traffic = statistics.into_report();

    // Requests that failed before they had a route have an empty key. But in the dashboard's reports, an empty key also stands for
    // "everything beyond the limit on the number of series". To keep the two apart, we add the Gateway to the key, which is possible
    // if this Envoy serves only one.
    for series in report.traffic.series.iter_mut().filter(|series| series.key == SeriesKey::default()) {
        series.key.gateway = scope.only_gateway().cloned();
    }
    Ok(report)
}

/// The sums of one Envoy's samples.
#[derive(Default)]
struct Statistics {
    series: HashMap<SeriesKey, SeriesReport>,
    histograms: HashMap<SeriesKey, Histogram>,
    authorizations: HashMap<SeriesKey, FailedAuthorizations>,
    outcomes: OutcomeStatistics,
    /// The requests and handshakes that no route or listener matched.
    unmatched: u64,
    has_request_counters: bool,
    /// Whether `server.uptime` is among the samples. Envoy always has it, so its absence shows that an EnvoyProxy's `matches` filters the statistics.
    has_uptime: bool,
    /// All requests that the listeners have received.
    received: u64,
    /// The received requests that have not finished.
    active: u64,
    has_too_many_counters: bool,
    has_too_many_histograms: bool,
}

/// The checks in which an external authorization service failed, rather than allowing or denying. Envoy's response flags do not tell such a failure from a
/// denial, so these come from separate counters.
#[derive(Default)]
struct FailedAuthorizations {
    all: u64,
    /// The failed checks whose requests were let through, because of `failOpen`.
    allowed: u64,
}

impl Statistics {
    fn has_too_many_series(&self) -> bool {
        self.series.len() > MAX_SERIES
            || self.histograms.len() > MAX_SERIES
            || self.outcomes.len() > MAX_SERIES
    }

    /// Adds a sample to the figure that its name stands for. Unknown names are ignored.
    fn add(&mut self, sample: &Sample<'_>, value: u64, clusters: &ClusterSeries) {
        self.outcomes.add(sample, value, clusters);
        match sample.name.split_once('_') {
            Some((traffic_stats::PREFIX, REQUESTS)) => self.add_requests(sample, value),
            Some((traffic_stats::PREFIX, name)) => self.add_durations(name, sample, value),
            Some(("cluster", name)) if name.contains(AUTHORIZATION) => {
                self.add_authorizations(name, sample, value, clusters);
            }
            Some(("cluster", name)) => self.add_cluster_requests(name, sample, value, clusters),
            // Mostly handshakes for a name that no listener has.
            Some(("listener", "no_filter_chain_match")) => add_count(&mut self.unmatched, value),
            Some(("http", "downstream_rq_total")) => self.received = value,
            Some(("http", "downstream_rq_active")) => self.active = value,
            Some(("server", "uptime")) => self.has_uptime = true,
            Some(("server", "stats_overflow_counter")) => self.has_too_many_counters = value > 0,
            Some(("server", "stats_overflow_histogram")) => self.has_too_many_histograms = value > 0,
            _ => {}
        }
    }

    /// Adds a counter of finished requests, whose labels give their route, backend, status and response flags.
    fn add_requests(&mut self, sample: &Sample<'_>, requests: u64) {
        self.has_request_counters = true;
        let status: usize = sample.label(STATUS_TAG).parse().unwrap_or_default();
        let status_class = (status / 100).min(5);
        let is_5xx = status_class == 5;

        let mut key = series_key(sample);
        let outcome = outcome(sample, status, &key);
        if ResponseFlags(sample.label(FLAGS_TAG)).precedes_backend() {
            key.backend = None;
        }

        // A response without a route and a backend belongs to no series, unless it is a 5xx. A 404 means that no route matched, and
        // any other 4xx is a malformed or misdirected request.
        let is_unrouted = sample.label(ROUTE_TAG).is_empty() && key.backend.is_none();
        if is_unrouted && !is_5xx {
            if status == 404 {
                add_count(&mut self.unmatched, requests);
            } else if status_class == 4 {
                self.outcomes.add_rejected(key, Reason::BadRequest.into(), requests);
            }
            return;
        }

        let series = series_of(&mut self.series, key);
        if let Some(responses) = series.totals.responses.get_mut(status_class) {
            add_count(responses, requests);
        }

        let Some(outcome) = outcome else { return };
        let code = outcome.as_str().to_owned();
        match outcome.class() {
            OutcomeClass::Refused => {
                add_count(series.refusals.entry(code).or_default(), requests);
                if is_5xx {
                    add_count(&mut series.refusals_with_5xx, requests);
                }
            }
            OutcomeClass::Rejected if !is_5xx => {
                self.outcomes.add_rejected(series.key.clone(), outcome, requests);
            }
            _ => {
                add_count(series.failures.entry(code).or_default(), requests);
                if !is_5xx {
                    add_count(&mut series.failures_without_5xx, requests);
                }
            }
        }
    }

    /// Adds the sum or one bucket of a histogram of durations. One without a route or a backend is ignored.
    fn add_durations(&mut self, name: &str, sample: &Sample<'_>, value: u64) {
        let Some(part) = name.strip_prefix(DURATIONS) else { return };
        let key = series_key(sample);
        if key == SeriesKey::default() {
            return;
        }
        let histogram = self.histograms.entry(key).or_default();
        match part {
            "_sum" => histogram.add_sum(value),
            "_bucket" => histogram.add_bucket(sample.label("le"), value),
            _ => {}
        }
    }

    /// Adds a cluster's requests in flight, or its completed requests.
    ///
    /// Envoy counts a request as `pending_active` until it has a connection, and as `active` from then on. It counts the request as `completed` once the
    /// response's headers have arrived.
    fn add_cluster_requests(
        &mut self,
        name: &str,
        sample: &Sample<'_>,
        requests: u64,
        clusters: &ClusterSeries,
    ) {
        if requests == 0 {
            return;
        }

        // If the cluster's name has a dot, Envoy puts the rest of that name into the metric's name. See `ClusterSeries`.
        let Some((prefix, statistic)) = name.rsplit_once("upstream_rq_") else { return };
        let rest = prefix.strip_suffix('_').unwrap_or(prefix);
        let Some(key) = clusters.get(sample.label("envoy_cluster_name"), rest) else { return };

        let series = series_of(&mut self.series, key.clone());
        match statistic {
            "active" | "pending_active" => add_count(&mut series.open.in_flight, requests),
            // Envoy also has `external` and `internal` variants of this counter, which count the same requests again by their origin.
            "completed" if !rest.ends_with("external") && !rest.ends_with("internal") => {
                add_count(&mut series.response_heads, requests);
            }
            _ => {}
        }
    }

    /// Adds a counter of the external authorization's failed checks.
    fn add_authorizations(&mut self, name: &str, sample: &Sample<'_>, checks: u64, clusters: &ClusterSeries) {
        let Some((rest, statistic)) = name.rsplit_once(AUTHORIZATION) else { return };
        let Some(key) = clusters.for_filter(sample.label("envoy_cluster_name"), rest) else { return };
        let failed = self.authorizations.entry(key).or_default();
        match statistic {
            "error" => add_count(&mut failed.all, checks),
            "failure_mode_allowed" => add_count(&mut failed.allowed, checks),
            _ => {}
        }
    }

    /// Whether our request counters work in this Envoy.
    ///
    /// They appear only with the first finished request. So having none is fine if no request has finished yet, and the statistics are not filtered.
    fn counts_requests(&self) -> bool {
        self.has_request_counters || (self.has_uptime && self.received <= self.active)
    }

    /// Which figures this Envoy cannot give, and whether its counts are incomplete.
    fn coverage(&self) -> TrafficCoverage {
        let mut missing =
            BTreeSet::from([MissingFigure::Reasons, MissingFigure::Waits, MissingFigure::UnmatchedHosts]);
        if self.has_too_many_histograms {
            missing.insert(MissingFigure::Latency);
        }

        let mut unread = Vec::new();
        if self.has_too_many_counters {
            let reason =
                format!("it has {MAX_COUNTERS} counters of requests, and adds none until it restarts");
            unread.push(UnreadProxy { gateway: None, name: String::new(), reason });
        }

        // The number of proxies whose figures are complete.
        let proxies = if unread.is_empty() { 1 } else { 0 };
        TrafficCoverage { proxies, unread, missing }
    }

    fn into_report(mut self) -> TrafficReport {
        let coverage = self.coverage();
        for (key, histogram) in self.histograms {
            series_of(&mut self.series, key).totals.durations = histogram.durations();
        }

        for (key, FailedAuthorizations { all, allowed }) in self.authorizations {
            let series = series_of(&mut self.series, key);
            // Count the failed checks that ended their request, which are all but the `allowed` ones. Those that gave a 5xx
            // status were already counted, by their response flags.
            let already_counted =
                series.failures.get(Reason::AuthFailed.as_str()).copied().unwrap_or_default();
            let not_yet_counted = all.saturating_sub(allowed).saturating_sub(already_counted);
            if not_yet_counted > 0 {
                add_count(
                    series.failures.entry(Reason::AuthFailed.as_str().to_owned()).or_default(),
                    not_yet_counted,
                );
                add_count(&mut series.failures_without_5xx, not_yet_counted);
            }
        }

        let mut unmatched = Vec::new();
        if self.unmatched > 0 {
            unmatched.push(UnmatchedRequests { gateway: None, host: None, requests: self.unmatched });
        }
        TrafficReport { series: self.series.into_values().collect(), unmatched, coverage }
    }
}

/// Why the requests of a sample ended, if not with an ordinary response of their backend.
fn outcome(sample: &Sample<'_>, status: usize, key: &SeriesKey) -> Option<Outcome> {
    let is_5xx = status >= 500;
    let is_inference_pool =
        key.backend.as_ref().is_some_and(|(backend, _)| *backend.kind == *Kind::InferencePool.as_str());
    let flags = ResponseFlags(sample.label(FLAGS_TAG));

    if let Some(reason) = flags.reason(is_5xx) {
        Some(reason.into())
    } else if is_5xx && key.backend.is_none() {
        Some(Outcome::LocalReply)
    } else if flags.is_from_authorizer() && status != 403 {
        // The authorization service has denied the request. A 403 is left out, because a failure of that service gives 403 too. Such failures are
        // counted from their own statistic.
        Some(Outcome::of_auth_denial(u16::try_from(status).ok()?))
    } else if matches!(status, 400 | 404) && key.backend.is_some() && flags.is_empty() {
        Some(Outcome::of_backend_status(u16::try_from(status).ok()?))
    } else if status == 429 && is_inference_pool {
        Some(Outcome::PoolOverloaded)
    } else if status == 200 && flags.is_empty() {
        // The gRPC status is used only for a 200 without flags. For other responses, and for calls that the client cancels,
        // Envoy makes up a gRPC status.
        Outcome::of_grpc_status(sample.label(GRPC_STATUS_TAG).parse().ok()?)
    } else {
        None
    }
}

fn series_key(sample: &Sample<'_>) -> SeriesKey {
    let route = names::route(sample.label(ROUTE_TAG));
    SeriesKey { gateway: None, route, backend: names::backend(sample.label(CLUSTER_TAG)) }
}

/// Adds to a sum, up to `MAX_COUNT`.
fn add_count(sum: &mut u64, count: u64) {
    *sum = sum.saturating_add(count).min(MAX_COUNT);
}
