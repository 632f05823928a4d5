//! The list of the proxy's metrics, and how each is read.
//!
//! The number of series is bounded. Label values come from fixed sets, except that some metrics have a series for each
//! certificate or backend in the configuration.
//!
//! The names here lack the prefix `portcullis_`, and a counter's also lacks the suffix `_total`. `MetricFamily` adds both.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use portcullis_http1::Version;
use portcullis_io::Operation;
use portcullis_model::{EndpointsKey, Origin, Reason};

use super::route::STATUS_CLASSES;
use super::{Durations, MetricFamily, MetricValue, Series, WorkerMetrics, XdsMetrics, series};
use crate::entry::L4Protocol;
use crate::mesh::{MeshReport, PodState};
use crate::writer::process_log_lost;

/// Reads one counter of a worker.
type ReadCounter = fn(&WorkerMetrics) -> u64;

/// Counters without labels: name, help text and the per-worker counter.
#[rustfmt::skip]
const UNLABELLED_COUNTERS: [(&str, &str, ReadCounter); 18] = [
    ("connections", "Client connections accepted.", WorkerMetrics::connections),
    ("tls_handshakes", "TLS handshakes that succeeded.", |worker| worker.tls_handshakes.get()),
    ("request_body_bytes", "Bytes of request bodies.", |worker| worker.bytes_received.get()),
    ("response_body_bytes", "Bytes of response bodies.", |worker| worker.bytes_sent.get()),
    ("tunnels", "Upgraded connections.", |worker| worker.tunnels.get()),
    ("session_received_bytes", "Bytes from clients of TLS, TCP and UDP listeners.", |worker| worker.session_bytes_received.get()),
    ("session_sent_bytes", "Bytes to clients of TLS, TCP and UDP listeners.", |worker| worker.session_bytes_sent.get()),
    ("udp_dropped_datagrams", "UDP datagrams that were not forwarded.", |worker| worker.datagrams_dropped.get()),
    ("quic_handed_over_datagrams", "QUIC datagrams forwarded to another worker or to a previous process.", |worker| worker.quic_handed_over.get()),
    ("quic_retries", "QUIC Retry packets sent to validate client addresses.", |worker| worker.quic_retries.get()),
    ("upstream_connects", "Connections opened to endpoints.", |worker| worker.upstream_connects.get()),
    ("upstream_connect_failures", "Connections to endpoints that failed.", |worker| worker.upstream_connect_failures.get()),
    ("upstream_reuses", "Requests sent on a pooled connection.", |worker| worker.upstream_reuses.get()),
    ("upstream_replays", "Requests sent again after a pooled connection had closed.", |worker| worker.replays.get()),
    ("upstream_retries", "Attempts that followed a failed one.", |worker| worker.retries.get()),
    ("upstream_mirrored", "Mirrored requests started.", |worker| worker.mirrored.get()),
    ("upstream_mirrors_lost", "Mirrored requests that failed, were too slow or exceeded a limit.", |worker| worker.mirrors_lost.get()),
    ("telemetry_lost", "Log records, spans and metrics that could not be exported.", |worker| worker.telemetry_lost.get()),
];

/// Everything that metrics are read from.
pub struct MetricSources<'s> {
    /// The counters of each worker.
    pub workers: &'s [Arc<WorkerMetrics>],
    /// The counters of configuration received from a controller.
    pub xds: &'s XdsMetrics,
    /// Lost access log lines; `None` omits the metric.
    pub access_log_lost: Option<u64>,
    /// Ejections by outlier detection so far.
    pub ejections: u64,
    /// Ejections that were skipped because too few endpoints would have remained.
    pub ejections_spared: u64,
    /// The number of currently ejected endpoints of each backend that has any.
    pub ejected: Vec<(EndpointsKey, u64)>,
    /// When each served certificate expires, in Unix seconds, by its Secret.
    pub certificate_expiries: BTreeMap<&'s Origin, i64>,
}

impl MetricSources<'_> {
    /// The current value of every metric.
    #[must_use]
    pub fn collect(&self) -> Vec<MetricFamily> {
        let mut catalog = Catalog { families: Vec::new(), sources: self };
        for (name, help, read) in UNLABELLED_COUNTERS {
            catalog.add_counter(name, help, catalog.sum(read));
        }

        catalog.add_connections();
        catalog.add_requests();
        catalog.add_endpoints();
        catalog.add_certificates();
        catalog.add_io_failures();

        for (name, help, count) in self.xds.counters() {
            catalog.add_counter(&format!("configuration_{name}"), help, count);
        }

        if let Some(lost) = self.access_log_lost {
            catalog.add_counter(
                "access_log_lost",
                "Access log lines lost to a full queue or a failed write.",
                lost,
            );
        }
        catalog.add_counter(
            "log_lost",
            "Process log lines lost to a full queue or a failed write.",
            process_log_lost(),
        );
        catalog.families
    }
}

impl MetricFamily {
    /// A controller's gauge of how stale its view of the cluster may be.
    #[must_use]
    pub fn cluster_staleness(staleness: Duration) -> MetricFamily {
        let help =
            "Time since the most outdated watch of the API server was up to date; 0 while all are open.";
        MetricFamily::gauge("cluster_staleness_seconds", help, staleness.as_secs())
    }

    /// The gauge of the served certificates' whole validity periods, in seconds, by their Secrets.
    #[must_use]
    pub fn certificate_lifetimes(lifetimes: &BTreeMap<&Origin, i64>) -> MetricFamily {
        let help = "The whole validity period of the certificate of a served chain that expires first.";
        MetricFamily::new("certificate_lifetime_seconds", help, by_secret(lifetimes))
    }

    /// The gauge of a mesh proxy's pods.
    #[must_use]
    pub fn mesh_pods(report: &MeshReport) -> MetricFamily {
        let counts =
            PodState::ALL.map(|(state, name)| series(&[("state", name)], report.count(state) as u64));
        let help = "The node's pods in enrolled namespaces, by whether their calls are intercepted.";
        MetricFamily::new("mesh_pods", help, MetricValue::Gauge(counts.into()))
    }
}

/// Builds the list of metric families from `sources`.
struct Catalog<'s> {
    families: Vec<MetricFamily>,
    sources: &'s MetricSources<'s>,
}

impl Catalog<'_> {
    /// The sum of one counter over all workers.
    fn sum(&self, read: impl Fn(&WorkerMetrics) -> u64) -> u64 {
        self.sources.workers.iter().map(|metrics| read(metrics)).sum()
    }

    fn add(&mut self, name: &str, help: &'static str, value: MetricValue) {
        self.families.push(MetricFamily::new(name, help, value));
    }

    /// Adds a counter without labels.
    fn add_counter(&mut self, name: &str, help: &'static str, count: u64) {
        self.add(name, help, MetricValue::Counter(vec![series(&[], count)]));
    }

    /// A series for each reason that has occurred, with `labels` and a `reason` label. `read` gives a worker's count.
    fn by_reason(
        &self,
        labels: &[(&'static str, &str)],
        read: impl Fn(&WorkerMetrics, Reason) -> u64,
    ) -> Vec<Series> {
        let mut all_series = Vec::new();
        for reason in Reason::ALL {
            let count = self.sum(|metrics| read(metrics, *reason));
            if count > 0 {
                let labels = [labels, &[("reason", reason.as_str())]].concat();
                all_series.push(series(&labels, count));
            }
        }
        all_series
    }

    fn add_connections(&mut self) {
        let open = MetricValue::Gauge(vec![series(&[], self.sum(WorkerMetrics::open_connections))]);
        self.add("connections_open", "Client connections that are open.", open);

        let growth = MetricValue::Gauge(vec![series(&[], self.sum(WorkerMetrics::window_growth))]);
        self.add("window_growth_bytes", "Memory reserved for flow-control windows that have grown.", growth);

        let refused = MetricValue::Counter(self.by_reason(&[], WorkerMetrics::refusals));
        self.add("refused", "Connections and streams refused before a request, by reason.", refused);

        let mut ended = Vec::new();
        for protocol in L4Protocol::ALL {
            let labels = [("protocol", protocol.as_str())];
            ended.extend(self.by_reason(&labels, |worker, reason| worker.sessions_ended(protocol, reason)));
        }
        let help = "Connections and UDP flows of TLS, TCP and UDP listeners, by how they ended.";
        self.add("sessions", help, MetricValue::Counter(ended));
    }

    fn add_requests(&mut self) {
        use Version::{Http2, Http3, Http10, Http11};
        let ended = MetricValue::Counter(self.by_reason(&[], WorkerMetrics::requests_ended));
        self.add("requests", "Requests by the reason of their outcome.", ended);

        let mut by_class = Vec::new();
        for (class_index, label) in STATUS_CLASSES.into_iter().enumerate() {
            by_class.push(series(&[("class", label)], self.sum(|worker| worker.statuses(class_index))));
        }
        let help = "Responses by status class; none for requests without a response.";
        self.add("responses", help, MetricValue::Counter(by_class));

        let mut by_version = Vec::new();
        for (version, label) in [(Http10, "1.0"), (Http11, "1.1"), (Http2, "2"), (Http3, "3")] {
            by_version.push(series(&[("version", label)], self.sum(|worker| worker.versions(version))));
        }
        self.add("requests_by_protocol", "Requests by HTTP version.", MetricValue::Counter(by_version));

        let mut durations = Durations::default();
        for worker in self.sources.workers {
            durations = durations.combine(&worker.durations.read(), u64::wrapping_add);
        }
        self.add(
            "request_duration_seconds",
            "Time from receiving the request head to the end of the response.",
            MetricValue::Durations(vec![series(&[], durations)]),
        );
    }

    fn add_endpoints(&mut self) {
        let help = "Endpoint ejections after consecutive failures.";
        self.add_counter("upstream_ejections", help, self.sources.ejections);

        let help = "Ejections skipped because too few of the backend's endpoints would have remained.";
        self.add_counter("upstream_ejections_spared", help, self.sources.ejections_spared);

        let ejected = self.sources.ejected.iter().map(|(backend, count)| backend_series(backend, *count));
        let help = "Currently ejected endpoints, for backends that have any.";
        self.add("upstream_ejected_endpoints", help, MetricValue::Gauge(ejected.collect()));
    }

    fn add_io_failures(&mut self) {
        let failures = portcullis_io::failures();
        let counts = Operation::ALL.iter().map(|operation| {
            let count = failures.iter().filter(|failure| failure.operation == *operation).count();
            series(&[("operation", operation.label())], count as u64)
        });
        let help = "Reads, writes and watches of this process that have failed and are being retried.";
        self.add("io_failures", help, MetricValue::Gauge(counts.collect()));
    }

    fn add_certificates(&mut self) {
        let help = "When the first certificate of a served chain expires, in Unix time.";
        self.add("certificate_expiry_timestamp_seconds", help, by_secret(&self.sources.certificate_expiries));
    }
}

/// A series whose labels name a backend.
fn backend_series(backend: &EndpointsKey, value: u64) -> Series {
    let origin = &backend.origin;
    let port = backend.port.to_string();
    series(
        &[("kind", &origin.kind), ("namespace", &origin.namespace), ("name", &origin.name), ("port", &port)],
        value,
    )
}

/// A gauge of seconds with a series for each Secret. A negative value is reported as 0.
fn by_secret(seconds: &BTreeMap<&Origin, i64>) -> MetricValue {
    let all_series = seconds.iter().map(|(origin, &value)| {
        series(&[("namespace", &origin.namespace), ("secret", &origin.name)], value.try_into().unwrap_or(0))
    });
    MetricValue::Gauge(all_series.collect())
}
